import type { RemotingCommand } from '../../../protocol/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { Caller } from '../../core/handler.ts'
import type { ConsumeContext } from '../context.ts'

/**
 * Returns the owner that a group's quota usage is charged to: the sender's account, otherwise the
 * group's namespace, otherwise the group. A team can create any number of groups.
 */
export function teamOf(
  group: string,
  request: RemotingCommand,
  caller: Caller,
  { gate }: Pick<ConsumeContext, 'gate'>
): string {
  return (gate.isOn && clientOf(request, caller).user) || group.split('%', 1)[0] || group
}
