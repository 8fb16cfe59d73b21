import { appendConfiguration } from './proposals.ts'
import type { JoinRequest, LeaderRole, RaftState } from './state.ts'
import { isCaughtUp, isHealthy, startTransfer } from './transfer.ts'
import type { Member, MembershipChange, MembershipRejection, NodeId } from './types.ts'

/**
 * Membership changes: one voter at a time (R-M1), by a leader that has committed an entry in its
 * own term (R-M2). The leader promotes learners and readmits wiped nodes automatically (R-M4,
 * R-M6).
 */

/** Voters, learners and replaced disks together. */
const MEMBERS_MAX = 16
/** R-M4: consecutive heartbeats for which a learner must be caught up. */
const CAUGHT_UP_BEATS = 10

interface Rejected {
  readonly refusal: MembershipRejection
  readonly text: string
}

/** `members` is null if nothing changes. */
interface Accepted {
  readonly members: readonly Member[] | null
  readonly text: string
}

export function changeMembership(s: RaftState, requestId: number, change: MembershipChange): void {
  const { role } = s
  const verdict =
    role.kind === 'leader'
      ? (changeBlocker(s, role) ?? evaluate(s, role, change))
      : { refusal: 'notLeader' as const, text: 'this node is not the leader' }
  if (role.kind !== 'leader' || 'refusal' in verdict || verdict.members === null) {
    const rejection = 'refusal' in verdict ? verdict.refusal : null
    const { leaderId } = s
    s.emit({ kind: 'membershipEnded', requestId, refusal: rejection, text: verdict.text, leaderId })
    if (rejection === 'isLeader') startTransfer(s, null)
    return
  }
  appendConfiguration(s, role, verdict.members)
  role.change = { requestId, index: s.log.lastIndex, text: verdict.text }
}

/** Returns why no change is possible now; null if one is. */
function changeBlocker(s: RaftState, role: LeaderRole): Rejected | null {
  if (s.commitIndex < role.ownFirstIndex)
    return {
      refusal: 'notReady',
      text: 'this leader has not committed an entry of its term yet: try again in a moment'
    }
  if (s.configurationIndex > s.commitIndex)
    return {
      refusal: 'pending',
      text: `configuration ${s.configuration?.version} is not committed yet, and only one change is allowed at a time: try again in a moment`
    }
  if (role.transfer !== null)
    return {
      refusal: 'transferring',
      text: `leadership is being transferred to ${role.transfer.target}: try again in a moment`
    }
  if (s.diskLevel === 'full')
    return { refusal: 'diskFull', text: `the disk of ${s.selfId} is full: free up space first` }
  return null
}

function evaluate(s: RaftState, role: LeaderRole, change: MembershipChange): Rejected | Accepted {
  switch (change.op) {
    case 'add':
      return evaluateAdd(s, role, change)
    case 'remove':
      return evaluateRemove(s, role, change.id)
    case 'update':
      return evaluateUpdate(s, role, change)
  }
}

function membersOf(s: RaftState, id: NodeId): Member[] {
  return s.configuration?.members.filter(member => member.id === id) ?? []
}

function isActive(s: RaftState, role: LeaderRole, member: Member): boolean {
  if (member.id === s.selfId) return true
  const p = role.progress.get(member.uid)
  return p?.linked === true && p.sinceContactTicks < s.ticks.election
}

function evaluateAdd(
  s: RaftState,
  role: LeaderRole,
  change: Extract<MembershipChange, { op: 'add' }>
): Rejected | Accepted {
  const { id } = change
  const joinRequest = s.joinRequests.get(id)
  const known = membersOf(s, id)
  if (known.some(member => isActive(s, role, member)) || (known.length > 0 && !joinRequest))
    return {
      refusal: 'isMember',
      text: `${id} is a ${known.at(-1)?.role} of the group already; mqadmin raftStatus shows it`
    }
  if (joinRequest === undefined)
    return {
      refusal: 'notAsked',
      text: `no node ${id} asked the leader to join within the last ${Math.round(joinRequestSeconds(s))} s: start it first, with an empty directory and a configuration file whose dLegerPeers lists the leader ${s.selfId} and ${id} itself`
    }
  const sameUid = s.configuration?.members.find(member => member.uid === joinRequest.uid)
  if (sameUid !== undefined)
    return {
      refusal: 'isMember',
      text: `${id} runs on a copy of the directory of ${sameUid.id}: start it with an empty directory`
    }
  if ((s.configuration?.members.length ?? 0) >= MEMBERS_MAX)
    return { refusal: 'tooMany', text: `a group has at most ${MEMBERS_MAX} members` }
  const priority = change.priority ?? 0
  const future = priority < 0 ? 'stays one' : 'becomes a voter automatically when it has caught up'
  return {
    members: withLearner(s, id, joinRequest, change.raftAddress, priority),
    text: `${id} is a learner now, and ${future}; mqadmin raftStatus shows its progress`
  }
}

function joinRequestSeconds(s: RaftState): number {
  return (s.ticks.joinRequest * s.tickMs) / 1000
}

/**
 * Adds the learner. It replaces a learner of the same id with another disk, which never counted for
 * anything.
 */
function withLearner(
  s: RaftState,
  id: NodeId,
  joinRequest: JoinRequest,
  raftAddress: string | null,
  priority: number
): readonly Member[] {
  const others = (s.configuration?.members ?? []).filter(m => m.id !== id || m.role === 'voter')
  const { uid, brokerAddress } = joinRequest
  const learner: Member = {
    id,
    uid,
    role: 'learner',
    raftAddress: raftAddress ?? joinRequest.raftAddress,
    brokerAddress,
    priority
  }
  return [...others, learner]
}

function evaluateRemove(s: RaftState, role: LeaderRole, id: NodeId): Rejected | Accepted {
  const known = membersOf(s, id)
  if (known.length === 0)
    return {
      refusal: 'unknownMember',
      text: `${id} is not a member; members are ${s.configuration?.members.map(m => m.id).join(', ')}`
    }
  const isVoter = known.some(member => member.role === 'voter')
  if (isVoter && s.voters.length === 1)
    return { refusal: 'lastVoter', text: `${id} is the last voter: without it there is no group` }
  // R-M5.
  if (id === s.selfId)
    return {
      refusal: 'isLeader',
      text: `${id} is the leader and is transferring leadership now: the next leader may remove it, try again in a moment`
    }
  if (isVoter && !keepsMajorityWithout(s, role, id))
    return {
      refusal: 'majorityLost',
      text: `without ${id} there are ${s.voters.length - 1} voters, and too few of them respond to form a majority: bring them back first`
    }
  return {
    members: (s.configuration?.members ?? []).filter(member => member.id !== id),
    text: `${id} was removed; it no longer serves clients and may be stopped, and its directory is no longer needed`
  }
}

/** Whether the voters that remain and respond are a majority of the remaining ones. */
function keepsMajorityWithout(s: RaftState, role: LeaderRole, id: NodeId): boolean {
  const left = s.voters.filter(voter => voter.id !== id)
  const active = left.filter(voter => isActive(s, role, voter)).length
  return active >= (left.length >> 1) + 1
}

/** A priority below 0 demotes a voter, under the same conditions as its removal. */
function evaluateUpdate(
  s: RaftState,
  role: LeaderRole,
  change: Extract<MembershipChange, { op: 'update' }>
): Rejected | Accepted {
  const { id } = change
  if (membersOf(s, id).length === 0)
    return { refusal: 'unknownMember', text: `${id} is not a member of the group` }
  const demotes = (change.priority ?? 0) < 0 && s.voters.some(voter => voter.id === id)
  if (demotes) {
    const removal = evaluateRemove(s, role, id)
    if ('refusal' in removal) return removal
    if (membersOf(s, id).length > 1)
      return { refusal: 'pending', text: `${id} is replacing its disk: try again afterwards` }
  }
  let changed = demotes
  const members = (s.configuration?.members ?? []).map(member => {
    if (member.id !== id) return member
    const raftAddress = change.raftAddress ?? member.raftAddress
    const priority = change.priority ?? member.priority
    changed ||= raftAddress !== member.raftAddress || priority !== member.priority
    return { ...member, raftAddress, priority, role: demotes ? ('learner' as const) : member.role }
  })
  return changed
    ? { members, text: `${id} was updated` }
    : { members: null, text: `${id} has that address and priority already` }
}

/** Makes the leader's automatic membership changes, once per heartbeat. */
export function membershipTick(s: RaftState, role: LeaderRole, count: number): void {
  role.membershipTicks += count
  if (role.membershipTicks < s.ticks.heartbeat) return
  role.membershipTicks = 0
  for (const p of role.progress.values()) {
    if (p.voter) continue
    p.caughtUpBeats = isHealthy(s, p) && isCaughtUp(s, p) ? p.caughtUpBeats + 1 : 0
  }
  const members = s.configuration?.members ?? []
  if (members.length === s.voters.length && s.joinRequests.size === 0) return
  if (changeBlocker(s, role) !== null) return
  for (const learner of members) {
    if (learner.role === 'learner' && promoteLearner(s, role, members, learner)) return
  }
  for (const [id, joinRequest] of s.joinRequests) if (readmit(s, role, id, joinRequest)) return
}

/**
 * Promotes a learner that has caught up, unless its priority is below 0. The old disk of its id is
 * removed first (R-M4, R-M6). Returns true if a change was proposed.
 */
function promoteLearner(
  s: RaftState,
  role: LeaderRole,
  members: readonly Member[],
  learner: Member
): boolean {
  if (learner.priority < 0) return false
  const p = role.progress.get(learner.uid)
  if (p === undefined || p.caughtUpBeats < CAUGHT_UP_BEATS) return false
  const old = s.voters.find(voter => voter.id === learner.id)
  if (old !== undefined) {
    if (!keepsMajorityWithout(s, role, old.id)) return false
    s.report('info', `${old.id} has caught up on its new disk: the old one is no longer a voter`)
    appendConfiguration(
      s,
      role,
      members.filter(member => member !== old)
    )
    return true
  }
  const active = s.voters.filter(voter => isActive(s, role, voter)).length + 1
  if (active < ((s.voters.length + 1) >> 1) + 1) return false
  s.report('info', `${learner.id} has caught up: it becomes a voter`)
  const promoted: Member = { ...learner, role: 'voter' }
  appendConfiguration(
    s,
    role,
    members.map(member => (member === learner ? promoted : member))
  )
  return true
}

/**
 * Readmits a wiped node: a member's id with a new disk, which has never voted or acknowledged as a
 * voter, while the known disk is inactive (R-M6).
 */
function readmit(s: RaftState, role: LeaderRole, id: NodeId, joinRequest: JoinRequest): boolean {
  if (joinRequest.wasVoter || joinRequest.ticksAgo >= s.ticks.election) return false
  const known = membersOf(s, id)
  const first = known[0]
  if (first === undefined || known.length > 2) return false
  for (const member of known) {
    const p = role.progress.get(member.uid)
    if (p === undefined || p.linked || p.sinceContactTicks < s.ticks.election) return false
  }
  if (s.configuration?.members.some(member => member.uid === joinRequest.uid)) return false
  s.report('warn', `LMQ1008: ${id} came back with an empty disk: it catches up as a learner`)
  const { priority, raftAddress } = first
  appendConfiguration(s, role, withLearner(s, id, joinRequest, raftAddress, priority))
  return true
}
