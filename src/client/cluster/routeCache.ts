import type { Clock, Timer } from '../../platform/index.ts'
import {
  isLogicalBrokerName,
  RequestCode,
  ResponseCode,
  SystemTopic
} from '../../protocol/index.ts'
import { ClientError, exactRejectionError, nullOnCode } from '../errors.ts'
import { readTopicRoute } from './bodies.ts'
import { LeaderWatch } from './leaderWatch.ts'
import type { NameServers } from './nameServers.ts'
import type { Outages } from './outages.ts'
import type { MessageQueue } from './queue.ts'
import { type BrokerData, leaderAddress, sameRoute, type TopicRoute } from './route.ts'

/**
 * Maximum number of cached routes. Beyond it, unused and unwatched routes are evicted. If there are
 * none, further routes are not cached.
 */
const TOPICS_MAX = 10_000
/** Age below which a route is not fetched again, however many sends fail, ms. */
const REFRESH_GAP_MS = 50
/** Shortest interval between queries of a used route in which a group lacks its leader, ms. */
const LEADERLESS_POLL_MS = 500
/** Time for which a topic must be missing and unused before it is no longer polled, ms. */
const MISSING_MS = 600_000
/** Time in which the brokers of a missing topic may return before `evictIfDead` gives up, ms. */
const RETURN_MS = 5_000

export type RouteListener = (route: TopicRoute, before: TopicRoute | null) => void

interface CachedRoute {
  route: TopicRoute
  fetchedMs: number
  /** Monotonic time from which a lookup refreshes it, ms; null if it lacks no leader. */
  staleMs: number | null
  /** Whether it was looked up since `#ensureCapacity` or `#missing` last checked. */
  isUsed: boolean
  /** Monotonic time since which the name servers do not know the topic, ms. */
  unlistedMs?: number
  /** The template's broker groups when the route was first fetched. */
  readonly groups: readonly BrokerData[]
}

/**
 * Caches the routes of the topics in use, refreshing them periodically and after failures. A cached
 * route is kept even if a name server does not respond, and for as long as it is used even if the
 * name server no longer knows the topic: that may have restarted, while the brokers work.
 */
export class RouteCache {
  readonly leaderWatch: LeaderWatch
  readonly #nameServers: NameServers
  readonly #clock: Clock
  readonly #outages: Outages
  readonly #known = new Map<string, CachedRoute>()
  readonly #watched = new Set<string>()
  /** Those of `#watched` that are polled even if they stay missing. */
  readonly #pinned = new Set<string>()
  /** Monotonic time since which each polled topic has been missing and unused, ms. */
  readonly #missingSinceMs = new Map<string, number>()
  readonly #evictionListeners: ((topic: string) => void)[] = []
  readonly #fetching = new Map<string, Promise<TopicRoute | null>>()
  readonly #listeners = new Set<RouteListener>()
  readonly #leaderListeners: ((broker: BrokerData) => void)[] = []
  readonly #brokers = new Map<string, BrokerData>()
  readonly #poll: Timer
  #closed: boolean = false

  constructor(nameServers: NameServers, clock: Clock, outages: Outages, pollIntervalMs: number) {
    this.#nameServers = nameServers
    this.#clock = clock
    this.#outages = outages
    this.leaderWatch = new LeaderWatch(this, clock)
    this.#poll = clock.every(pollIntervalMs, () => this.refreshAll())
  }

  /** Returns a function that removes the listener. */
  onChange(listener: RouteListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Registers a listener for leader changes of a broker group, seen in any route. */
  onLeader(listener: (broker: BrokerData) => void): void {
    this.#leaderListeners.push(listener)
  }

  /** Registers a listener for topics that are no longer polled because they do not exist. */
  onEvicted(listener: (topic: string) => void): void {
    this.#evictionListeners.push(listener)
  }

  /** Updates the topic's route regularly from now on, even if it does not exist yet. */
  watch(topic: string): void {
    this.watchWhileUsed(topic)
    if (this.#watched.has(topic)) this.#pinned.add(topic)
  }

  /** Like `watch`, until the topic has been missing and unused for ten minutes. */
  watchWhileUsed(topic: string): void {
    if (this.#watched.size < TOPICS_MAX) this.#watched.add(topic)
  }

  known(topic: string): TopicRoute | null {
    const known = this.#known.get(topic)
    if (known === undefined) return null
    known.isUsed = true
    // Sends succeed at the other groups, so none would find the new leader before the next poll.
    if (known.staleMs !== null && this.#clock.monotonicMs() >= known.staleMs) {
      known.staleMs = this.#clock.monotonicMs() + LEADERLESS_POLL_MS
      this.refreshSoon(topic)
    }
    return known.route
  }

  /**
   * Returns the cached route, else queries a name server. Resolves to null if the topic does not
   * exist. Rejects if no name server is reachable, or with NO_LEADER if none is ready.
   */
  async get(topic: string): Promise<TopicRoute | null> {
    return this.known(topic) ?? (await this.refresh(topic))
  }

  broker(brokerName: string): BrokerData | undefined {
    return this.#brokers.get(brokerName)
  }

  /**
   * Returns the name of a queue's broker group. A logical queue is resolved through the cached
   * route.
   */
  groupOf({ topic, brokerName, queueId }: MessageQueue): string {
    if (!isLogicalBrokerName(brokerName)) return brokerName
    return this.known(topic)?.logical?.groups[queueId] ?? brokerName
  }

  /** Returns the broker groups of the known routes of these topics. Default: of all. */
  brokers(topics: Iterable<string> = this.#known.keys()): readonly BrokerData[] {
    const named = new Set<string>()
    for (const topic of topics) {
      for (const broker of this.#known.get(topic)?.route.brokers ?? []) named.add(broker.brokerName)
    }
    return [...this.#brokers.values()].filter(broker => named.has(broker.brokerName))
  }

  /**
   * Fetches a route; concurrent calls share one request. Resolves to null if the topic does not
   * exist and no route was known.
   */
  refresh(topic: string): Promise<TopicRoute | null> {
    const known = this.#known.get(topic)
    if (known !== undefined && this.#clock.monotonicMs() - known.fetchedMs < REFRESH_GAP_MS) {
      return Promise.resolve(known.route)
    }
    const running = this.#fetching.get(topic)
    if (running !== undefined) return running
    const fetching = this.#fetch(topic).finally(() => this.#fetching.delete(topic))
    this.#fetching.set(topic, fetching)
    return fetching
  }

  /** Fetches the routes of all topics in use. Logs failures and keeps the known routes. */
  refreshAll(): void {
    for (const topic of new Set([...this.#known.keys(), ...this.#watched])) this.refreshSoon(topic)
  }

  /** Fetches the routes of topics on this address, to which a connection was lost. */
  refreshAt(address: string): void {
    for (const [topic, { route }] of this.#known) {
      if (route.brokers.some(b => [...b.addresses.values()].includes(address))) {
        this.refreshSoon(topic)
      }
    }
  }

  refreshSoon(topic: string): void {
    this.refresh(topic).catch((error: unknown) => {
      if (this.#closed) return
      this.#outages.failed(this, 'LMQ5008: The route of a topic could not be refreshed', error, {
        topic
      })
    })
  }

  /**
   * Evicts the route of a missing topic if none of its leaders responds while the template has a
   * new one, as after a broker was recreated elsewhere. A send then creates the topic there.
   * `failedAddress` has just failed a request. Rejects like `refresh`.
   */
  async evictIfDead(topic: string, failedAddress: string): Promise<void> {
    const known = this.#known.get(topic)
    const mayRespond = (group: BrokerData): boolean => {
      const address = leaderAddress(group)
      return address !== null && address !== failedAddress && !this.leaderWatch.hasFailed(address)
    }
    if (known?.unlistedMs === undefined || known.route.brokers.some(mayRespond)) return
    if (this.#clock.monotonicMs() - known.unlistedMs < RETURN_MS) return
    const template = await this.refresh(SystemTopic.AUTO_CREATE)
    // A group that ran beside the topic's replaces none of them, so sends wait for their return.
    const ranBeside = ({ brokerName }: BrokerData): boolean =>
      known.groups.some(group => group.brokerName === brokerName) &&
      known.route.brokers.every(group => group.brokerName !== brokerName)
    const isReplaced = template?.brokers.some(group => mayRespond(group) && !ranBeside(group))
    if (isReplaced && this.#known.get(topic) === known) this.#known.delete(topic)
  }

  close(): void {
    this.#closed = true
    this.#poll.cancel()
    this.leaderWatch.close()
    this.#listeners.clear()
    this.#leaderListeners.length = 0
  }

  async #fetch(topic: string): Promise<TopicRoute | null> {
    const expected = {
      brokerNames: this.#known.get(topic)?.route.brokers.map(({ brokerName }) => brokerName) ?? [],
      hasFailed: (address: string) => this.leaderWatch.hasFailed(address)
    }
    const { address, command } = await this.#nameServers.call(
      RequestCode.GET_ROUTEINFO_BY_TOPIC,
      {
        topic,
        acceptStandardJsonOnly: true,
        leadersOnly: true
      },
      { expected }
    )
    this.#outages.ended(this)
    const known = this.#known.get(topic)
    const before = known?.route ?? null
    if (command.code === ResponseCode.TOPIC_NOT_EXIST) {
      if (known !== undefined) known.unlistedMs ??= this.#clock.monotonicMs()
      this.#missing(topic, known)
      return before
    }
    if (command.code === ResponseCode.SYSTEM_ERROR) {
      if (before !== null) return before
      const message = `no broker with the topic ${topic} is known yet: ${command.remark}`
      throw new ClientError('NO_LEADER', message, { responseCode: command.code, address })
    }
    this.#missingSinceMs.delete(topic)
    if (command.code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) {
      // Broker and name server addresses are easily confused, and a broker's remark only states the
      // request code.
      const message = `${address} is not a name server: pass the address of one, usually with port 9876`
      throw new ClientError('BAD_ARGUMENT', message, { responseCode: command.code, address })
    }
    if (command.code !== ResponseCode.SUCCESS)
      throw exactRejectionError(address, command.code, command.remark ?? `code ${command.code}`)
    const route = readTopicRoute(topic, command.body, address)
    if (known !== undefined || this.#ensureCapacity()) {
      const isUsed = known?.isUsed ?? false
      const fetchedMs = this.#clock.monotonicMs()
      const { brokers } = route
      const lacksLeader = brokers.length > 1 && brokers.some(group => leaderAddress(group) === null)
      const staleMs = lacksLeader ? fetchedMs + LEADERLESS_POLL_MS : null
      const groups = known?.groups ?? this.#known.get(SystemTopic.AUTO_CREATE)?.route.brokers ?? []
      this.#known.set(topic, { route, fetchedMs, staleMs, isUsed, groups })
    }
    this.leaderWatch.record(route)
    for (const broker of route.brokers) this.#updateBroker(broker)
    if (before === null || !sameRoute(before, route)) {
      for (const listener of this.#listeners) listener(route, before)
    }
    return route
  }

  /** Evicts a deleted topic, which would otherwise be polled for as long as the client runs. */
  #missing(topic: string, known: CachedRoute | undefined): void {
    if (this.#pinned.has(topic) || (known === undefined && !this.#watched.has(topic))) return
    const nowMs = this.#clock.monotonicMs()
    const sinceMs = known?.isUsed === true ? nowMs : (this.#missingSinceMs.get(topic) ?? nowMs)
    if (known !== undefined) known.isUsed = false
    this.#missingSinceMs.set(topic, sinceMs)
    if (nowMs - sinceMs < MISSING_MS) return
    this.#missingSinceMs.delete(topic)
    this.#known.delete(topic)
    this.#watched.delete(topic)
    for (const listener of this.#evictionListeners) listener(topic)
  }

  /** Evicts a route that was not used recently (CLOCK algorithm) if the cache is full. */
  #ensureCapacity(): boolean {
    if (this.#known.size < TOPICS_MAX) return true
    if (this.#watched.size >= TOPICS_MAX) return false
    // On the second pass, all routes count as unused.
    let left = 2 * TOPICS_MAX
    for (const [topic, known] of this.#known) {
      if (left-- === 0) break
      this.#known.delete(topic)
      if (!known.isUsed && !this.#watched.has(topic)) {
        this.#missingSinceMs.delete(topic)
        return true
      }
      known.isUsed = false
      this.#known.set(topic, known)
    }
    return false
  }

  #updateBroker(broker: BrokerData): void {
    const before = this.#brokers.get(broker.brokerName)
    this.#brokers.set(broker.brokerName, broker)
    if (before === undefined || leaderAddress(before) === leaderAddress(broker)) return
    for (const listener of this.#leaderListeners) listener(broker)
    this.leaderWatch.check()
  }
}

/** Returns null for the error of name servers that still wait for brokers. Throws any other. */
export const nullIfNotReady = nullOnCode('NO_LEADER')
