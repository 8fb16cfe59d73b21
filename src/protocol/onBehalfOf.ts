/** How a server names the user for whom it sends a request (docs/internals/architecture.md). */
import type { RemotingCommand } from './frames/command.ts'
import { RequestCode } from './requests/registry.ts'

/**
 * Signed field with the user of a proxy, gateway or console. The audit trail shows it. If the
 * signer is an operator and the user is an account, that account pays and owns.
 */
export const ON_BEHALF_OF = '__account'
/** The field that consoles and clients of 0.2.0 send instead. */
const ACTOR_0_2 = '__actor'

export const USER_FIELDS: readonly string[] = [ON_BEHALF_OF, ACTOR_0_2]

/** Returns the user that a request claims to be for; '' if it names none. */
export function userNamedIn({ code, extFields: fields }: RemotingCommand): string {
  // Proxies of 0.2.0 name the user of a recall in a field of that request.
  const ofRecall = code === RequestCode.RECALL_MESSAGE ? fields?.['account'] : undefined
  return fields?.[ON_BEHALF_OF] ?? fields?.[ACTOR_0_2] ?? ofRecall ?? ''
}
