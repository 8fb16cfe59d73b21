/** How a server names the user for whom it sends a request (docs/internals/architecture.md). */
import type { RemotingCommand } from './frames/command.ts'

/**
 * Signed field with the user of a proxy, gateway or console. The audit trail shows it. If the
 * signer is an operator and the user is an account, that account pays and owns.
 */
export const ON_BEHALF_OF = '__account'

/** Returns the user that a request claims to be for; '' if it names none. */
export function userNamedIn({ extFields }: RemotingCommand): string {
  return extFields?.[ON_BEHALF_OF] ?? ''
}
