import { BoundedMap, type Clock, type Timer } from '../../platform/index.ts'
import { RequestCode, requestOf } from '../../protocol/index.ts'
import type { Connection, RemotingClient } from '../../remoting/index.ts'
import { type BrokerData, leaderAddress, type TopicRoute } from './route.ts'

/** Time after which a pending request triggers a route refresh: the leader may be hung, ms. */
export const SLOW_MS = 700
export const WATCH_INTERVAL_MS = 250
/** Time in which a former leader must show that it is alive, ms. */
const PROBE_MS = 300
const LEADERS_MAX = 10_000

interface Routes {
  broker(brokerName: string): BrokerData | undefined
  refresh(topic: string): Promise<unknown>
}

interface Leader {
  readonly brokerName: string
  /** A topic whose route names the group. */
  readonly topic: string
  /** Monotonic time of the last query for that route, ms. */
  queriedMs: number
}

/**
 * Ends the requests that wait at a dead leader. A machine that fails closes no connection, and its
 * silence looks like a long poll without messages, so only a name server knows the difference.
 */
export class LeaderWatch {
  /** The clients whose connections are watched. */
  readonly clients = new Set<RemotingClient>()
  readonly #routes: Routes
  readonly #clock: Clock
  /** Present and former leaders, by address. */
  readonly #leaders = new BoundedMap<string, Leader>(LEADERS_MAX)
  readonly #timer: Timer

  constructor(routes: Routes, clock: Clock) {
    this.#routes = routes
    this.#clock = clock
    this.#timer = clock.every(WATCH_INTERVAL_MS, () => this.check())
  }

  /** Records the leaders of a route that was just fetched. */
  record({ topic, brokers }: TopicRoute): void {
    const queriedMs = this.#clock.monotonicMs()
    for (const broker of brokers) {
      const address = leaderAddress(broker)
      if (address !== null)
        this.#leaders.set(address, { brokerName: broker.brokerName, topic, queriedMs })
    }
  }

  /** Whether a connection to this address has failed lately. */
  hasFailed(address: string): boolean {
    for (const client of this.clients) if (client.hasFailed(address)) return true
    return false
  }

  /** Refreshes the routes of silent leaders, and probes those that have a successor. */
  check(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const client of this.clients)
      for (const connection of client.connections) {
        const leader = this.#leaders.get(connection.remoteAddress)
        if (leader === undefined || client.silentMs(connection) < SLOW_MS) continue
        const current = leaderAddress(this.#routes.broker(leader.brokerName))
        if (current !== null && current !== connection.remoteAddress)
          closeIfDead(client, connection, `${leader.brokerName} is led by ${current} now`)
        else if (nowMs - leader.queriedMs >= SLOW_MS) {
          leader.queriedMs = nowMs
          // The periodic refresh reports failures.
          this.#routes.refresh(leader.topic).catch(() => {})
        }
      }
  }

  close(): void {
    this.#timer.cancel()
  }
}

/**
 * Keeps the connection to a live former leader, which may be forwarding a pop. Brokers reject a
 * request for name servers at once, without their disk or their leader.
 */
function closeIfDead(client: RemotingClient, connection: Connection, reason: string): void {
  connection.invoke(requestOf(RequestCode.GET_BROKER_CLUSTER_INFO), PROBE_MS).catch(() => {
    if (client.silentMs(connection) >= SLOW_MS) connection.close(reason)
  })
}
