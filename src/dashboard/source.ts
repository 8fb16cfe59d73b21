import { nullOnClientError } from '../admin/index.ts'
import {
  Admin,
  type BrokerData,
  ClientError,
  type ClientOptions,
  type Clusters,
  isMissing,
  leaderAddress,
  type Membership,
  type SubscriptionGroupConfig,
  type TopicConfig
} from '../client/index.ts'
import { type ConsoleClientOptions, ITSELF, serveOneCluster, TtlCache } from '../client/parts.ts'
import { BoundedMap, type Clock, reasonOf, withUptimeTimeout } from '../platform/index.ts'
import { type DrainStatus, type OpenMessages, RequestCode } from '../protocol/index.ts'
import type { Audit } from './audit.ts'
import { TextError } from './errors.ts'
import type { Failure } from './failures.ts'
import type { TimeSeriesSource } from './history/history.ts'
import { type LagTrend, LagTrends } from './history/lagTrends.ts'
import { type BrokerOverview, queryOverview } from './overview.ts'
import type { Schemas } from './schemas/schemas.ts'

/**
 * How long responses are cached, ms, so that many viewers cost the brokers no more than one.
 */
const TTL_MS = 2_000
/** Maximum cache time of whole tables, ms. Those that are slow to load are cached longer. */
const TTL_MS_MAX = 10_000
/** Fraction of the time that an open page may spend waiting for a table. */
const DUTY_CYCLE = 0.01
/** Time after which a member that does not respond is skipped, ms. */
const PROBE_TIMEOUT_MS = 1_500
const SILENT_MEMBERS_MAX = 1_000

/** A broker group, with the member that serves its requests. */
export interface BrokerLocation {
  readonly cluster: string
  readonly broker: string
  /** `host:port` of the leader, or of another member if the leader does not respond. */
  readonly address: string
}

/**
 * Everything that the console can show: name servers with the clusters that they know. Names of
 * entries are the addresses, as `host:port;host:port`.
 */
export interface Sources {
  readonly names: readonly string[]
  /** The entry that viewers see by default. */
  readonly default: SharedSource
  find(name: string): SharedSource | null
  /** Resolves to why a request has failed, from its error or a text of `unhealthy`. */
  explain(error: unknown): Promise<Failure>
  /** Rejects with TextError if there are too many. */
  add(nameServers: string): Promise<void>
  /** Rejects with TextError for an entry of the configuration. */
  remove(name: string): Promise<void>
  /** Whether an administrator has added the entry. */
  isAdded(name: string): boolean
  /** Makes an entry the default until the console restarts. */
  prefer(name: string): void
  /** Whether connections to name servers and brokers are encrypted. */
  readonly usesTls: boolean
  /** Reconnects with or without TLS. The choice lasts until the console restarts. */
  useTls(usesTls: boolean): Promise<void>
}

/** A broker group with its settings of a topic or consumer group. */
export interface Located<Config> extends BrokerLocation {
  readonly config: Config
}

/** A source before it has a viewer. It can only read what is cached for all viewers. */
export type SharedSource = Omit<ClusterSource, 'admin'>

/** The client and the cache that all viewers of a source share. */
interface Shared {
  admin: Admin
  cached: ReturnType<typeof cachedOf>
  trends: LagTrends
  /** Members whose probe has timed out. Pages do not wait for them until they have responded. */
  silent: BoundedMap<string, true>
}

/** Data from name servers and brokers, cached for a moment. */
export class ClusterSource {
  readonly clock: Clock
  readonly audit: Audit
  readonly history: TimeSeriesSource
  readonly schemas: Schemas
  /** All sources, including this one. */
  readonly sources: Sources
  /** `host:port` of proxies' ports for remoting clients. */
  readonly proxies: readonly string[]
  readonly #options: ClientOptions
  readonly #shared: Shared
  readonly #user: string

  constructor(
    options: ClientOptions,
    parts: Pick<ClusterSource, 'clock' | 'audit' | 'history' | 'schemas' | 'sources' | 'proxies'>,
    viewer?: { readonly user: string; readonly shared: Shared }
  ) {
    const { clock, audit, history, schemas, sources, proxies } = parts
    this.#options = options
    this.#shared = viewer?.shared ?? connect(options, clock)
    this.#user = viewer?.user ?? ITSELF
    this.audit = audit
    this.history = history
    this.schemas = schemas
    this.sources = sources
    this.proxies = proxies
    this.clock = clock
  }

  /** A client whose requests name the viewer. */
  get admin(): Admin {
    return this.#shared.admin.actingFor(this.#user)
  }

  /** Returns the source as a user of the console uses it. */
  actingFor(user: string): ClusterSource {
    return new ClusterSource(this.#options, this, { user, shared: this.#shared })
  }

  /** Closes all connections and opens new ones. Requests in flight fail. */
  async reconnect(): Promise<void> {
    const before = this.#shared.admin
    Object.assign(this.#shared, connect(this.#options, this.clock))
    await before.close()
  }

  /** Returns the broker groups that are registered. */
  async clusters(): Promise<Clusters> {
    const all = await this.membership()
    const brokers = new Map([...all.brokers].filter(([, group]) => !isMissing(group)))
    const clusters = [...all.clusters]
      .map(([cluster, names]) => [cluster, names.filter(name => brokers.has(name))] as const)
      .filter(([, names]) => names.length > 0)
    return { clusters: new Map(clusters), brokers }
  }

  /** Returns `host:port` of all registered brokers, including followers. */
  async members(): Promise<string[]> {
    const { brokers } = await this.clusters()
    return [...brokers.values()].flatMap(({ addresses }) => [...addresses.values()])
  }

  /** Returns all broker groups, including missing ones. */
  membership(): Promise<Membership> {
    return this.#shared.cached.clusters.get('')
  }

  /** Returns the runtime statistics of the broker at `host:port`. */
  runtimeStats(broker: string): Promise<ReadonlyMap<string, string>> {
    return this.#shared.cached.runtimeStats.get(broker)
  }

  /** Returns the topics of a broker. */
  topics(broker: string): Promise<ReadonlyMap<string, TopicConfig>> {
    return this.#shared.cached.topics.get(broker)
  }

  /** Returns the settings of a broker's consumer groups. */
  groups(broker: string): Promise<ReadonlyMap<string, SubscriptionGroupConfig>> {
    return this.#shared.cached.groups.get(broker)
  }

  /** Returns a topic's settings at each broker group that has it. */
  topicConfigs(topic: string): Promise<Located<TopicConfig>[]> {
    return this.#locate(this.#shared.cached.topics, topic)
  }

  /** Returns a consumer group's settings at each broker group that has it. */
  groupConfigs(group: string): Promise<Located<SubscriptionGroupConfig>[]> {
    return this.#locate(this.#shared.cached.groups, group)
  }

  /** Returns the figures of a broker group's topics and consumer groups. */
  async overview({
    broker,
    address
  }: BrokerLocation): Promise<BrokerOverview & { trend: LagTrend | null }> {
    const { cached, trends } = this.#shared
    const overview = await cached.overviews.get(address)
    return { ...overview, trend: trends.add(broker, overview) }
  }

  /**
   * Returns the messages that the lag does not include, or null if the broker does not report them,
   * as with RocketMQ. Unless `mayRead`, only delayed messages that it has read before count.
   */
  open(broker: string, mayRead = true): Promise<OpenMessages | null> {
    return this.#shared.cached[mayRead ? 'open' : 'knownOpen'].get(broker)
  }

  /** Returns the messages per second that a topic receives at a broker, over the last minute. */
  async putRate(broker: string, topic: string): Promise<number> {
    const stats = await this.admin.brokers.stats(broker, 'TOPIC_PUT_NUMS', topic)
    return stats?.statsMinute.tps ?? 0
  }

  /** Returns what is pending at the group of the leader at `host:port`. */
  drainStatus(leader: string): Promise<DrainStatus> {
    return this.#shared.cached.drains.get(leader)
  }

  /** Clears the cached responses after a change. */
  clearCache(): void {
    this.#shared.cached = cachedOf(this.#shared.admin, this.clock)
  }

  /**
   * Returns the broker groups that have a responding member. A group that is down only removes its
   * own rows from the pages.
   */
  async locations(): Promise<BrokerLocation[]> {
    return (await this.#probe()).flatMap(({ data, address }) =>
      address === null ? [] : [{ cluster: data.cluster, broker: data.brokerName, address }]
    )
  }

  /** Returns the addresses of `locations`. */
  async brokers(): Promise<string[]> {
    return (await this.locations()).map(({ address }) => address)
  }

  /**
   * Returns the names of the broker groups that are missing from `locations`, and of those without
   * a leader. `failures` has the text of the former's errors, by name.
   */
  async unhealthy(): Promise<{
    silent: string[]
    leaderless: string[]
    failures: ReadonlyMap<string, string>
  }> {
    const probed = await this.#probe()
    const names = (predicate: (probed: ProbedGroup) => boolean): string[] =>
      probed.filter(predicate).map(({ data }) => data.brokerName)
    return {
      failures: new Map(probed.map(({ data, failure }) => [data.brokerName, failure])),
      silent: names(({ address }) => address === null),
      leaderless: names(({ data, address }) => address !== null && leaderAddress(data) === null)
    }
  }

  /** Returns the leader of a broker group. Rejects if there is none. */
  async leaderOf(broker: string): Promise<string> {
    const address = leaderAddress((await this.clusters()).brokers.get(broker))
    if (address === null) throw new TextError('{0} has no leader', [broker])
    return address
  }

  async #locate<T>(tables: TtlCache<ReadonlyMap<string, T>>, name: string): Promise<Located<T>[]> {
    const found: Located<T>[] = []
    for (const location of await this.locations()) {
      const config = (await tables.get(location.address)).get(name)
      if (config !== undefined) found.push({ ...location, config })
    }
    return found
  }

  async #probe(): Promise<ProbedGroup[]> {
    const { brokers } = await this.membership()
    return Promise.all([...brokers.values()].map(data => this.#probeGroup(data)))
  }

  async #probeGroup(data: BrokerData): Promise<ProbedGroup> {
    const failures = new Set<string>()
    for (const [, address] of [...data.addresses].sort(([a], [b]) => a - b)) {
      const failure = await this.#failureAt(address)
      if (failure === null) return { data, address, failure: '' }
      failures.add(failure)
    }
    return { data, address: null, failure: [...failures].join('; ') }
  }

  /** Resolves to null if the member serves the console. */
  async #failureAt(address: string): Promise<string | null> {
    const { silent } = this.#shared
    const probe = this.runtimeStats(address).then(
      () => {
        silent.delete(address)
        return null
      },
      (error: unknown) => {
        // A rejection is a response too.
        if (error instanceof ClientError && error.code === 'REFUSED') silent.delete(address)
        return reasonOf(error)
      }
    )
    const isSilent = silent.has(address)
    if (!isSilent && (await withUptimeTimeout(this.clock, PROBE_TIMEOUT_MS, probe)))
      return await probe
    silent.set(address, true)
    return `${address} did not respond within ${PROBE_TIMEOUT_MS} ms`
  }
}

interface ProbedGroup {
  readonly data: BrokerData
  /** The responding member with the smallest id; null if none responds. */
  readonly address: string | null
  readonly failure: string
}

function connect(options: ConsoleClientOptions, clock: Clock): Shared {
  const admin = new Admin(options)
  if (options.accessKey)
    serveOneCluster(admin.requester, { name: options.onlyCluster, hasAccessControl: true })
  return {
    admin,
    cached: cachedOf(admin, clock),
    trends: new LagTrends(),
    silent: new BoundedMap(SILENT_MEMBERS_MAX)
  }
}

function cachedOf(admin: Admin, clock: Clock) {
  const ttlOf = (tookMs: number): number =>
    Math.min(TTL_MS_MAX, Math.max(TTL_MS, tookMs / DUTY_CYCLE))
  const cached = <T>(find: (key: string) => Promise<T>): TtlCache<T> =>
    new TtlCache(clock, TTL_MS, find)
  const table = <T>(find: (key: string) => Promise<T>): TtlCache<T> =>
    new TtlCache(clock, ttlOf, find)
  return {
    clusters: cached(() => admin.nameServers.membership()),
    runtimeStats: cached(address => admin.brokers.runtimeInfo(address)),
    topics: table(address => admin.topics.all(address)),
    groups: table(address => admin.topics.groups(address)),
    overviews: table(address => queryOverview(admin, clock, address)),
    drains: table(address => admin.caller.query(address, RequestCode.GET_DRAIN_STATUS)),
    open: table(address => admin.tracking.open(address).catch(nullOnClientError)),
    knownOpen: table(address =>
      admin.caller
        .query(address, RequestCode.GET_OPEN_MESSAGES, { readsMax: 0 })
        .catch(nullOnClientError)
    )
  }
}
