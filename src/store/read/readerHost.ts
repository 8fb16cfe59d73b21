import type { Blocks, Clock } from '../../platform/index.ts'
import type { StoreCounters } from '../counters.ts'
import type { ConsumeQueue } from '../queues/consumeQueue.ts'
import type { Subject } from '../state/visibility.ts'
import type { StoreTables } from '../tables/tables.ts'
import type { PullRequest, PullResult } from './pull.ts'
import type { ReadableQueue, ReadableQueues } from './readableQueues.ts'
import type { MessageLog, WholeLog } from './wholeLog.ts'

export type Pull = (request: PullRequest) => PullResult | Promise<PullResult>

/** The parts of the store that pulls use. */
export interface StoreReaderHost {
  readonly clock: Clock
  readonly blocks: Blocks
  readonly tables: StoreTables
  readonly queues: ReadableQueues
  readonly counters: StoreCounters
  readonly whole: WholeLog
  /** Returns the reader of compacted topics, if this store has them. `queued` reads a queue. */
  compactedReader(queued: Pull): { pull: Pull } | undefined
  /** Returns `whole`, or the log itself if the group does not use tiered storage. */
  log(): MessageLog
  /** Called when a message that is hidden by its content is skipped for the first time. */
  skipped(subject: Subject): void
  /** As `Lookups.offsetAt`. */
  offsetAt(queue: ReadableQueue, position: number): Promise<number>
  /** Resolves to true when the queue's damaged block is rebuilt, or to false after `timeoutMs`. */
  whenRebuilt(queue: ConsumeQueue, first: number, timeoutMs: number): Promise<boolean>
}
