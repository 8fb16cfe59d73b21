import type { Blocks, Clock } from '../../platform/index.ts'
import type { StoreCounters } from '../counters.ts'
import type { StoreEvents } from '../listeners.ts'
import type { LightAppends, LightQueueState } from '../metadata/optional.ts'
import type { ReadableQueues } from '../read/readableQueues.ts'
import type { StoreClock } from '../storeClock.ts'
import type { SendIds } from '../tables/sendIdCodec.ts'
import type { StoreTables } from '../tables/tables.ts'
import type { AppendRejection } from './append.ts'
import type { WriteGate } from './writeGate.ts'

/** The parts of the store that the `Appender` uses. */
export interface AppenderHost {
  readonly clock: Clock
  readonly blocks: Blocks
  readonly pendingBytesMax: number
  readonly queues: Pick<ReadableQueues, 'maxOffset' | 'queueIds'>
  readonly tables: StoreTables
  readonly sendIds: SendIds | null
  /**
   * Returns null if this store lacks light message queues. `firstOffset` returns the next offset of
   * a queue that has no pending message.
   */
  lightAppends(firstOffset: (queue: LightQueueState) => number): LightAppends | null
  readonly counters: StoreCounters
  readonly storeClock: StoreClock
  readonly events: Pick<StoreEvents, 'meter'>
  /** Reports a waiter that threw. */
  waiterFailed(error: unknown): void
  /** Signals that proposals are waiting; see `RaftNode.wake`. */
  wake(): void
  leaderId(): string | null
  readonly gate: WriteGate
  /**
   * Returns the reason to reject writes other than leadership and limits, or null. For
   * `freesSpace`, see `WritableStore.appendAtomic`.
   */
  validationRejection(freesSpace: boolean): AppendRejection | null
}
