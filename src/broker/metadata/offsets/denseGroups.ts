import { BoundedMap } from '../../../platform/index.ts'
import type { ConsumerOffset, Store } from '../../../store/index.ts'

/** Maximum number of tracked queues of groups. An evicted one is read again from the fork. */
const READS_MAX = 100_000

type GroupQueue = Omit<ConsumerOffset, 'offset'>

/**
 * Protects groups after a fork with dense offsets (R-F10). Until a group has committed an offset
 * beyond the fork, such an offset may be from the lost tail. It counts only if this member has
 * served the group up to there.
 */
export class DenseGroups {
  readonly #store: Store
  readonly #served = new BoundedMap<string, number>(READS_MAX)

  constructor(store: Store) {
    this.#store = store
  }

  /** Returns the queue's end at the first fork that the group has not passed; else null. */
  forkAhead({ group, topic, queueId }: GroupQueue): number | null {
    const { tables, queues } = this.#store
    const isDue = tables.epochs.due?.offsets === 'dense'
    if (tables.denseForks.isEmpty && !isDue) return null
    const stored = tables.consumerOffset(group, topic, queueId)
    if (stored < 0) return null
    const ends = tables.denseForks.endsOf(topic, queueId)
    // The first leader accepts commits before it has applied its record of the ends.
    if (isDue) ends.push(queues.maxOffset(topic, queueId))
    return ends.find(end => end >= stored) ?? null
  }

  /** Returns the offset to which a group must go back; null if its offset is of this log. */
  fallback(reader: ConsumerOffset): number | null {
    const fork = this.forkAhead(reader)
    if (fork === null || reader.offset <= (this.#served.get(keyOf(reader)) ?? 0)) return null
    // Retention, or the deletion of the topic, may have removed the messages after the fork.
    const first = Math.max(fork, this.#store.queues.minOffset(reader.topic, reader.queueId))
    return reader.offset > first ? first : null
  }

  /** Records that this member has given the group the offset, by a pull or a reset. */
  served(queue: GroupQueue, offset: number): void {
    if (this.forkAhead(queue) === null) return
    const key = keyOf(queue)
    this.#served.set(key, Math.max(offset, this.#served.get(key) ?? 0))
  }
}

function keyOf({ group, topic, queueId }: GroupQueue): string {
  return `${topic}@${group}@${queueId}`
}
