/**
 * Request and result of a pull. Statuses and next offsets are those of RocketMQ's
 * `DefaultMessageStore.getMessage`.
 */

import type { MemoryReservation } from '../../platform/index.ts'
import { StoredMessageView } from '../storedMessageView.ts'
import { tagsHash } from '../tagsCode.ts'
import type { BucketWait } from './bucketWait.ts'

export interface PullRequest {
  topic: string
  queueId: number
  offset: number
  /** The reading group. Messages that are hidden from it are skipped (visibility.ts). */
  group?: string
  /** Accounts take turns at the disk. Without one, groups do. */
  account?: string
  /** At least 1. */
  maxMessages: number
  /**
   * Size limit of the response; the first message is always returned. If absent, only the store's
   * own limits apply.
   */
  maxBytes?: number
  /**
   * Limit of the distance between `offset` and the messages in a queue with gaps. If
   * the next one is further away, the result is OFFSET_TOO_SMALL with its offset. Absent: no limit.
   */
  maxSpan?: number
  /** The response ends before a gap that ends after this offset. Absent: it spans all gaps. */
  spansGapsUntil?: number | undefined
  /** Whether the limits for clients are lifted, because the caller reads for many of them. */
  isBulk?: boolean
  /**
   * Whether a tool only inspects messages: it also sees hidden ones, and nothing counts as
   * delivered.
   */
  isPeek?: boolean
  /**
   * Java hash codes of the requested tags; null for all. Collisions pass, and the client compares
   * the text.
   */
  tagHashes: ReadonlySet<number> | null
  /**
   * Filter that reads each message with one of `tagHashes`; absent or null for none.
   */
  filter?: MessageFilter | null
  /**
   * How long to wait for a peer to repair the first message if the log is damaged there, ms. If
   * absent, the pull does not wait.
   */
  repairTimeoutMs?: number
  /**
   * A time budget that this pull shares with others. If absent, the normal read timeout applies.
   */
  bucketWait?: BucketWait
  /**
   * Hold `chunks` in `platform.blocks`. The caller must release each once, or the memory is reused
   * late.
   */
  holdsChunks?: boolean
  /** Grows by the messages before they are read. If it cannot, the result is NO_MEMORY. */
  memory?: MemoryReservation
}

/** Size limit of a pull for a server that reads for many clients. */
export const BULK_BYTES_MAX = 1024 * 1024
/** Maximum filter work for one pull, about ten milliseconds. */
export const FILTER_WORK_MAX = 500_000
/** For pulls with a waiting client: well below the clients' own timeout of 10 s. */
export const REPAIR_TIMEOUT_MS = 3_000

/** Filters by the stored bytes of a message. */
export interface MessageFilter {
  /**
   * Total cost of all evaluations so far, in units of about ten nanoseconds. Limits the work of one
   * pull.
   */
  readonly work: number
  /** `bytes` contains a stored message from `at` on. Must not throw, nor keep the bytes. */
  matches(bytes: Uint8Array, at: number): boolean
}

export const PullStatus = {
  FOUND: 'FOUND',
  NO_MATCHED_MESSAGE: 'NO_MATCHED_MESSAGE',
  MESSAGE_WAS_REMOVING: 'MESSAGE_WAS_REMOVING',
  OFFSET_OVERFLOW_BADLY: 'OFFSET_OVERFLOW_BADLY',
  OFFSET_OVERFLOW_ONE: 'OFFSET_OVERFLOW_ONE',
  OFFSET_TOO_SMALL: 'OFFSET_TOO_SMALL',
  NO_MESSAGE_IN_QUEUE: 'NO_MESSAGE_IN_QUEUE',
  /** RocketMQ has no such status: see `PullRequest.memory`. */
  NO_MEMORY: 'NO_MEMORY'
} as const
export type PullStatus = (typeof PullStatus)[keyof typeof PullStatus]

export interface PullResult {
  status: PullStatus
  nextBeginOffset: number
  minOffset: number
  maxOffset: number
  /**
   * Consecutive stored messages; empty unless FOUND. They are views of the log's memory, valid
   * until the end of the event loop tick unless held, written or copied.
   */
  chunks: Buffer[]
  bytes: number
  messageCount: number
  /**
   * Log bytes from the last message returned (or filtered, if none was) to the end of the log. For
   * the hint to read from a slave, and for GROUP_GET_FALL_SIZE.
   */
  behindBytes: number
  /** Store time of the last message returned; 0 unless FOUND. */
  lastStoreTimestamp: number
}

export interface PullLimits {
  memoryBytes: number
  memoryCount: number
  diskBytes: number
  diskCount: number
  /**
   * A message further than this behind the log's end counts as old. RocketMQ uses 40 % of the
   * machine's memory.
   */
  hotDataBytes: number
  /** Maximum number of units that one pull examines, or `maxMessages` if that is more. */
  filterUnits: number
}

export const DEFAULT_PULL_LIMITS: PullLimits = {
  memoryBytes: 262_144,
  memoryCount: 32,
  diskBytes: 65_536,
  diskCount: 8,
  /** For a machine with 4 GiB. The broker sets the value for its machine. */
  hotDataBytes: 1_717_986_918,
  filterUnits: 800
}

const view = new StoredMessageView()

/** Returns whether a pull with these tags or this filter would return the stored message. */
export function passesFilter(
  stored: Uint8Array,
  { tagHashes, filter }: Pick<PullRequest, 'tagHashes' | 'filter'>
): boolean {
  if (tagHashes === null) return filter?.matches(stored, 0) ?? true
  view.read(stored, 0, stored.length)
  view.scanProperties()
  return tagHashes.has(tagsHash(view))
}
