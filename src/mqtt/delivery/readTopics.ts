import { NameServerAdmin } from '../../client/index.ts'
import { beginsWithWildcard, ITSELF } from '../../client/parts.ts'
import {
  addToCount,
  getOrInsert,
  type Logger,
  PeriodicTask,
  reasonOf,
  type Timer
} from '../../platform/index.ts'
import { replyTopic } from '../../protocol/index.ts'
import { rocketTopicOf } from '../names.ts'
import type { MqttMessage } from '../packets/message.ts'
import type { Retained } from '../retained.ts'
import { CatchUp } from './catchUp.ts'
import { Merge } from './merge.ts'
import { QuietFilters } from './quietFilters.ts'
import { ReadTopic, type ReadTopicHost } from './readTopic.ts'
import { RetainedUpdates } from './retainedUpdates.ts'
import type { GroupLog, Source } from './source.ts'

/** Interval at which new topics are polled, ms. Gateways also notify each other. */
const POLL_MS = 1_000
/** Interval at which unused topics are closed and expired messages removed, ms. */
const SWEEP_MS = 60_000
/** Time for which a topic is read for evicted sessions only, ms. */
const WATCHED_MS = 7 * 24 * 3_600_000
/** Memory of a topic that is read, without its messages, bytes. */
const TOPIC_BYTES = 2_500
/**
 * Maximum number of RocketMQ topics that a gateway reads for wildcards and for clients without an
 * account. Accounts share as many again, and none may use more of them than remain free. Each
 * kind gets at most a quarter of the share `state`.
 */
const TOPICS_MAX = 10_000

/** The RocketMQ topics that this gateway's subscribers need, each read once. */
export class ReadTopics<Reader> {
  readonly updates: RetainedUpdates<Reader>
  readonly #host: ReadTopicHost<Reader>
  readonly #byName = new Map<string, ReadTopic<Reader>>()
  /** By topic, the account whose filter opened it; and the number of such topics by account. */
  readonly #openedBy = new Map<string, string>()
  readonly #countByAccount = new Map<string, number>()
  /** By broker group. */
  readonly #groupLogs = new Map<string, GroupLog<Reader>>()
  /** Number of filters that begin with a wildcard: they need all topics. */
  #wildcards = 0
  /**
   * Settles when all topics that existed at the time are being read for those filters. Null if
   * there are no such filters.
   */
  #all: Promise<void> | null = null
  readonly #quiet: QuietFilters
  /** Broker groups whose expired messages are being removed. */
  readonly #expiring = new Set<string>()
  readonly #timers: readonly Timer[]
  /** Wall-clock time of the last list of topics, ms. Topics that were missing there are new. */
  #polledMs: number

  constructor(host: ReadTopicHost<Reader>) {
    this.#host = host
    const { clock, memory } = host.backend.platform
    this.#quiet = new QuietFilters(memory.shares.state.limitBytes / 8)
    this.updates = new RetainedUpdates<Reader>(memory.shares.state.limitBytes / 16)
    this.#polledMs = clock.wallMs()
    host.storages.groups.onGone(brokerName => this.#groupLogs.delete(brokerName))
    this.#timers = [
      new PeriodicTask(clock, () => this.#poll()).every(POLL_MS),
      clock.every(SWEEP_MS, () => this.#sweep())
    ]
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel()
    for (const read of this.#byName.values()) read.close()
  }

  get logger(): Logger {
    return this.#host.backend.logger
  }

  /** Memory that counts against the share `state`. */
  get bytes(): number {
    return this.#byName.size * TOPIC_BYTES + this.#quiet.bytes + this.updates.bytes
  }

  get all(): Iterable<ReadTopic<Reader>> {
    return this.#byName.values()
  }

  /** Returns the topics with messages for the filter. */
  *of(filter: string): Iterable<ReadTopic<Reader>> {
    if (beginsWithWildcard(filter)) yield* this.#byName.values()
    else {
      const read = this.#byName.get(rocketTopicOf(filter))
      if (read !== undefined) yield read
    }
  }

  /** Returns the queues with messages for the filter. */
  *sourcesOf(filter: string): Iterable<Source<Reader>> {
    for (const read of this.of(filter)) yield* read.sources
  }

  /** Records a new message of a queue. */
  arrived(source: Source<Reader>, message: MqttMessage): void {
    this.#quiet.arrived(message.topic)
    if (!message.retain) return
    const { queue } = source
    this.updates.arrived(source, message.topic)
    this.#byName.get(queue.topic)?.retained.published(queue.brokerName, message.expiresMs)
  }

  isGone(brokerName: string): boolean {
    return this.#host.storages.groups.isGone(brokerName)
  }

  /** Resolves when the filter's topics are read in all groups of their present routes. */
  async refreshed(filter: string): Promise<void> {
    const { routes } = this.#host.backend
    await Promise.allSettled(
      Array.from(this.of(filter), read =>
        routes.refresh(read.topic).then(() => read.followed.ready())
      )
    )
  }

  retainedOf(filter: string): Retained[] {
    return Array.from(this.of(filter), ({ retained }) => retained)
  }

  /** Watches the filters of a session that is evicted. Returns the number to pass to `isQuiet`. */
  watch(filters: readonly string[]): number {
    const named = filters.filter(filter => !beginsWithWildcard(filter))
    const sequence = this.#quiet.watch(named)
    const lastMs = this.#host.backend.platform.clock.monotonicMs()
    for (const filter of named)
      for (const read of this.of(filter))
        read.watched = { since: read.watched?.since ?? sequence, lastMs }
    return sequence
  }

  /** Returns true if the filter's topic was read ever since `watch`, and no message matched. */
  isQuiet(filter: string, sequence: number): boolean {
    const since =
      this.#byName.get(rocketTopicOf(filter))?.watched?.since ?? Number.POSITIVE_INFINITY
    return !beginsWithWildcard(filter) && since <= sequence && this.#quiet.isQuiet(filter, sequence)
  }

  /**
   * Reads what the filter needs. Resolves when subscribers get what is published from then on; to
   * false if this gateway reads too many topics already.
   */
  async add(filter: string, account = ''): Promise<boolean> {
    if (beginsWithWildcard(filter)) {
      this.#wildcards += 1
      if (this.#all === null) this.#polledMs = this.#host.backend.platform.clock.wallMs()
      this.#all ??= this.#topics().then(topics => this.#addAll(topics, null))
      try {
        await this.#all
      } catch (error) {
        this.remove(filter)
        this.#all = null
        throw error
      }
    } else {
      const known = this.#byName.get(rocketTopicOf(filter))
      const read = known ?? this.#open(rocketTopicOf(filter), null, account)
      if (read === null) return false
      read.users += 1
      // The topic may exist by now. Its old messages are for earlier subscribers only.
      await known?.followed.lookUp()
    }
    await Promise.all([...this.of(filter)].map(({ followed }) => followed.ready()))
    return true
  }

  /** Resolves when subscribers were offered everything that was stored before the call. */
  async caughtUp(filters: readonly string[]): Promise<void> {
    const readTopics = new Set(filters.flatMap(filter => [...this.of(filter)]))
    await Promise.all([...readTopics].map(read => read.caughtUp()))
  }

  /** Waits like `caughtUp`, for the queues of one RocketMQ topic in one broker group. */
  async caughtUpAt(topic: string, brokerName: string): Promise<void> {
    const sources = this.#byName.get(topic)?.sources ?? []
    await Promise.all(
      sources.filter(({ queue }) => queue.brokerName === brokerName).map(each => each.caughtUp())
    )
  }

  /**
   * Removes a filter. Its topics stay open for a while, because other subscribers may need them.
   */
  remove(filter: string): void {
    if (!beginsWithWildcard(filter)) {
      const read = this.#byName.get(rocketTopicOf(filter))
      if (read === undefined) return
      read.users -= 1
      // Once the topic exists, it would be read from the time of this subscription on.
      if (read.users === 0 && !read.followed.exists) this.#close(read)
      return
    }
    this.#wildcards -= 1
    if (this.#wildcards === 0) this.#all = null
  }

  /** Reads a topic that a message has just created, if wildcards need it. */
  created(topic: string): void {
    if (this.#wildcards > 0 && !this.#byName.has(topic)) this.#open(topic, this.#polledMs)
  }

  /** Returns null if too many topics are read. */
  #open(topic: string, createdMs: number | null, account = ''): ReadTopic<Reader> | null {
    if (this.#isFull(account)) this.#closeUnused(0)
    if (this.#isFull(account)) {
      this.#host.backend.logger.error('LMQ6204: Too many topics: one is not read', { topic })
      return null
    }
    const read = new ReadTopic(topic, this.#host, createdMs, name => this.#groupLogOf(name))
    this.#byName.set(topic, read)
    if (account !== '') {
      this.#openedBy.set(topic, account)
      addToCount(this.#countByAccount, account, 1)
    }
    return read
  }

  #isFull(account: string): boolean {
    const ofAccounts = this.#openedBy.size
    const { limitBytes } = this.#host.backend.platform.memory.shares.state
    const max = Math.min(TOPICS_MAX, limitBytes / 4 / TOPIC_BYTES)
    if (account === '') return this.#byName.size - ofAccounts >= max
    return (this.#countByAccount.get(account) ?? 0) >= max - ofAccounts
  }

  #groupLogOf(brokerName: string): GroupLog<Reader> {
    return getOrInsert(this.#groupLogs, brokerName, () => {
      const { clock, memory } = this.#host.backend.platform
      const bytesMax = (): number => memory.shares.deliveries.limitBytes / 2 / this.#groupLogs.size
      const merge = new Merge(clock, topic => this.#sourcesAt(topic, brokerName), bytesMax)
      return { merge, catchUp: new CatchUp<Reader>(clock, bytesMax) }
    })
  }

  /** Resolves to the queues of a topic that subscribers need, even if it was just created. */
  async #sourcesAt(topic: string, brokerName: string): Promise<readonly Source<Reader>[]> {
    if (this.#wildcards > 0 && !this.#byName.has(topic)) {
      const route = await this.#host.backend.routes.refresh(topic).catch(() => null)
      if (route !== null) this.#addAll([topic], this.#polledMs)
    }
    return (await this.#byName.get(topic)?.sourcesAt(brokerName)) ?? []
  }

  #sweep(): void {
    this.#closeUnused(WATCHED_MS)
    for (const brokerName of this.#groupLogs.keys())
      if (!this.#expiring.has(brokerName)) void this.#removeExpired(brokerName)
  }

  async #removeExpired(brokerName: string): Promise<void> {
    const { clock } = this.#host.backend.platform
    this.#expiring.add(brokerName)
    // Requests fail only if the gateway closes.
    for (const { retained } of this.#byName.values())
      await retained.removeExpired(brokerName, clock.wallMs()).catch(() => {})
    this.#expiring.delete(brokerName)
  }

  /** Keeps the topics of sessions that were evicted within `watchedMs`. */
  #closeUnused(watchedMs: number): void {
    if (this.#wildcards > 0) return
    const nowMs = this.#host.backend.platform.clock.monotonicMs()
    for (const read of this.#byName.values()) {
      const isWatched = read.watched !== null && nowMs - read.watched.lastMs < watchedMs
      if (read.users === 0 && !isWatched) this.#close(read)
    }
  }

  #close(read: ReadTopic<Reader>): void {
    read.close()
    this.#byName.delete(read.topic)
    const account = this.#openedBy.get(read.topic)
    if (account === undefined) return
    this.#openedBy.delete(read.topic)
    addToCount(this.#countByAccount, account, -1)
  }

  /** Reads all topics that a filter with a wildcard at its beginning includes. */
  #addAll(topics: readonly string[], createdMs: number | null): void {
    const ofSystem = new Set(
      this.#host.backend.routes
        .brokers()
        .flatMap(({ brokerName, cluster }) => [brokerName, cluster, replyTopic(cluster)])
    )
    const shouldRead = (topic: string): boolean =>
      !this.#byName.has(topic) && !ofSystem.has(topic) && rocketTopicOf(topic) === topic
    for (const topic of topics) if (shouldRead(topic)) this.#open(topic, createdMs)
  }

  #topics(): Promise<readonly string[]> {
    return new NameServerAdmin(this.#host.backend.actingFor(ITSELF)).topics()
  }

  /** Polls for new topics, which filters that begin with a wildcard need. */
  async #poll(): Promise<void> {
    if (this.#wildcards === 0) return
    try {
      const polledMs = this.#host.backend.platform.clock.wallMs()
      const topics = await this.#topics()
      if (this.#wildcards > 0) this.#addAll(topics, this.#polledMs)
      this.#polledMs = polledMs
    } catch (error) {
      const reason = reasonOf(error)
      this.#host.backend.logger.warn('LMQ6205: Topics could not be listed, retrying', { reason })
    }
  }
}
