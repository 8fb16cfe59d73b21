import type { RaftCore } from '../core/index.ts'
import type { CommitLatencyTracker } from './commitWatch.ts'
import type { Proposer } from './proposer.ts'

/**
 * Maximum appends of the leader in flight to its disk. The disk gets one write at a time, batching
 * everything queued, so more appends cost no more writes, and followers need not wait for the
 * leader's disk. Measured with 1, 2, 4, 16: 43 832, 46 703, 57 999, 49 363 messages of 1 KiB per
 * second.
 */
const WRITES_IN_FLIGHT = 4

/**
 * Whether waiting proposals may become the leader's next entry now. Load makes batches larger: a
 * small one waits for pending commits, because each entry costs three nodes and their disks the
 * same, whatever its size. It does not wait if commits are slow.
 */
export function mayPropose(
  core: RaftCore,
  writesInFlight: number,
  proposer: Proposer,
  commits: CommitLatencyTracker
): boolean {
  if (writesInFlight >= WRITES_IN_FLIGHT) return false
  return core.commitIndex === core.lastIndex || proposer.hasEnough || !commits.quick
}
