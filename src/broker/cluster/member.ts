import { endOfTick, Stalls } from '../../platform/index.ts'
import { isSlave, type RemotingCommand, RequestCode } from '../../protocol/index.ts'
import type { Membership, RaftStatus } from '../../raft/index.ts'
import type { FrameHandler } from '../../remoting/index.ts'
import type { WritableStore } from '../../store/index.ts'
import { freeBrokerId } from '../config/index.ts'
import type { Feature } from '../core/feature.ts'
import type { Caller, Handler } from '../core/handler.ts'
import { LeaderTerm } from '../core/leaderTerm.ts'
import type { Migration, OpenMigration } from '../features/migration/migration.ts'
import {
  isCopying,
  type RollbackStage,
  rollbackStage
} from '../features/migration/migrationState.ts'
import type { Sites } from '../features/sites/index.ts'
import { ActingLocks } from '../features/slaves/actingLocks.ts'
import { type BufferedOffsets, MasterLink } from '../features/slaves/index.ts'
import type { ClusterContext } from './context.ts'
import { AWAITS_USERS, Dispatcher } from './dispatch/index.ts'
import { Forwarder } from './forward/index.ts'
import { Handover, type HandoverOutcome } from './handover.ts'
import { rejectionReasonOf } from './rejectionReason.ts'

/** Sends and pulls that are read in place, without the dispatcher. */
export interface FastPaths {
  readonly send: FrameHandler
  readonly job: FrameHandler
  readonly pull: FrameHandler
}

const notHandled = (): boolean => false
const NO_FAST_PATHS: FastPaths = { send: notHandled, job: notHandled, pull: notHandled }

/**
 * This broker as a member of its group. It follows the Raft node's role, begins and ends the leader
 * terms, and decides whether requests are served here, forwarded or rejected.
 */
export class Member {
  /** The current leader term; an ended one while this member does not lead. */
  term: LeaderTerm
  /**
   * Monotonic time at which this node last gained or lost the leadership, in ms. Clients may still
   * connect here for a while after it.
   */
  roleChangedMs: number = Number.NEGATIVE_INFINITY
  migration: Migration | null = null
  /** Periods in which this process was stalled. */
  readonly stalls: Stalls
  readonly #broker: ClusterContext
  readonly #store: WritableStore
  /** The Raft term of `term`; null if that has ended. */
  #raftTerm: number | null = null
  readonly #sites: Sites
  /** null if dLegerPeers makes this broker a member of a group. */
  readonly #bufferedOffsets: BufferedOffsets | null
  readonly #dispatcher: Dispatcher
  readonly #forwarder: Forwarder
  readonly #masterLink: MasterLink
  readonly #actingLocks: ActingLocks
  #features: readonly Feature<never>[] = []
  #fastPaths = NO_FAST_PATHS
  /** Whether the group is still a slave of a RocketMQ master, which serves the clients. */
  #isCopying: boolean = false
  /** Null unless the group is being rolled back to that master, or has been. */
  #rollback: RollbackStage | null = null
  #membership: Membership | null = null
  #handover: Handover | null = null
  /** Whether the last term is over. The Raft node may still win an election while it stops. */
  #isClosed: boolean = false

  constructor(
    broker: ClusterContext,
    store: WritableStore,
    sites: Sites,
    bufferedOffsets: BufferedOffsets | null
  ) {
    const { platform } = broker
    this.#store = store
    this.#broker = broker
    this.#sites = sites
    this.#bufferedOffsets = bufferedOffsets
    this.term = LeaderTerm.ended(store, platform.clock)
    this.stalls = new Stalls(platform.clock)
    store.fenceWrites(() => sites.mayWrite)
    this.#dispatcher = new Dispatcher(broker, this.acceptsNewWrites)
    this.#forwarder = new Forwarder(broker, {
      stalls: this.stalls,
      acceptsWrites: () => this.#relays || this.#acceptsHeldWrites(),
      isPaused: () => this.#rollback !== null,
      siteProblem: () => this.siteProblem,
      runLocally: (...request) =>
        this.#relays ? this.migration!.passBack(...request) : this.#dispatcher.run(...request)
    })
    this.#actingLocks = new ActingLocks(store)
    this.#masterLink = new MasterLink(broker, () => void bufferedOffsets?.flushToMaster())
  }

  /** Makes the group copy a RocketMQ master, until it replaces that master. */
  migrateWith(open: OpenMigration): void {
    this.migration = open(this.#broker, (...request) => this.#forwarder.submit(...request))
  }

  /** Installs the handlers. Until then, the server does not respond to broker requests. */
  install(
    features: readonly Feature<never>[],
    handlers: readonly Handler[],
    fastPaths: FastPaths
  ): void {
    const { server, gate } = this.#broker
    this.#features = features
    this.#fastPaths = fastPaths
    gate.onEnforcementRequested(() => this.#routeFrames())
    this.#sites.restored.onUpdated.add(() => this.#routeFrames())
    this.#routeFrames()
    this.#dispatcher.install(handlers, this.#forwarder)
    server.onClose(connection => {
      for (const feature of features) feature.closed?.(connection)
      this.migration?.closed(connection)
    })
  }

  brokerId(): number {
    const { store, config } = this.#broker
    if (this.term.isActive || this.#masterLink.isActing) return 0
    const { part, followerBrokerId } = config.settings
    return part === 'master' ? freeBrokerId(store.raft.status()) : followerBrokerId
  }

  role(): 'ASYNC_MASTER' | 'SYNC_MASTER' | 'SLAVE' {
    const { store, config } = this.#broker
    const isMaster = config.settings.part === 'master'
    if (isMaster && (this.term.isActive || store.raft.status().leaderId === null))
      return config.values.brokerRole
    return this.term.isActive ? 'SYNC_MASTER' : 'SLAVE'
  }

  /** Returns whether this is a voter or slave that has the state of its group. */
  hasState(): boolean {
    const { membership, lacksState, members, selfId } = this.#broker.store.raft.status()
    if (lacksState) return false
    if (membership !== 'learner') return membership === 'voter'
    // The members of a site are slaves while another one leads.
    return this.#isSlave || members.some(member => member.id === selfId && isSlave(member))
  }

  /** Returns whether name servers should list this broker. */
  isRoutable(): boolean {
    // The leader keeps the queues in the routes until RocketMQ has replaced it there.
    const hasLeft =
      this.#rollback === 'relaying' || (this.#rollback === 'switching' && !this.term.isActive)
    return !this.#isCopying && !hasLeft && this.hasState()
  }

  get #relays(): boolean {
    return this.#rollback === 'relaying' && this.migration !== null
  }

  get actingLocks(): ActingLocks | null {
    return this.#masterLink.isActing ? this.#actingLocks : null
  }

  get isStopping(): boolean {
    return this.#handover !== null
  }

  /** Why this node serves no new clients, or null if it does. */
  get rejectionReason(): string | null {
    return this.isStopping ? 'this broker is stopping' : this.#dispatcher.rejectionReason
  }

  /** Why this member cannot rely on its accounts, and so serves no messages; null if it can. */
  get accountsProblem(): string | null {
    if (this.#dispatcher.awaitsUsers) return AWAITS_USERS
    const { accountsLease } = this.#broker
    return accountsLease.isExpired ? accountsLease.rejection().remark : null
  }

  /** Why this member accepts no writes although it leads; null if its site does not stop it. */
  get siteProblem(): string | null {
    if (!this.term.isActive) return null
    if (this.#sites.restored.awaitsMembers)
      return 'this restored store accepts no writes until its other members have joined: start them'
    const { leaseProblem } = this.#sites
    return leaseProblem && `another site may have taken over: ${leaseProblem} (siteWitness)`
  }

  get #isSlave(): boolean {
    return this.#broker.config.settings.part === 'slave' || this.#sites.follows
  }

  /**
   * Returns whether this member serves clients' writes. That takes more than leading: a leader that
   * is stopping, copies a RocketMQ master, is rolled back, or has no site lease does not.
   */
  acceptsWrites(): boolean {
    if (this.#rollback !== null) return false
    // During the handover requests wait for the next leader.
    return this.#handover === null && this.term.isActive && !this.#isCopying && this.#sites.mayWrite
  }

  /** During a transfer, writes are held for the next leader. */
  #acceptsHeldWrites(): boolean {
    return this.acceptsWrites() && !this.#broker.store.raft.isHandingOver
  }

  /** If a transfer fails, no new write may overtake those that were held. */
  readonly acceptsNewWrites = (): boolean =>
    this.#acceptsHeldWrites() && this.#forwarder.heldRequests === 0

  /** Lets sends and pulls bypass the dispatcher, unless it rejects or forwards all requests. */
  #routeFrames(): void {
    const { server, gate } = this.#broker
    const { rejectionReason, forwardToMaster, awaitsUsers } = this.#dispatcher
    // Only the dispatcher reads the fields with which a proxy requests access checks.
    const isFast =
      rejectionReason === null && forwardToMaster === null && !gate.hasDemands && !awaitsUsers
    const { send, job, pull } = isFast ? this.#fastPaths : NO_FAST_PATHS
    server.handleFrame(RequestCode.SEND_MESSAGE, send)
    server.handleFrame(RequestCode.SEND_MESSAGE_V2, send)
    server.handleFrame(RequestCode.SEND_BATCH_MESSAGE, send)
    server.handleFrame(RequestCode.SEND_JOB, job)
    server.handleFrame(RequestCode.SEND_UNIQUE, job)
    server.handleFrame(RequestCode.PULL_MESSAGE, pull)
    server.handleFrame(RequestCode.LITE_PULL_MESSAGE, pull)
  }

  /** Starts the Raft node. Resolves when it runs; the election may take longer. */
  async join(): Promise<void> {
    const { store } = this.#broker
    this.#checkMigration()
    this.#rollback = rollbackStage(store)
    store.onRole(status => this.#roleChanged(status))
    store.onApplied('values', () => {
      if (this.#isCopying) this.#checkMigration()
      this.#checkRollback()
    })
    await this.#bufferedOffsets?.open()
    this.#sites.start()
    await store.start()
  }

  /** Announces this broker to the name servers and to its master, when its server listens. */
  announce(): void {
    this.stalls.start()
    this.#broker.registration.start()
    this.#masterLink.start()
  }

  #roleChanged(status: RaftStatus): void {
    const { platform, logger, registration } = this.#broker
    const raftTerm = status.ready ? status.term : null
    const hasChanged = raftTerm !== this.#raftTerm && !this.#isClosed
    // First, so that the calls below get the right answer from `term.isActive`.
    if (hasChanged) {
      if (this.#raftTerm !== null) {
        this.migration?.stop()
        this.term.end()
      }
      if (raftTerm !== null) this.term = new LeaderTerm(this.#store, platform.clock)
      this.#raftTerm = raftTerm
    }
    void this.#broker.client.lookUp(status.members.map(({ brokerAddress }) => brokerAddress))
    this.#forwarder.roleChanged()
    for (const feature of this.#features) feature.roleChanged?.(status)
    this.#membershipChanged(status)
    void this.#bufferedOffsets?.flushToMaster()
    if (!hasChanged) return
    this.roleChangedMs = platform.clock.monotonicMs()
    const fields = { group: status.group, term: status.term, leader: status.leaderId }
    logger.info(raftTerm !== null ? 'Became leader' : 'Lost leadership', fields)
    if (raftTerm !== null) this.#lead()
    else registration.registerNow()
  }

  #lead(): void {
    this.migration?.lead()
    if (this.#rollback !== null) this.#broker.registration.registerNow()
    else if (!this.#isCopying) this.#leadFeatures()
  }

  #leadFeatures(): void {
    for (const feature of this.#features) feature.lead?.(this.term)
  }

  /** Ends the group's own service for a rollback, and resumes it if the rollback fails. */
  #checkRollback(): void {
    const { store, platform, registration } = this.#broker
    const before = this.#rollback
    this.#rollback = rollbackStage(store)
    if (this.#rollback === before) return
    this.#membershipChanged(store.raft.status())
    if (this.term.isActive && before === null) {
      // A message that fell due now would move its consumers past an offset that RocketMQ gives to
      // another one. Requests that have not written yet are held, as after an election.
      this.term.end()
      this.term = new LeaderTerm(this.#store, platform.clock)
    }
    if (this.term.isActive && this.#rollback === null) this.#leadFeatures()
    if (!this.isRoutable()) registration.registerNow()
    this.#forwarder.roleChanged()
  }

  /**
   * Holds or relays a request during a rollback. Clients register with RocketMQ themselves, which
   * would count them twice if their heartbeats were relayed.
   */
  readonly #passBack = (handler: Handler, request: RemotingCommand, caller: Caller): null => {
    if (handler.aboutClients) this.#dispatcher.run(handler, request, caller)
    else this.#forwarder.submit(handler, request, caller)
    return null
  }

  /**
   * Updates the routes, which contain voters and slaves: a new node when it has caught up, but no
   * removed one.
   */
  #membershipChanged(status: RaftStatus): void {
    const dispatcher = this.#dispatcher
    const { migration } = this
    const forwarded = dispatcher.forwardToMaster !== null
    const forwards = (this.#isCopying || this.#rollback !== null) && migration !== null
    if (!forwards) dispatcher.forwardToMaster = null
    else
      dispatcher.forwardToMaster = this.#isCopying
        ? migration.forward.bind(migration)
        : this.#passBack
    const copies = this.#isCopying && !forwards
    const rollsBack = this.#rollback === 'relaying' || (this.#rollback !== null && !forwards)
    const reason = rejectionReasonOf(status, { isSlave: this.#isSlave, copies, rollsBack })
    const isNewReason = reason !== dispatcher.rejectionReason
    dispatcher.rejectionReason = reason
    if (isNewReason || forwards !== forwarded) this.#routeFrames()
    if (!isNewReason && status.membership === this.#membership) return
    this.#membership = status.membership
    this.#broker.registration.registerNow()
  }

  /** Begins to serve clients when the group has replaced a RocketMQ master. */
  #checkMigration(): void {
    const { store, registration } = this.#broker
    const before = this.#isCopying
    this.#isCopying = isCopying(store, this.migration !== null)
    // The master still delivers these messages, and its copy must have the same queues.
    store.configure({ suspendsTimeToLive: this.#isCopying })
    if (!before || this.#isCopying) return
    this.#membershipChanged(store.raft.status())
    this.migration?.close()
    if (this.term.isActive) this.#lead()
    registration.registerNow()
    this.#forwarder.roleChanged()
  }

  /**
   * Transfers the leadership, forwards until the clients have moved, and ends the last term.
   * `leaves` returns whether this broker leaves its group permanently.
   */
  async handOver(leaves?: () => Promise<boolean>): Promise<HandoverOutcome> {
    const { registration, server } = this.#broker
    this.#masterLink.stop()
    this.#sites.stop()
    this.migration?.stop()
    const handover = new Handover(this.#broker, this.#forwarder)
    this.#handover = handover
    const outcome = await handover.run()
    await registration.stop()
    if (outcome === 'moved') await handover.forwardDuringGrace(this.roleChangedMs)
    server.quiesce()
    await handover.drain()
    if ((await leaves?.()) === true) await this.#masterLink.leave()
    this.#isClosed = true
    this.term.end()
    return outcome
  }

  /** Ends the waits of `handOver`. */
  expedite(): void {
    this.#handover?.expedite()
  }

  /** Stops the server and the store, after `handOver`. */
  async close(outcome: HandoverOutcome): Promise<void> {
    const { platform, server, store } = this.#broker
    this.#broker.offsets.sendBacks.stop()
    this.#forwarder.stop()
    this.stalls.stop()
    // Lets the last responses be written.
    await endOfTick(platform.clock)
    await server.stop()
    this.migration?.close()
    await this.#bufferedOffsets?.write()
    // Even after a second stop() the leadership is offered, but pending requests are not awaited.
    await store.stop({ transfer: outcome === 'hurried' })
  }
}
