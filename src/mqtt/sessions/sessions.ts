import { Peers, type Positions } from '../../gateway/index.ts'
import { getOrInsert, KeyedMutex, PeriodicTask, type Timer } from '../../platform/index.ts'
import { HEARTBEATS_SPACE } from '../../protocol/index.ts'
import type { Source } from '../delivery/source.ts'
import type { Subscription } from '../delivery/subscription.ts'
import { rocketTopicOf } from '../names.ts'
import type { MqttMessage } from '../packets/message.ts'
import { Reason } from '../packets/reasons.ts'
import { eventOf } from './audit.ts'
import { awaitRelease, evictionOf, unreadGroups, withLastCheckpoint } from './handover.ts'
import type { SessionsHost } from './host.ts'
import { ReleasedSessions, SWEEP_MS } from './releasedSessions.ts'
import { restore, sourcesOf } from './restore.ts'
import { MqttSession, type SessionHost, type SessionLink, type SessionRequest } from './session.ts'
import { SessionLog, type StoredSession } from './sessionLog.ts'
import { SessionMemory } from './sessionMemory.ts'
import { type SessionRecord, willOfRecord } from './sessionRecord.ts'
import { lengthOfWill } from './will.ts'
import { Wills } from './wills.ts'

/** Sessions that resume in a new queue at the same time. */
const RESUMES_MAX = 500
/**
 * Number of changed sessions that are stored concurrently. A connecting client has to wait for
 * them.
 */
const SAVES_MAX = 1_000
/** Approximate bytes of a stored session without subscriptions or a will. */
const SESSION_LENGTH = 256

interface Opened {
  readonly session: MqttSession
  readonly isPresent: boolean
}

/**
 * The sessions that this gateway owns: the connected ones, and the last that went offline. Each is
 * stored in the log with the name of its gateway. Only that gateway serves it, and another one that
 * takes it over changes the name first.
 */
export class Sessions implements SessionHost {
  readonly gateways: Peers
  readonly memory: SessionMemory
  readonly #host: SessionsHost
  readonly #sessions = new Map<string, MqttSession>()
  /** Sessions that wait for queues, see `ParkedState`. */
  readonly #parked = new Set<MqttSession>()
  /** Serializes opening, ending and releasing a session, by client id. */
  readonly #mutex = new KeyedMutex()
  readonly #sweeping: Timer
  #isClosed: boolean = false
  readonly #log: SessionLog
  readonly #wills: Wills
  readonly #released: ReleasedSessions
  readonly #evicting: PeriodicTask

  constructor(host: SessionsHost) {
    this.#host = host
    this.gateways = new Peers({
      space: HEARTBEATS_SPACE,
      backend: host.backend,
      storages: host.storages,
      expiryMaxSeconds: host.expiryMaxSeconds,
      checkpoint: () => this.#checkpoint(),
      unread: () => unreadGroups(host.readTopics, this.#sessions.values()),
      adopt: gateway => this.#released.scan(gateway),
      lost: () => {
        for (const session of [...this.#sessions.values()]) this.#dropTakenOver(session)
      }
    })
    this.#log = new SessionLog({
      clock: host.backend.platform.clock,
      logger: host.backend.logger,
      storages: host.storages,
      readTopics: host.readTopics,
      gateways: this.gateways,
      lost: session => this.#dropTakenOver(session),
      released: (clientId, record, length) => this.#released.watch(clientId, record, length),
      tooLarge: session => {
        const { clientId } = session
        host.backend.logger.error('LMQ6206: A session is too large for the log and was ended', {
          clientId
        })
        this.#dropTakenOver(session)
      }
    })
    const { clock, memory } = host.backend.platform
    this.#wills = new Wills(host)
    this.#released = new ReleasedSessions({
      ...host,
      log: this.#log,
      gateways: this.gateways,
      settle: (clientId, owner) => this.#mutex.run(clientId, () => this.#settle(clientId, owner))
    })
    this.memory = new SessionMemory(memory.shares.state)
    memory.shares.state.track(() => this.#released.bytes + host.readTopics.bytes)
    this.#evicting = new PeriodicTask(clock, () => this.#evictSurplus())
    this.#sweeping = clock.every(SWEEP_MS, () => this.#sweep())
  }

  /** Resolves when the other gateways know this one. */
  async start(): Promise<void> {
    await this.gateways.start()
    if (!this.#isClosed) this.#released.start()
  }

  /** Stores all sessions. Other gateways handle their connections from now on. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#sweeping.cancel()
    this.#released.close()
    await this.#mutex.settled()
    // Sessions that have ended meanwhile leave wills and markers to be written.
    await this.#wills.sent()
    await this.#host.storages.flushed()
    await this.gateways.stop()
    // Other gateways get shared messages that these clients have not acknowledged.
    this.#host.sharedSubscriptions.close()
    for (const session of this.#sessions.values()) session.detach(this.#nowMs())
  }

  /** Returns whether a client of this user is connected here with this id. */
  isConnected(clientId: string, user: string): boolean {
    return this.#sessions.get(clientId)?.account?.name === user
  }

  get offlinePositionsMax(): number {
    return this.memory.offlinePositionsMax
  }

  /**
   * Resolves to whether there is capacity for the requested session. Only the quota of its
   * account can keep a stored session from being resumed.
   */
  async hasCapacityFor(request: SessionRequest): Promise<boolean> {
    const { clientId, account, address, expirySeconds, will } = request
    const present = this.#sessions.get(clientId)
    const length =
      present === undefined ? SESSION_LENGTH + clientId.length : this.#log.quota.lengthOf(present)
    const { home } = this.#host.storages
    if (!(await home.admits(account.name, length + lengthOfWill(will)))) return false
    if (this.#log.quota.admits(account.name || address)) return true
    if (will !== null) return false
    if (expirySeconds === 0 || this.#sessions.get(clientId)?.isDurable === true) return true
    return ((await this.#log.read(clientId))?.record.expirySeconds ?? 0) > 0
  }

  /** Resolves to whether its user's quota allows a change that adds this many bytes. */
  async maySave(session: MqttSession, addedLength = 0): Promise<boolean> {
    const length = this.#log.quota.lengthOf(session) + addedLength
    return !session.isDurable || (await this.#host.storages.home.admits(session.user, length))
  }

  /** Returns whether there is capacity for another subscription of the session. */
  mayGrow({ user, address }: MqttSession): boolean {
    return this.#log.quota.admits(user || address)
  }

  /**
   * Opens a client's session for a new connection. An older connection is closed. Resolves to the
   * reason code for the CONNACK. Rejects while the gateway stops.
   */
  open(
    request: SessionRequest,
    connect: (session: MqttSession, isPresent: boolean) => SessionLink
  ): Promise<Reason> {
    return this.#mutex.run(request.clientId, async () => {
      if (this.#isClosed) throw new Error('the gateway is stopping')
      const { access } = this.#host
      const present = this.#sessions.get(request.clientId)
      if (present !== undefined && !(await access.mayReplace(request.account, present.user)))
        return Reason.CLIENT_ID_INVALID
      if (present !== undefined && !this.memory.reserve(present, request.will))
        return Reason.QUOTA_EXCEEDED
      let opened: Opened | Reason | null =
        present === undefined ? null : await this.#reopen(present, request)
      // Another gateway may have taken the session over without this one having noticed.
      if (opened === null || this.#sessions.get(request.clientId) !== opened.session)
        opened = await this.#claim(request)
      if (typeof opened === 'number') return opened
      const { session, isPresent } = opened
      const link = connect(session, isPresent)
      // The gateway may have started over meanwhile. The client would wait for messages forever.
      if (session.isOver) link.takenOver()
      else session.attach(link, request.account)
      return Reason.SUCCESS
    })
  }

  /** Continues a session that this gateway has, or replaces it. */
  async #reopen(present: MqttSession, request: SessionRequest): Promise<Opened> {
    const opened = this.#renewed(present, request)
    const { session } = opened
    session.event = eventOf(present, { ...request, user: request.account.name }, opened.isPresent)
    session.applyRequest(request)
    session.leftMs = null
    this.memory.recount(session)
    await this.save(session)
    return opened
  }

  #renewed(present: MqttSession, request: SessionRequest): Opened {
    const isPresent = !request.clean && present.isDurable && present.user === request.account.name
    const wasConnected = this.#closeLink(present)
    this.#wills.publishIfDue(present, !isPresent, wasConnected)
    if (isPresent) return { session: present, isPresent }
    this.#remove(present)
    if (present.received.size > 0) this.#log.clearReceived(present)
    const session = new MqttSession(request.clientId, this)
    session.version = present.version
    this.#sessions.set(request.clientId, session)
    return { session, isPresent }
  }

  /** Closes the session's connection, because its client has another. Returns false without one. */
  #closeLink(session: MqttSession): boolean {
    const { link } = session
    if (link === null) return false
    session.detach(this.#nowMs())
    link.takenOver()
    return true
  }

  /** Takes a session from the log or puts a new one there, or resolves to a rejection. */
  async #claim(request: SessionRequest): Promise<Opened | Reason> {
    const { clientId } = request
    let stored: StoredSession | null = null
    for (;;) {
      const session = new MqttSession(clientId, this)
      session.applyRequest(request)
      const continues =
        !request.clean &&
        stored?.record.user === session.user &&
        !this.#released.isExpired(stored.record)
      const record = continues ? stored : null
      session.restored =
        record === null ? null : withLastCheckpoint(record.record, this.gateways, this.#nowMs())
      session.version = stored?.version ?? ''
      session.event = eventOf(stored?.record ?? null, session, continues)
      if (!this.memory.reserve(session)) return Reason.QUOTA_EXCEEDED
      const conflict = await this.#log.put(session)
      if (conflict === null) {
        this.#sessions.set(clientId, session)
        this.#released.unwatch(clientId)
        if (stored?.record.owner === '') this.#log.quota.released.add(stored.record, -stored.length)
        if (stored !== null) {
          const isOver = record === null || this.#released.isDue(stored.record)
          await this.#wills.publishStoredIfDue(stored.record, clientId, isOver)
        }
        if (record !== null) await this.#restore(session, session.restored!)
        else if ((stored?.record.expirySeconds ?? 0) > 0) this.#log.clearReceived(session)
        return { session, isPresent: record !== null }
      }
      this.memory.release(session)
      if (session.isOver) throw new Error('the session is too large')
      const { present } = conflict
      if (
        present !== null &&
        this.#isInUse(present.record) &&
        !(await this.#host.access.mayReplace(request.account, present.record.user))
      )
        return Reason.CLIENT_ID_INVALID
      const host = { ...this.#host, gateways: this.gateways, log: this.#log }
      stored = present === null ? null : await awaitRelease(host, clientId, present)
    }
  }

  #isInUse(record: SessionRecord): boolean {
    const isConnected = record.leftMs === null && this.gateways.isAlive(record.owner)
    return isConnected || !this.#released.isExpired(record)
  }

  /** Releases a session, because its client has connected to a gateway other than `owner`. */
  release(clientId: string, owner: string): void {
    if (owner !== this.gateways.id) return
    void this.#mutex.run(clientId, async () => {
      const session = this.#sessions.get(clientId)
      if (session === undefined) return
      const wasConnected = this.#closeLink(session)
      // The next gateway must know of all that was received.
      await this.#host.storages.flushed()
      this.#wills.publishIfDue(session, !session.isDurable, wasConnected)
      if (session.isDurable) await this.#log.release(session)
      else await this.#log.remove(session)
      this.#remove(session)
    })
  }

  /**
   * Handles the end of a connection. With `isOrderly`, the will is discarded. `expirySeconds`
   * replaces that of the session.
   */
  disconnected(
    session: MqttSession,
    link: SessionLink,
    isGraceful: boolean,
    expirySeconds?: number
  ): void {
    if (session.link !== link || this.#isClosed) return
    session.detach(this.#nowMs())
    if (expirySeconds === 0 && session.isDurable) session.event = 'DELETE_SESSION'
    if (expirySeconds !== undefined) session.expirySeconds = expirySeconds
    if (isGraceful) session.will = null
    this.#wills.publishIfDue(session, !session.isDurable, true)
    if (session.isDurable) session.isChanged = true
    else this.#end(session)
    void this.#evicting.run()
  }

  save(session: MqttSession): Promise<void> {
    return this.#log.save(session)
  }

  linked(session: MqttSession): void {
    const { sharedSubscriptions } = this.#host
    this.memory.setOffline(session, session.link === null)
    for (const subscription of session.subscriptions.values()) {
      if (subscription.share === null) continue
      if (session.link === null) sharedSubscriptions.leave(session, subscription)
      else this.#rejoin(session, subscription).catch(() => {})
    }
  }

  /** Joins a share of an earlier connection again, unless the client may no longer read it. */
  async #rejoin(session: MqttSession, subscription: Subscription): Promise<void> {
    const { access, sharedSubscriptions } = this.#host
    const { link } = session
    const topic = rocketTopicOf(subscription.filter)
    const may = access.known(session, topic) ?? (await access.check(session, topic))
    const isKept = [...session.subscriptions.values()].includes(subscription)
    if (may && isKept && session.link === link)
      await sharedSubscriptions.join(session, subscription)
  }

  mayRead(session: MqttSession, rocketTopic: string): Promise<boolean> {
    return this.#host.access.check(session, rocketTopic)
  }

  async readRetained(topic: string): Promise<MqttMessage | null> {
    return (await this.#host.readTopics.retainedOf(topic)[0]?.get(topic)) ?? null
  }

  onCapacity(session: MqttSession): void {
    for (const source of sourcesOf(this.#host.readTopics, session)) source.resume(session)
  }

  /** Continues the sessions that have waited for these queues of a topic. */
  async opening(topic: string, sources: readonly Source<MqttSession>[]): Promise<void> {
    // The sessions of one gateway all query the same time.
    const queries = new Map<string, Promise<number>>()
    const offsetAt = (source: Source<MqttSession>, timeMs: number): Promise<number> =>
      getOrInsert(queries, `${source.key} ${timeMs}`, () => source.offsetAt(timeMs))
    const resume = async (session: MqttSession): Promise<void> => {
      await session.parked?.resume(session, topic, sources, offsetAt)
      if (session.parked?.isEmpty === false) return
      session.parked = null
      this.#parked.delete(session)
    }
    const waiting = [...this.#parked].filter(({ parked }) => parked?.waitsFor(topic))
    for (let at = 0; at < waiting.length; at += RESUMES_MAX)
      await Promise.all(waiting.slice(at, at + RESUMES_MAX).map(resume))
  }

  /** If it fails, the log keeps the session, and the client's next connection tries again. */
  async #restore(session: MqttSession, record: SessionRecord): Promise<void> {
    try {
      const start = { sinceMs: record.sinceMs ?? this.#nowMs(), gateway: this.gateways.id }
      await restore(this.#host, session, record, start, this.#parked)
    } catch (error) {
      if (this.#sessions.get(session.clientId) === session) this.#sessions.delete(session.clientId)
      this.#log.quota.remove(session)
      this.memory.release(session)
      throw error
    }
  }

  /** Ends a session without a connection. */
  #end(session: MqttSession): void {
    this.#wills.publishIfDue(session, true, false)
    this.#remove(session)
    void this.#mutex.run(session.clientId, () => this.#log.remove(session))
  }

  /** Drops a session that another gateway has taken over. */
  #dropTakenOver(session: MqttSession): void {
    const { link } = session
    session.detach(this.#nowMs())
    link?.takenOver()
    this.#remove(session)
  }

  #remove(session: MqttSession): void {
    const { readTopics, router } = this.#host
    session.isOver = true
    this.#parked.delete(session)
    this.#log.quota.remove(session)
    this.memory.release(session)
    if (this.#sessions.get(session.clientId) === session) this.#sessions.delete(session.clientId)
    for (const source of sourcesOf(this.#host.readTopics, session)) source.removeReader(session)
    for (const { filter, share } of session.subscriptions.values()) {
      if (share !== null) continue
      router.remove(session, filter)
      readTopics.remove(filter)
    }
    session.subscriptions.clear()
  }

  #sweep(): void {
    for (const session of this.#sessions.values()) {
      if (session.leftMs === null || !this.#released.isDue(session)) continue
      if (this.#released.isExpired(session)) {
        session.event = 'EXPIRE_SESSION'
        this.#end(session)
      } else {
        this.#wills.publishIfDue(session, true, false)
        session.isChanged = true
      }
    }
    void this.#evicting.run()
  }

  async #evictSurplus(): Promise<void> {
    // The next gateway must know of all that was received.
    const isIdle = ({ clientId, received }: MqttSession): boolean =>
      this.#mutex.pending(clientId) === 0 && [...received.values()].every(each => each.isStored)
    while (!this.#isClosed) {
      const surplus = this.memory.surplus(isIdle)
      if (surplus.length === 0) return
      await Promise.all(
        surplus.map(each => this.#mutex.run(each.clientId, () => this.#evict(each)))
      )
    }
  }

  /** Leaves an offline session in the log only, from which any gateway can resume it. */
  async #evict(session: MqttSession): Promise<void> {
    if (session.isOver) return
    const evicted = evictionOf(session, this.#host.readTopics, this.gateways.id)
    // The record is complete before the first await.
    const released = this.#log.release(session, evicted)
    this.#remove(session)
    await released
  }

  async #checkpoint(): Promise<Positions> {
    const positions: Record<string, number> = {}
    for (const read of this.#host.readTopics.all)
      for (const source of read.sources) positions[source.key] = source.position
    const changed = [...this.#sessions.values()].filter(session => session.isChanged)
    for (let at = 0; at < changed.length; at += SAVES_MAX)
      await Promise.all(changed.slice(at, at + SAVES_MAX).map(session => this.save(session)))
    return positions
  }

  /** Implements `ReleasedHost.settle`. The session is not resumed, and leaves nothing in memory. */
  async #settle(clientId: string, owner: string): Promise<void> {
    const stored = await this.#log.read(clientId)
    if (stored?.record.owner !== owner || this.#sessions.has(clientId)) return
    const { record, version, length } = stored
    const session = new MqttSession(clientId, this)
    session.version = version
    session.user = record.user
    session.expirySeconds = record.expirySeconds
    session.will = willOfRecord(record)
    session.leftMs = record.leftMs ?? this.#nowMs()
    session.restored = withLastCheckpoint(record, this.gateways, this.#nowMs())
    const isExpired = this.#released.isExpired(session)
    const isDue = isExpired || this.#released.isDue(session)
    if (owner === '' && !isDue) return this.#released.watch(clientId, record, length)
    if (owner === '') this.#log.quota.released.add(record, -length)
    if (isDue && session.will !== null) {
      // Only the gateway that owns a session may publish its will.
      if ((await this.#log.put(session)) !== null) return
      this.#wills.publishIfDue(session, true, false)
    }
    if (isExpired && session.isDurable) session.event = 'EXPIRE_SESSION'
    await (isExpired ? this.#log.remove(session) : this.#log.release(session))
  }

  #nowMs(): number {
    return Math.round(this.#host.backend.platform.clock.wallMs())
  }
}
