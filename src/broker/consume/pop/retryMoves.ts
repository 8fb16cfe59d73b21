import {
  dropIfHidden,
  type MessageInput,
  type PopQueueRef,
  subjectIn
} from '../../../store/index.ts'
import { storeOnce } from '../../core/due/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { ConsumeContext } from '../context.ts'

export type MoveContext = Pick<
  ConsumeContext,
  | 'platform'
  | 'logger'
  | 'config'
  | 'store'
  | 'term'
  | 'consumers'
  | 'topics'
  | 'stats'
  | 'gate'
  | 'storeHost'
>

export interface Move {
  /** Returns whether the group's next message, at this offset, should still be moved. */
  applies(offset: number): boolean
  /** Resolves to the message to store instead, or to null to drop it. */
  copyOf(stored: Buffer): Promise<MessageInput | null>
}

/**
 * Stores a group's unread retries again, each exactly once: one entry has the copy and the group's
 * next offset. Resolves to their number. Rejects if one cannot be read or stored now.
 */
export async function moveRetries(
  broker: MoveContext,
  term: LeaderTerm,
  queue: PopQueueRef,
  move: Move
): Promise<number> {
  const { store } = broker
  const { queues } = store
  for (let moved = 0; ; ) {
    const offset = queues.nextOffset(queue)
    const isLeft = offset < queues.maxOffset(queue.topic, queue.queueId)
    if (!term.isActive || !isLeft || !move.applies(offset)) return moved
    const original = await retryAt(broker, queue, offset)
    const message = original === null ? null : await move.copyOf(original)
    const stored = storeOnce(broker, term, message === null ? [] : [message], {
      commands: [{ type: 'commitOffsets', offsets: [{ ...queue, offset: offset + 1 }] }],
      isSet: () => queues.nextOffset(queue) > offset
    })
    if (typeof stored === 'string') throw new Error(`the log rejected a message: ${stored}`)
    if (!(await stored)) throw new Error('an entry did not reach the log')
    if (message !== null) moved += 1
  }
}

/** Resolves to null if the message was deleted or is hidden. Rejects if it cannot be read now. */
async function retryAt(
  { store }: MoveContext,
  { group, topic, queueId }: PopQueueRef,
  offset: number
): Promise<Buffer | null> {
  const unit = await store.lookups.unit(topic, queueId, offset)
  const stored = unit === null ? null : await store.lookups.messageAt(unit.physicalOffset)
  if (stored !== null) return dropIfHidden(store, subjectIn(stored, group)) === null ? stored : null
  if (unit === null || store.lookups.isDeleted(unit.physicalOffset)) return null
  throw new Error(`no message can be read at ${unit.physicalOffset}`)
}
