import { NameServerAdmin, type TopicRoute } from '../client/index.ts'
import { reasonOf, type Timer } from '../platform/index.ts'
import { replyTopic, retainedSpace } from '../protocol/index.ts'
import { CatchUp } from './catchUp.ts'
import { Feed, type FeedHost } from './feed.ts'
import { Merge } from './merge.ts'
import type { MqttMessage } from './message.ts'
import { firstLevelOf, rocketTopicOf } from './names.ts'
import type { Lane, Source } from './source.ts'

/** Interval at which missing topics are looked for, ms. Gateways also tell each other. */
const LOOK_MS = 1_000
/** Interval at which unused topics are closed and expired messages removed, ms. */
const SWEEP_MS = 60_000
/** Most RocketMQ topics that a gateway reads. */
const FEEDS_MAX = 10_000

/** The RocketMQ topics that this gateway's subscribers need, each read once. */
export class Feeds<Reader> {
  readonly #host: FeedHost<Reader>
  readonly #feeds = new Map<string, Feed<Reader>>()
  /** By broker group. */
  readonly #lanes = new Map<string, Lane<Reader>>()
  /** Number of filters that begin with a wildcard: they need all topics. */
  #wildcards = 0
  /** Settles when all topics of that time are read for them; null if there are none. */
  #all: Promise<void> | null = null
  readonly #timers: readonly Timer[]
  #isLooking: boolean = false
  /** Wall-clock time of the last list of topics, ms. Topics that were missing there are new. */
  #lookedMs: number

  constructor(host: FeedHost<Reader>) {
    this.#host = host
    const { clock } = host.backend.platform
    this.#lookedMs = clock.wallMs()
    this.#timers = [
      clock.every(LOOK_MS, () => void this.#look()),
      clock.every(SWEEP_MS, () => this.#sweep())
    ]
    host.backend.routes.onChange(route => {
      const feed = this.#feeds.get(route.topic)
      if (feed?.exists === true) feed.adopt(route, true)
    })
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel()
    for (const feed of this.#feeds.values()) feed.close()
  }

  get all(): Iterable<Feed<Reader>> {
    return this.#feeds.values()
  }

  /** Returns the feeds with messages for the filter. */
  *of(filter: string): Iterable<Feed<Reader>> {
    if (beginsWithWildcard(filter)) yield* this.#feeds.values()
    else {
      const feed = this.#feeds.get(rocketTopicOf(filter))
      if (feed !== undefined) yield feed
    }
  }

  /** Returns the queues with messages for the filter. */
  *sourcesOf(filter: string): Iterable<Source<Reader>> {
    for (const feed of this.of(filter)) yield* feed.sources
  }

  /** Keeps a retained message that was read from a RocketMQ topic. */
  keep(rocketTopic: string, message: MqttMessage): void {
    this.#feeds.get(rocketTopic)?.retained.put(message)
  }

  /** Returns the retained message of an MQTT topic that is read; null if there is none. */
  retained(topic: string): MqttMessage | null {
    return this.#feeds.get(rocketTopicOf(topic))?.retained.get(topic) ?? null
  }

  /**
   * Reads what the filter needs. Resolves when subscribers get what is published from then on; to false
   * if this gateway reads too many topics already.
   */
  async add(filter: string): Promise<boolean> {
    if (beginsWithWildcard(filter)) {
      this.#wildcards += 1
      this.#all ??= this.#topics().then(topics => this.#addAll(topics, false))
      try {
        await this.#all
      } catch (error) {
        this.remove(filter)
        this.#all = null
        throw error
      }
    } else {
      const feed = this.#open(rocketTopicOf(filter), false)
      if (feed === null) return false
      feed.users += 1
      await feed.searched
    }
    await Promise.all([...this.of(filter)].map(feed => feed.ready))
    return true
  }

  /** Resolves when subscribers were offered everything that was stored before the call. */
  async caughtUp(filters: readonly string[]): Promise<void> {
    const feeds = new Set(filters.flatMap(filter => [...this.of(filter)]))
    await Promise.all([...feeds].map(feed => feed.caughtUp()))
  }

  /** Topics stay open for a while: other subscribers may want them. */
  remove(filter: string): void {
    if (!beginsWithWildcard(filter)) {
      const feed = this.#feeds.get(rocketTopicOf(filter))
      if (feed === undefined) return
      feed.users -= 1
      // Once the topic exists, it would be read from this feed's beginning on.
      if (feed.users === 0 && !feed.exists) this.#close(feed)
      return
    }
    this.#wildcards -= 1
    if (this.#wildcards === 0) this.#all = null
  }

  /** Somebody published to this topic for the first time. */
  made(topic: string): void {
    const feed = this.#feeds.get(topic)
    if (feed === undefined ? this.#wildcards > 0 : !feed.exists) this.#open(topic, true)
  }

  /** Returns null if too many topics are read. */
  #open(topic: string, isNew: boolean): Feed<Reader> | null {
    let feed = this.#feeds.get(topic)
    if (feed === undefined) {
      if (this.#feeds.size >= FEEDS_MAX) this.#closeUnused()
      if (this.#feeds.size >= FEEDS_MAX) {
        this.#host.backend.logger.error('Too many topics: one is not read', { topic })
        return null
      }
      const { clock } = this.#host.backend.platform
      feed = new Feed(topic, this.#host, isNew ? this.#lookedMs : clock.wallMs(), name =>
        this.#laneOf(name)
      )
      this.#feeds.set(topic, feed)
      const known = this.#host.backend.routes.known(topic)
      if (known === null) feed.searched = this.#find(feed, isNew)
      else feed.adopt(known, isNew)
    } else if (!feed.exists) {
      // Its first subscribers were there before the topic: they get all of it.
      feed.searched = Promise.all([feed.searched, this.#find(feed, true)])
    }
    return feed
  }

  #laneOf(brokerName: string): Lane<Reader> {
    let lane = this.#lanes.get(brokerName)
    if (lane === undefined) {
      const { clock } = this.#host.backend.platform
      const merge = new Merge(clock, topic => this.#sourcesAt(topic, brokerName))
      lane = { merge, catchUp: new CatchUp() }
      this.#lanes.set(brokerName, lane)
    }
    return lane
  }

  /** Resolves to a topic's queues that subscribers need, also if it was made a moment ago. */
  async #sourcesAt(topic: string, brokerName: string): Promise<readonly Source<Reader>[]> {
    const feed = this.#feeds.get(topic)
    if (feed === undefined) {
      if (this.#wildcards > 0 && (await this.#route(topic)) !== null)
        await this.#addAll([topic], true)
    } else await feed.searched
    if (this.#feeds.get(topic)?.exists === false) await this.#open(topic, true)?.searched
    return (await this.#feeds.get(topic)?.sourcesAt(brokerName)) ?? []
  }

  #sweep(): void {
    this.#closeUnused()
    const { backend, storages } = this.#host
    const nowMs = backend.platform.clock.wallMs()
    for (const { topic, retained } of this.#feeds.values())
      for (const { topic: key, bornMs } of retained.takeExpired(nowMs))
        for (const storage of storages.having(topic))
          storage.remove(retainedSpace(topic), key, String(bornMs))
  }

  #closeUnused(): void {
    if (this.#wildcards > 0) return
    for (const feed of this.#feeds.values()) if (feed.users === 0) this.#close(feed)
  }

  #close(feed: Feed<Reader>): void {
    feed.close()
    this.#feeds.delete(feed.topic)
  }

  async #find(feed: Feed<Reader>, isNew: boolean): Promise<void> {
    const route = await this.#route(feed.topic)
    if (route !== null && !feed.exists) feed.adopt(route, isNew)
  }

  async #route(topic: string): Promise<TopicRoute | null> {
    try {
      return await this.#host.backend.routes.refresh(topic)
    } catch (error) {
      this.#host.backend.logger.warn('The route of a topic is unknown, trying again', {
        topic,
        reason: reasonOf(error)
      })
      return null
    }
  }

  /** Reads all topics that a filter with a wildcard at its beginning includes. */
  async #addAll(topics: readonly string[], isNew: boolean): Promise<void> {
    const ofSystem = new Set(
      this.#host.backend.routes
        .brokers()
        .flatMap(({ brokerName, cluster }) => [brokerName, cluster, replyTopic(cluster)])
    )
    const isWanted = (topic: string): boolean =>
      !this.#feeds.has(topic) && !ofSystem.has(topic) && rocketTopicOf(topic) === topic
    const feeds = topics.filter(isWanted).map(topic => this.#open(topic, isNew))
    await Promise.all(feeds.map(feed => feed?.searched))
  }

  #topics(): Promise<readonly string[]> {
    return new NameServerAdmin(this.#host.backend).topics()
  }

  /** Looks for topics that did not exist yet. */
  async #look(): Promise<void> {
    const missing = [...this.#feeds.values()].filter(feed => !feed.exists)
    if (this.#isLooking || (missing.length === 0 && this.#wildcards === 0)) return
    this.#isLooking = true
    try {
      const lookedMs = this.#host.backend.platform.clock.wallMs()
      const topics = await this.#topics()
      const made = new Set(topics)
      const found = missing.filter(feed => made.has(feed.topic))
      await Promise.all(found.map(feed => this.#open(feed.topic, true)?.searched))
      if (this.#wildcards > 0) await this.#addAll(topics, true)
      this.#lookedMs = lookedMs
    } catch (error) {
      const reason = reasonOf(error)
      this.#host.backend.logger.warn('Topics could not be looked for, trying again', { reason })
    } finally {
      this.#isLooking = false
    }
  }
}

export function beginsWithWildcard(filter: string): boolean {
  const first = firstLevelOf(filter)
  return first === '+' || first === '#'
}
