import { advanceFollowerCommit } from './commit.ts'
import { acceptEntries, isUnverified, repairInPlace } from './follower.ts'
import { becomeFollower } from './roles.ts'
import type { RaftState } from './state.ts'
import {
  AppendResult,
  type EntrySummary,
  type Fault,
  type NodeId,
  type RepairMessage,
  type RepairReplyMessage,
  RepairResult
} from './types.ts'

/** Repair of damaged entries: fetched from peers and written back in place. */

/** Entries requested in one round. */
const REPAIRS_PER_ROUND = 8

export function repairTick(s: RaftState, count: number): void {
  const { faults } = s.log
  if (faults.size === 0) return
  s.repairTicks += count
  if (s.repairTicks < s.ticks.repair) return
  s.repairTicks = 0
  if (!s.isRepairing)
    s.repairCursor =
      faults.from(s.repairCursor, REPAIRS_PER_ROUND + 1)[REPAIRS_PER_ROUND]?.index ?? 0
  s.isRepairing = false
  const decidingIndex = (s.log.firstRepairableFault ?? faults.get(s.appliedIndex + 1))?.index ?? 0
  if (s.repairIndex !== decidingIndex) {
    s.repairIndex = decidingIndex
    s.repairNone.clear()
  }
  for (const fault of pendingFaults(s)) requestRepair(s, fault)
}

/**
 * Returns the next faults. If the last of these has lost its header, also the next one with a
 * known CRC, whose repair identifies those before it.
 */
function pendingFaults({ log, appliedIndex, repairCursor }: RaftState): Fault[] {
  const { faults } = log
  const first = (faults.firstBlocking ?? faults.get(appliedIndex + 1))?.index ?? repairCursor
  const requested = faults.from(first, REPAIRS_PER_ROUND)
  if (requested.at(-1)?.headerCrc === null) {
    const identified = faults
      .from(first)
      .slice(REPAIRS_PER_ROUND)
      .find(({ headerCrc }) => headerCrc !== null)
    if (identified !== undefined) requested.push(identified)
  }
  return requested.filter(({ index }) => !log.isBeingRewritten(index))
}

/**
 * Requests the next damaged entry as soon as one is repaired, so that a damaged block does not cost
 * a round per entry.
 */
export function continueRepair(s: RaftState): void {
  s.isRepairing = s.log.faults.size > 0
  const open = pendingFaults(s)
  // The first may have been rejected until the repair completed; the last has not been
  // requested yet.
  for (const fault of new Set([open[0], open.at(-1)]))
    if (fault !== undefined) requestRepair(s, fault)
}

/** Whether peers are supplying many entries, whose readers one of them would serve sooner. */
export function hasLongRepair(s: RaftState): boolean {
  return s.isRepairing && s.log.faults.size > REPAIRS_PER_ROUND
}

/** R-D14: whether the replay waits for an entry that no voter and no connected peer has. */
export function maySkipNext(s: RaftState): boolean {
  if (s.damaged || s.repairIndex !== s.appliedIndex + 1) return false
  for (const [id, { linked }] of s.links) if (linked && !s.repairNone.has(id)) return false
  return s.voters.every(({ id }) => id === s.selfId || s.repairNone.has(id))
}

function requestRepair(s: RaftState, { index, term, headerCrc }: Fault): void {
  for (const [id, link] of s.links) {
    if (link.linked)
      s.send(id, { type: 'repair', index, term: term ?? 0, headerCrc: headerCrc ?? -1 })
  }
}

/** Any node responds, whatever its role, provided that it has exactly this entry intact. */
export function receiveRepair(s: RaftState, from: NodeId, m: RepairMessage): void {
  const { log, role } = s
  const { index } = m
  if (role.kind === 'follower' && index > s.commitIndex) role.faultTicks.set(from, s.nowTick)
  const prevTerm = log.terms.termAt(index - 1)
  if (index < log.firstIndex || index > log.lastIndex || log.faults.has(index)) {
    s.send(from, { type: 'repairReply', index, answer: RepairResult.none, term: s.term, prevTerm })
    return
  }
  s.emit({
    kind: 'serveRepair',
    to: from,
    index,
    headerCrc: m.headerCrc,
    asLeader: s.role.kind === 'leader',
    term: s.term,
    prevTerm
  })
}

export function receiveRepairReply(
  s: RaftState,
  from: NodeId,
  m: RepairReplyMessage,
  entries: readonly EntrySummary[]
): void {
  const { log, role } = s
  const fault = log.faults.get(m.index)
  if (fault === null) return
  if (m.answer === RepairResult.none) {
    if (m.index === s.repairIndex) s.repairNone.add(from)
    return
  }
  const entry = entries[0]
  if (entry === undefined || entry.index !== m.index) return
  if (m.answer === RepairResult.have) {
    if (fault.headerCrc !== entry.headerCrc) return
    if (fault.term !== null && fault.position !== entry.positionBytes) return
    repairInPlace(s, entry)
    return
  }
  // `leaders` is handled like an append of that one entry, and only from the leader of this term
  // (R-L2).
  if (role.kind !== 'follower' || role.leaderId !== from || m.term !== s.term) return
  const prevIndex = m.index - 1
  if (isUnverified(s, prevIndex) || entry.term > s.term) return
  if (log.faults.get(prevIndex)?.term !== null && log.terms.termAt(prevIndex) !== m.prevTerm) return
  if (acceptEntries(s, role, prevIndex, 1, entries) === AppendResult.ok)
    advanceFollowerCommit(s, role)
}

/**
 * Records damage that a read found in an entry that was intact at startup. A campaign that relies
 * on that entry is aborted (R-E8), because as leader this node would truncate what the votes were
 * granted for.
 */
export function recordDamage(s: RaftState, faults: readonly Fault[]): void {
  for (const fault of faults) {
    if (!s.log.index.addFault(fault)) continue
    const isFirst = !s.log.faults.has(fault.index - 1)
    if (isFirst || s.damaged)
      s.report('error', `LMQ1014: entry ${fault.index} is damaged on this disk`)
    // A reader is waiting for it.
    if (s.log.faults.size <= REPAIRS_PER_ROUND || (isFirst && !s.damaged)) requestRepair(s, fault)
  }
  const { role } = s
  const campaigns = role.kind === 'preCandidate' || role.kind === 'candidate'
  if (campaigns && s.log.validIndex < role.lastIndex) becomeFollower(s, s.term, null)
}
