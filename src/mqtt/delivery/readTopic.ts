import {
  type Added,
  type FollowedTopic,
  type GatewayStorages,
  type Routes,
  startOffsetOf
} from '../../gateway/index.ts'
import { Mutex } from '../../platform/index.ts'
import { Retained } from '../retained.ts'
import { type GroupLog, Source, type SourceHost } from './source.ts'

export interface ReadTopicHost<Reader> extends SourceHost<Reader> {
  readonly storages: GatewayStorages
  readonly routes: Routes
  /**
   * Positions the readers that were waiting for new queues. The queues are not read until it
   * resolves.
   */
  opening?(topic: string, sources: readonly Source<Reader>[]): Promise<void>
}

/** A RocketMQ topic that is read for subscribers. */
export class ReadTopic<Reader> {
  readonly topic: string
  readonly retained: Retained
  readonly followed: FollowedTopic
  sources: Source<Reader>[] = []
  readonly #host: ReadTopicHost<Reader>
  readonly #groupLogOf: (brokerName: string) => GroupLog<Reader>
  /** Number of filters that need it, excluding those that begin with a wildcard. */
  users = 0
  /** The first `QuietFilters.sequence` that covers it, and the monotonic time of the last, ms. */
  watched: { readonly since: number; readonly lastMs: number } | null = null
  #closed: boolean = false
  /** Serializes checks for messages that subscribers may have missed. One more can be queued. */
  readonly #catchingUp = new Mutex()

  /** `createdMs`: see `Routes.follow`. */
  constructor(
    topic: string,
    host: ReadTopicHost<Reader>,
    createdMs: number | null,
    groupLogOf: (brokerName: string) => GroupLog<Reader>
  ) {
    this.#groupLogOf = groupLogOf
    this.topic = topic
    this.retained = new Retained(topic, host.storages)
    this.#host = host
    this.followed = host.routes.follow(topic, added => this.#read(added), createdMs)
    this.followed.onRemoved = brokerName => {
      for (const source of this.sources) if (source.queue.brokerName === brokerName) source.close()
      this.sources = this.sources.filter(({ isClosed }) => !isClosed)
      this.retained.removeGroup(brokerName)
    }
  }

  /** Resolves to the queues of one broker group, even if the topic was just created. */
  async sourcesAt(brokerName: string): Promise<readonly Source<Reader>[]> {
    const own = (): Source<Reader>[] =>
      this.sources.filter(({ queue }) => queue.brokerName === brokerName)
    await this.followed.lookUp()
    if (this.followed.brokerNames.has(brokerName) && own().length === 0) await this.followed.ready()
    return own()
  }

  async #read({ queues, brokerNames, sinceMs }: Added): Promise<void> {
    const { backend } = this.#host
    const offsets = await Promise.all(queues.map(queue => startOffsetOf(backend, queue, sinceMs)))
    // Fetch the offsets first, so that no message is missed between them and the retained messages.
    await Promise.all(brokerNames.map(name => this.retained.open(name)))
    if (this.#closed) return
    const sources = queues.map(
      (queue, at) => new Source(queue, offsets[at]!, this.#host, this.#groupLogOf(queue.brokerName))
    )
    this.sources.push(...sources)
    await this.#host.opening?.(this.topic, sources)
    for (const source of sources) void source.follow()
  }

  /**
   * Resolves when everything stored before the call has been delivered. Concurrent subscribers
   * share the broker requests.
   */
  caughtUp(): Promise<void> {
    return this.#catchingUp.coalesce(async () => {
      await Promise.all(this.sources.map(each => each.caughtUp()))
    })
  }

  close(): void {
    this.#closed = true
    this.followed.close()
    for (const source of this.sources) source.close()
  }
}
