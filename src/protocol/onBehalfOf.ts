/** How a server names the user for whom it sends a request (docs/internals/architecture.md). */
import type { RemotingCommand } from './frames/command.ts'

/**
 * Signed field with the user of a proxy, gateway or console. The audit trail shows it. If the
 * signer is an operator and the user is an account, that account pays, owns, and needs the
 * permissions for messages.
 */
export const ON_BEHALF_OF = '__account'
/** Signed field of proxies and gateways: the request fails if that user is no account. */
export const IS_ACCOUNT = '__isAccount'
/** Ends the remark of a denial of that user. Its code has other meanings too. */
export const USER_DENIED = ' (the user is not authorized)'

/** Returns the user that a request claims to be for; '' if it names none. */
export function userNamedIn({ extFields }: RemotingCommand): string {
  return extFields?.[ON_BEHALF_OF] ?? ''
}
