import { becomeFollower } from './roles.ts'
import type { RaftState, Survey } from './state.ts'
import type { Configuration, Member, NodeId, Uid, VoteReplyMessage } from './types.ts'

/**
 * Elections after a power loss of a majority (R-D6w). Once every voter has answered, none hears a
 * leader, and the whole nodes are no majority, nodes that are recovering or damaged vote too, for
 * the node with the greatest log.
 */

/**
 * Election timeouts during which all voters answer and none hears a leader. Applies to a node that
 * is recovering but not damaged.
 */
const PATIENCE_TIMEOUTS = 5
/** More elections than a lost voter can have been ahead. */
const FORCED_TERMS = 1_000_000

export interface LastEntry {
  readonly index: number
  readonly term: number
}

/** Compares by (term, index), in that order (R-E2). */
export function isAtLeast(a: LastEntry, b: LastEntry): boolean {
  return a.term > b.term || (a.term === b.term && a.index >= b.index)
}

/**
 * Returns the last entry that this node's log counts for. That is the last one before the first
 * fault, but only once all others have said that they do not have the damaged entry. Until then the
 * log counts as if it were whole, so that nobody gives up what a repair may still bring back.
 */
export function intactLast(s: RaftState): LastEntry {
  if (!s.damaged || !everyoneAnsweredNone(s))
    return { index: s.log.lastIndex, term: s.log.lastTerm }
  const index = s.log.soundIndex
  return { index, term: s.log.terms.termAt(index) }
}

function everyoneAnsweredNone(s: RaftState): boolean {
  if (s.repairIndex !== s.log.decidingFault?.index) return false
  return othersToAnswer(s).every(({ id }) => s.repairNone.has(id))
}

/**
 * Returns the other voters of every configuration under which this node may have acknowledged
 * entries that it then lost, without those that an operator declared gone.
 */
export function othersToAnswer(s: RaftState): Member[] {
  const others = new Map<Uid, Member>()
  for (const members of configurationsToAsk(s)) {
    for (const member of members) {
      const { id, uid, role } = member
      if (role === 'voter' && id !== s.selfId && !s.goneForGood.includes(id))
        others.set(uid, member)
    }
  }
  return [...others.values()]
}

function configurationsToAsk(s: RaftState): (readonly Member[])[] {
  const known = s.log.configurations.map(({ configuration }) => configuration.members)
  if (known.length === 0) known.push(s.voters)
  return [...known, ...s.lostConfigurations.map(({ members }) => members)]
}

/**
 * Whether the whole nodes are no majority in some configuration. Also true if they are one and
 * elect nobody for a while: their configurations may need this node's vote without its knowledge.
 */
function isMajorityLost(s: RaftState, whole: ReadonlySet<Uid>): boolean {
  if (!s.damaged && s.leaderlessTicks >= PATIENCE_TIMEOUTS * s.ticks.election) return true
  return configurationsToAsk(s).some(members => {
    const voters = members.filter(({ role }) => role === 'voter')
    return voters.filter(({ uid }) => whole.has(uid)).length < (voters.length >> 1) + 1
  })
}

export function noteSurvey(s: RaftState, m: VoteReplyMessage): void {
  if (!othersToAnswer(s).some(({ id, uid }) => id === m.voterId && uid === m.voterUid)) return
  s.survey.set(m.voterUid, {
    ticksAgo: 0,
    whole: !m.recovering && !m.damaged,
    hearsLeader: m.leaderId !== '',
    intactIndex: m.intactIndex,
    intactTerm: m.intactTerm,
    configurationIndex: m.configurationIndex,
    configurationTerm: m.configurationTerm
  })
}

export function ageSurvey(s: RaftState, count: number): void {
  for (const answer of s.survey.values()) answer.ticksAgo += count
  const leaderless = !s.whole && s.heardLeaderId === null && allAnswered(s)
  const before = s.leaderlessTicks
  s.leaderlessTicks = leaderless ? before + count : 0
  const limit = PATIENCE_TIMEOUTS * s.ticks.election
  if (before < limit && s.leaderlessTicks >= limit) reportWaitForLearner(s)
}

/** Tells the operator if the greatest log is that of a learner, which never campaigns (R-D6x). */
function reportWaitForLearner(s: RaftState): void {
  const greatest = greatestLog(s)
  if (greatest === null || isAtLeast(intactLast(s), greatest)) return
  const holders = othersToAnswer(s).filter(({ uid }) => {
    const { intactIndex, intactTerm } = s.survey.get(uid) as Survey
    return isAtLeast({ index: intactIndex, term: intactTerm }, greatest)
  })
  if (holders.some(({ id, uid }) => s.isVoterWith(id, uid))) return
  const ids = holders.map(({ id }) => id).join(',')
  s.report(
    'error',
    `no leader yet: only ${ids} has the greatest log (last ${greatest.index} of term ${greatest.term}), which may hold acknowledged messages, and is no voter. If this lasts, stop it, keep its directory, and run mqadmin raftForceRecover -i ${ids} on the recovering members`
  )
}

/** Whether all answered lately and none of them hears a leader. */
function allAnswered(s: RaftState): boolean {
  return othersToAnswer(s).every(({ uid }) => {
    const answer = s.survey.get(uid)
    return answer !== undefined && answer.ticksAgo < s.ticks.election && !answer.hearsLeader
  })
}

/** Whether it has a configuration, or lost one, and so knows whom to ask. */
export function knowsVoters(s: RaftState): boolean {
  return s.configuration !== null || s.lostConfigurations.length > 0
}

/** Returns the term of an entry; 0 if it is damaged or not in the log. */
export function certainTermAt({ log }: RaftState, index: number): number {
  const isSound = index >= log.firstIndex && log.faults.get(index) === null
  return isSound ? log.terms.termAt(index) : 0
}

/**
 * R-D6x: whether the member's log has the entry of this log that took its vote for good. By R-M8
 * that entry is committed, even if this node has forgotten so, and the member never campaigns.
 */
function holdsOwnDemotion(s: RaftState, uid: Uid, answer: Survey): boolean {
  const roleIn = ({ members }: Configuration) => members.find(member => member.uid === uid)?.role
  if (s.lostConfigurations.some(lost => roleIn(lost) === 'voter')) return false
  const known = s.log.configurations
  const demotion = known[known.findLastIndex(at => roleIn(at.configuration) === 'voter') + 1]
  if (demotion === undefined || roleIn(demotion.configuration) !== 'learner') return false
  // Two logs with entries of one term are equal up to the lower of those entries.
  const shared = Math.min(answer.configurationIndex, s.log.lastIndex)
  const term = certainTermAt(s, shared)
  return shared >= demotion.index && term > 0 && term === answer.configurationTerm
}

/** Returns the last entry of the greatest log if R-D6w applies now, else null. */
export function greatestLog(s: RaftState): LastEntry | null {
  if (s.whole || s.heardLeaderId !== null || !knowsVoters(s)) return null
  if (!allAnswered(s)) return null
  let greatest = intactLast(s)
  const whole = new Set<Uid>()
  for (const { uid } of othersToAnswer(s)) {
    const answer = s.survey.get(uid) as Survey
    if (answer.whole) whole.add(uid)
    if (holdsOwnDemotion(s, uid, answer)) continue
    const last = { index: answer.intactIndex, term: answer.intactTerm }
    if (isAtLeast(last, greatest)) greatest = last
  }
  return isMajorityLost(s, whole) ? greatest : null
}

/**
 * Returns the last entry to campaign with if this node's log is the greatest and nothing that is
 * known to be committed would be cut, else null.
 */
export function recoveryCampaign(s: RaftState): LastEntry | null {
  const greatest = greatestLog(s)
  if (greatest === null) return null
  const own = intactLast(s)
  if (!isAtLeast(own, greatest)) return null
  if (!s.damaged) return own
  const mayCut = own.index === s.log.soundIndex && own.index >= s.committedFloor
  return mayCut ? own : null
}

/** Excludes voters that an operator declared gone for good (`raftForceRecover`). */
export function forceRecover(s: RaftState, without: readonly NodeId[]): void {
  s.goneForGood = without
  s.report(
    'error',
    `by an operator's word ${without.join(', ')} need not answer: this node may vote and lead without them, acknowledged messages that only they have would be missing`
  )
  // A disk restored from a backup may have forgotten a vote, and those who remember it are not
  // asked. So the next term must be one that none of them can have led.
  becomeFollower(s, s.term + FORCED_TERMS, null)
}
