import type { Blocks, Clock } from '../../platform/index.ts'
import type { StoreCounters } from '../counters.ts'
import type { LastMessages } from '../features/compaction/lastMessages.ts'
import type { ConsumeQueue } from '../queues/consumeQueue.ts'
import type { Subject } from '../state/visibility.ts'
import type { StoreTables } from '../tables/tables.ts'
import type { ReadableQueue, ReadableQueues } from './readableQueues.ts'
import type { MessageLog, WholeLog } from './wholeLog.ts'

/** The parts of the store that pulls use. */
export interface StoreReaderHost {
  readonly clock: Clock
  readonly blocks: Blocks
  readonly tables: StoreTables
  readonly queues: ReadableQueues
  readonly counters: StoreCounters
  readonly whole: WholeLog
  readonly lastMessages: LastMessages
  /** Returns `whole`, or the log itself if the group does not use tiered storage. */
  log(): MessageLog
  /** Called when a message that is hidden by its content is skipped for the first time. */
  skipped(subject: Subject): void
  /** As `Lookups.offsetAt`. */
  offsetAt(queue: ReadableQueue, position: number): Promise<number>
  /** Resolves to true when the queue's damaged block is rebuilt, or to false after `timeoutMs`. */
  whenRebuilt(queue: ConsumeQueue, first: number, timeoutMs: number): Promise<boolean>
}
