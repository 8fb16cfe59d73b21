import { anyAddress, type Clusters, NameServerAdmin } from '../../client/index.ts'
import { type Backend, ITSELF, LEADER_ID, TtlCache } from '../../client/parts.ts'
import { withUptimeTimeout } from '../../platform/index.ts'
import {
  declarations,
  fieldText,
  isLogicalBrokerName,
  LockBatchRequestBody,
  type RemotingCommand,
  SystemTopic,
  topicIn
} from '../../protocol/index.ts'
import type { Connection, RemotingClient } from '../../remoting/index.ts'
import { brokerOfLocks } from './bodyPeeks.ts'

/** How long the leaders are cached, ms. */
const TTL_MS = 1_000
/** A small part of the 3 s for which clients wait, ms. */
const SLOW_MS = 500

/** Finds the broker group of a request, and its leader. */
export class Brokers {
  readonly #backend: Backend
  readonly #client: RemotingClient
  readonly #clusters: TtlCache<Clusters>

  constructor(backend: Backend, client: RemotingClient) {
    this.#backend = backend
    this.#client = client
    backend.routes.leaderWatch.clients.add(client)
    const admin = new NameServerAdmin(backend.actingFor(ITSELF))
    this.#clusters = new TtlCache(backend.platform.clock, TTL_MS, () => admin.clusters())
  }

  /** Returns the names of all groups, those with a leader first. Rejects if there is none. */
  async names(): Promise<string[]> {
    const names = [...(await this.#clusters.get('')).brokers.values()]
      .sort((a, b) => +b.addresses.has(LEADER_ID) - +a.addresses.has(LEADER_ID))
      .map(({ brokerName }) => brokerName)
    if (names.length === 0) throw new Error('no broker is registered at the name server')
    return names
  }

  /**
   * Returns the broker group of a request. Clients of 5.x name it; for those of 4.x the topic must
   * identify it.
   */
  async nameFor(request: RemotingCommand, known?: readonly string[]): Promise<string> {
    const names = known ?? (await this.names())
    const declaration = declarations.get(request.code)
    const named =
      declaration?.body === LockBatchRequestBody
        ? brokerOfLocks(request.body)
        : (fieldText(request, 'bname') ?? fieldText(request, 'n'))
    // Another group must not handle the request for one that is down.
    if (named && !isLogicalBrokerName(named)) return named
    if (names.length === 1) return names[0]!
    const topic = topicIn(request) ?? fieldText(request, 'originTopic')
    const route = topic === undefined ? null : await this.#backend.routes.get(topic)
    if (route?.brokers.length === 1) return route.brokers[0]!.brokerName
    throw new Error(
      `the request does not name its broker (${names.join(', ')}): use a 5.x client, or connect through the name server ${this.#backend.nameServers.addresses.join(';')}`
    )
  }

  /** Returns whether groups are registered, but the request identifies none of them. */
  async isUnroutable(request: RemotingCommand): Promise<boolean> {
    const names = await this.names().catch(() => null)
    if (names === null) return false
    return !names.includes(await this.nameFor(request, names).catch(() => ''))
  }

  /**
   * Returns the leader's `host:port`. While there is none, another member, which forwards requests
   * for the leader.
   */
  async leader(brokerName: string): Promise<string> {
    const broker = (await this.#clusters.get('')).brokers.get(brokerName)
    const address = broker === undefined ? null : anyAddress(broker)
    if (address === null) throw new Error(`no broker of ${brokerName} is registered`)
    return address
  }

  /** Resolves when `response` has settled, or has taken so long that its group may be down. */
  async waitBriefly(response: Promise<unknown>): Promise<void> {
    await withUptimeTimeout(this.#backend.platform.clock, SLOW_MS, Promise.allSettled([response]))
  }

  /** Opens a dedicated connection, which the caller must close. */
  open(address: string): Connection {
    // All groups have this topic, so its route lets the `LeaderWatch` recognize their leaders.
    this.#backend.routes.refreshSoon(SystemTopic.SELF_TEST)
    return this.#client.open(address)
  }
}
