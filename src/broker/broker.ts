import type { AccessGate } from '../access/index.ts'
import { type Logger, type MetricFamily, ownVersion, type Platform } from '../platform/index.ts'
import type { RemotingClient, RemotingServer } from '../remoting/index.ts'
import type { WritableStore } from '../store/index.ts'
import type { AdminContext } from './admin/context.ts'
import { MemberAdmission } from './cluster/admission.ts'
import { Member } from './cluster/member.ts'
import { Registration } from './cluster/registration/index.ts'
import type { LiveConfig } from './config/index.ts'
import { PullHolds } from './consume/pull/index.ts'
import { ConsumeHooks } from './core/consumeHooks.ts'
import { LargeResponses } from './core/largeResponses.ts'
import type { LeaderTerm } from './core/leaderTerm.ts'
import { FairLimits, StateMemory } from './core/limits/index.ts'
import { MemberLinks } from './core/members/memberLinks.ts'
import { BrokerStats, MemoryReports, RuntimeRates } from './core/stats/index.ts'
import type { AccessControl } from './features/accounts/acl/index.ts'
import { BrokerAudit } from './features/accounts/audit/index.ts'
import { AccountChanges, AuthService, brokerGate } from './features/accounts/auth/index.ts'
import { ClusterMetadata } from './features/clusterMetadata/index.ts'
import { OtherGroups } from './features/forwarding/otherGroups.ts'
import { SendPauses } from './features/forwarding/sendPauses.ts'
import { Migrating } from './features/migration/migrating.ts'
import type { Migration } from './features/migration/migration.ts'
import { Quotas } from './features/quotas/index.ts'
import { Sites } from './features/sites/index.ts'
import { Slaves } from './features/slaves/index.ts'
import { FilterCache } from './features/sqlFilter/index.ts'
import { createFeatures, type Features } from './features.ts'
import { type ConsumerTable, clientTables, type ProducerTable } from './metadata/clients/index.ts'
import { ForbiddenReads, GroupService } from './metadata/groups/index.ts'
import { CommitOrder, OffsetService, PendingResets } from './metadata/offsets/index.ts'
import { TopicService } from './metadata/topics/index.ts'
import type { BrokerParts } from './parts.ts'

/** The clients' heartbeat interval of 30 s plus a margin, in ms. */
const HEARTBEAT_WINDOW_MS = 35_000

/**
 * One broker: the services that its layers share, and its features (features.ts).
 * Several can run in one process.
 *
 *   opened ── start() ──▶ serving ── stop() ──▶ handing over ──▶ forwarding ──▶ stopped
 *                                      (second stop(), no peer, no clients: straight to stopped)
 */
export class Broker implements AdminContext {
  readonly platform: Platform
  readonly logger: Logger
  readonly config: LiveConfig
  readonly store: WritableStore
  readonly secrets: BrokerParts['secrets']
  readonly clusterMetadata: ClusterMetadata
  readonly server: RemotingServer
  readonly client: RemotingClient
  readonly producers: ProducerTable
  readonly consumers: ConsumerTable
  readonly topics: TopicService
  readonly groups: GroupService
  readonly limits: FairLimits
  readonly quotas: Quotas
  readonly forbidden: ForbiddenReads
  readonly offsets: OffsetService
  readonly resets: PendingResets
  readonly holds: PullHolds
  readonly consumeHooks = new ConsumeHooks()
  readonly filters: FilterCache
  readonly stats: BrokerStats
  readonly rates: RuntimeRates
  readonly memoryReports: MemoryReports
  readonly registration: Registration
  readonly largeResponses: LargeResponses
  readonly otherGroups: OtherGroups
  readonly sendPauses: SendPauses = new SendPauses(this)
  readonly sites: Sites
  readonly access: AccessControl | null
  readonly auth: AuthService
  readonly gate: AccessGate
  readonly admission: MemberAdmission = new MemberAdmission(this)
  readonly slaves: Slaves
  readonly migrating: Migrating
  readonly audit: BrokerAudit
  readonly accountChanges: AccountChanges
  readonly members: MemberLinks
  readonly address: string
  readonly storeHost: Buffer
  readonly startedMs: number
  readonly member: Member
  readonly #beganMs: number
  readonly #features: Features
  #stopping: Promise<void> | null = null

  constructor(parts: BrokerParts) {
    const { platform, logger, config, store } = parts
    this.platform = platform
    this.logger = logger
    this.config = config
    this.store = store
    this.secrets = parts.secrets
    this.clusterMetadata = new ClusterMetadata(parts)
    this.server = parts.server
    this.client = parts.client
    this.address = parts.address
    this.storeHost = parts.storeHost
    this.members = new MemberLinks(parts)
    this.startedMs = platform.clock.wallMs()
    this.#beganMs = platform.clock.monotonicMs()
    this.audit = new BrokerAudit(this, parts.auditFiles)
    this.access = parts.access
    this.auth = new AuthService(this)
    this.accountChanges = new AccountChanges(this.access ?? this.auth, parts)
    this.gate = brokerGate(this)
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
    this.quotas = new Quotas(this)
    this.topics = new TopicService(this, {
      owners: () => this.quotas.storage,
      audited: (topic, create) => this.audit.autoCreate('topics', topic, create),
      register: topic => this.registration.topicsChanged([topic])
    })
    this.groups = new GroupService(this, {
      audited: (group, create) => this.audit.autoCreate('groups', group, create),
      hasClients: group =>
        this.consumers.find(group) !== undefined || this.#features.isPopping(group)
    })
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
    this.filters = new FilterCache(logger)
    this.holds = new PullHolds(platform, config, store, this.limits, () => this.server.flush())
    const clients = clientTables(this)
    this.producers = clients.producers
    this.consumers = clients.consumers
    this.registration = new Registration({
      ...parts,
      term: () => this.term,
      clock: platform.clock,
      brokerId: () => this.brokerId(),
      isMember: () => this.member.isRoutable()
    })
    this.largeResponses = new LargeResponses(platform.clock)
    this.otherGroups = new OtherGroups(this)
    this.member = new Member(this, store)
    this.sites = new Sites(this, parts.siteFile, parts.restart)
    this.slaves = new Slaves(this)
    this.migrating = new Migrating(this, parts.openMigration)
    this.#features = createFeatures(this, clients.feature, parts)
    const { all, handlers, fastPaths } = this.#features
    this.consumeHooks.install(all)
    this.member.install(all, handlers, fastPaths)
  }

  get term(): LeaderTerm {
    return this.member.term
  }

  get lite(): Features['lite'] {
    return this.#features.lite
  }

  get modes(): Features['modes'] {
    return this.#features.modes
  }

  get migration(): Migration | null {
    return this.migrating.migration
  }

  brokerId(): number {
    return this.member.brokerId()
  }

  role(): ReturnType<Member['role']> {
    return this.member.role()
  }

  knowsConsumers(): boolean {
    return this.platform.clock.monotonicMs() - this.#beganMs > HEARTBEAT_WINDOW_MS
  }

  lacksMaster(): boolean {
    return this.slaves.lacksMaster
  }

  lacksSlave(): boolean {
    return this.term.isActive && this.#features.lacksSlave()
  }

  /** Resolves to the metrics of all features, under the Prometheus names of RocketMQ 5.3. */
  metrics(): Promise<readonly MetricFamily[]> {
    return this.#features.metrics()
  }

  /** Joins the group and serves. Resolves when the node runs; the election may take longer. */
  async start(): Promise<void> {
    await this.member.join()
    for (const feature of this.#features.all) feature.start?.()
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
      if ((await leaves?.()) === true) await this.slaves.link.leave()
    })
    for (const feature of this.#features.all) feature.stop?.()
    await this.member.close(outcome)
    await this.client.close()
    this.logger.info('Broker stopped', { broker: this.config.settings.brokerName })
  }
}
