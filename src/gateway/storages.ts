import {
  ClientError,
  compareText,
  isRejection,
  NameServerAdmin,
  TopicAdmin,
  type TopicRoute
} from '../client/index.ts'
import { type Backend, GatewayHome, ITSELF, LEADER_ID, publishGroups } from '../client/parts.ts'
import { pause, reasonOf, settlesWithin, type Timer } from '../platform/index.ts'
import { ResponseCode } from '../protocol/index.ts'
import { BrokerGroups, ROUTE_TOPIC } from './brokerGroups.ts'
import { type Pausable, PauseCause } from './memory/pauses.ts'
import type { StoreRejection } from './rejections.ts'
import { type AtomicBatch, GatewayStorage, type Placement } from './storage.ts'

const ROUTE_POLL_MS = 100
/** Number of polls for a first broker between two warnings. */
const POLLS_PER_WARNING = 100
const HOME_QUEUES = 4
/** Timeout for a broker group to report whether it supports gateways, ms. */
const PROBE_WITHIN_MS = 1_000
/**
 * Interval at which RocketMQ brokers are probed again, because LedgerMQ brokers may replace them.
 */
const PROBE_INTERVAL_MS = 10_000
/** Time after which a gateway finishes a move of its home, because `mqadmin` may have died, ms. */
const MOVE_WITHIN_MS = 5_000

/** Called when brokers throttle an account's sends to a topic for this many ms. */
export type OnThrottled = (account: string, topic: string, ms: number) => void

/** Storage of a gateway in the logs of all broker groups. */
export class GatewayStorages {
  /** The state that all gateways share. It follows a move, so send no messages to it. */
  readonly home: GatewayStorage
  readonly groups: BrokerGroups
  readonly #homes: GatewayHome
  #findingHome: Promise<void> | null = null
  readonly #placement: Placement = {
    isGone: brokerName => this.groups.isGone(brokerName),
    locate: (topic, hash) => this.locate(topic, hash),
    failed: async hasMoved => {
      void this.groups.refresh()
      if (hasMoved || this.groups.isGone(this.home.brokerName)) await this.#followHome()
    }
  }
  readonly #backend: Backend
  readonly #used = new Map<string, GatewayStorage>()
  #byRoute = new WeakMap<TopicRoute, readonly GatewayStorage[]>()
  readonly #onSlowed: OnThrottled
  readonly #probing: Timer
  /** Connections that are paused for backpressure, because brokers store too slowly. */
  readonly #paused = new Map<Pausable, GatewayStorage>()

  private constructor(backend: Backend, homes: GatewayHome, home: string, onSlowed: OnThrottled) {
    this.#onSlowed = onSlowed
    this.#backend = backend
    this.#homes = homes
    this.home = new GatewayStorage(backend, home, backend.clientId, () => {})
    // Its requests wait for the next home: an empty response would end sessions.
    this.home.placement = { ...this.#placement, isGone: () => false }
    this.of(home)
    this.groups = new BrokerGroups(backend)
    this.groups.onGone(brokerName => {
      this.#byRoute = new WeakMap()
      if (brokerName === this.home.brokerName) void this.#followHome()
    })
    this.#probing = backend.platform.clock.every(PROBE_INTERVAL_MS, () => {
      void this.groups.refresh()
      for (const storage of this.#used.values()) if (storage.isForeign) void this.#probe(storage)
    })
  }

  /** Creates the gateways' topic if it is missing. Waits for name servers and a broker. */
  static async open(
    backend: Backend,
    topic: string,
    onSlowed: OnThrottled = () => {}
  ): Promise<GatewayStorages> {
    const { routes } = backend
    const home = await waitForHome(backend, topic)
    const storages = new GatewayStorages(backend, await homesOf(backend, topic), home, onSlowed)
    routes.watch(ROUTE_TOPIC)
    await routes.refresh(ROUTE_TOPIC)
    await settlesWithin(backend.platform.clock, PROBE_WITHIN_MS, storages.groups.refresh())
    const probed = Promise.all([...storages.all()].map(storage => storages.#probe(storage)))
    await settlesWithin(backend.platform.clock, PROBE_WITHIN_MS, probed)
    return storages
  }

  #followHome(): Promise<void> {
    this.#findingHome ??= this.#findHome()
      .catch(error => this.#backend.logger.debug('No home was found', { reason: reasonOf(error) }))
      .finally(() => {
        this.#findingHome = null
      })
    return this.#findingHome
  }

  async #findHome(): Promise<void> {
    const { platform, routes, logger } = this.#backend
    const former = this.home.brokerName
    const start = this.groups.isGone(former) ? await this.#homes.recorded() : former
    if (start === null || this.groups.isGone(start)) return
    const untilMs = platform.clock.monotonicMs() + MOVE_WITHIN_MS
    let home = await this.#homes.find(start)
    for (; home.successor !== ''; home = await this.#homes.find(start))
      if (platform.clock.monotonicMs() < untilMs) await pause(platform.clock, ROUTE_POLL_MS)
      else await this.#homes.finish(home)
    if (home.brokerName === former) return
    this.home.brokerName = home.brokerName
    this.home.logEpoch = undefined
    logger.info("The gateways' state has moved", { from: former, to: home.brokerName })
    routes.refreshAll()
  }

  async #probe(storage: GatewayStorage): Promise<void> {
    // Fails only if the gateway closes.
    await storage.probe().catch(() => {})
  }

  /** Number of broker groups in use. */
  get size(): number {
    return Math.max(1, this.#present().length)
  }

  /** Omits groups that are gone. Their storages stay, with the sequence numbers for a return. */
  #present(): GatewayStorage[] {
    return [...this.#used.values()].filter(({ brokerName }) => !this.groups.isGone(brokerName))
  }

  /** Returns the storage of a broker group. */
  of(brokerName: string): GatewayStorage {
    let storage = this.#used.get(brokerName)
    if (storage === undefined) {
      const { clientId } = this.#backend
      storage = new GatewayStorage(this.#backend, brokerName, clientId, () => this.#onStored())
      storage.onSlowed = this.#onSlowed
      storage.placement = this.#placement
      this.#used.set(brokerName, storage)
    }
    return storage
  }

  /**
   * Returns the broker group for a message to the topic, and the number that selects the queue
   * there. Messages with the same `spread` stay in order. A missing topic is created on the home
   * group.
   */
  locate(
    topic: string,
    spread: number
  ): { readonly storage: GatewayStorage; readonly spread: number } {
    const storages = this.#forSending(topic)
    const { length } = storages
    if (length === 0) return { storage: this.of(this.home.brokerName), spread }
    return { storage: storages[spread % length]!, spread: Math.trunc(spread / length) }
  }

  /**
   * Stores a transaction in the group of its acknowledgements, if it has any. If that group no
   * longer takes its messages, stores only those, elsewhere. See `GatewayStorage.transact`.
   */
  async transact(brokerName: string | null, batch: AtomicBatch): Promise<StoreRejection | null> {
    const { routes, platform } = this.#backend
    const topics = [...new Set(batch.messages.map(({ topic }) => topic))]
    const choose = (): GatewayStorage => {
      const home = this.of(this.home.brokerName)
      const hosts = topics.map(topic => this.#forSending(topic)).filter(each => each.length > 0)
      return [home, ...hosts.flat()].find(one => hosts.every(each => each.includes(one))) ?? home
    }
    const rejection = await (brokerName === null ? choose() : this.of(brokerName)).transact(batch)
    if (rejection?.code !== ResponseCode.NOT_LEADER_FOR_QUEUE) return rejection
    await pause(platform.clock, ROUTE_POLL_MS)
    await Promise.allSettled([this.#followHome(), ...topics.map(topic => routes.refresh(topic))])
    return await choose().transact({ ...batch, acks: [] })
  }

  #forSending(topic: string): readonly GatewayStorage[] {
    const route = this.#backend.routes.known(topic)
    if (route === null) return []
    let storages = this.#byRoute.get(route)
    if (storages === undefined) {
      storages = publishGroups(route)
        .filter(name => !this.groups.isGone(name))
        .map(name => this.of(name))
      this.#byRoute.set(route, storages)
    }
    return storages.some(({ isForeign }) => isForeign)
      ? storages.filter(({ isForeign }) => !isForeign)
      : storages
  }

  /** Returns the storages of the broker groups that host the topic. */
  hosting(topic: string): readonly GatewayStorage[] {
    const { brokers = [] } = this.#backend.routes.known(topic) ?? {}
    return brokers.map(({ brokerName }) => this.of(brokerName))
  }

  /**
   * Returns the storages of all broker groups, because any of them may have state for a client of
   * another gateway.
   */
  all(): Iterable<GatewayStorage> {
    for (const { brokerName } of this.#backend.routes.brokers([ROUTE_TOPIC])) this.of(brokerName)
    return this.#present()
  }

  /** Stops reading from a connection until the storage is no longer full. */
  pauseUntilStored(connection: Pausable, storage: GatewayStorage): void {
    connection.pause(PauseCause.storage)
    this.#paused.set(connection, storage)
  }

  /** Removes a connection that has ended. */
  remove(connection: Pausable): void {
    this.#paused.delete(connection)
  }

  #onStored(): void {
    for (const [connection, { isFull }] of this.#paused) {
      if (isFull) continue
      this.#paused.delete(connection)
      connection.resume(PauseCause.storage)
    }
  }

  /** Resolves when everything that was sent before is stored. */
  async flushed(): Promise<void> {
    await Promise.all([...this.#used.values()].map(storage => storage.flushed()))
  }

  close(): void {
    this.#probing.cancel()
    this.home.close()
    for (const storage of this.#used.values()) storage.close()
  }
}

async function homesOf(backend: Backend, topic: string): Promise<GatewayHome> {
  return new GatewayHome(backend.actingFor(ITSELF), topic, await backend.nameServers.cluster())
}

/** Waits for servers that start together with the gateway, as under Kubernetes or Compose. */
async function waitForHome(backend: Backend, topicName: string): Promise<string> {
  for (let polls = 0; ; polls++) {
    try {
      return await homeOf(backend, topicName)
    } catch (error) {
      if (!(error instanceof ClientError && error.retryable) || error.code === 'REFUSED')
        throw error
      if (polls % POLLS_PER_WARNING === 0)
        backend.logger.warn('LMQ6112: Waiting for a name server', { problem: error.message })
    }
    await pause(backend.platform.clock, ROUTE_POLL_MS)
  }
}

/**
 * Returns the name of the broker group that stores the gateways' shared state. The name servers
 * record it, so it stays the home even if it starts later than the others.
 */
async function homeOf(backend: Backend, topicName: string): Promise<string> {
  const { routes, platform, logger } = backend
  const nameServers = new NameServerAdmin(backend.actingFor(ITSELF))
  const homes = await homesOf(backend, topicName)
  for (let polls = 0; ; polls++) {
    const recorded = await homes.recorded()
    const route = await routes.refresh(topicName)
    const present = route?.queues.map(({ brokerName }) => brokerName) ?? []
    if (recorded !== null && present.includes(recorded)) return recorded
    const [first] = present
    if (recorded === null && first !== undefined) {
      await homes.record(first)
      return first
    }
    const home = recorded ?? (await firstGroup(backend, nameServers))
    const { brokers } = await nameServers.clusters()
    const leader = home === null ? undefined : brokers.get(home)?.addresses.get(0)
    const problem =
      leader === undefined ? 'it has no leader' : await createTopic(backend, leader, topicName)
    if (problem !== null) {
      if (polls % POLLS_PER_WARNING === 0)
        logger.warn(
          'LMQ6113: The broker group that serves the gateways is not ready: waiting for it',
          {
            brokerName: home ?? 'none yet',
            problem
          }
        )
    } else if (recorded === null) await homes.record(home!)
    await pause(platform.clock, ROUTE_POLL_MS)
  }
}

/** Creates the gateways' topic. Returns null, or the reason why it must be retried. */
async function createTopic(
  backend: Backend,
  leader: string,
  topicName: string
): Promise<string | null> {
  const topic = { topicName, readQueueNums: HOME_QUEUES, writeQueueNums: HOME_QUEUES }
  try {
    await new TopicAdmin(backend.actingFor(ITSELF)).put(leader, topic)
    return null
  } catch (error) {
    // Retrying is pointless, because only an operator can give the gateway an account.
    const isFatal = isRejection(error, ResponseCode.NO_PERMISSION)
    if (isFatal || !(error instanceof ClientError && error.retryable)) throw error
    return error.message
  }
}

/** Returns the first broker group by name that supports gateways, or null if none has a leader. */
async function firstGroup(backend: Backend, nameServers: NameServerAdmin): Promise<string | null> {
  const { brokers } = await nameServers.clusters()
  const led = [...brokers].filter(([, { addresses }]) => addresses.has(LEADER_ID))
  for (const [name] of led.sort(([a], [b]) => compareText(a, b))) {
    const storage = new GatewayStorage(backend, name, backend.clientId, () => {})
    await settlesWithin(backend.platform.clock, PROBE_WITHIN_MS, storage.probe())
    storage.close()
    if (!storage.isForeign) return name
  }
  return null
}
