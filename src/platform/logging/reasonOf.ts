/** Returns the message of a thrown value, whatever was thrown. */
export function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/**
 * Returns whether a reason from `reasonOf` is a reset connection. A server resets it if it requires
 * TLS and the client does not use it, or when it shuts down.
 */
export function isConnectionReset(reason: string): boolean {
  return /ECONNRESET|closed by the peer/.test(reason)
}
