import type { RemotingCommand } from '../../protocol/index.ts'
import { clientOf } from '../dispatch/caller.ts'
import type { BrokerContext } from '../dispatch/context.ts'
import type { Caller } from '../dispatch/handler.ts'

/**
 * Returns the owner of a group's share of a limit: the sender's account, else the group's
 * namespace, else the group. A team can create any number of groups.
 */
export function teamOf(
  group: string,
  request: RemotingCommand,
  caller: Caller,
  { gate }: Pick<BrokerContext, 'gate'>
): string {
  return (gate.isOn && clientOf(request, caller).user) || group.split('%', 1)[0] || group
}
