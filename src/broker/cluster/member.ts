import { endOfTick, Stalls, type Timer } from '../../platform/index.ts'
import { isSlave, RequestCode } from '../../protocol/index.ts'
import type { Membership, RaftStatus } from '../../raft/index.ts'
import type { FrameHandler } from '../../remoting/index.ts'
import type { WritableStore } from '../../store/index.ts'
import { freeBrokerId } from '../config/index.ts'
import type { AdmissionRule } from '../core/admission.ts'
import type { Feature } from '../core/feature.ts'
import type { Handler } from '../core/handler.ts'
import { LeaderTerm } from '../core/leaderTerm.ts'
import type { ClusterContext } from './context.ts'
import { Dispatcher } from './dispatch/index.ts'
import { Forwarder, type RunLocally } from './forward/index.ts'
import { Handover, type HandoverOutcome } from './handover.ts'
import { OUTDATED_ROUTES_MS } from './registration/index.ts'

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
 * terms, and applies each change of the admission state.
 */
export class Member {
  /** The current leader term; an ended one while this member does not lead. */
  term: LeaderTerm
  /**
   * Monotonic time at which this node last gained or lost the leadership, in ms. Clients may still
   * connect here for a while after it.
   */
  roleChangedMs: number = Number.NEGATIVE_INFINITY
  /** Periods in which this process was stalled. */
  readonly stalls: Stalls
  readonly #broker: ClusterContext
  readonly #store: WritableStore
  /** The Raft term of `term`; null if that has ended. */
  #raftTerm: number | null = null
  /** The last term in which the features began their leader work. */
  #ledTerm: LeaderTerm | null = null
  readonly #dispatcher: Dispatcher
  readonly #forwarder: Forwarder
  #features: readonly Feature<never>[] = []
  #fastPaths = NO_FAST_PATHS
  #isSuspended: boolean = false
  /** What the name servers were last told about. */
  #rejection: AdmissionRule | null = null
  #membership: Membership | null = null
  #handover: Handover | null = null
  #addressTimer: Timer | null = null
  /** Whether the last term is over. The Raft node may still win an election while it stops. */
  #isClosed: boolean = false

  constructor(broker: ClusterContext, store: WritableStore) {
    const { platform, admission } = broker
    this.#store = store
    this.#broker = broker
    this.term = LeaderTerm.ended(store, platform.clock)
    this.stalls = new Stalls(platform.clock)
    store.fenceWrites(admission.mayAppend)
    this.#dispatcher = new Dispatcher(broker)
    this.#forwarder = new Forwarder(broker, { stalls: this.stalls, runLocally: this.run })
  }

  /** Holds a request until a leader takes it. */
  readonly hold: RunLocally = (...request) => this.#forwarder.submit(...request)

  /** Runs a request here, whatever the admission state is. */
  readonly run: RunLocally = (...request) => this.#dispatcher.run(...request)

  /** Installs the handlers. Until then, the server does not respond to broker requests. */
  install(
    features: readonly Feature<never>[],
    handlers: readonly Handler[],
    fastPaths: FastPaths
  ): void {
    const { server, gate, admission } = this.#broker
    this.#features = features
    this.#fastPaths = fastPaths
    admission.rules.push(...features.flatMap(feature => feature.admission ?? []))
    admission.onChange = () => this.#admissionChanged()
    gate.onEnforcementRequested(() => {
      admission.update()
      this.#routeFrames()
    })
    this.#routeFrames()
    this.#dispatcher.install(handlers, this.#forwarder)
    server.onClose(connection => {
      for (const feature of features) feature.closed?.(connection)
    })
  }

  brokerId(): number {
    const { store, config, admission } = this.#broker
    if (this.term.isActive || admission.isListed('leader')) return 0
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

  /** Returns whether this is a voter or permanent learner that has the state of its group. */
  hasState(): boolean {
    const { store, config } = this.#broker
    const { membership, lacksState, members, selfId } = store.raft.status()
    if (lacksState) return false
    if (membership !== 'learner') return membership === 'voter'
    return (
      config.settings.part === 'slave' || members.some(one => one.id === selfId && isSlave(one))
    )
  }

  /** Returns whether name servers should list this broker. */
  isRoutable(): boolean {
    return !this.#broker.admission.isListed('none') && this.hasState()
  }

  #admissionChanged(): void {
    const { admission, platform } = this.#broker
    this.#routeFrames()
    this.#forwarder.roleChanged()
    const wasSuspended = this.#isSuspended
    this.#isSuspended = admission.state.rules.some(rule => rule.suspendsLeader)
    if (this.term.isActive && this.#isSuspended && this.#ledTerm === this.term) {
      // Requests that have not written yet are held, as after an election.
      this.term.end()
      this.term = new LeaderTerm(this.#store, platform.clock)
    }
    if (wasSuspended) this.#lead()
    this.#updateRoutes(this.#membership)
  }

  /** Lets sends and pulls bypass the dispatcher, unless it rejects or forwards all requests. */
  #routeFrames(): void {
    const { server, gate, admission, identity } = this.#broker
    const { holdAll, forwardAll, rejectAll } = admission.state
    // Only the dispatcher reads the fields with which a proxy requests access checks.
    const isFast = (holdAll ?? forwardAll ?? rejectAll) === null && !gate.hasDemands
    const { send, job } = isFast ? this.#fastPaths : NO_FAST_PATHS
    const { pull } = isFast && !identity.isAddressNew ? this.#fastPaths : NO_FAST_PATHS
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
    const { store, admission } = this.#broker
    store.onRole(status => this.#roleChanged(status))
    for (const feature of this.#features) if (feature.open !== undefined) await feature.open()
    admission.update()
    await store.start()
    admission.update()
  }

  /** Announces this broker to the name servers, when its server listens. */
  announce(): void {
    this.stalls.start()
    const { registration, identity, platform } = this.#broker
    registration.start()
    if (identity.isAddressNew)
      this.#addressTimer = platform.clock.after(OUTDATED_ROUTES_MS, () => {
        identity.settleAddress()
        this.#routeFrames()
      })
    for (const feature of this.#features) feature.announce?.()
  }

  #roleChanged(status: RaftStatus): void {
    const { platform, logger, registration, admission } = this.#broker
    const raftTerm = status.ready ? status.term : null
    const hasChanged = raftTerm !== this.#raftTerm && !this.#isClosed
    // First, so that the calls below get the right answer from `term.isActive`.
    if (hasChanged) {
      if (this.#raftTerm !== null) this.term.end()
      if (raftTerm !== null) this.term = new LeaderTerm(this.#store, platform.clock)
      this.#raftTerm = raftTerm
    }
    admission.roleChanged(status)
    void this.#broker.client.lookUp(status.members.map(({ brokerAddress }) => brokerAddress))
    this.#forwarder.roleChanged()
    for (const feature of this.#features) feature.roleChanged?.(status)
    this.#updateRoutes(status.membership)
    if (!hasChanged) return
    this.roleChangedMs = platform.clock.monotonicMs()
    const fields = { group: status.group, term: status.term, leader: status.leaderId }
    logger.info(raftTerm !== null ? 'Became leader' : 'Lost leadership', fields)
    if (raftTerm !== null) this.#lead()
    else registration.registerNow()
  }

  #lead(): void {
    const { term } = this
    if (!term.isActive || this.#isSuspended || this.#ledTerm === term) return
    this.#ledTerm = term
    for (const feature of this.#features) feature.lead?.(term)
  }

  /** Adds a new node to the routes when it has caught up, and takes a removed one out. */
  #updateRoutes(membership: Membership | null): void {
    const { admission, registration } = this.#broker
    if (admission.state.rejectAll === this.#rejection && membership === this.#membership) return
    this.#rejection = admission.state.rejectAll
    this.#membership = membership
    registration.registerNow()
  }

  /**
   * Transfers the leadership, forwards until the clients have moved, and ends the last term.
   * `whenDrained` runs just before that, while the Raft node still votes.
   */
  async handOver(whenDrained?: () => Promise<unknown>): Promise<HandoverOutcome> {
    const { registration, server, admission } = this.#broker
    for (const feature of this.#features) feature.stopping?.()
    admission.stop()
    const handover = new Handover(this.#broker, this.#forwarder)
    this.#handover = handover
    const outcome = await handover.run()
    await registration.stop()
    if (outcome === 'moved') await handover.forwardDuringGrace(this.roleChangedMs)
    server.quiesce()
    await handover.drain()
    await whenDrained?.()
    this.#isClosed = true
    this.term.end()
    admission.update()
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
    this.#addressTimer?.cancel()
    // Lets the last responses be written.
    await endOfTick(platform.clock)
    await server.stop()
    await this.#broker.identity.saved
    for (const feature of this.#features) if (feature.close !== undefined) await feature.close()
    // Even after a second stop() the leadership is offered, but pending requests are not awaited.
    await store.stop({ transfer: outcome === 'hurried' })
  }
}
