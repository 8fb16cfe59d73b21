/** Finds where the gateways' stored subscribers are in this broker group's queues. */
import { BoundedMap, pushTo } from '../../../../platform/index.ts'
import {
  hasLogicalOffset,
  logicalBrokerName,
  matches,
  mqttTopicOf,
  pendingUntilMs,
  rocketTopicOf,
  segmentOffset
} from '../../../../protocol/index.ts'
import type { OtherReader, QueueRef } from '../../../../store/index.ts'
import { Yielder } from '../../../core/largeResponses.ts'
import { storedMessages } from '../../../core/storedMessages.ts'
import type { MetadataContext } from '../../../metadata/context.ts'
import { retentionMsOf } from '../../../metadata/groups/index.ts'
import {
  ALL_TOPICS,
  reportedSubscribers,
  type Subscriber,
  type SubscriberIndex
} from '../gateways/index.ts'

type Needs = Pick<MetadataContext, 'store' | 'platform' | 'config'>

/** Limits of the search for selected messages in one pass of retention. The next continues it. */
const SEARCH_MESSAGES_MAX = 65_536
const SEARCH_MS_MAX = 250
/** Entries of each cache, and the estimated memory of one, bytes. */
const CACHED_MAX = 16_384
const CACHED_BYTES = 200
/** Time that clients get to return after an outage before their absence counts, ms. */
const RETURN_MS = 3_600_000

/** A subscriber in one queue. */
interface Reader {
  readonly subscriber: Subscriber
  offset: number
}

/** The remaining limits of a pass. */
interface Allowance {
  messages: number
  readonly endMs: number
}

/** One instance per leader term. */
export class SubscriberDebts {
  readonly #broker: Needs
  readonly #index: SubscriberIndex
  readonly #beganMs: number
  /** By queue and time. */
  readonly #offsetsByTime = new BoundedMap<string, number>(CACHED_MAX)
  /** By queue and filter, offsets between which the filter selects nothing. */
  readonly #unselected = new BoundedMap<string, { from: number; to: number }>(CACHED_MAX)

  constructor(broker: Needs, index: SubscriberIndex) {
    this.#broker = broker
    this.#index = index
    this.#beganMs = broker.platform.clock.monotonicMs()
  }

  get bytes(): number {
    const cached = this.#offsetsByTime.size + this.#unselected.size
    return this.#index.bytes + cached * CACHED_BYTES
  }

  /** See `Activity.otherReaders`. Rejects if the subscribers cannot be read. */
  async readers(byWallClock: boolean): Promise<OtherReader[]> {
    const { store, platform } = this.#broker
    const { byTopic: own } = await this.#index.current()
    const byTopic = reportedSubscribers(store.tables)
    for (const [topic, subscribers] of own)
      for (const subscriber of subscribers.values()) pushTo(byTopic, topic, subscriber)
    const ofAll = byTopic.get(ALL_TOPICS) ?? []
    const endMs = platform.clock.monotonicMs() + SEARCH_MS_MAX
    const allowance = { messages: SEARCH_MESSAGES_MAX, endMs }
    const yielder = new Yielder(platform.clock)
    const found: OtherReader[] = []
    for (const topic of ofAll.length > 0 ? [...store.queues.topics()] : byTopic.keys()) {
      const subscribers = [
        ...(byTopic.get(topic) ?? []),
        ...(rocketTopicOf(topic) === topic ? ofAll : [])
        // A subscription's group has a debt of its own from its first offset on.
      ].filter(
        ({ kind, name }) => kind === 'session' || !store.tables.offsets.has(`${topic}@${name}`)
      )
      for (const queueId of subscribers.length > 0 ? [...store.queues.queueIds(topic)] : []) {
        await yielder.step(subscribers.length)
        found.push(
          ...(await this.#inQueue({ topic, queueId }, subscribers, byWallClock, allowance))
        )
      }
    }
    return found
  }

  async #inQueue(
    queue: QueueRef,
    subscribers: readonly Subscriber[],
    byWallClock: boolean,
    allowance: Allowance
  ): Promise<OtherReader[]> {
    const [present, departed]: [Reader[], Reader[]] = [[], []]
    for (const subscriber of subscribers) {
      const reader = { subscriber, offset: await this.#offsetOf(subscriber, queue) }
      const hasLeft = byWallClock && (await this.#hasLeft(reader, queue))
      ;(hasLeft ? departed : present).push(reader)
    }
    const found: OtherReader[] = []
    for (const readers of [present, departed]) {
      const sessions = readers.filter(({ subscriber }) => subscriber.kind === 'session')
      const oldest = sessions.length > 0 ? [await this.#oldest(sessions, queue, allowance)] : []
      // An operator may release each subscription by its group.
      const subscriptions = readers.filter(({ subscriber }) => subscriber.kind !== 'session')
      for (const { subscriber, offset } of [...oldest, ...subscriptions]) {
        const { kind, name } = subscriber
        found.push({ ...queue, kind, name, offset, hasLeft: readers === departed })
      }
    }
    return found
  }

  async #offsetOf(subscriber: Subscriber, queue: QueueRef): Promise<number> {
    const { queues, lookups } = this.#broker.store
    const { topic, queueId } = queue
    const { sinceMs } = subscriber
    const end = queues.maxOffset(topic, queueId)
    const stored = this.#storedOffset(subscriber, queue)
    // An offset beyond the end is of a former topic or log, so the gateway starts over.
    const offset = stored === null ? end : stored.offset > end ? 0 : stored.offset
    if (sinceMs === null || stored?.isPartial === false) return offset
    const key = this.#keyOf(queue, String(sinceMs))
    const byTime =
      this.#offsetsByTime.get(key) ?? (await lookups.offsetByTime(topic, queueId, sinceMs))
    this.#offsetsByTime.set(key, byTime)
    return Math.min(offset, byTime)
  }

  /** Gateways name the queues of a static topic, and number their messages, as its clients do. */
  #storedOffset(
    { offsets, partial }: Subscriber,
    { topic, queueId }: QueueRef
  ): { offset: number; isPartial: boolean } | null {
    const { store, config } = this.#broker
    const { brokerName } = config.settings
    const at = (key: string, convert = (offset: number) => offset) =>
      key in offsets ? { offset: convert(offsets[key]!), isPartial: key in partial } : null
    const mapping = store.tables.topics.get(topic)?.mapping
    if (mapping === undefined) return at(`${topic} ${brokerName} ${queueId}`)
    const end = store.queues.maxOffset(topic, queueId)
    for (const [logicalId, segments] of Object.entries(mapping.queues)) {
      const segment = segments.find(each => each.bname === brokerName && each.queueId === queueId)
      if (segment === undefined) continue
      const key = `${topic} ${logicalBrokerName(mapping.scope)} ${logicalId}`
      if (!hasLogicalOffset(segment)) return at(key, () => segment.startOffset)
      return at(key, offset => Math.min(end, segmentOffset(segment, offset)))
    }
    return null
  }

  async #hasLeft({ subscriber, offset }: Reader, { topic, queueId }: QueueRef): Promise<boolean> {
    const { store, platform } = this.#broker
    const absenceMs = retentionMsOf(store, topic)
    if (platform.clock.monotonicMs() - this.#beganMs < Math.min(absenceMs, RETURN_MS)) return false
    const limitMs = store.storeClock.wallMs() - absenceMs
    if (subscriber.seenMs >= limitMs) return false
    if (subscriber.kind === 'session') return true
    // A subscription records no visits, but a consumer would have taken its first message.
    const first = Math.max(offset, store.queues.minOffset(topic, queueId))
    const storeMs = await store.lookups.storeTimeAt(topic, queueId, first)
    return storeMs >= 0 && storeMs < limitMs
  }

  /**
   * Resolves to the reader with the oldest message that its filter selects. The stored offsets of
   * an offline device stand still, and would otherwise keep all the messages of other devices.
   */
  async #oldest(readers: Reader[], queue: QueueRef, allowance: Allowance): Promise<Reader> {
    const { store } = this.#broker
    const searched: { reader: Reader; filter: string; from: number }[] = []
    let end = store.queues.maxOffset(queue.topic, queue.queueId)
    for (const reader of readers) {
      const { filter } = reader.subscriber
      reader.offset = Math.max(reader.offset, store.queues.minOffset(queue.topic, queue.queueId))
      if (filter === null) {
        end = Math.min(end, reader.offset)
        continue
      }
      const known = this.#unselected.get(this.#keyOf(queue, filter))
      searched.push({ reader, filter, from: reader.offset })
      if (known && known.from <= reader.offset) reader.offset = Math.max(reader.offset, known.to)
    }
    const first = searched.reduce((min, { reader }) => Math.min(min, reader.offset), end)
    const selects = (mqttTopic: string, offset: number): Reader | undefined =>
      searched.find(({ reader, filter }) => reader.offset <= offset && matches(filter, mqttTopic))
        ?.reader
    const [reached, owed] = await this.#search(queue, first, end, selects, allowance)
    // The older reader's range also serves a newer one with the same filter.
    for (const { reader, filter, from } of searched.sort((a, b) => b.from - a.from)) {
      reader.offset = Math.max(reader.offset, reached)
      if (reader.offset > from)
        this.#unselected.set(this.#keyOf(queue, filter), { from, to: reader.offset })
    }
    const unfiltered = readers.find(
      each => each.subscriber.filter === null && each.offset === reached
    )
    return owed ?? unfiltered ?? readers.reduce((a, b) => (b.offset < a.offset ? b : a))
  }

  /** Resolves to the offset before which nothing is selected, and to the reader of that message. */
  async #search(
    queue: QueueRef,
    first: number,
    end: number,
    selects: (mqttTopic: string, offset: number) => Reader | undefined,
    allowance: Allowance
  ): Promise<[offset: number, reader?: Reader]> {
    const { store, platform } = this.#broker
    const isSpent = (): boolean =>
      allowance.messages <= 0 || platform.clock.monotonicMs() >= allowance.endMs
    if (first < end && isSpent()) return [first]
    const yielder = new Yielder(platform.clock)
    let offset = first
    try {
      for await (const message of storedMessages(store, queue, first, end)) {
        offset = message.queueOffset
        const mqttTopic = mqttTopicOf(queue.topic, message.properties)
        const reader = pendingUntilMs(message) === 0 ? undefined : selects(mqttTopic, offset)
        if (reader !== undefined) return [offset, reader]
        allowance.messages -= 1
        if (isSpent()) return [offset + 1]
        await yielder.step(1)
      }
      return [end]
    } catch {
      // A message that cannot be read may be selected.
      return [offset]
    }
  }

  /** An entry is void in another topic of the same name. */
  #keyOf({ topic, queueId }: QueueRef, suffix: string): string {
    return `${topic} ${queueId} ${this.#broker.store.tables.topicEpochs.startOf(topic)} ${suffix}`
  }
}
