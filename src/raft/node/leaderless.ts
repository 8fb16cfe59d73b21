import type { RaftCore } from '../core/index.ts'
import type { MemberStatus, PeerStatus } from '../types.ts'

/** Returns why there is no leader, as far as a member can see; null if it knows no group. */
export function leaderlessReason(members: readonly MemberStatus[]): string | null {
  const voters = members.filter(({ role }) => role === 'voter')
  if (voters.length === 0) return null
  const missing = voters.filter(({ connected }) => !connected)
  const needed = (voters.length >> 1) + 1
  if (voters.length - missing.length >= needed) return 'an election is in progress'
  const reasons = missing.map(({ id, uid, problem }) =>
    members.some(other => other.id === id && other.uid !== uid && other.connected)
      ? `${id} has a new disk, which cannot vote until a leader promotes it`
      : `${id} is not connected${problem === null ? '' : ` (${problem})`}`
  )
  return `${needed} of ${voters.length} voters are needed: ${reasons.join('; ')}`
}

/** Returns the rejections that prevent a group from bootstrapping, or null if there are none. */
export function bootstrapProblem(peers: readonly PeerStatus[]): string | null {
  const rejected = peers.filter(({ problem }) => problem !== null)
  return rejected.map(({ id, problem }) => `${id} is not connected (${problem})`).join('; ') || null
}

/** Returns what prevents a node from participating fully in the group, or null if nothing does. */
export function impairmentOf({ damaged, recovering, lacksState }: RaftCore): string | null {
  if (lacksState) return 'without its state, waits for a snapshot'
  if (damaged) return 'damaged'
  return recovering ? 'recovering' : null
}
