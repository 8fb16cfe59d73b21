import type { MemoryBudget } from './memoryBudget.ts'

const MIB = 1024 * 1024

/**
 * The buffers and caches of a broker, by share: percent of the whole budget, the least MiB with
 * which each works, and the MiB beyond which more is of no use.
 */
const BUFFERS = {
  // log
  tailCache: [6.25, 4, 64],
  /** Mostly within the tail cache. Half of it must hold the largest append. */
  pendingAppends: [6.25, 24, 64],
  /** For each follower. It is within the tail cache, unless the follower lags. */
  sendWindow: [1.6, 2, 16],
  freeBlocks: [3.125, 4, 32],
  readCache: [1.6, 1, 16],
  // input
  heldRequests: [3.125, 16, 32],
  pendingReplies: [3.125, 16, 64],
  // caches
  pageIndex: [1.2, 1, 12],
  singleMessages: [0.8, 1, 8],
  queueBlocks: [4, 1, 40],
  queueTails: [1.2, 1, 32],
  keyFilters: [2.8, 1, 128],
  // Counted as caches, but beyond their share: only queries for jobs and lag fill these.
  pendingIndex: [2.5, 0, 58],
  /** Its maximum holds about as many messages as the quota for marks allows. */
  cancelledIndex: [2.5, 1, 86],
  exclusionIndex: [0.8, 1, 16],
  // Counted as caches, but beyond their share: these fill only while messages outlive the log.
  movedCache: [3.125, 4, 32],
  /** A queue gets more messages for a read from a larger window, but it is sorted in memory. */
  movedWindow: [3.125, 4, 32],
  // caches, with tiered storage
  tieredCache: [6.25, 16, 64],
  tieredUpload: [9.5, 32, 176],
  // Beyond the share of caches: these fill only while the bucket is read.
  tieredDownloads: [3.125, 8, 64],
  /** A sorted window is downloaded up to once for each range of this size. */
  tieredScan: [4.2, 16, 128],
  // Counted as caches, but beyond their share: these fill only while the disk lags.
  unwrittenUnits: [4, 8, 80],
  unwrittenKeys: [6, 14, 112]
} as const

/** Returns the limit of one of a broker's buffers or caches, in whole bytes. */
export function bufferLimit(
  { totalBytes }: Pick<MemoryBudget, 'totalBytes'>,
  name: keyof typeof BUFFERS
): number {
  const [percent, minMib, maxMib] = BUFFERS[name]
  return Math.min(Math.max(Math.floor((totalBytes * percent) / 100), minMib * MIB), maxMib * MIB)
}
