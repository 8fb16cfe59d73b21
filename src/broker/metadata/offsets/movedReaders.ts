import { BoundedMap, listText } from '../../../platform/index.ts'
import type { ConsumerOffset } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'

/** Maximum number of tracked consumers. The oldest is evicted first. */
const READERS_MAX = 10_000
/** Maximum number of group and topic pairs in a summary. The log lists all. */
const NAMED_MAX = 5

type Needs = Pick<CoreContext, 'store' | 'platform' | 'logger'>

interface Move {
  readonly group: string
  readonly topic: string
  /** Monotonic, ms. */
  readonly atMs: number
}

/**
 * Reports consumers that present an offset from a lost part of the log (R-F4), or from a deleted
 * topic (R-P4). They have processed messages that the group no longer has, which the operator may
 * have to reconcile.
 */
export class MovedReaders {
  readonly #broker: Needs
  /** By queue, group and offset, oldest first. Members of a broadcasting group differ in offset. */
  readonly #moves = new BoundedMap<string, Move>(READERS_MAX)

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /** Records and logs the client at `address`, once, if this log never assigned its offset. */
  check(reader: ConsumerOffset, address: string): void {
    const { queues } = this.#broker.store
    const { topic, queueId, offset } = reader
    if (queues.isUnassigned(topic, queueId, offset))
      this.record(reader, address, queues.resolve(topic, queueId, offset), 'fork')
  }

  /** Records and logs, once, that the client at `address` continues at offset `to`. */
  record(
    { group, topic, queueId, offset }: ConsumerOffset,
    address: string,
    to: number,
    cause: 'fork' | 'topicDeleted'
  ): void {
    const key = `${topic}@${group}@${queueId}@${offset}`
    if (this.#moves.has(key)) return
    this.#moves.set(key, { group, topic, atMs: this.#broker.platform.clock.monotonicMs() })
    this.#broker.logger.warn(
      'LMQ3056: A consumer was moved: it has read messages that this log no longer has, and continues with the first new one',
      {
        group,
        topic,
        queueId,
        client: address,
        from: offset,
        to,
        cause
      }
    )
  }

  /** Logs that the client at `address` has an offset beyond the end, which is replaced by `to`. */
  beyondEnd({ group, topic, queueId, offset }: ConsumerOffset, address: string, to: number): void {
    const end = this.#broker.store.queues.maxOffset(topic, queueId)
    const fields = { group, topic, queueId, client: address, offset, end, to }
    this.#broker.logger.warn("LMQ3632: A consumer's offset is beyond the end of its queue", fields)
  }

  /** Names the groups that were moved within the last `ms`; null if there are none. */
  summary(ms: number): string | null {
    const sinceMs = this.#broker.platform.clock.monotonicMs() - ms
    const names = new Set<string>()
    for (const { group, topic, atMs } of this.#moves.values())
      if (atMs > sinceMs) names.add(`${group} in ${topic}`)
    return listText([...names], NAMED_MAX) || null
  }
}
