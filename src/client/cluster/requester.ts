import { BoundedMap, type LogFields, type Logger, type Platform } from '../../platform/index.ts'
import { asError, ClientError } from '../errors.ts'
import type { ResolvedOptions } from '../options.ts'
import { Caller } from './caller.ts'
import { Events } from './events.ts'
import { NameServers } from './nameServers.ts'
import { Namespace } from './namespace.ts'
import { Outages } from './outages.ts'
import type { MessageQueue } from './queue.ts'
import { anyAddress, type BrokerData, leaderAddress } from './route.ts'
import { RouteCache } from './routeCache.ts'

/** Maximum number of users whose requesters are kept. Others are created again. */
const USERS_MAX = 10_000

/**
 * Stands for the user of a request that serves no single user, such as a read for all subscribers
 * of a gateway. It is also the user of all clients if there is no access control.
 */
export const ITSELF = ''

/**
 * A server's client of the brokers. It has no `caller`, so a request does not compile unless it
 * goes through `actingFor`.
 */
export type Backend = Omit<Requester, 'caller'>

/** Parts that the requesters of one client share. */
export type Shared = ReturnType<typeof sharedOf>

/** Creates the connections of a client. With `host`, it uses that one's name servers and routes. */
export function sharedOf(options: ResolvedOptions, clientId?: string, host?: Backend) {
  const { platform, logger, routePollIntervalMs } = options
  const outages = new Outages(platform.clock, logger)
  const address = platform.network.hostAddresses()[0] ?? '127.0.0.1'
  const instance =
    options.instanceName ??
    `${platform.random.below(0x1_0000_0000).toString(36)}#${Math.round(platform.clock.wallMs())}`
  const caller = new Caller(options)
  const nameServers = host?.nameServers ?? new NameServers(options, caller)
  return {
    options,
    clientId: clientId ?? `${address}@${instance}`,
    caller,
    namespace: new Namespace(options.namespace),
    nameServers,
    routes:
      host?.routes ?? new RouteCache(nameServers, platform.clock, outages, routePollIntervalMs),
    events: new Events(logger),
    outages,
    byUser: new BoundedMap<string, Requester>(USERS_MAX),
    isClosed: false
  }
}

/** Finds brokers, and sends them requests that all name the same user, or none. */
export class Requester {
  readonly platform: Platform
  readonly logger: Logger
  readonly clientId: string
  readonly caller: Caller
  readonly namespace: Namespace
  readonly nameServers: NameServers
  readonly routes: RouteCache
  readonly events: Events
  readonly outages: Outages
  readonly #shared: Shared

  constructor(shared: Shared, caller: Caller) {
    this.platform = shared.options.platform
    this.logger = shared.options.logger
    this.clientId = shared.clientId
    this.caller = caller
    this.namespace = shared.namespace
    this.nameServers = shared.nameServers
    this.routes = shared.routes
    this.events = shared.events
    this.outages = shared.outages
    this.#shared = shared
  }

  get closed(): boolean {
    return this.#shared.isClosed
  }

  /** Whether it signs its requests. */
  get hasAccount(): boolean {
    return this.#shared.options.credentials !== null
  }

  /** Returns a requester for the user, with the same connections and routes. */
  actingFor(user: string): Requester {
    if (user === ITSELF) return this
    const { byUser } = this.#shared
    let requester = byUser.get(user)
    if (requester === undefined) {
      requester = new Requester(this.#shared, this.caller.actingFor(user))
      byUser.set(user, requester)
    }
    return requester
  }

  /** Logs a problem that no rejected promise reports, and calls `onError`. */
  report(message: string, thrown: unknown, fields: LogFields): void {
    const error = asError(thrown)
    const isOurs = error instanceof ClientError || !(thrown instanceof Error)
    const { quietLogger, onError } = this.#shared.options
    quietLogger.warn(message, {
      ...fields,
      error: isOurs ? error.message : error.stack
    })
    onError?.(error, { problem: message, ...fields })
  }

  /** Returns the address of a queue's leader; refreshes the route if none is known. */
  leaderOf(queue: MessageQueue): Promise<string> {
    return this.leader(queue.topic, queue.brokerName, queue.queueId)
  }

  /**
   * Returns the leader's address; refreshes the route if none is known. Rejects with NO_LEADER.
   * `queueId` is needed for logical queues, whose broker name is only a placeholder.
   */
  async leader(topic: string, brokerName: string, queueId = -1): Promise<string> {
    const find = (): string | null =>
      leaderAddress(this.routes.broker(this.routes.groupOf({ topic, brokerName, queueId })))
    const known = find()
    if (known !== null) return known
    await this.routes.refresh(topic)
    const address = find()
    if (address === null) {
      throw new ClientError('NO_LEADER', `the broker group ${brokerName} has no leader at present`)
    }
    return address
  }

  /** Returns the leader's address, or that of any replica while there is no leader. */
  async replica(topic: string, brokerName: string, queueId = -1): Promise<string> {
    const broker = (): BrokerData | undefined =>
      this.routes.broker(this.routes.groupOf({ topic, brokerName, queueId }))
    const known = leaderAddress(broker())
    if (known !== null) return known
    await this.routes.refresh(topic)
    const address = anyAddress(broker())
    if (address === null) {
      throw new ClientError('NO_LEADER', `no address of the broker group ${brokerName} is known`)
    }
    return address
  }
}
