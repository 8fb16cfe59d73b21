import { BoundedMap, type Clock, type Timer } from '../../../platform/index.ts'
import { SystemTopic, TOOLS_GROUP } from '../../../protocol/index.ts'
import type { StateMemory } from '../limits/index.ts'
import { Histogram } from './histogram.ts'
import { HOUR_MS, SAMPLE_PERIOD_MS, StatItem } from './item.ts'
import { RpcLatencies } from './rpcLatencies.ts'

/** Names of RocketMQ's statistics (`BrokerStatsManager`), used by VIEW_BROKER_STATS_DATA (315). */
export const StatName = {
  TOPIC_PUT_NUMS: 'TOPIC_PUT_NUMS',
  TOPIC_PUT_SIZE: 'TOPIC_PUT_SIZE',
  QUEUE_PUT_NUMS: 'QUEUE_PUT_NUMS',
  QUEUE_PUT_SIZE: 'QUEUE_PUT_SIZE',
  GROUP_GET_NUMS: 'GROUP_GET_NUMS',
  GROUP_GET_SIZE: 'GROUP_GET_SIZE',
  QUEUE_GET_NUMS: 'QUEUE_GET_NUMS',
  QUEUE_GET_SIZE: 'QUEUE_GET_SIZE',
  GROUP_GET_LATENCY: 'GROUP_GET_LATENCY',
  SNDBCK_PUT_NUMS: 'SNDBCK_PUT_NUMS',
  SNDBCK2DLQ_TIMES: 'SNDBCK2DLQ_TIMES',
  GROUP_ACK_NUMS: 'GROUP_ACK_NUMS',
  GROUP_CK_NUMS: 'GROUP_CK_NUMS',
  BROKER_ACK_NUMS: 'BROKER_ACK_NUMS',
  BROKER_CK_NUMS: 'BROKER_CK_NUMS',
  BROKER_PUT_NUMS: 'BROKER_PUT_NUMS',
  BROKER_GET_NUMS: 'BROKER_GET_NUMS'
} as const
export type StatName = (typeof StatName)[keyof typeof StatName]

/**
 * Maximum total number of items. Further keys are not counted, so that clients cannot grow the
 * table without bound.
 */
const ITEMS_MAX = 200_000
/** Memory of an item with a day of samples, without its key. */
const ITEM_BYTES = 1_400
/** Fraction of the share `state` that the items may take. */
const MEMORY_FRACTION = 1 / 4
/** Memory of a delivered offset without statistics, and their fraction of the share `state`. */
const PULLED_BYTES = 200
const PULLED_FRACTION = 1 / 16
/** Number of new items after which the free memory is measured again. */
const FIT_ITEMS = 64
/** Per-queue statistics, of which a topic has about ten for each queue and group. */
const PER_QUEUE_STATS: readonly string[] = [
  StatName.QUEUE_PUT_NUMS,
  StatName.QUEUE_PUT_SIZE,
  StatName.QUEUE_GET_NUMS,
  StatName.QUEUE_GET_SIZE,
  StatName.GROUP_GET_LATENCY
]

/** Counters for messages stored in one queue, looked up once. */
interface PutStats {
  readonly topicNums: StatItem
  readonly topicSize: StatItem
  readonly queueNums: StatItem
  readonly queueSize: StatItem
  /** Sizes of the topic's messages; null without metrics. */
  readonly sizes: Histogram | null
}

/** Counters for one group's reads of one queue. */
interface GetStats {
  readonly groupNums: StatItem
  readonly groupSize: StatItem
  readonly queueNums: StatItem
  readonly queueSize: StatItem
  readonly latency: StatItem
  /**
   * Offset after the last message read; -1 if none was read, or the group's offset was reset since.
   */
  nextOffset: number
}

const DAY_CHECK_MS = 60_000
/** Bounds of 5.3's rocketmq_message_size, bytes. */
const SIZE_BOUNDS = [1_024, 4_096, 524_288, 1_048_576, 2_097_152, 4_194_304]
const DELIVERY_BOUNDS_MS = [2, 5, 10, 20, 50, 100, 200, 500, 1_000, 10_000, 60_000, 3_600_000]

/**
 * End of the keys of SNDBCK2DLQ_TIMES, which have RocketMQ's form for billing:
 * owner@topic@group@kind.
 */
const DEAD_LETTER_KIND = 'SEND_BACK_TO_DLQ'
/** Owner of a client that names none. */
const NO_OWNER = 'null'
const OWNER_LENGTH_MAX = 255

/**
 * Messages that this node stored and delivered, in RocketMQ's terms. Each member counts what it
 * served.
 */
export class BrokerStats {
  /** Messages stored since the start. The daily totals are recorded at local midnight. */
  putTotal = 0
  getTotal = 0
  putTotalTodayMorning = 0
  putTotalYesterdayMorning = 0
  getTotalTodayMorning = 0
  getTotalYesterdayMorning = 0
  /** Longest response time of a pull that found messages, ms. */
  getTookMaxMs = 0
  /** Response times; null without metrics. */
  readonly latencies: RpcLatencies | null
  /** Message sizes by topic, bytes; empty without metrics. */
  readonly sizes = new Map<string, Histogram>()
  /** Time from store to delivery, ms. All messages of a response count with that of its last. */
  readonly deliveryLatency = new Histogram(DELIVERY_BOUNDS_MS)
  /** Upper bound of its 99th percentile between the last two samples; 0 without deliveries. */
  deliveryLatency99Ms = 0
  #sampledDeliveries = this.deliveryLatency.counts.slice()
  readonly #clock: Clock
  readonly #storeClock: { wallMs(): number }
  readonly #cluster: string
  readonly #items = new Map<string, Map<string, StatItem>>()
  readonly #puts = new Map<string, PutStats[]>()
  readonly #gets = new Map<string, Map<string, GetStats[]>>()
  /** `GetStats.nextOffset` of queues beyond `#itemsMax`. The states of messages depend on it. */
  readonly #pulled = new BoundedMap<string, number>(ITEMS_MAX)
  readonly #brokerPut: StatItem
  readonly #brokerGet: StatItem
  /** Receives the counts beyond `#itemsMax`. */
  readonly #overflow = new StatItem()
  readonly #timers: Timer[] = []
  readonly #memory: StateMemory | null
  #itemsMax = ITEMS_MAX
  #bytes = 0
  #count = 0
  #round = 0
  /** Monotonic times of the last sample and the last eviction, ms. */
  #sampledMs: number
  #evictedMs: number
  #day: number

  /** `storeClock` provides the wall clock. `detailed` adds statistics that only metrics show. */
  constructor(
    clock: Clock,
    clusterName: string,
    storeClock: { wallMs(): number } = clock,
    detailed = false,
    memory: StateMemory | null = null
  ) {
    this.#memory = memory
    memory?.track(() => this.#bytes + this.#pulled.size * PULLED_BYTES)
    this.latencies = detailed ? new RpcLatencies() : null
    this.#clock = clock
    this.#storeClock = storeClock
    this.#cluster = clusterName
    this.#brokerPut = this.item(StatName.BROKER_PUT_NUMS, clusterName)
    this.#brokerGet = this.item(StatName.BROKER_GET_NUMS, clusterName)
    this.#day = this.#localDay()
    this.#sampledMs = clock.monotonicMs()
    this.#evictedMs = this.#sampledMs
  }

  start(): void {
    this.#fitToMemory()
    this.#timers.push(
      this.#clock.every(SAMPLE_PERIOD_MS, () => this.sample()),
      this.#clock.every(DAY_CHECK_MS, () => this.#checkDay())
    )
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel()
    this.#timers.length = 0
  }

  #localDay(): number {
    return new Date(this.#storeClock.wallMs()).getDate()
  }

  #checkDay(): void {
    const day = this.#localDay()
    if (day === this.#day) return
    this.#day = day
    this.putTotalYesterdayMorning = this.putTotalTodayMorning
    this.getTotalYesterdayMorning = this.getTotalTodayMorning
    this.putTotalTodayMorning = this.putTotal
    this.getTotalTodayMorning = this.getTotal
  }

  /** Samples all items. Called by the timer. */
  sample(): void {
    this.#round++
    this.#fitToMemory()
    this.deliveryLatency99Ms = this.deliveryLatency.boundOf(0.99, this.#sampledDeliveries)
    this.#sampledDeliveries = this.deliveryLatency.counts.slice()
    const nowMs = this.#storeClock.wallMs()
    const elapsedMs = this.#clock.monotonicMs() - this.#sampledMs
    this.#sampledMs += elapsedMs
    for (const items of this.#items.values())
      for (const item of items.values()) item.sample(this.#round, nowMs, elapsedMs)
    if (this.#sampledMs - this.#evictedMs < HOUR_MS) return
    this.#evictedMs = this.#sampledMs
    this.#evictIdle()
  }

  /**
   * Evicts idle items. Otherwise programs that use a new group name at each start would fill the
   * table. RocketMQ does so only if `maxStatsIdleTimeInMinutes` is set.
   */
  #evictIdle(): void {
    for (const [name, items] of this.#items)
      for (const [key, item] of items)
        if (item.isIdle && !name.startsWith('BROKER_')) this.#drop(items, key)
    evictIdleQueues(this.#puts)
    for (const topic of this.sizes.keys()) if (!this.#puts.has(topic)) this.sizes.delete(topic)
    for (const [group, topics] of this.#gets) {
      evictIdleQueues(topics)
      if (topics.size === 0) this.#gets.delete(group)
    }
  }

  /** Returns a key's counter, created if missing. */
  item(name: string, key: string): StatItem {
    let items = this.#items.get(name)
    if (items === undefined) {
      items = new Map()
      this.#items.set(name, items)
    }
    let item = items.get(key)
    if (item === undefined) {
      // Per-queue items leave capacity for topics and groups.
      const max = this.#itemsMax / (PER_QUEUE_STATS.includes(name) ? 4 : 1)
      if (this.#count >= max) return this.#overflow
      item = new StatItem()
      items.set(key, item)
      this.#bytes += ITEM_BYTES + key.length
      if (++this.#count % FIT_ITEMS === 0) this.#fitToMemory()
    }
    return item
  }

  items(name: string): ReadonlyMap<string, StatItem> {
    return this.#items.get(name) ?? new Map()
  }

  /** Returns the item for 315; null if nothing was counted under this name and key. */
  find(name: string, key: string): StatItem | null {
    return this.#items.get(name)?.get(key) ?? null
  }

  put(topic: string, queueId: number, messages: number, bytes: number): void {
    this.#putToTopic(topic, queueId, messages, bytes)
    this.#brokerPut.add(messages, 1)
    this.putTotal += messages
  }

  #putToTopic(topic: string, queueId: number, messages: number, bytes: number): void {
    let queues = this.#puts.get(topic)
    if (queues === undefined) {
      queues = []
      if (this.#count < this.#itemsMax) this.#puts.set(topic, queues)
    }
    let stats = queues[queueId]
    if (stats === undefined) {
      stats = {
        topicNums: this.item(StatName.TOPIC_PUT_NUMS, topic),
        topicSize: this.item(StatName.TOPIC_PUT_SIZE, topic),
        queueNums: this.item(StatName.QUEUE_PUT_NUMS, `${topic}@${queueId}`),
        queueSize: this.item(StatName.QUEUE_PUT_SIZE, `${topic}@${queueId}`),
        sizes: this.#sizesOf(topic)
      }
      queues[queueId] = stats
    }
    stats.topicNums.add(messages, 1)
    stats.topicSize.add(bytes, 1)
    stats.queueNums.add(messages, 1)
    stats.queueSize.add(bytes, 1)
    if (stats.sizes !== null) stats.sizes.add(bytes / messages, messages)
  }

  #sizesOf(topic: string): Histogram | null {
    if (this.latencies === null) return null
    const known = this.sizes.get(topic)
    if (known !== undefined || this.#count >= this.#itemsMax) return known ?? null
    const sizes = new Histogram(SIZE_BOUNDS)
    this.sizes.set(topic, sizes)
    return sizes
  }

  /**
   * Counts delivered messages. `tookMs` is the response time. Messages that are viewed with tools
   * or a console do not count.
   */
  recordGet(
    group: string,
    topic: string,
    queueId: number,
    result: {
      messages: number
      bytes: number
      tookMs: number
      lastStoreMs: number
      /** Absent if the messages were only peeked. */
      nextOffset?: number
    }
  ): void {
    if (group === TOOLS_GROUP) return
    const stats = this.#getStats(group, topic, queueId, result.nextOffset)
    stats.groupNums.add(result.messages, 1)
    stats.groupSize.add(result.bytes, 1)
    stats.queueNums.add(result.messages, 1)
    stats.queueSize.add(result.bytes, 1)
    stats.latency.add(result.tookMs, 1)
    if (result.nextOffset !== undefined) stats.nextOffset = result.nextOffset
    const ageMs = Math.max(0, this.#storeClock.wallMs() - result.lastStoreMs)
    this.deliveryLatency.add(ageMs, result.messages)
    this.#brokerGet.add(result.messages, 1)
    this.getTotal += result.messages
    if (result.tookMs > this.getTookMaxMs) this.getTookMaxMs = result.tookMs
  }

  /**
   * Returns the offset up to which this node delivered the queue to a group that consumed it up to
   * `consumed`; `consumed` if unknown.
   */
  pulledOffset(
    group: string,
    topic: string,
    queueId: number,
    { consumed, end }: { consumed: number; end: number }
  ): number {
    const pulled =
      this.#gets.get(group)?.get(topic)?.[queueId]?.nextOffset ??
      this.#pulled.get(`${topic}@${queueId}@${group}`) ??
      -1
    // Deliveries of a topic that was deleted since may be beyond the new one's end.
    return Math.max(consumed, Math.min(end, pulled))
  }

  /** Lists the groups to which this node has delivered messages, with their topics. */
  *readers(): Generator<[topic: string, group: string]> {
    for (const [group, topics] of this.#gets)
      for (const topic of topics.keys()) yield [topic, group]
  }

  /** Clears the delivered offset of a group whose offset was reset. */
  clearPulled(group: string, topic: string, queueId: number): void {
    const stats = this.#gets.get(group)?.get(topic)?.[queueId]
    if (stats !== undefined) stats.nextOffset = -1
    this.#pulled.delete(`${topic}@${queueId}@${group}`)
  }

  #getStats(group: string, topic: string, queueId: number, nextOffset?: number): GetStats {
    let topics = this.#gets.get(group)
    if (topics === undefined) {
      topics = new Map()
      if (this.#count < this.#itemsMax) this.#gets.set(group, topics)
    }
    let queues = topics.get(topic)
    if (queues === undefined) {
      queues = []
      if (this.#count < this.#itemsMax) topics.set(topic, queues)
    }
    let stats = queues[queueId]
    if (stats === undefined) {
      const key = `${topic}@${queueId}@${group}`
      stats = {
        groupNums: this.item(StatName.GROUP_GET_NUMS, `${topic}@${group}`),
        groupSize: this.item(StatName.GROUP_GET_SIZE, `${topic}@${group}`),
        queueNums: this.item(StatName.QUEUE_GET_NUMS, key),
        queueSize: this.item(StatName.QUEUE_GET_SIZE, key),
        latency: this.item(StatName.GROUP_GET_LATENCY, `${queueId}@${topic}@${group}`),
        nextOffset: nextOffset ?? this.#pulled.get(key) ?? -1
      }
      queues[queueId] = stats
      if (topics.has(topic)) this.#pulled.delete(key)
      else this.#pulled.set(key, stats.nextOffset)
    }
    return stats
  }

  /**
   * Counts a message of `topic` that was sent back (36) and stored in `stored.topic`. Delayed
   * messages count for that topic only.
   */
  sentBack(
    topic: string,
    group: string,
    stored: { topic: string; queueId: number; bytes: number }
  ): void {
    this.item(StatName.SNDBCK_PUT_NUMS, `${topic}@${group}`).add(1, 1)
    if (stored.topic === SystemTopic.SCHEDULE)
      this.#putToTopic(stored.topic, stored.queueId, 1, stored.bytes)
    this.putTotal += 1
  }

  /**
   * Counts a message that was sent back (36) and became a dead letter. `owner` is the request's
   * field Owner.
   */
  sentToDeadLetters(topic: string, group: string, owner: string | undefined): void {
    const named = owner === undefined || owner.length > OWNER_LENGTH_MAX ? NO_OWNER : owner
    const key = `${named}@${topic}@${group}@${DEAD_LETTER_KIND}`
    this.item(StatName.SNDBCK2DLQ_TIMES, key).add(1, 1)
  }

  /** Counts a batch delivered by a pop. */
  popped(group: string, topic: string): void {
    this.item(StatName.GROUP_CK_NUMS, `${topic}@${group}`).add(1, 1)
    this.item(StatName.BROKER_CK_NUMS, this.#cluster).add(1, 1)
  }

  acknowledged(group: string, topic: string, messages: number): void {
    this.item(StatName.GROUP_ACK_NUMS, `${topic}@${group}`).add(messages, 1)
    this.item(StatName.BROKER_ACK_NUMS, this.#cluster).add(messages, 1)
  }

  /** Removes the statistics of a deleted topic (autoDeleteUnusedStats). */
  removeTopic(topic: string): void {
    this.#puts.delete(topic)
    for (const key of this.#pulled.keys()) if (key.startsWith(`${topic}@`)) this.#pulled.delete(key)
    this.sizes.delete(topic)
    for (const topics of this.#gets.values()) topics.delete(topic)
    for (const items of this.#items.values())
      for (const key of items.keys()) if (key.split('@').includes(topic)) this.#drop(items, key)
  }

  /** Removes the statistics of a deleted group (autoDeleteUnusedStats). */
  removeGroup(group: string): void {
    this.#gets.delete(group)
    for (const key of this.#pulled.keys()) if (key.endsWith(`@${group}`)) this.#pulled.delete(key)
    for (const items of this.#items.values())
      for (const key of items.keys())
        if (key.endsWith(`@${group}`) || key.endsWith(`@${group}@${DEAD_LETTER_KIND}`))
          this.#drop(items, key)
  }

  #drop(items: Map<string, StatItem>, key: string): void {
    if (!items.delete(key)) return
    this.#count--
    this.#bytes -= ITEM_BYTES + key.length
  }

  /** Leaves as much memory free as the items take: other tables matter more. */
  #fitToMemory(): void {
    if (this.#memory === null) return
    this.#pulled.capacity = Math.ceil((this.#memory.capacityBytes * PULLED_FRACTION) / PULLED_BYTES)
    const bytes = this.#bytes
    const fairBytes = (bytes + this.#memory.freeBytes({ bytes, isForConsumers: false })) / 2
    const bytesMax = Math.min(this.#memory.capacityBytes * MEMORY_FRACTION, fairBytes)
    this.#itemsMax = Math.min(ITEMS_MAX, this.#count + (bytesMax - bytes) / ITEM_BYTES)
  }
}

function evictIdleQueues(topics: Map<string, (PutStats | GetStats)[]>): void {
  for (const [topic, queues] of topics) {
    queues.forEach((stats, queueId) => {
      // A queue beyond the limit has no item of its own, and must not keep an evicted total.
      const total = 'topicNums' in stats ? stats.topicNums : stats.groupNums
      if (stats.queueNums.isIdle || total.isIdle) delete queues[queueId]
    })
    if (Object.keys(queues).length === 0) topics.delete(topic)
  }
}
