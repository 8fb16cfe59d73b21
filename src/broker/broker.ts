import type { AccessGate } from '../access/index.ts'
import { endOfTurn, type Logger, ownVersion, type Platform, Stalls } from '../platform/index.ts'
import { isSlave, RequestCode } from '../protocol/index.ts'
import type { Membership, RaftStatus } from '../raft/index.ts'
import type { RemotingClient, RemotingServer } from '../remoting/index.ts'
import type { Store } from '../store/index.ts'
import { CarryService } from './admin/carry/index.ts'
import { ConditionLog } from './admin/conditions/index.ts'
import type { AdminContext } from './admin/context.ts'
import { adminHandlers } from './admin/requests/index.ts'
import { trackingHandlers } from './admin/tracking/index.ts'
import { Dispatcher } from './cluster/dispatch/index.ts'
import { makeFirstState } from './cluster/firstState.ts'
import { Forwarder } from './cluster/forward/index.ts'
import { Handover } from './cluster/handover.ts'
import { isCopying, type Migration } from './cluster/migration.ts'
import { refusalReasonOf } from './cluster/refusalReason.ts'
import { Registration } from './cluster/registration/index.ts'
import { Sites } from './cluster/sites/index.ts'
import { KeptOffsets, MasterLink } from './cluster/slaves/index.ts'
import { freeBrokerId, type LiveConfig } from './config/index.ts'
import { gatewayHandlers } from './consume/gateways/index.ts'
import { LiteService } from './consume/lite/index.ts'
import { PopService } from './consume/pop/index.ts'
import { PullHolds, PullPath } from './consume/pull/index.ts'
import { consumerSendBack } from './consume/retry/index.ts'
import { WorkerService } from './consume/workers/index.ts'
import type { Handler } from './core/handler.ts'
import { LargeAnswers } from './core/largeAnswers.ts'
import { FairLimits } from './core/limits/index.ts'
import { MemberLinks } from './core/members/memberLinks.ts'
import { BrokerStats, RuntimeRates } from './core/stats/index.ts'
import { assignmentHandlers } from './metadata/assignment/index.ts'
import {
  ChangeNotices,
  type ClientHousekeeping,
  type ConsumerTable,
  clientHandlers,
  clientTables,
  type ProducerTable
} from './metadata/clients/index.ts'
import { FilterCache } from './metadata/filter/index.ts'
import { ForbiddenReads, GroupService } from './metadata/groups/index.ts'
import { ActingLocks } from './metadata/locks/actingLocks.ts'
import { lockHandlers } from './metadata/locks/index.ts'
import {
  CommitOrder,
  OffsetService,
  offsetHandlers,
  PendingResets
} from './metadata/offsets/index.ts'
import { OtherGroups, overLogicalQueues } from './metadata/staticTopics/index.ts'
import { TopicService } from './metadata/topics/index.ts'
import type { BrokerParts } from './parts.ts'
import { sendJob } from './produce/jobs/sendJob.ts'
import { requestReplyHandlers } from './produce/reply/index.ts'
import { SendPath, sendHandlers } from './produce/send/index.ts'
import { TransactionService } from './produce/transaction/index.ts'
import { Cancelling } from './schedule/cancel/cancelling.ts'
import { RepeatingJobs } from './schedule/cron/index.ts'
import { DelayService } from './schedule/delay/index.ts'
import { recallMessage, switchTimerEngine, TimerService } from './schedule/timer/index.ts'
import type { AccessControl } from './security/acl/index.ts'
import { AccountChanges, AuthService, brokerGate } from './security/auth/index.ts'

/** Period of clients' heartbeats, 30 s, and some time to spare, ms. */
const HEARTBEATS_MS = 35_000

const notTaken = (): boolean => false

/**
 * One broker with all its services. Several can run in one process.
 *
 *   opened ── start() ──▶ serving ── stop() ──▶ handing over ──▶ forwarding ──▶ stopped
 *                                      (second stop(), no peer, no clients: straight to stopped)
 */
export class Broker implements AdminContext {
  readonly platform: Platform
  readonly logger: Logger
  readonly config: LiveConfig
  readonly store: Store
  readonly server: RemotingServer
  readonly client: RemotingClient
  readonly producers: ProducerTable
  readonly consumers: ConsumerTable
  readonly topics: TopicService
  readonly groups: GroupService
  readonly limits: FairLimits
  readonly forbidden: ForbiddenReads
  readonly lite: LiteService
  readonly offsets: OffsetService
  readonly resets: PendingResets
  readonly holds: PullHolds
  readonly filters: FilterCache
  readonly stats: BrokerStats
  readonly rates: RuntimeRates
  readonly registration: Registration
  readonly largeAnswers: LargeAnswers
  readonly otherGroups: OtherGroups
  readonly sites: Sites
  readonly access: AccessControl | null
  readonly auth: AuthService
  readonly gate: AccessGate
  readonly accountChanges: AccountChanges
  readonly members: MemberLinks
  readonly address: string
  readonly storeHost: Buffer
  readonly startedMs: number
  readonly #beganMs: number
  readonly #stalls: Stalls
  readonly #dispatcher: Dispatcher
  readonly #forwarder: Forwarder
  readonly #delay: DelayService
  readonly #timers: TimerService
  readonly #jobs: RepeatingJobs
  readonly #cancelling: Cancelling
  readonly #transactions: TransactionService
  readonly #housekeeping: ClientHousekeeping
  readonly #notices: ChangeNotices
  readonly #pulls: PullPath
  readonly #sends: SendPath
  readonly #pops: PopService
  readonly #workers: WorkerService
  readonly #masterLink: MasterLink
  readonly #actingLocks: ActingLocks
  readonly #conditions: ConditionLog
  /** null if this is a member of a group by its dLegerPeers. */
  readonly #keptOffsets: KeptOffsets | null
  readonly migration: Migration | null
  /** Whether the group is still a slave of a RocketMQ master, which serves the clients. */
  #isCopying: boolean = false
  #membership: Membership | null = null
  /** Term in which this node runs the leader's services; null if it does not. */
  #servingTerm: number | null = null
  /**
   * Monotonic time at which this node last began or ceased to lead, ms. Clients may come here for a
   * while after it.
   */
  roleChangedMs: number = Number.NEGATIVE_INFINITY
  #stopping: Promise<void> | null = null
  #handover: Handover | null = null

  constructor(parts: BrokerParts) {
    const { platform, logger, config, store } = parts
    this.platform = platform
    this.logger = logger
    this.config = config
    this.store = store
    this.server = parts.server
    this.client = parts.client
    this.address = parts.address
    this.storeHost = parts.storeHost
    this.members = new MemberLinks(parts)
    this.sites = new Sites(parts, parts.siteFile, parts.restart, () => this.registration.otherLogs)
    store.guardWrites(() => this.sites.mayWrite)
    this.startedMs = platform.clock.wallMs()
    this.#beganMs = platform.clock.monotonicMs()
    this.#stalls = new Stalls(platform.clock)
    this.limits = new FairLimits(platform.clock, logger)
    this.topics = new TopicService({
      store,
      config,
      logger,
      limits: this.limits,
      register: topic => this.registration.topicsChanged([topic])
    })
    this.groups = new GroupService({
      clock: platform.clock,
      store,
      config,
      logger,
      hasClients: group => this.consumers.find(group) !== undefined || this.#pops.isServing(group)
    })
    this.forbidden = new ForbiddenReads(store)
    const path = `${config.settings.rootDirectory}/slaveOffsets.json`
    this.#keptOffsets =
      config.settings.part === 'member'
        ? null
        : new KeptOffsets({ ...parts, members: this.members, path })
    this.offsets = new OffsetService(
      parts,
      new CommitOrder(platform.clock, () => config.settings.idleMs),
      this.#keptOffsets
    )
    this.resets = new PendingResets(store, logger)
    this.stats = new BrokerStats(
      platform.clock,
      config.settings.clusterName,
      store.dates,
      config.values.metricsExporterType === 'PROM'
    )
    this.rates = new RuntimeRates(platform.clock, store.counters)
    this.filters = new FilterCache(logger)
    this.holds = new PullHolds(platform, config, store, this.limits)
    this.#notices = new ChangeNotices(platform.clock, config, this.groups)
    const clients = clientTables(this, this.#notices)
    this.producers = clients.producers
    this.consumers = clients.consumers
    this.#housekeeping = clients.housekeeping
    this.registration = new Registration({
      ...parts,
      clock: platform.clock,
      brokerId: () => this.brokerId(),
      isProvisional: () => this.sites.restored.isProvisional,
      isMember: () => !this.#isCopying && this.isMember()
    })
    this.largeAnswers = new LargeAnswers(platform.clock)
    this.otherGroups = new OtherGroups({ platform, config, client: this.client })
    // During a transfer, writes are held for the next leader. If it fails, none may overtake them.
    const acceptsWrites = (): boolean => this.acceptsWrites() && !store.raft.isHandingOver
    const acceptsNewWrites = (): boolean => acceptsWrites() && this.#forwarder.heldRequests === 0
    this.access = parts.access
    this.auth = new AuthService(store, config, logger)
    this.gate = brokerGate(this)
    this.gate.onDemands(() => this.#takeFrames())
    this.accountChanges = new AccountChanges(this.access ?? this.auth, this.platform.random)
    this.#dispatcher = new Dispatcher(this, acceptsNewWrites)
    this.#forwarder = new Forwarder({
      ...parts,
      members: this.members,
      stalls: this.#stalls,
      acceptsWrites,
      runHere: (handler, request, caller) => this.#dispatcher.run(handler, request, caller),
      limits: this.limits
    })
    this.migration =
      parts.openMigration?.(this, (...request) => this.#forwarder.submit(...request)) ?? null
    this.#delay = new DelayService(this)
    this.#timers = new TimerService(this)
    this.#transactions = new TransactionService(this)
    this.#pulls = new PullPath(this)
    this.#sends = new SendPath(this, acceptsNewWrites, this.#stalls)
    this.#jobs = new RepeatingJobs(this, this.#sends.intake)
    this.#cancelling = new Cancelling(this, this.#timers, this.#delay)
    this.#pops = new PopService(this)
    this.lite = new LiteService(this, this.#pops.path)
    this.#workers = new WorkerService(this)
    this.#actingLocks = new ActingLocks(store)
    this.#masterLink = new MasterLink(this, () => void this.#keptOffsets?.handBack())
    new CarryService(this, this.#timers, this.#delay)
    this.#conditions = new ConditionLog(this)
  }

  brokerId(): number {
    if (this.isLeader() || this.#masterLink.isActing) return 0
    const { part, followerBrokerId } = this.config.settings
    return part === 'master' ? freeBrokerId(this.store.raft.status()) : followerBrokerId
  }

  isLeader(): boolean {
    return this.store.ready
  }

  /** Returns whether this is a voter or slave that has the state of its group. */
  isMember(): boolean {
    const { membership, lacksState, members, selfId } = this.store.raft.status()
    if (lacksState) return false
    if (membership !== 'learner') return membership === 'voter'
    // The members of a site are slaves while another one leads.
    return this.#isSlave || members.some(member => member.id === selfId && isSlave(member))
  }

  knowsConsumers(): boolean {
    return this.platform.clock.monotonicMs() - this.#beganMs > HEARTBEATS_MS
  }

  role(): 'ASYNC_MASTER' | 'SYNC_MASTER' | 'SLAVE' {
    const { brokerRole } = this.config.values
    const isMaster = this.config.settings.part === 'master'
    if (isMaster && (this.isLeader() || this.store.raft.status().leaderId === null))
      return brokerRole
    return this.isLeader() ? 'SYNC_MASTER' : 'SLAVE'
  }

  lacksMaster(): boolean {
    return this.#keptOffsets?.isAlone === true
  }

  get actingLocks(): ActingLocks | null {
    return this.#masterLink.isActing ? this.#actingLocks : null
  }

  lacksSlave(): boolean {
    return this.isLeader() && this.#sends.copies?.isAlone === true
  }

  get #isSlave(): boolean {
    return this.config.settings.part === 'slave' || this.sites.follows
  }

  /** Returns whether this node leads, accepts writes, and is not about to hand over. */
  acceptsWrites(): boolean {
    // During the handover requests wait for the next leader.
    return this.#handover === null && this.isLeader() && !this.#isCopying && this.sites.mayWrite
  }

  /** Why this node serves no new clients, as a sentence; null if it does. */
  get refusalReason(): string | null {
    return this.#stopping === null ? this.#dispatcher.refusalReason : 'this broker is stopping'
  }

  /** Installs the handlers. Before it the server answers no broker requests. */
  install(): void {
    const sends = this.#sends
    this.#takeFrames()
    const handlers: Handler<AdminContext>[] = [
      ...sendHandlers(sends),
      ...requestReplyHandlers(sends),
      ...this.#pulls.handlers(),
      ...clientHandlers,
      ...overLogicalQueues(offsetHandlers),
      ...lockHandlers,
      consumerSendBack(sends.intake, this.#pops.keyed),
      recallMessage(this.#timers),
      switchTimerEngine,
      sendJob(sends),
      ...this.#jobs.handlers(),
      ...this.#cancelling.handlers(),
      ...this.#transactions.handlers(),
      ...this.#pops.handlers(),
      ...this.lite.handlers(),
      ...this.#workers.handlers(),
      ...assignmentHandlers(this),
      ...gatewayHandlers(this, sends, this.#pops),
      ...this.sites.handlers(),
      ...trackingHandlers(this.#pops),
      ...adminHandlers
    ]
    this.#dispatcher.install(handlers, this.#forwarder)
    this.server.onClose(connection => {
      this.producers.closed(connection)
      this.consumers.closed(connection)
      this.migration?.closed(connection)
      sends.open.closed()
    })
  }

  /**
   * Routes sends and pulls past the dispatcher, unless it has to refuse or pass on all requests.
   */
  #takeFrames(): void {
    const { refusalReason, forwardToMaster } = this.#dispatcher
    // Only the dispatcher reads the fields by which a proxy demands checks.
    const taken = refusalReason === null && forwardToMaster === null && !this.gate.hasDemands
    const sends = taken ? this.#sends.takeFrame : notTaken
    const pulls = taken ? this.#pulls.takeFrame : notTaken
    this.server.handleFrame(RequestCode.SEND_MESSAGE, sends)
    this.server.handleFrame(RequestCode.SEND_MESSAGE_V2, sends)
    this.server.handleFrame(RequestCode.SEND_BATCH_MESSAGE, sends)
    this.server.handleFrame(RequestCode.PULL_MESSAGE, pulls)
    this.server.handleFrame(RequestCode.LITE_PULL_MESSAGE, pulls)
  }

  /**
   * Joins the group and starts to serve. Resolves when the node runs; the election may take longer.
   */
  async start(): Promise<void> {
    this.#checkMigration()
    this.store.onRole(status => this.#roleChanged(status))
    this.store.onApplied(({ tables, offsetsBack }) => {
      if (tables.values && this.#isCopying) this.#checkMigration()
      if (tables.deletedTopics.length > 0) this.registration.tableChanged()
      // Pulls that wait behind the deleted queue's end would miss the start of a new topic of this
      // name.
      for (const topic of tables.deletedTopics) this.holds.wake(topic)
      // Their queues may go on elsewhere.
      for (const topic of tables.staticTopics) this.holds.wake(topic)
      for (const { group, topic, queueId } of offsetsBack)
        this.stats.forgetPulled(group, topic, queueId)
    })
    this.config.onChange(changed => {
      if (changed.includes('brokerPermission') || changed.includes('leaderAddress'))
        this.registration.tableChanged()
      if (changed.includes('namesrvAddr')) this.registration.nameServersChanged()
      if (changed.includes('autoCreateTopicEnable') && this.acceptsWrites()) this.#makeFirstState()
    })
    this.holds.start(this.#pulls.again)
    this.#housekeeping.start()
    this.stats.start()
    this.rates.start()
    await this.#keptOffsets?.open()
    this.sites.start()
    await this.store.start()
    this.access?.start(this.store)
    await this.server.start()
    this.#stalls.start()
    this.registration.start()
    this.#masterLink.start()
    this.#conditions.start()
    this.#sends.copies?.start()
    this.logger.info('Broker started', {
      version: ownVersion(),
      broker: this.config.settings.brokerName,
      address: this.address,
      group: this.config.settings.raftGroup,
      self: this.config.settings.selfId
    })
  }

  #roleChanged(status: RaftStatus): void {
    const leads = status.role === 'leader' && status.ready
    this.#forwarder.roleChanged()
    this.#notices.leads(status.leaderId, this.consumers)
    if (status.role !== 'leader') this.#sends.open.leadsNoMore()
    this.#partChanged(status)
    void this.#keptOffsets?.handBack()
    if (leads === (this.#servingTerm !== null)) return
    this.roleChangedMs = this.platform.clock.monotonicMs()
    this.logger.info(leads ? 'Became leader' : 'Lost leadership', {
      group: status.group,
      term: status.term,
      leader: status.leaderId
    })
    if (leads) this.#lead(status.term)
    else this.#follow()
  }

  /**
   * Updates the routes, which contain voters and slaves: a new node when it has caught up, but no
   * removed one.
   */
  #partChanged(status: RaftStatus): void {
    const { membership } = status
    const { forwardToMaster } = this.#dispatcher
    const { migration } = this
    this.#dispatcher.forwardToMaster =
      this.#isCopying && migration !== null ? migration.take.bind(migration) : null
    if ((forwardToMaster === null) !== (this.#dispatcher.forwardToMaster === null))
      this.#takeFrames()
    const copies = this.#isCopying && this.#dispatcher.forwardToMaster === null
    const refusalReason = refusalReasonOf(status, { isSlave: this.#isSlave, copies })
    if (membership === this.#membership && refusalReason === this.#dispatcher.refusalReason) return
    this.#membership = membership
    if (refusalReason !== this.#dispatcher.refusalReason) {
      this.#dispatcher.refusalReason = refusalReason
      this.#takeFrames()
    }
    this.registration.registerNow()
  }

  /** Begins to serve clients when the group has taken the place of a RocketMQ master. */
  #checkMigration(): void {
    const { store } = this
    const before = this.#isCopying
    this.#isCopying = isCopying(store, this.migration !== null)
    if (!before || this.#isCopying) return
    this.#partChanged(store.raft.status())
    this.migration?.close()
    if (this.#servingTerm !== null) this.#lead(this.#servingTerm)
    this.registration.registerNow()
    this.#forwarder.roleChanged()
  }

  get #leaderServices(): readonly { start(): void; stop(): void }[] {
    const jobs = [this.#jobs, this.#cancelling, this.#workers]
    return [this.#delay, this.#timers, this.#transactions, this.#pops, this.lite, ...jobs]
  }

  #follow(): void {
    this.migration?.stop()
    this.#servingTerm = null
    for (const service of this.#leaderServices) service.stop()
    this.registration.registerNow()
  }

  /** Starts the leader's services, and registers when the topics of a first start exist. */
  #lead(term: number): void {
    this.#servingTerm = term
    this.migration?.lead()
    if (this.#isCopying) return
    this.offsets.order.led()
    for (const service of this.#leaderServices) service.start()
    this.#makeFirstState()
  }

  #makeFirstState(): void {
    const term = this.#servingTerm
    const isLeading = (): boolean => term === this.#servingTerm && this.#stopping === null
    void makeFirstState(this, isLeading)
  }

  /**
   * Stops gracefully: hands the leadership over, answers accepted requests, then forwards until
   * clients have moved or `shutdownGraceSeconds` are over. A second call, or a lack of peers that
   * can lead, ends it at once. Resolves when all is closed. Before that, `leaves` is asked whether
   * this broker is to leave its group for good.
   */
  stop(leaves?: () => Promise<boolean>): Promise<void> {
    if (this.#stopping !== null) {
      this.#handover?.hurry()
      return this.#stopping
    }
    this.#stopping = this.#stop(leaves)
    return this.#stopping
  }

  async #stop(leaves?: () => Promise<boolean>): Promise<void> {
    this.logger.info('Broker stopping', { broker: this.config.settings.brokerName })
    this.#masterLink.stop()
    this.sites.stop()
    this.migration?.stop()
    const handover = new Handover(this, this.#forwarder)
    this.#handover = handover
    const outcome = await handover.run()
    await this.registration.stop()
    if (outcome === 'moved') await handover.forwardForAWhile(this.roleChangedMs)
    this.server.quiesce()
    await handover.settle()
    if ((await leaves?.()) === true) await this.#masterLink.leave()
    this.access?.stop()
    this.#conditions.stop()
    this.#housekeeping.stop()
    this.#notices.stop()
    this.stats.stop()
    this.rates.stop()
    for (const service of this.#leaderServices) service.stop()
    this.holds.stop()
    this.#pulls.end()
    this.#forwarder.stop()
    this.#stalls.stop()
    this.#sends.open.stop()
    this.#sends.copies?.stop()
    // The last answers are written then.
    await endOfTurn(this.platform.clock)
    await this.server.stop()
    this.migration?.close()
    // Even after a second stop() the leadership is offered, but pending requests are not awaited.
    await this.#keptOffsets?.write()
    await this.store.stop({ transfer: outcome === 'hurried' })
    // It may have become the leader while it stopped.
    for (const service of this.#leaderServices) service.stop()
    await this.client.close()
    this.logger.info('Broker stopped', { broker: this.config.settings.brokerName })
  }
}
