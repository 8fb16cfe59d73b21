import type { RaftCore } from '../core/index.ts'
import type { RaftLog } from '../log/index.ts'
import type { CommitLatencyTracker } from './commitWatch.ts'
import type { Proposer } from './proposer.ts'

/**
 * Maximum appends of the leader in flight to its disk. The disk gets one write at a time, batching
 * everything queued, so more appends cost no more writes, and followers need not wait for the
 * leader's disk. Measured with 1, 2, 4, 16: 43 832, 46 703, 57 999, 49 363 messages of 1 KiB per
 * second.
 */
const WRITES_IN_FLIGHT = 4
/** Limits for the entries in memory by which the followers may be ahead of the leader's disk. */
const QUEUED_BYTES_MAX = 32 * 1024 * 1024
const QUEUED_ENTRIES_MAX = 16_384

/** Whether the leader may append more although its disk is behind. */
export function hasQueueSpace(log: RaftLog, core: RaftCore): boolean {
  return (
    log.queuedBytes < QUEUED_BYTES_MAX && core.lastIndex - core.durableIndex < QUEUED_ENTRIES_MAX
  )
}

/**
 * Whether waiting proposals may become the leader's next entry now. Load makes batches larger: a
 * small one waits for pending commits, because each entry costs three nodes and their disks the
 * same, whatever its size. It does not wait if commits are slow, nor for the leader's disk if the
 * followers commit without it.
 */
export function mayPropose(
  core: RaftCore,
  log: RaftLog,
  writesInFlight: number,
  proposer: Proposer,
  commits: CommitLatencyTracker
): boolean {
  const isCommitted = core.commitIndex === core.lastIndex
  if (writesInFlight >= WRITES_IN_FLIGHT) return isCommitted && hasQueueSpace(log, core)
  return isCommitted || proposer.hasEnough || !commits.quick
}
