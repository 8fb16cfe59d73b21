import type { RemotingCommand } from '../../../protocol/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { Caller } from '../../core/handler.ts'
import type { ConsumeContext } from '../context.ts'

/**
 * Returns the owner of a group's share of a limit: the sender's account, else the group's
 * namespace, else the group. A team can create any number of groups.
 */
export function teamOf(
  group: string,
  request: RemotingCommand,
  caller: Caller,
  { gate }: Pick<ConsumeContext, 'gate'>
): string {
  return (gate.isOn && clientOf(request, caller).user) || group.split('%', 1)[0] || group
}
