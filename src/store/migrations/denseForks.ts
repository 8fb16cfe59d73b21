/**
 * Reads the records of 0.3.0 and 0.4.0 about queues that did not leap at a fork. Such a queue stays
 * without a gap until the next fork, because the offsets of its stored messages cannot change.
 */
import { isGroupTopic, isLightQueue, isSystemTopic } from '../../protocol/index.ts'

/** Keys are `<first offset of the epoch>:<name of the part>`. */
export const DENSE_FORKS_NAMESPACE = 'denseForks'

/** The ends of a topic's queues at the fork. null stands for a queue, or a topic, that leaps. */
type Ends = readonly (number | null)[] | null

/** The dense queues of the last epoch that had any. */
export class DenseFork {
  #firstOffset = 0
  #isForAll: boolean = false
  readonly #topics = new Map<string, Ends>()

  load(key: string, value: string | null): void {
    const firstOffset = Number.parseInt(key, 10)
    if (value === null || firstOffset < this.#firstOffset) return
    if (firstOffset > this.#firstOffset) this.#topics.clear()
    const part = JSON.parse(value) as { isForAll: boolean; topics: [string, Ends][] }
    this.#firstOffset = firstOffset
    this.#isForAll = part.isForAll
    for (const [topic, ends] of part.topics) this.#topics.set(topic, ends)
  }

  /** Returns whether the queue is exempt from the epoch that begins at `firstOffset`. */
  has(firstOffset: number, topic: string, queueId: number): boolean {
    if (firstOffset !== this.#firstOffset) return false
    const ends = this.#topics.get(topic)
    if (ends !== undefined) return ends !== null && ends[queueId] !== null
    return this.#isForAll && !(isSystemTopic(topic) || isGroupTopic(topic) || isLightQueue(topic))
  }
}
