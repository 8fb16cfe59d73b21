import {
  type Logger,
  type MetricFamily,
  OwnMachine,
  ownVersion,
  type Platform
} from '../platform/index.ts'
import type { PeerGuard } from '../raft/index.ts'
import type { RemotingClient, RemotingServer } from '../remoting/index.ts'
import type { WritableStore } from '../store/index.ts'
import { MemberAdmission } from './cluster/admission.ts'
import type { ClusterContext } from './cluster/context.ts'
import { initialState } from './cluster/initialState.ts'
import { type FastPaths, Member } from './cluster/member.ts'
import { clusterGroups, type OnListed } from './cluster/registration/clusterGroups.ts'
import { type Identity, Registration } from './cluster/registration/index.ts'
import { routeUpdates } from './cluster/registration/routeUpdates.ts'
import { stateComparison } from './cluster/stateComparison.ts'
import type { LiveConfig } from './config/index.ts'
import type { ConsumeContext } from './consume/context.ts'
import { BodyConverter, PullHolds, type PullPath, pulling } from './consume/pull/index.ts'
import type { Audit, Gate } from './core/access.ts'
import { ConsumeHooks } from './core/consumeHooks.ts'
import type { CoreContext } from './core/context.ts'
import { MetricFamilies } from './core/families.ts'
import { type Feature, requests } from './core/feature.ts'
import { handlersOf } from './core/handler.ts'
import type { LeaderTerm } from './core/leaderTerm.ts'
import { FairLimits, StateMemory } from './core/limits/index.ts'
import { MemberLinks } from './core/members/memberLinks.ts'
import type { Metering } from './core/metering.ts'
import { BrokerStats, MemoryReports, RuntimeRates } from './core/stats/index.ts'
import {
  type ConsumerTable,
  clientHandlers,
  clientTables,
  type ProducerTable
} from './metadata/clients/index.ts'
import { groupCleanup } from './metadata/groups/groupCleanup.ts'
import { ForbiddenReads, GroupService } from './metadata/groups/index.ts'
import { lockHandlers } from './metadata/locks/index.ts'
import {
  CommitOrder,
  OffsetService,
  offsetHandlers,
  PendingResets
} from './metadata/offsets/index.ts'
import { TopicService } from './metadata/topics/index.ts'
import { type SendPath, sending } from './produce/send/index.ts'
import type { SendFeature } from './produce/stages.ts'
import { requirements } from './requirements.ts'

/** The clients' heartbeat interval of 30 s plus a margin, in ms. */
const HEARTBEAT_WINDOW_MS = 35_000

type Opened =
  | 'platform'
  | 'logger'
  | 'config'
  | 'secrets'
  | 'protectedMode'
  | 'server'
  | 'client'
  | 'address'
  | 'internalAddress'
  | 'storeHost'

/** Everything that `openWith` prepares for a broker. */
export interface BrokerParts extends Pick<CoreContext, Opened> {
  readonly store: WritableStore
  readonly identity: Identity
  /** Stops the broker permanently. */
  readonly fail: (reason: string) => void
}

/**
 * The core of one broker: the services that its layers share. A subclass adds its features, and
 * calls `install`. Several can run in one process.
 *
 *   opened ── start() ──▶ serving ── stop() ──▶ handing over ──▶ forwarding ──▶ stopped
 *                                      (second stop(), no peer, no clients: straight to stopped)
 */
export abstract class CoreBroker implements ClusterContext, ConsumeContext {
  abstract readonly gate: Gate
  abstract readonly audit: Audit
  abstract readonly quotas: Metering
  readonly platform: Platform
  readonly logger: Logger
  readonly config: LiveConfig
  readonly store: WritableStore
  readonly secrets: BrokerParts['secrets']
  readonly protectedMode: BrokerParts['protectedMode']
  readonly ownMachine: OwnMachine
  /** Decides which brokers are members, besides `raftSecret`; null if all are. */
  readonly memberSecrets: PeerGuard | null = null
  readonly server: RemotingServer
  readonly client: RemotingClient
  readonly producers: ProducerTable
  readonly consumers: ConsumerTable
  readonly topics: TopicService
  readonly groups: GroupService
  readonly limits: FairLimits
  readonly forbidden: ForbiddenReads
  readonly offsets: OffsetService
  readonly resets: PendingResets
  readonly holds: PullHolds
  readonly bodies: BodyConverter
  readonly consumeHooks = new ConsumeHooks()
  readonly stats: BrokerStats
  readonly rates: RuntimeRates
  readonly memoryReports: MemoryReports
  readonly registration: Registration
  readonly identity: Identity
  readonly admission: MemberAdmission = new MemberAdmission(this)
  readonly members: MemberLinks
  address: string
  readonly internalAddress: string
  storeHost: Buffer
  readonly member: Member
  readonly #beganMs: number
  readonly #clientTracking: Feature
  readonly #fail: (reason: string) => void
  #features: readonly Feature<never>[] = []
  #stopping: Promise<void> | null = null

  constructor(parts: BrokerParts) {
    const { platform, logger, config, store } = parts
    this.platform = platform
    this.logger = logger
    this.config = config
    this.store = store
    this.identity = parts.identity
    this.secrets = parts.secrets
    this.protectedMode = parts.protectedMode
    this.ownMachine = new OwnMachine(platform)
    this.server = parts.server
    this.client = parts.client
    this.address = parts.address
    this.internalAddress = parts.internalAddress
    this.storeHost = parts.storeHost
    this.members = new MemberLinks(parts)
    this.bodies = new BodyConverter(platform.clock)
    this.#beganMs = platform.clock.monotonicMs()
    const memory = new StateMemory(platform, () => store.raft.status().peers)
    memory.track(() => store.otherStateBytes)
    this.limits = new FairLimits(
      platform.clock,
      logger,
      {
        isOn: () => this.gate.isOn,
        owners: kind => this.quotas.storage?.ownersOf(kind) ?? null
      },
      memory
    )
    this.topics = new TopicService(this, topic => this.registration.topicsChanged([topic]))
    this.groups = new GroupService(this, group => this.hasClients(group))
    this.forbidden = new ForbiddenReads(store)
    this.offsets = new OffsetService(
      this,
      new CommitOrder(platform.clock, () => config.settings.idleMs)
    )
    this.resets = new PendingResets(this)
    this.stats = new BrokerStats(
      platform.clock,
      config.settings.clusterName,
      store.storeClock,
      config.values.metricsExporterType === 'PROM',
      memory
    )
    this.memoryReports = new MemoryReports(platform.clock)
    this.rates = new RuntimeRates(platform.clock, store.counters, platform.host.busyMs)
    this.holds = new PullHolds(platform, config, store, this.limits, () => this.server.flush())
    const clients = clientTables(this)
    this.producers = clients.producers
    this.consumers = clients.consumers
    this.#clientTracking = clients.feature
    this.#fail = parts.fail
    this.registration = new Registration(this)
    this.member = new Member(this, store)
  }

  /** Returns the features without which no broker serves. */
  coreFeatures(sends: SendPath, pulls: PullPath, onListed?: OnListed): Feature<CoreBroker>[] {
    return [
      this.stats,
      this.rates,
      { ...this.#clientTracking, ...requests(clientHandlers) },
      { ...requests(offsetHandlers), lead: () => this.offsets.order.onBecameLeader() },
      requests(lockHandlers),
      groupCleanup(this),
      routeUpdates(this),
      stateComparison(this),
      clusterGroups(this, onListed),
      sending(sends),
      pulling(this, pulls)
    ]
  }

  /** Installs the features in the order in which they start, lead and stop. */
  protected install(
    features: readonly SendFeature<this>[],
    sends: SendPath,
    paths: FastPaths
  ): void {
    // The last one registers this broker as leader, after which clients connect.
    const all: Feature<this>[] = [
      requirements(this, features, this.#fail),
      ...features,
      initialState(this, features)
    ]
    const handlers = all
      .flatMap(feature => handlersOf(feature.handlers?.() ?? {}, this))
      .map(handler => all.reduce((inner, feature) => feature.around?.(inner) ?? inner, handler))
    this.#features = all
    sends.install(all)
    this.consumeHooks.install(all)
    this.member.install(all, handlers, paths)
  }

  /** Returns whether a consumer of the group is connected. */
  protected hasClients(group: string): boolean {
    return this.consumers.find(group) !== undefined
  }

  /** Ends this broker's membership, when it stops for good. */
  protected async leave(): Promise<void> {}

  get term(): LeaderTerm {
    return this.member.term
  }

  knowsConsumers(): boolean {
    return this.platform.clock.monotonicMs() - this.#beganMs > HEARTBEAT_WINDOW_MS
  }

  /** Resolves to the metrics of all features, under the Prometheus names of RocketMQ 5.3. */
  async metrics(): Promise<readonly MetricFamily[]> {
    const families = new MetricFamilies(this.config)
    for (const feature of this.#features) await feature.metrics?.(families)
    return families.list
  }

  /** Joins the group and serves. Resolves when the node runs; the election may take longer. */
  async start(): Promise<void> {
    await this.member.join()
    for (const feature of this.#features) feature.start?.()
    await this.server.start()
    this.member.announce()
    this.logger.info('Broker started', {
      version: ownVersion(),
      broker: this.config.settings.brokerName,
      address: this.address,
      group: this.config.settings.raftGroup,
      self: this.config.settings.selfId
    })
  }

  /**
   * Stops gracefully: transfers the leadership, responds to accepted requests, then forwards until
   * clients have moved or `shutdownGraceSeconds` have elapsed. It stops immediately on a second
   * call, or if no peer can lead. Resolves when everything is closed. Before that, it calls
   * `leaves` to learn whether this broker leaves its group permanently.
   */
  stop(leaves?: () => Promise<boolean>): Promise<void> {
    if (this.#stopping !== null) this.member.expedite()
    this.#stopping ??= this.#stop(leaves)
    return this.#stopping
  }

  async #stop(leaves?: () => Promise<boolean>): Promise<void> {
    this.logger.info('Broker stopping', { broker: this.config.settings.brokerName })
    const outcome = await this.member.handOver(async () => {
      if ((await leaves?.()) === true) await this.leave()
    })
    for (const feature of this.#features) feature.stop?.()
    await this.member.close(outcome)
    await this.client.close()
    this.logger.info('Broker stopped', { broker: this.config.settings.brokerName })
  }
}
