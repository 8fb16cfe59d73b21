import { forEachConcurrently } from '../../platform/index.ts'
import { compareText, isSystemTopic, SystemTopic } from '../../protocol/index.ts'
import type { QueueRef, Store } from '../../store/index.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import type { CutoverRecord } from '../live/state.ts'
import { namesText } from '../verify/findings.ts'
import { queueName, rangeFrom } from './readBack.ts'

/** System topics to which clients send. */
export const CLIENT_TOPICS: readonly string[] = [SystemTopic.TRACE, SystemTopic.BENCHMARK]

/**
 * Finds the messages since the cutover that retention has deleted. The log's start does not show
 * whether there are any, because a queue keeps its moved messages before it.
 */
export class ExpiredMessages {
  readonly #store: Store
  readonly #master: RemoteBroker
  readonly #cutover: CutoverRecord
  /** By `queueName`. RocketMQ is queried once, so that a later check holds no requests for long. */
  readonly #cutoverEnds = new Map<string, number>()

  constructor(store: Store, master: RemoteBroker, cutover: CutoverRecord) {
    this.#store = store
    this.#master = master
    this.#cutover = cutover
  }

  /** Resolves to a clause for the operator; null if the group still has all of them. */
  async describe(): Promise<string | null> {
    const { tables, queues } = this.#store
    if (tables.trim.position <= this.#cutover.position) return null
    const text = 'first messages since the cutover have expired'
    // A gap in tiered storage takes messages from the middle of a queue.
    if (tables.tiered.isOn) return text
    const all = [...tables.topics.keys()]
      .filter(topic => !isSystemTopic(topic) || CLIENT_TOPICS.includes(topic))
      .flatMap(topic => queues.queueIds(topic).map(queueId => ({ topic, queueId })))
    const names: string[] = []
    await forEachConcurrently(all, async queue => {
      if (await this.#hasExpired(queue)) names.push(queueName(queue))
    })
    return names.length === 0 ? null : `${text} in ${namesText(names.sort(compareText))}`
  }

  async #hasExpired(queue: QueueRef): Promise<boolean> {
    const { tables, queues } = this.#store
    const { topic, queueId } = queue
    const first = queues.minOffset(topic, queueId)
    if (first === 0 || tables.topicEpochs.startOf(topic) >= tables.trim.position) return false
    // RocketMQ's offsets are those of the deleted topic.
    if (tables.topicEpochs.isDeleted(topic, this.#cutover.position - 1)) return true
    const end = this.#cutoverEnds.get(queueName(queue)) ?? (await this.#findCutoverEnd(queue))
    this.#cutoverEnds.set(queueName(queue), end)
    return first > end
  }

  /** Resolves to the offset of the queue's first message since the cutover. */
  async #findCutoverEnd(queue: QueueRef): Promise<number> {
    const { lookups, queues } = this.#store
    const { position, masterPosition } = this.#cutover
    const { topic, queueId } = queue
    const own = await lookups.offsetByPosition(topic, queueId, position)
    if (own > queues.minOffset(topic, queueId)) return own
    if ((await this.#master.range(topic, queueId)) === null) return 0
    return (await rangeFrom(this.#master, queue, masterPosition)).first
  }
}
