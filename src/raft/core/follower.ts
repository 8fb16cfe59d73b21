import { advanceFollowerCommit } from './commit.ts'
import { leaderContact } from './contact.ts'
import { becomeFollower, fatal } from './roles.ts'
import type { FollowerRole, RaftState } from './state.ts'
import {
  type AppendMessage,
  type AppendReplyMessage,
  AppendResult,
  type EntrySummary,
  type NodeId
} from './types.ts'

const DIVERGED_ADVICE =
  'The group continued without entries that are committed here, as happens after raftForceRecover: keep this directory, which contains what the others lack, and start this node with an empty one'
const NO_NODES: readonly NodeId[] = []

/**
 * Whether a node stopped with this reason because its group lacks entries that are committed here.
 */
export function isDiverged(reason: string): boolean {
  return reason.endsWith(DIVERGED_ADVICE)
}

/** Handles appends on a follower (R-L1 to R-L5, R-C3) and replies to them. */

export function receiveAppend(
  s: RaftState,
  from: NodeId,
  m: AppendMessage,
  entries: readonly EntrySummary[]
): void {
  if (m.leaderId !== from) return
  if (m.term < s.term) {
    s.reply(from, appendReply(s, AppendResult.conflict, m.prevIndex, m.streamSeq, 0))
    return
  }
  if (!isWellFormed(m, entries)) {
    s.report(
      'error',
      `LMQ1002: ${from} sent an append whose entries do not follow ${m.prevIndex}: dropped`
    )
    return
  }
  const role = followLeader(s, from, m.term)
  if (role === null) return
  role.lastStreamSeq = m.streamSeq
  role.lastReadSeq = Math.max(role.lastReadSeq, m.readSeq)
  role.leaderUnfit = m.unfit
  if (isForThisProcess(s, m)) role.leaderCommit = Math.max(role.leaderCommit, m.commit)
  const result = check(s, role, m)
  if (result === null) return
  if (result !== AppendResult.ok) {
    replyTo(s, role, result, m)
    return
  }
  if (m.count > 0 && diskResult(s) !== AppendResult.ok) {
    replyTo(s, role, diskResult(s), m)
    return
  }
  const acceptResult = acceptEntries(s, role, m.prevIndex, m.count, entries)
  if (acceptResult === null) return
  if (acceptResult !== AppendResult.ok) {
    replyTo(s, role, acceptResult, m)
    return
  }
  const proved = Math.min(m.prevIndex + m.count, s.provedIndex)
  role.provedCommit = Math.max(role.provedCommit, Math.min(m.commit, proved))
  advanceFollowerCommit(s, role)
  replyToAppend(s, role, m)
}

/**
 * Whether the append was addressed to this incarnation. Its commit index then covers everything
 * that earlier incarnations of this node acknowledged (R-R1). A late append to one of those does
 * not.
 */
function isForThisProcess(
  { options }: RaftState,
  { toIncarnation, toUid }: AppendMessage
): boolean {
  return toIncarnation === options.incarnation && toUid === options.selfUid
}

function diskResult({ diskLevel }: RaftState): AppendResult {
  if (diskLevel === 'full') return AppendResult.diskFull
  return diskLevel === 'freeing' ? AppendResult.busy : AppendResult.ok
}

function isWellFormed(m: AppendMessage, entries: readonly EntrySummary[]): boolean {
  if (entries.length !== m.count) return false
  let term = m.prevTerm
  for (let at = 0; at < entries.length; at++) {
    const entry = entries[at] as EntrySummary
    if (entry.index !== m.prevIndex + 1 + at || entry.term < term || entry.term > m.term)
      return false
    term = entry.term
  }
  return true
}

/** Follows the sender as leader of this term. Returns null if the message must be dropped. */
export function followLeader(s: RaftState, from: NodeId, term: number): FollowerRole | null {
  if (term === s.term && s.role.kind === 'leader') {
    fatal(s, `${from} leads term ${term}, and so does this node`, false)
    return null
  }
  if (term > s.term || s.role.kind !== 'follower' || s.role.leaderId === null)
    becomeFollower(s, term, from)
  const role = s.role
  if (role.kind !== 'follower') return null
  if (role.leaderId !== from) {
    fatal(s, `${from} and ${role.leaderId} both lead term ${term}`, false)
    return null
  }
  leaderContact(s)
  if (s.removed) rejoin(s, from)
  role.leaderGone = false
  role.isNeeded = false
  s.lostVoters = NO_NODES
  role.leaderIncarnation = s.links.get(from)?.incarnation ?? 0
  return role
}

/**
 * Rejoins the group, because a leader replicates to this node although it was notified of its
 * removal. Either it was added again, or that leader does not know of the removal yet.
 */
function rejoin(s: RaftState, from: NodeId): void {
  if (s.memberRole === 'none') return
  s.removed = false
  s.report('info', `${from} leads and counts this node among the members again`)
  s.emit({ kind: 'configurationChanged' })
}

/** Log matching check (R-L1). Returns null if the node stopped (R-L4). */
function check(s: RaftState, role: FollowerRole, m: AppendMessage): AppendResult | null {
  const { log } = s
  // Trimmed entries are committed, hence equal on every leader.
  if (m.prevIndex < log.firstIndex - 1) return AppendResult.ok
  if (m.prevIndex > log.lastIndex) return AppendResult.conflict
  if (isUnverified(s, m.prevIndex))
    return m.prevIndex <= role.passedIndex ? AppendResult.ok : AppendResult.conflict
  if (log.faults.get(m.prevIndex)?.term === null) return AppendResult.ok
  const ownTerm = log.terms.termAt(m.prevIndex)
  if (ownTerm === m.prevTerm) return AppendResult.ok
  if (m.prevIndex > s.commitIndex) return AppendResult.conflict
  fatal(
    s,
    `conflict below the commit index ${s.commitIndex}: entry ${m.prevIndex} has term ${ownTerm} here and ${m.prevTerm} at the leader ${m.leaderId}. ${DIVERGED_ADVICE}`,
    false
  )
  return null
}

/**
 * Returns the index up to which this log is known to match the leader's, including entries that
 * have lost their headers.
 */
function knownMatchIndex(s: RaftState): number {
  return Math.max(s.committedFloor, s.provedIndex)
}

/** Whether the entry has lost its header and is not yet known to match the leader's. */
export function isUnverified(s: RaftState, index: number): boolean {
  return s.log.faults.get(index)?.term === null && index > knownMatchIndex(s)
}

/**
 * Accepts the new entries among those that follow a matching `prevIndex`: skips known ones, repairs
 * damaged ones in place, and truncates only at the first conflict (R-L2). Returns null if the node
 * stopped.
 */
export function acceptEntries(
  s: RaftState,
  role: FollowerRole,
  prevIndex: number,
  count: number,
  entries: readonly EntrySummary[]
): AppendResult | null {
  const { log } = s
  const from = Math.max(0, log.firstIndex - 1 - prevIndex)
  // `prevIndex` itself may have been skipped without verification.
  let proved = isUnverified(s, prevIndex) ? 0 : prevIndex + Math.min(from, count)
  let at = from
  let conflict: EntrySummary | null = null
  for (; at < count && conflict === null; at++) {
    const entry = entries[at] as EntrySummary
    if (entry.index > log.lastIndex) break
    const same = isSame(s, entry)
    if (same === null) role.passedIndex = Math.max(role.passedIndex, entry.index)
    else if (same) proved = entry.index
    else conflict = entry
  }
  s.provedIndex = Math.max(s.provedIndex, Math.min(proved, log.lastIndex))
  if (log.faults.size > 0) repairFaults(s, entries, from)
  if (conflict !== null) {
    const result = truncateConflict(s, role, conflict)
    if (result !== AppendResult.ok) return result
    // The truncation removed more than these entries replace.
    if (log.lastIndex < prevIndex) return AppendResult.conflict
    at = log.lastIndex - prevIndex
  }
  if (at < count) {
    if (!append(s, entries, at)) return null
    s.provedIndex = prevIndex + count
  }
  return AppendResult.ok
}

/**
 * Returns null if the local entry has lost its header and may be the same one; a later repair
 * decides.
 */
function isSame(s: RaftState, entry: EntrySummary): boolean | null {
  const { log } = s
  const fault = log.faults.get(entry.index)
  if (fault === null) return log.terms.termAt(entry.index) === entry.term
  if (fault.headerCrc !== null) return fault.headerCrc === entry.headerCrc
  if (entry.index <= knownMatchIndex(s)) return true
  return mayBeLostEntry(s, entry) ? null : false
}

/**
 * Whether the entry can be the one that lost its header: terms never decrease along a log, and the
 * term of the next known local entry is an upper bound.
 */
function mayBeLostEntry({ log }: RaftState, { index, term }: EntrySummary): boolean {
  let known = index + 1
  while (log.faults.get(known)?.term === null) known++
  return known > log.lastIndex || term <= log.terms.termAt(known)
}

/** Overwrites a damaged entry only with an entry that is certain to be the original. */
function repairFaults(s: RaftState, entries: readonly EntrySummary[], from: number): void {
  const certain = knownMatchIndex(s)
  for (let at = from; at < entries.length; at++) {
    const entry = entries[at] as EntrySummary
    if (entry.index > certain) return
    if (s.log.faults.get(entry.index) !== null) repairInPlace(s, entry)
  }
}

export function repairInPlace(s: RaftState, entry: EntrySummary): void {
  if (s.log.isBeingRewritten(entry.index)) return
  s.emit({ kind: 'rewrite', writeSeq: s.log.rewriteIssued(entry), index: entry.index })
  if (entry.configuration === null) return
  // A superseded one would make a recovery wait for voters that were removed long ago (R-D6w).
  s.log.dropConfigurationsBefore(s.notifiedConfigurationIndex)
  s.configurationChanged()
}

/**
 * Truncates the log from `entry` on. Entries directly before it that have lost their headers are
 * also truncated, because it is unknown whether they are the leader's. One of them may have been
 * acknowledged, so the node then enters recovery. Returns `busy` if the new end of the log is not
 * known yet, and null if the node stopped.
 */
function truncateConflict(
  s: RaftState,
  role: FollowerRole,
  entry: EntrySummary
): AppendResult | null {
  const { log } = s
  if (entry.index <= s.commitIndex) {
    fatal(
      s,
      `conflict below the commit index ${s.commitIndex}: entry ${entry.index} has term ${log.terms.termAt(entry.index)} here and ${entry.term} (position ${entry.positionBytes}, header CRC ${entry.headerCrc}) at the leader. ${DIVERGED_ADVICE}`,
      false
    )
    return null
  }
  let fromIndex = entry.index
  while (isUnverified(s, fromIndex - 1)) fromIndex--
  if (log.faults.get(fromIndex - 1)?.term === null) {
    // It is certainly the leader's but not repaired yet, so its end is unknown.
    role.passedIndex = 0
    return AppendResult.busy
  }
  s.report(
    'info',
    `entries ${fromIndex} to ${log.lastIndex} conflict with the log of the leader: truncated`
  )
  const dropsUnverified = fromIndex < entry.index
  if (dropsUnverified) enterRecovery(s, fromIndex)
  role.passedIndex = Math.min(role.passedIndex, fromIndex - 1)
  s.emit(log.truncateFrom(fromIndex, dropsUnverified))
  s.configurationChanged()
  return AppendResult.ok
}

/**
 * Marks the node as recovering (R-D6): the truncated entries may have been acknowledged, including
 * to voters of the configurations that are truncated with them.
 */
function enterRecovery(s: RaftState, fromIndex: number): void {
  const lost = s.log.configurations.filter(({ index }) => index >= fromIndex)
  s.lostConfigurations = [
    ...s.lostConfigurations,
    ...lost.map(({ configuration }) => configuration)
  ]
  s.recovering = true
  s.report(
    'warn',
    `LMQ1003: entries from ${fromIndex} on have lost their headers where they diverge from the leader's log: this node neither votes nor campaigns until it has caught up`
  )
}

function append(s: RaftState, entries: readonly EntrySummary[], from: number): boolean {
  const { log } = s
  const firstIndex = log.lastIndex + 1
  let configured = false
  for (let at = from; at < entries.length; at++) {
    const entry = entries[at] as EntrySummary
    const position = log.positionFor(entry.sizeBytes)
    if (position !== entry.positionBytes) {
      fatal(
        s,
        `entry ${entry.index} of term ${entry.term} is at position ${entry.positionBytes} in the leader's log and would be at ${position} here, after term ${log.lastTerm}`,
        false
      )
      return false
    }
    log.add(entry.term, position, entry.sizeBytes, entry.headerCrc, entry.configuration)
    configured ||= entry.configuration !== null
  }
  if (configured) s.configurationChanged()
  s.emit({
    kind: 'appendReceived',
    writeSeq: log.writeIssued(),
    firstIndex,
    lastIndex: log.lastIndex
  })
  return true
}

/**
 * Replies immediately if no write is pending, otherwise when the write completes, but at least once
 * per heartbeat.
 */
function replyToAppend(s: RaftState, role: FollowerRole, m: AppendMessage): void {
  const durable = s.log.countedIndex >= Math.min(s.provedIndex, s.log.validIndex)
  if (m.count === 0 || durable || role.sinceReplyTicks >= s.ticks.heartbeat) {
    replyTo(s, role, diskResult(s), m)
  }
  role.replyPending = !durable
}

function replyTo(s: RaftState, role: FollowerRole, result: AppendResult, m: AppendMessage): void {
  role.sinceReplyTicks = 0
  s.reply(
    m.leaderId,
    appendReply(s, result, m.prevIndex, m.streamSeq, role.lastReadSeq, m.prevTerm)
  )
}

/** Sends one reply for everything that a finished write or repair completed. */
export function followerStorageDone(s: RaftState, role: FollowerRole): void {
  advanceFollowerCommit(s, role)
  if (!role.replyPending || role.leaderId === null) return
  role.replyPending = s.log.countedIndex < Math.min(s.provedIndex, s.log.validIndex)
  role.sinceReplyTicks = 0
  s.reply(role.leaderId, appendReply(s, AppendResult.ok, 0, role.lastStreamSeq, role.lastReadSeq))
}

function appendReply(
  s: RaftState,
  result: AppendResult,
  prevIndex: number,
  streamSeq: number,
  readSeq: number,
  prevTerm = 0
): AppendReplyMessage {
  const { log, role } = s
  const proved = role.kind === 'follower' ? s.provedIndex : 0
  const passed = role.kind === 'follower' ? role.passedIndex : 0
  const conflict = result === AppendResult.conflict && prevTerm > 0
  // R-L3: the highest index up to prevIndex whose term is not above prevTerm. An entry without a
  // header cannot serve as a hint.
  let hintIndex = conflict ? log.terms.findAtMost(Math.min(prevIndex, log.lastIndex), prevTerm) : 0
  while (isUnverified(s, hintIndex)) hintIndex--
  return {
    type: 'appendReply',
    term: s.term,
    nodeId: s.selfId,
    result,
    match: Math.min(proved, log.countedIndex),
    // A damaged entry lowers neither: repair fetches it, and replication neither waits nor backs up
    // for it (R-L2).
    received: proved,
    settled: Math.min(Math.max(proved, passed), log.durableIndex),
    hintIndex,
    hintTerm: conflict ? log.terms.termAt(hintIndex) : 0,
    readSeq,
    lastIndex: log.lastIndex,
    logStart: log.firstIndex,
    applied: s.appliedIndex,
    freePermille: s.freePermille,
    trimTo: s.trimTo,
    syncMs: s.syncMs,
    rank: s.rank,
    streamSeq,
    incarnation: s.options.incarnation,
    nodeUid: s.options.selfUid
  }
}
