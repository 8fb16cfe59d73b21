import { type Logger, reasonOf } from '../../../platform/index.ts'
import { NUMBER_VALUES, type Store, ValueMap } from '../../../store/index.ts'

/** Offsets by `keyOf`. */
const RESETS = new ValueMap('resetOffsets', NUMBER_VALUES)

/**
 * Offsets that were reset at the broker (`useServerSideResetOffset` of RocketMQ 5.3) and that their
 * consumers do not know yet. The next pull returns the offset, and consumers' commits are ignored
 * until then. Resets are in the log, so that a new leader continues them. A reset ends when the
 * queue is pulled from its offset; RocketMQ clears it with the first response, even a lost one.
 */
export class PendingResets {
  readonly #store: Store
  readonly #logger: Logger
  /** Finished resets whose removal is not committed yet. */
  readonly #ending = new Set<string>()

  constructor(store: Store, logger: Logger) {
    this.#store = store
    this.#logger = logger
  }

  /** Returns the offset from which the consumer must pull; null if no reset is pending. */
  find(group: string, topic: string, queueId: number): number | null {
    const { tables } = this.#store
    if (RESETS.size(tables) === 0 || !this.#store.ready) return null
    const key = keyOf(group, topic, queueId)
    const offset = RESETS.get(tables, key)
    return offset === undefined || this.#ending.has(key) ? null : offset
  }

  /**
   * Stores resets and the group's new offsets. Resolves when they are committed. Rejects as
   * `Store.execute`.
   */
  async put(
    group: string,
    topic: string,
    offsets: readonly { queueId: number; offset: number }[]
  ): Promise<void> {
    const store = this.#store
    await Promise.all([
      ...offsets.map(({ queueId, offset }) => {
        const key = keyOf(group, topic, queueId)
        this.#ending.delete(key)
        return store.execute(RESETS.put(key, offset))
      }),
      store.execute({
        type: 'setOffsets',
        offsets: offsets.map(offset => ({ group, topic, ...offset }))
      })
    ])
  }

  /** Ends a reset: the consumer pulls from its offset. */
  complete(group: string, topic: string, queueId: number): void {
    this.#end(keyOf(group, topic, queueId))
  }

  /** Removes the resets of a deleted topic or group. */
  remove(of: { group?: string; topic?: string }): void {
    for (const key of RESETS.keys(this.#store.tables)) {
      const [topic, group] = key.split('@')
      if (of.topic === topic || of.group === group) this.#end(key)
    }
  }

  #end(key: string): void {
    if (this.#ending.has(key)) return
    this.#ending.add(key)
    this.#store
      .execute(RESETS.put(key, null))
      .catch((error: unknown) => {
        const reason = reasonOf(error)
        this.#logger.warn('LMQ3057: Failed to remove a completed offset reset', { key, reason })
      })
      .finally(() => this.#ending.delete(key))
  }
}

/** Names contain no `@`. */
function keyOf(group: string, topic: string, queueId: number): string {
  return `${topic}@${group}@${queueId}`
}
