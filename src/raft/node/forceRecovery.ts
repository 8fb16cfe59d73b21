import type { Raft } from '../core/index.ts'
import type { ChangeResult } from '../types.ts'

/** Returns why this node cannot recover without the given voters (R-D6w), or null if it can. */
export function forceRecoveryRejection(
  core: Raft,
  { selfId, leaderId }: { selfId: string; leaderId: string | null },
  withoutIds: readonly string[]
): ChangeResult | null {
  // A node that lost its whole log knows the members from its stored configurations.
  const members = core.configuration?.members ?? core.possibleMembers
  const voters = members.filter(({ role }) => role === 'voter')
  // A recovering node also waits for the voters of older and lost configurations (R-D6w).
  const ids = [...new Set(core.possibleMembers.flatMap(m => (m.role === 'voter' ? [m.id] : [])))]
  const unknown = withoutIds.find(id => !ids.includes(id))
  const rejected = (refusal: string, text: string): ChangeResult => ({ refusal, text, leaderId })
  if (unknown !== undefined)
    return rejected('unknownMember', `${unknown} is not a voter; voters are ${ids.join(', ')}`)
  if (withoutIds.length === 0 || withoutIds.includes(selfId))
    return rejected(
      'unknownMember',
      'specify the voters that are permanently lost, not including this node'
    )
  if (leaderId !== null)
    return rejected('notNeeded', `${leaderId} leads the group: there is nothing to force`)
  if (!core.recovering && !core.damaged)
    return rejected(
      'notNeeded',
      'this node is intact and votes anyway: send it to those that mqadmin raftStatus shows as recovering or damaged'
    )
  const left = voters.filter(({ id }) => !withoutIds.includes(id)).length
  if (left < (voters.length >> 1) + 1)
    return rejected(
      'majorityLost',
      `${left} of ${voters.length} voters are left, which is not a majority: that cannot be forced, see "Disaster" in docs/operating/raft.md`
    )
  return null
}
