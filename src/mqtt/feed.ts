import { type MessageQueue, queueKey, type TopicRoute } from '../client/index.ts'
import { patiently, pause, subscribeQueues, subscriptionStart } from '../client/parts.ts'
import type { GatewayStorages } from '../gateway/index.ts'
import { reasonOf } from '../platform/index.ts'
import { retainedSpace } from '../protocol/index.ts'
import { Retained } from './retained.ts'
import { type Lane, Source, type SourceHost } from './source.ts'

const OFFSET_WITHIN_MS = 10_000
const RETRY_MS = 1_000

export interface FeedHost<Reader> extends SourceHost<Reader> {
  readonly storages: GatewayStorages
}

/** A RocketMQ topic that is read for subscribers. */
export class Feed<Reader> {
  readonly topic: string
  readonly retained: Retained
  readonly #host: FeedHost<Reader>
  readonly #laneOf: (brokerName: string) => Lane<Reader>
  readonly #sources = new Map<string, Source<Reader>>()
  /** Resolves when it is known whether the topic existed at first. */
  searched: Promise<unknown> = Promise.resolve()
  /** Resolves when subscribers get everything that is published from then on. */
  ready: Promise<void> = Promise.resolve()
  /** Filters that need it, besides those that begin with a wildcard. */
  users = 0
  /** Wall-clock time from which on messages in new queues are for subscribers, ms. */
  readonly #sinceMs: number
  #route: TopicRoute | null = null
  #closed: boolean = false
  /** Last look for messages that subscribers may have missed, and the one that follows it. */
  #catchingUp: Promise<void> = Promise.resolve()
  #nextCatchUp: Promise<void> | null = null

  constructor(
    topic: string,
    host: FeedHost<Reader>,
    sinceMs: number,
    laneOf: (brokerName: string) => Lane<Reader>
  ) {
    this.#laneOf = laneOf
    this.topic = topic
    this.retained = new Retained(topic)
    this.#host = host
    this.#sinceMs = sinceMs
  }

  get exists(): boolean {
    return this.#route !== null
  }

  get sources(): Iterable<Source<Reader>> {
    return this.#sources.values()
  }

  /** Resolves to the queues of one broker group, when they are read. */
  async sourcesAt(brokerName: string): Promise<readonly Source<Reader>[]> {
    const own = (): Source<Reader>[] =>
      [...this.sources].filter(({ queue }) => queue.brokerName === brokerName)
    const isThere = this.#route?.queues.some(each => each.brokerName === brokerName) === true
    if (isThere && own().length === 0) await this.ready
    return own()
  }

  /**
   * Reads the queues of a route that are not known yet. `isNew`: they appeared while the topic was
   * read. A broker group that was away has old messages, too.
   */
  adopt(route: TopicRoute, isNew: boolean): void {
    const before = this.#route
    this.#route = route
    const added = subscribeQueues(route).filter(queue => !this.#sources.has(queueKey(queue)))
    if (added.length === 0) return
    const brokers = new Set(route.brokers.map(({ brokerName }) => brokerName))
    for (const known of before?.brokers ?? []) brokers.delete(known.brokerName)
    this.ready = Promise.all([this.ready, this.#read(added, [...brokers], isNew)]).then(() => {})
  }

  async #read(
    queues: readonly MessageQueue[],
    brokers: readonly string[],
    isNew: boolean
  ): Promise<void> {
    const sources = await Promise.all(
      queues.map(
        async queue =>
          new Source(
            queue,
            await this.#beginOf(queue, isNew),
            this.#host,
            this.#laneOf(queue.brokerName)
          )
      )
    )
    // The positions are known before, so that no message falls between both.
    await Promise.all(
      brokers.map(name =>
        this.#host.storages
          .of(name)
          .readAll(retainedSpace(this.topic), (_, value) => this.retained.load(value))
      )
    )
    if (this.#closed) return
    for (const source of sources) {
      this.#sources.set(queueKey(source.queue), source)
      source.start()
    }
  }

  /** Waits as long as it takes: after a failure, `ready` would refuse all later subscribers. */
  async #beginOf(queue: MessageQueue, isNew: boolean): Promise<number> {
    const { backend } = this.#host
    const ask = (): Promise<number> =>
      subscriptionStart(backend, queue, isNew ? this.#sinceMs : null)
    while (!this.#closed)
      try {
        return await patiently(backend, this.topic, OFFSET_WITHIN_MS, ask)
      } catch (error) {
        const reason = reasonOf(error)
        backend.logger.warn('A topic cannot be read, trying again', { topic: this.topic, reason })
        await pause(backend.platform.clock, RETRY_MS)
      }
    return 0
  }

  /**
   * Resolves when everything that was stored before the call was passed on. Many subscribers at once
   * share the questions to the brokers.
   */
  caughtUp(): Promise<void> {
    this.#nextCatchUp ??= this.#catchingUp.then(() => {
      this.#nextCatchUp = null
      const sources = [...this.#sources.values()]
      this.#catchingUp = Promise.all(sources.map(source => source.caughtUp())).then(() => {})
      return this.#catchingUp
    })
    return this.#nextCatchUp
  }

  close(): void {
    this.#closed = true
    for (const source of this.#sources.values()) source.close()
  }
}
