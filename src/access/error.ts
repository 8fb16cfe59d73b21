/**
 * A failed authentication, a missing permission, or an invalid user or policy. The response is
 * NO_PERMISSION (16) with this message.
 */
export class AuthError extends Error {
  override readonly name = 'AuthError'
}
