import { keepsOrder, ownersOf } from '../../../protocol/index.ts'
import { isStatic, type TopicSettings } from '../../../store/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'

type Needs = Pick<MetadataContext, 'config' | 'topics'>

/** A pause in the sends to some topics. It is not in the log, so no crash can leave one behind. */
export interface SendHold {
  readonly released: Promise<void>
  /** Whether it also stops the broker's own writes: due messages, commits and atomic steps. */
  isSealed: boolean
}

/** The holds of a leader, by topic. */
export class SendHolds extends Map<string, SendHold> {
  /** Topics of the atomic steps that lead to ordered topics. They have to move together. */
  readonly linked = new WeakSet<TopicSettings>()
  /** Number of times that another group has offered a topic during its own hold. */
  offers = 0
  /** Called when a hold has begun or ended. */
  onChange = (): void => {}
  /** The topics from which atomic steps have led to each topic, directly or not. */
  readonly #origins = new WeakMap<TopicSettings, Set<string>>()
  readonly #broker: Needs

  constructor(broker: Needs) {
    super()
    this.#broker = broker
  }

  /** Returns whether the topic's sends are held, or it has moved. */
  isDiverted(topic: TopicSettings): boolean {
    return topic.successor !== undefined || this.has(topic.topicName)
  }

  /** Returns whether a drain has begun to move the topic, and has not finished. */
  isLeaving(topic: string): boolean {
    return this.has(topic) || this.#broker.topics.find(topic)?.successor?.isFinished === false
  }

  /** Returns whether a queue accepts no messages, because it is moving to another group. */
  isQueueClosed(topic: string, queueId: number): boolean {
    const settings = this.#broker.topics.find(topic)
    if (settings?.successor !== undefined || this.get(topic)?.isSealed === true) return true
    if (settings === undefined || !isStatic(settings)) return false
    const owner = ownersOf(settings, this.#broker.config.settings.brokerName).get(queueId)
    return owner !== undefined && owner.next !== null
  }

  /** Records an atomic step behind the fence. Returns whether its chain may be endless. */
  closesCycle(from: TopicSettings | undefined, to: TopicSettings): boolean {
    if (from === undefined) return false
    const earlier = [from.topicName, ...(this.#origins.get(from) ?? [])]
    this.#origins.set(to, new Set([...earlier, ...(this.#origins.get(to) ?? [])]))
    return earlier.includes(to.topicName)
  }

  /** Records an atomic step, which would fail if its topics were in different groups. */
  recordStep(from: TopicSettings | undefined, to: TopicSettings): void {
    if (from !== undefined && (keepsOrder(to) || this.linked.has(to))) this.linked.add(from).add(to)
  }

  /** Holds sends until `work` has ended. Rejects like `work`, or if a topic is held already. */
  async during<T>(topics: readonly string[], work: (hold: SendHold) => Promise<T>): Promise<T> {
    const held = topics.find(topic => this.has(topic))
    if (held !== undefined) throw new Error(`${held} is being moved already`)
    let release = (): void => {}
    const released = new Promise<void>(resolve => {
      release = resolve
    })
    const hold: SendHold = { released, isSealed: false }
    for (const topic of topics) this.set(topic, hold)
    this.onChange()
    try {
      return await work(hold)
    } finally {
      for (const topic of topics) this.delete(topic)
      this.onChange()
      release()
    }
  }
}
