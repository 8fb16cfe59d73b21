import {
  isRejection,
  type MessageQueue,
  NameServerAdmin,
  queueKey,
  subscribeGroups,
  subscribeQueues,
  type TopicRoute
} from '../client/index.ts'
import { type Backend, ITSELF } from '../client/parts.ts'
import { PeriodicTask, pause, reasonOf } from '../platform/index.ts'
import { ResponseCode } from '../protocol/index.ts'

/** Interval at which missing topics are polled, ms. */
const POLL_MS = 500
/**
 * Maximum number of missing topics that are queried individually. For more, listing all topics is
 * cheaper.
 */
const QUERIED_MAX = 16
const RETRY_MS = 1_000

/** Readable parts of a topic that are new to its follower. */
export interface Added {
  readonly queues: readonly MessageQueue[]
  readonly brokerNames: readonly string[]
  /**
   * Wall-clock time from which their messages count, ms, because a broker group that was offline
   * also has old ones. Null if the topic had these parts from the start, so that reading begins at
   * their ends.
   */
  readonly sinceMs: number | null
}

/** Begins to read. It is called again after a pause if it rejects. */
type OnAdded = (added: Added) => Promise<void>

/** Follows the routes of topics, which may not exist yet. */
export class Routes {
  readonly #backend: Backend
  readonly #followed = new Map<string, Set<FollowedTopic>>()
  readonly #poll: PeriodicTask

  constructor(backend: Backend) {
    this.#backend = backend
    this.#poll = new PeriodicTask(backend.platform.clock, () => this.#pollMissing())
    backend.routes.onChange(route => {
      for (const each of this.#followed.get(route.topic) ?? []) each.changed(route)
    })
  }

  /**
   * Calls `found` for the topic's queues, and for all that appear later. `createdMs` is a
   * wall-clock time at which the topic was still missing, if the reader needs all messages since
   * then.
   */
  follow(topic: string, found: OnAdded, createdMs: number | null = null): FollowedTopic {
    const others = this.#followed.get(topic) ?? new Set()
    const unregister = (): void => {
      if (others.delete(followed) && others.size === 0) this.#followed.delete(topic)
      if (this.#followed.size === 0) this.#poll.cancel()
    }
    const followed = new FollowedTopic(this.#backend, topic, found, createdMs, unregister)
    this.#followed.set(topic, others.add(followed))
    if (!this.#poll.isScheduled) this.#poll.every(POLL_MS)
    return followed
  }

  /** Looks a topic up immediately, because a message may have created it. */
  created(topic: string): void {
    for (const each of this.#followed.get(topic) ?? []) void each.lookUp()
  }

  /** Ends all reads from a broker group that is gone. */
  removeGroup(brokerName: string): void {
    for (const all of this.#followed.values()) for (const each of all) each.removeGroup(brokerName)
  }

  async #pollMissing(): Promise<void> {
    const { routes, logger, closed } = this.#backend
    if (closed) return this.#poll.cancel()
    // The lookup also keeps a known route in the cache, which updates it.
    let missing = [...this.#followed.keys()].filter(topic => routes.known(topic) === null)
    try {
      if (missing.length > QUERIED_MAX) {
        const present = new Set(await new NameServerAdmin(this.#backend.actingFor(ITSELF)).topics())
        missing = missing.filter(topic => present.has(topic))
      }
      await Promise.all(missing.map(topic => routes.refresh(topic)))
    } catch (error) {
      logger.warn('LMQ6106: Topics could not be looked up, retrying', { reason: reasonOf(error) })
    }
  }
}

/** One reader's view of a topic. */
export class FollowedTopic {
  /**
   * Resolves like `ready`, but rejects as soon as the first lookup, or `found` for its route,
   * fails. The topic is still followed until `close`.
   */
  readonly opened: Promise<void>
  /** Broker groups that were passed to `found`. */
  readonly brokerNames = new Set<string>()
  /** Called when one of them is gone. If it returns, it is passed to `found` again. */
  onRemoved: (brokerName: string) => void = () => {}
  readonly #queues = new Map<string, MessageQueue>()
  /** Wall-clock times at which groups were removed, ms. Their older messages were delivered. */
  readonly #removedMs = new Map<string, number>()
  readonly #backend: Backend
  readonly #topic: string
  readonly #found: OnAdded
  readonly #unregister: () => void
  /** `Added.sinceMs` of the queues that appear later. */
  readonly sinceMs: number
  readonly #searched: Promise<unknown>
  #adopted: Promise<unknown> = Promise.resolve()
  #state: 'searching' | 'missing' | 'found' | 'closed' = 'searching'

  constructor(
    backend: Backend,
    topic: string,
    found: OnAdded,
    createdMs: number | null,
    unregister: () => void
  ) {
    this.#backend = backend
    this.#topic = topic
    this.#found = found
    this.#unregister = unregister
    this.sinceMs = createdMs ?? backend.platform.clock.wallMs()
    const searched = this.#route()
    this.#searched = searched.catch(() => {})
    this.opened = searched.then(
      async route => {
        if (this.#state === 'closed') return
        this.#state = 'missing'
        if (route !== null) await this.#adopt(route, createdMs)
      },
      (error: unknown) => {
        if (this.#state === 'closed') return
        this.#state = 'missing'
        backend.logger.warn('LMQ6107: The route of a topic cannot be read, retrying', {
          topic,
          reason: reasonOf(error)
        })
        throw error
      }
    )
    this.opened.catch(() => {})
  }

  get exists(): boolean {
    return this.#state === 'found'
  }

  /**
   * Resolves when `found` has accepted all known queues, however long that takes. Never rejects.
   */
  async ready(): Promise<void> {
    await this.#searched
    await this.#adopted
  }

  /** Resolves when it is known whether the topic exists now. Never rejects. */
  async lookUp(): Promise<void> {
    await this.#searched
    const route = this.#state === 'missing' ? await this.#route().catch(() => null) : null
    if (route !== null) this.changed(route)
  }

  changed(route: TopicRoute): void {
    if (this.#state === 'missing' || this.exists) this.#adopt(route, this.sinceMs).catch(() => {})
  }

  removeGroup(brokerName: string): void {
    if (!this.brokerNames.delete(brokerName)) return
    for (const [key, queue] of this.#queues)
      if (queue.brokerName === brokerName) this.#queues.delete(key)
    this.#removedMs.set(brokerName, this.#backend.platform.clock.wallMs())
    this.onRemoved(brokerName)
  }

  close(): void {
    this.#state = 'closed'
    this.#unregister()
  }

  /**
   * Resolves to null if the topic is missing. Rejects if no name server is reachable and no route
   * is cached.
   */
  #route(): Promise<TopicRoute | null> {
    const { routes } = this.#backend
    return routes
      .refresh(this.#topic)
      .catch(error => routes.known(this.#topic) ?? Promise.reject(error))
  }

  /** Returns the first attempt of `found`. */
  #adopt(route: TopicRoute, sinceMs: number | null): Promise<void> {
    this.#state = 'found'
    const queues = subscribeQueues(route).filter(queue => !this.#queues.has(queueKey(queue)))
    const brokerNames = subscribeGroups(route).filter(name => !this.brokerNames.has(name))
    if (queues.length + brokerNames.length === 0) return Promise.resolve()
    for (const queue of queues) this.#queues.set(queueKey(queue), queue)
    for (const name of brokerNames) this.brokerNames.add(name)
    const times = queues.map(({ brokerName }) => this.#removedMs.get(brokerName) ?? sinceMs ?? 0)
    const earliestMs = sinceMs && times.length > 0 ? Math.min(...times) : sinceMs
    const added = { queues, brokerNames, sinceMs: earliestMs }
    const attempt = this.#found(added)
    this.#adopted = Promise.all([this.#adopted, this.#retry(attempt, added)])
    return attempt
  }

  async #retry(first: Promise<void>, added: Added): Promise<void> {
    const { logger, platform } = this.#backend
    const isClosed = (): boolean => this.#state === 'closed' || this.#backend.closed
    const remaining = (): Added => ({
      ...added,
      queues: added.queues.filter(queue => this.#queues.get(queueKey(queue)) === queue),
      brokerNames: added.brokerNames.filter(name => this.brokerNames.has(name))
    })
    for (let attempt = first; ; attempt = this.#found(remaining()))
      try {
        return await attempt
      } catch (error) {
        if (isClosed()) return
        const isDenied = isRejection(error, ResponseCode.NO_PERMISSION)
        logger.warn('LMQ6108: A topic cannot be read, retrying', {
          topic: this.#topic,
          reason: reasonOf(error),
          ...(isDenied ? { settings: 'accessKey and secretKey' } : {})
        })
        await pause(platform.clock, RETRY_MS)
        if (isClosed()) return
      }
  }
}
