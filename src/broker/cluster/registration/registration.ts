import { reasonOf, type Timer } from '../../../platform/index.ts'
import { KVTable, RequestCode } from '../../../protocol/index.ts'
import { CLUSTER } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { type NameServerHost, NameServerLink } from './nameServerLink.ts'
import { nameConflictText } from './ownName.ts'
import { RegistrationRequests, type RequestsHost } from './requests.ts'

/** Changes within this time are registered together, ms. */
const DEBOUNCE_MS = 20
/**
 * A 2 MB table costs its sender and its receiver a tenth of a second, so changes send at most this
 * many bytes of it per ms.
 */
const TABLE_BYTES_PER_MS = 20_000
/** Interval at which the group learns whether clients find this broker, ms. */
const CHECK_INTERVAL_MS = 1_000
/**
 * Thresholds for the age of a name server's last response, in ms. When the leader has lost all name
 * servers, the other members register again after the first, and consider a name server lost after
 * the second. Followers that serve reads always register again after the first.
 */
const REREGISTER_MS = 2_000
const LOST_MS = 5_000

interface RegistrationHost extends RequestsHost, Pick<CoreContext, 'logger' | 'client'> {
  readonly member: RequestsHost['member'] & { isRoutable(): boolean }
}

/**
 * Registers this broker with all name servers in parallel (RocketMQ `BrokerController`): at
 * startup, every 30 s, and immediately when its role changes. A new or changed topic is registered
 * individually.
 *
 * The leader is id 0, others the number in dLegerSelfId + 1. The data version contains the term
 * (`stateVersion`), so that a deposed leader that resumes cannot reclaim id 0.
 */
export class Registration {
  readonly requests: RegistrationRequests
  readonly #broker: RegistrationHost
  readonly #isMember: () => boolean
  readonly #host: NameServerHost
  #nameServers: NameServerLink[]
  #timer: Timer | null = null
  #checkTimer: Timer | null = null
  #debounce: Timer | null = null
  /** The leader's term and topics at the last check. */
  #leaderState = ''
  #running: boolean = false
  /**
   * The broker in whose favor a name server rejected this empty one. This one stays unlisted until
   * it restarts.
   */
  #rejectedFor: string | null = null
  /** Broker whose name this one took while it was empty, and the monotonic time, ms. */
  replaced: { readonly address: string; readonly atMs: number } | null = null
  /** Called when a name server has accepted this broker as its group's leader. */
  onRegistered: (nameServer: string) => void = () => {}
  /** See `NameServerHost.peersAt`. */
  peersAt: (nameServer: string) => readonly string[] = () => []

  constructor(o: RegistrationHost) {
    this.#broker = o
    this.#isMember = () =>
      this.#rejectedFor === null && !this.requests.cedes && o.member.isRoutable()
    this.requests = new RegistrationRequests(o)
    this.#host = {
      clock: o.platform.clock,
      logger: o.logger,
      client: o.client,
      requests: this.requests,
      timeoutMs: () => o.config.settings.registerTimeoutMs,
      isMember: this.#isMember,
      onRegistered: address => this.onRegistered(address),
      peersAt: address => this.peersAt(address),
      nameConflict: (address, isRejected) => this.#nameConflict(address, isRejected),
      onResponse: body => this.#orderTopics(body)
    }
    this.#nameServers = o.config.settings.nameServers.map(
      address => new NameServerLink(address, this.#host)
    )
    // Name servers request a registration when another log appears or disappears under this name,
    // and when they lose the leader.
    o.client.onRequest(RequestCode.REGISTER_BROKER, (_request, { remoteAddress }) => {
      if (this.#running && this.#isMember())
        this.#nameServers.find(({ address }) => address === remoteAddress)?.register()
      return null
    })
    o.client.onDisconnect(({ remoteAddress }) => {
      if (!this.#running) return
      this.#nameServers.find(({ address }) => address === remoteAddress)?.disconnected()
    })
  }

  start(): void {
    this.#running = true
    const { platform, config } = this.#broker
    this.#timer = platform.clock.every(config.settings.registerPeriodMs, () => this.registerNow())
    this.#checkTimer = platform.clock.every(CHECK_INTERVAL_MS, () => {
      this.#checkListed()
      this.#checkLeader()
    })
    this.registerNow()
  }

  /** Whether no name server is configured. */
  get hasNoNameServers(): boolean {
    return this.#nameServers.length === 0
  }

  /** Address of a broker outside this group that clients get for its name; null if none. */
  get conflictingAddress(): string | null {
    const { members } = this.#broker.store.raft.status()
    const isOutsideGroup = (address: string | null): boolean =>
      address !== null && members.every(({ brokerAddress }) => brokerAddress !== address)
    return (
      this.#rejectedFor ??
      this.#nameServers.map(({ conflictingAddress }) => conflictingAddress).find(isOutsideGroup) ??
      null
    )
  }

  /** Addresses of brokers that have this broker's name or group, but another log. */
  get otherLogs(): string[] {
    const listed = this.#nameServers.flatMap(({ otherLog }) => otherLog ?? [])
    return [...new Set([...this.#broker.store.raft.status().strangers, ...listed])]
  }

  #nameConflict(address: string, isRejected: boolean): void {
    if (!isRejected) this.replaced = { address, atMs: this.#broker.platform.clock.monotonicMs() }
    if (!isRejected || this.#rejectedFor !== null) return
    this.#rejectedFor = address
    this.#broker.logger.error(
      `LMQ3014: Name servers reject this broker: ${nameConflictText(this.#broker.config.settings, address)}`
    )
    this.registerNow()
  }

  /** The name servers, each with the reason of its last failure, or null. */
  get links(): readonly Pick<NameServerLink, 'address' | 'failure'>[] {
    return this.#nameServers
  }

  /** Name servers that fail, each with the reason. */
  get failures(): readonly string[] {
    return this.#nameServers.flatMap(({ address, failure }) => {
      if (failure === null) return []
      return failure.includes(address) ? [failure] : [`${address}: ${failure}`]
    })
  }

  /**
   * Reports to the group whether a name server lists this broker (R-E12). Members detect a dead
   * name server at different times. If the leader has lost all of them, the others verify theirs,
   * so that it does not transfer the leadership needlessly.
   */
  #checkListed(): void {
    const { raft } = this.#broker.store
    const isLeaderUnlisted = raft.leaderUnfit
    if ((isLeaderUnlisted || this.requests.isReadFollower) && this.#isMember())
      for (const nameServer of this.#nameServers)
        if (nameServer.lists(REREGISTER_MS) === false) nameServer.register()
    const freshMs = isLeaderUnlisted ? LOST_MS : Number.POSITIVE_INFINITY
    const listed = this.#nameServers.map(nameServer => nameServer.lists(freshMs))
    this.#broker.store.setListed(
      listed.includes(true) ? true : listed.includes(null) ? null : false
    )
  }

  /** Registers after a change of leader or topics: the responses show who missed it (R-E17). */
  #checkLeader(): void {
    const { knownLeader: leader, isReadFollower } = this.requests
    const state = leader === null ? '' : `${leader.term} ${leader.topicChanges} ${isReadFollower}`
    if (state === this.#leaderState) return
    this.#leaderState = state
    if (leader !== null) this.registerNow()
    else for (const nameServer of this.#nameServers) nameServer.leaderLost()
  }

  /**
   * Applies a new `namesrvAddr`: registers with new name servers immediately. Removed ones are not
   * notified: they drop this broker after two minutes of silence, during which clients that still
   * query them can move.
   */
  nameServersChanged(): void {
    const before = this.#nameServers
    this.#nameServers = this.#broker.config.settings.nameServers.map(
      address =>
        before.find(known => known.address === address) ?? new NameServerLink(address, this.#host)
    )
    for (const known of before) if (!this.#nameServers.includes(known)) known.close()
    this.registerNow()
  }

  /**
   * Selects the address that routes list for this leader: `leaderAddress` (the default), or its own
   * address while that load balancer is known to route elsewhere.
   */
  advertiseLeaderAddress(advertises: boolean): void {
    if (this.requests.advertisesLeaderAddress === advertises) return
    this.requests.advertisesLeaderAddress = advertises
    this.registerNow()
  }

  /** Replaces this broker's address in the routes. Name servers reject two for one term. */
  addressChanged(address: string): void {
    if (address === this.requests.address) return
    for (const nameServer of this.#nameServers) void nameServer.unregister()
    this.requests.address = address
    this.registerNow()
  }

  /** Registers the whole table soon: topics were deleted, or permissions changed. */
  tableChanged(): void {
    if (!this.#running || this.requests.leaderTerm === null) return
    const tableMs = this.requests.tableBytes / TABLE_BYTES_PER_MS
    this.#debounce ??= this.#broker.platform.clock.after(Math.max(DEBOUNCE_MS, tableMs), () => {
      this.#debounce = null
      this.registerNow()
    })
  }

  /**
   * Registers new or changed topics. Resolves when every name server has responded or is
   * unreachable. One that does not respond within 1 s delays no other caller until it responds
   * again.
   */
  async topicsChanged(names: readonly string[]): Promise<void> {
    // A deposed leader leaves it to the next one, whose first registration has all topics.
    if (!this.#running || this.requests.leaderTerm === null || !this.#isMember()) return
    await Promise.all(this.#nameServers.map(nameServer => nameServer.registerTopics(names)))
  }

  /** Like `topicsChanged`, for an ordered topic whose queues have changed at another group. */
  placementChanged(topic: string): Promise<void> {
    this.requests.placementChanges += 1
    return this.topicsChanged([topic])
  }

  /**
   * Lets a RocketMQ broker replace this leader in the routes, without a moment in which they lack
   * its queues. Name servers reject a lower term unless it comes from the listed leader, so this
   * registers with its own term, then with term 0, and never again.
   */
  async cede(): Promise<void> {
    for (const cedes of [false, true]) {
      this.requests.cedes = cedes
      await Promise.all(this.#nameServers.map(nameServer => nameServer.registerAndWait()))
    }
  }

  /** Registers the whole table immediately; unregisters this broker if it is not a voter. */
  registerNow(): void {
    if (!this.#running) return
    const isMember = this.#isMember()
    for (const nameServer of this.#nameServers) {
      if (isMember) nameServer.register()
      else void nameServer.unregister()
    }
  }

  /**
   * Removes this broker from all routes. Resolves when all name servers have responded, or after 3
   * s.
   */
  async stop(): Promise<void> {
    if (!this.#running) return
    this.#running = false
    this.#timer?.cancel()
    this.#checkTimer?.cancel()
    this.#debounce?.cancel()
    for (const nameServer of this.#nameServers) nameServer.close()
    await Promise.all(this.#nameServers.map(nameServer => nameServer.unregister()))
  }

  /** Marks the topics that the response lists as ordered. As in 5.3, the mark is never removed. */
  #orderTopics(body: Buffer): void {
    const term = this.#broker.term
    if (!term.isActive) return
    let names: string[]
    try {
      names = [...KVTable.decode(body).table.keys()]
    } catch (error) {
      this.#broker.logger.warn('LMQ3015: A name server returned an invalid order configuration', {
        reason: reasonOf(error)
      })
      return
    }
    for (const name of names) {
      const topic = this.#broker.store.tables.topics.get(name)
      if (topic === undefined || topic.order) continue
      term
        .execute({ type: 'putTopic', topic: { ...topic, order: true } }, CLUSTER)
        .catch((error: unknown) =>
          this.#broker.logger.warn('LMQ3016: Failed to mark a topic as ordered', {
            topic: name,
            reason: reasonOf(error)
          })
        )
    }
  }
}
