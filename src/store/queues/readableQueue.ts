import type { QueueGaps } from '../../protocol/index.ts'
import type { ConsumeQueue, UnitSpan } from './consumeQueue.ts'

/** A queue as reads see it: a consume queue, or a light message queue. */
export type ReadableQueue = Pick<
  ConsumeQueue,
  'topic' | 'queueId' | 'minOffset' | 'maxOffset' | 'removed' | 'spanInMemory'
> &
  Partial<Pick<ConsumeQueue, 'deliveredOffset'>> & {
    /** First unit that this member has built; absent if that is `minOffset`. */
    readonly builtOffset?: number
    /** Absent if its offsets are consecutive. */
    readonly gaps?: QueueGaps
    /** As `ReadableQueues.loadSpan`. Only a light message queue has it. */
    loadSpan?(offset: number, into: UnitSpan): Promise<boolean>
  }
