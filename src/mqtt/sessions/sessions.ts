import type { IConnectPacket } from 'mqtt-packet'
import { type Backend, pause, waitAtMost } from '../../client/parts.ts'
import { type GatewayStorages, Peers, type Positions } from '../../gateway/index.ts'
import { backoffMs, KeyedMutex, type Timer } from '../../platform/index.ts'
import { GATEWAY_SPACE } from '../../protocol/index.ts'
import type { Access } from '../access.ts'
import type { Account } from '../account.ts'
import type { ReadTopics } from '../delivery/readTopics.ts'
import type { Router } from '../delivery/router.ts'
import type { SharedSubscriptions } from '../delivery/sharedSubscriptions.ts'
import type { Source } from '../delivery/source.ts'
import type { Subscription } from '../delivery/subscription.ts'
import { rocketTopicOf } from '../names.ts'
import type { Publisher } from '../publisher.ts'
import { eventOf } from './audit.ts'
import { restore, sourcesOf } from './restore.ts'
import { MqttSession, NEVER_SECONDS, type SessionHost, type SessionLink } from './session.ts'
import { SessionLog, type StoredSession } from './sessionLog.ts'
import { type SessionRecord, willOfRecord } from './sessionRecord.ts'
import { lengthOfWill, type Will } from './will.ts'
import { Wills } from './wills.ts'

/** Time for another gateway to release a session, ms. */
const RELEASE_WITHIN_MS = 1_500
/**
 * The same including the time that reads take, ms. A CONNECT must get its response within ten
 * seconds.
 */
const RELEASE_MAX_MS = 7_000
/** The first and the longest interval at which this gateway polls for the release. */
const RELEASE_POLL_MS = { first: 20, longest: 200 }
/** Interval at which expired sessions and due wills are processed, ms. */
const SWEEP_MS = 500
/** Sessions of a dead gateway that are taken over at the same time. */
const ADOPTIONS_MAX = 500
/**
 * Time after which the next batch starts regardless, because some sessions may wait for a broker
 * group, ms.
 */
const ADOPTIONS_WITHIN_MS = 10_000
/**
 * Number of changed sessions that are stored concurrently. A connecting client has to wait for
 * them.
 */
const SAVES_MAX = 1_000
/** Approximate characters of a stored session without subscriptions or a will. */
const SESSION_LENGTH = 256
/** Number of backlog positions that all offline sessions share. */
const OFFLINE_POSITIONS_MAX = 200_000

export interface SessionsHost {
  readonly backend: Backend
  readonly storages: GatewayStorages
  readonly readTopics: ReadTopics<MqttSession>
  readonly router: Router
  readonly publisher: Publisher
  readonly access: Access
  readonly sharedSubscriptions: SharedSubscriptions
  /** Time after which any session ends without a connection. */
  readonly expiryMaxSeconds: number
  /** Requests that the gateway that owns a session release it. */
  requestRelease(clientId: string, owner: string): void
}

/** The session that a client requests in CONNECT. */
export interface SessionRequest {
  readonly clientId: string
  readonly account: Account
  readonly address: string
  readonly clean: boolean
  readonly expirySeconds: number
  readonly will: Will | null
}

/** Returns the requested expiry. MQTT 3.1.1 has no expiry, only persistent and clean sessions. */
export function expiryOf({ protocolVersion, clean, properties }: IConnectPacket): number {
  if (protocolVersion === 5) return properties?.sessionExpiryInterval ?? 0
  return clean === false ? NEVER_SECONDS : 0
}

/**
 * The sessions that this gateway owns, connected or not. Each is stored in the log with the name of
 * its gateway. Only that gateway serves it, and another one that takes it over changes the name
 * first.
 */
export class Sessions implements SessionHost {
  readonly gateways: Peers
  readonly #host: SessionsHost
  readonly #sessions = new Map<string, MqttSession>()
  /** Sessions that wait for queues, see `Parked`. */
  readonly #parked = new Set<MqttSession>()
  /** Clients whose sessions moved to another gateway, with the checkpoint round of the move. */
  readonly #moved = new Map<string, number>()
  /** Serializes opening, ending and releasing a session, by client id. */
  readonly #mutex = new KeyedMutex()
  readonly #sweeping: Timer
  #isClosed: boolean = false
  readonly #log: SessionLog
  readonly #wills: Wills

  constructor(host: SessionsHost) {
    this.#host = host
    this.gateways = new Peers({
      space: `${GATEWAY_SPACE}gateways`,
      backend: host.backend,
      storages: host.storages,
      checkpoint: () => this.#checkpoint(),
      adopt: gateway => this.#adopt(gateway),
      lost: () => {
        for (const session of [...this.#sessions.values()]) this.#dropTakenOver(session)
      }
    })
    this.#log = new SessionLog({
      storages: host.storages,
      readTopics: host.readTopics,
      gateways: this.gateways,
      lost: session => {
        this.#moved.set(session.clientId, this.gateways.round)
        this.#dropTakenOver(session)
      },
      tooLarge: session => {
        const { clientId } = session
        host.backend.logger.error('LMQ6206: A session is too large for the log and was ended', {
          clientId
        })
        this.#dropTakenOver(session)
      }
    })
    this.#wills = new Wills(host.publisher, host.access, host.backend.platform.clock)
    this.#sweeping = host.backend.platform.clock.every(SWEEP_MS, () => this.#sweep())
  }

  /** Stores all sessions. Other gateways handle their connections from now on. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#sweeping.cancel()
    await this.#mutex.settled()
    // Sessions that have ended meanwhile leave wills and markers to be written.
    await this.#wills.sent()
    await this.#host.storages.flushed()
    await this.gateways.stop()
    // Other gateways get shared messages that these clients have not acknowledged.
    this.#host.sharedSubscriptions.close()
    for (const session of this.#sessions.values()) session.detach(this.#nowMs())
  }

  get size(): number {
    return this.#sessions.size
  }

  /** Returns whether a client of this user is connected here with this id. */
  isConnected(clientId: string, user: string): boolean {
    return this.#sessions.get(clientId)?.account?.name === user
  }

  get offlinePositionsMax(): number {
    return Math.floor(OFFLINE_POSITIONS_MAX / this.#sessions.size)
  }

  /**
   * Resolves to whether there is capacity for the requested session. Only the quota of its
   * account can keep a stored session from being resumed.
   */
  async hasCapacityFor({
    clientId,
    account,
    address,
    expirySeconds,
    will
  }: SessionRequest): Promise<boolean> {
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

  /** Resolves to whether its user's quota allows a change that adds this many characters. */
  async maySave(session: MqttSession, addedLength = 0): Promise<boolean> {
    const length = this.#log.quota.lengthOf(session) + addedLength
    return !session.isDurable || (await this.#host.storages.home.admits(session.user, length))
  }

  /** Returns whether there is capacity for another subscription of the session. */
  mayGrow({ user, address }: MqttSession): boolean {
    return this.#log.quota.admits(user || address)
  }

  /**
   * Opens a client's session for a new connection. An older connection is closed. Resolves to false
   * if the client id belongs to another user. Rejects while the gateway stops.
   */
  open(
    request: SessionRequest,
    connect: (session: MqttSession, isPresent: boolean) => SessionLink
  ): Promise<boolean> {
    return this.#mutex.run(request.clientId, async () => {
      if (this.#isClosed) throw new Error('the gateway is stopping')
      const { access } = this.#host
      const present = this.#sessions.get(request.clientId)
      if (present !== undefined && !(await access.mayReplace(request.account, present.user)))
        return false
      let opened = present === undefined ? null : await this.#reopen(present, request)
      // Another gateway may have taken the session over without this one having noticed.
      if (opened === null || this.#sessions.get(request.clientId) !== opened.session)
        opened = await this.#claim(request)
      if (opened === null) return false
      const { session, isPresent } = opened
      const link = connect(session, isPresent)
      // The gateway may have started over meanwhile. The client would wait for messages forever.
      if (session.isOver) link.takenOver()
      else session.attach(link, request.account)
      return true
    })
  }

  /** Continues a session that this gateway has, or replaces it. */
  async #reopen(
    present: MqttSession,
    request: SessionRequest
  ): Promise<{ session: MqttSession; isPresent: boolean }> {
    const opened = this.#renewed(present, request)
    const { session } = opened
    session.event = eventOf(present, { ...request, user: request.account.name }, opened.isPresent)
    session.user = request.account.name
    session.address = request.address
    session.expirySeconds = request.expirySeconds
    session.will = request.will
    session.leftMs = null
    await this.save(session)
    return opened
  }

  #renewed(
    present: MqttSession,
    request: SessionRequest
  ): { session: MqttSession; isPresent: boolean } {
    const isPresent = !request.clean && present.isDurable && present.user === request.account.name
    const { link } = present
    if (link !== null) {
      present.detach(this.#nowMs())
      link.takenOver()
    }
    this.#wills.publishIfDue(present, !isPresent, link !== null)
    if (isPresent) return { session: present, isPresent }
    this.#remove(present)
    if (present.received.size > 0) this.#log.clearReceived(present)
    const session = new MqttSession(request.clientId, this)
    session.version = present.version
    this.#sessions.set(request.clientId, session)
    return { session, isPresent }
  }

  /**
   * Takes a session from the log or puts a new one there. Resolves to null if it is another user's.
   */
  async #claim(
    request: SessionRequest
  ): Promise<{ session: MqttSession; isPresent: boolean } | null> {
    const { clientId } = request
    let stored: StoredSession | null = null
    for (;;) {
      const session = new MqttSession(clientId, this)
      session.user = request.account.name
      session.address = request.address
      session.expirySeconds = request.expirySeconds
      session.will = request.will
      const continues =
        !request.clean &&
        stored?.record.user === session.user &&
        !isExpired(stored.record, this.#nowMs())
      const record = continues ? stored : null
      session.restored = record === null ? null : this.#withLastCheckpoint(record.record)
      session.version = stored?.version ?? ''
      session.event = eventOf(stored?.record ?? null, session, continues)
      const conflict = await this.#log.put(session)
      if (conflict === null) {
        this.#sessions.set(clientId, session)
        if (stored !== null)
          await this.#wills.publishStoredIfDue(stored.record, clientId, record === null)
        if (record !== null) await this.#restore(session, session.restored!)
        else if ((stored?.record.expirySeconds ?? 0) > 0) this.#log.clearReceived(session)
        return { session, isPresent: record !== null }
      }
      if (session.isOver) throw new Error('the session is too large')
      const { present } = conflict
      if (
        present !== null &&
        this.#isInUse(present.record) &&
        !(await this.#host.access.mayReplace(request.account, present.record.user))
      )
        return null
      stored = present === null ? null : await this.#awaitRelease(clientId, present)
    }
  }

  /** Waits until a live gateway has released the session. Returns the session as stored then. */
  async #awaitRelease(clientId: string, present: StoredSession): Promise<StoredSession | null> {
    let stored: StoredSession | null = present
    const { backend, requestRelease } = this.#host
    const { clock } = backend.platform
    const { owner } = present.record
    if (!this.gateways.isResponsive(owner)) return present
    requestRelease(clientId, owner)
    let polls = 0
    const endMs = clock.monotonicMs() + RELEASE_MAX_MS
    // Count the pauses rather than elapsed time, because a slow broker also delays the other
    // gateway.
    let pausedMs = 0
    while (stored?.record.owner === owner && this.gateways.isResponsive(owner)) {
      const pollMs = backoffMs(polls++, RELEASE_POLL_MS.first, RELEASE_POLL_MS.longest)
      await pause(clock, pollMs)
      pausedMs += pollMs
      stored = await this.#log.read(clientId)
      const isLate = pausedMs >= RELEASE_WITHIN_MS || clock.monotonicMs() >= endMs
      if (isLate && stored?.record.owner === owner) this.gateways.markUnresponsive(owner)
    }
    if (stored === null) return null
    // Another user may have started a session there meanwhile, or a third gateway may have taken it
    // over. Returning the stale version makes the caller retry.
    const isMoved = stored.record.owner !== '' && stored.record.owner !== owner
    return isMoved || stored.record.user !== present.record.user ? present : stored
  }

  #isInUse(record: SessionRecord): boolean {
    const isConnected = record.leftMs === null && this.gateways.isAlive(record.owner)
    return isConnected || !isExpired(record, this.#nowMs())
  }

  /** Releases a session, because its client has connected to a gateway other than `owner`. */
  release(clientId: string, owner: string): void {
    if (owner !== this.gateways.id) return
    void this.#mutex.run(clientId, async () => {
      const session = this.#sessions.get(clientId)
      if (session === undefined) return this.#log.releaseStored(clientId)
      const { link } = session
      if (link !== null) {
        session.detach(this.#nowMs())
        link.takenOver()
      }
      // The next gateway must know of all that was received.
      await this.#host.storages.flushed()
      this.#wills.publishIfDue(session, !session.isDurable, link !== null)
      if (session.isDurable) await this.#log.release(session)
      else await this.#log.remove(session)
      this.#moved.set(clientId, this.gateways.round)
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
  }

  save(session: MqttSession): Promise<void> {
    return this.#log.save(session)
  }

  linked(session: MqttSession): void {
    const { sharedSubscriptions } = this.#host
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

  onCapacity(session: MqttSession): void {
    for (const source of sourcesOf(this.#host.readTopics, session)) source.resume(session)
  }

  /** Continues the sessions that have waited for these queues of a topic. */
  async opening(topic: string, sources: readonly Source<MqttSession>[]): Promise<void> {
    // The sessions of one gateway all query the same time.
    const queries = new Map<string, Promise<number>>()
    const offsetAt = (source: Source<MqttSession>, timeMs: number): Promise<number> => {
      const key = `${source.key} ${timeMs}`
      if (!queries.has(key)) queries.set(key, source.offsetAt(timeMs))
      return queries.get(key)!
    }
    const resume = async (session: MqttSession): Promise<void> => {
      await session.parked?.resume(session, topic, sources, offsetAt)
      if (session.parked?.isEmpty === false) return
      session.parked = null
      this.#parked.delete(session)
    }
    const waiting = [...this.#parked].filter(({ parked }) => parked?.waitsFor(topic))
    for (let at = 0; at < waiting.length; at += ADOPTIONS_MAX)
      await Promise.all(waiting.slice(at, at + ADOPTIONS_MAX).map(resume))
  }

  /** Returns a session of another gateway, updated with that gateway's last checkpoint. */
  #withLastCheckpoint(record: SessionRecord): SessionRecord {
    const { owner, round, positions, late } = record
    const newer = this.gateways.positionsOf(owner, round)
    // Its former gateway knew all queues of that time.
    const sinceMs = record.sinceMs ?? this.gateways.timeOf(owner) ?? record.leftMs ?? this.#nowMs()
    // Give the session a position of its own in every queue: this gateway may be further ahead.
    return { ...record, sinceMs, positions: {}, late: { ...positions, ...newer, ...late } }
  }

  /** If it fails, the log keeps the session, and the client's next connection tries again. */
  async #restore(session: MqttSession, record: SessionRecord): Promise<void> {
    try {
      await restore(this.#host, session, record, record.sinceMs ?? this.#nowMs(), this.#parked)
    } catch (error) {
      if (this.#sessions.get(session.clientId) === session) this.#sessions.delete(session.clientId)
      this.#log.quota.remove(session)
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
    const nowMs = this.#nowMs()
    for (const session of this.#sessions.values()) {
      if (session.leftMs === null) continue
      const goneSeconds = (nowMs - session.leftMs) / 1_000
      // The limit may have been lowered to free up space.
      const expirySeconds = Math.min(session.expirySeconds, this.#host.expiryMaxSeconds)
      if (expirySeconds !== NEVER_SECONDS && goneSeconds >= expirySeconds) {
        session.event = 'EXPIRE_SESSION'
        this.#end(session)
      } else if (session.will !== null && goneSeconds >= session.will.delaySeconds) {
        this.#wills.publishIfDue(session, true, false)
        session.isChanged = true
      }
    }
  }

  /**
   * Releases moved sessions again if the log has lost the move. Once a later heartbeat is stored,
   * that is needless: its loss makes this gateway start over.
   */
  async #verifyMoves(): Promise<void> {
    const verifying = [...this.#moved].map(async ([clientId, round]) => {
      if (this.gateways.round >= round + 2) this.#moved.delete(clientId)
      // A client that is returning claims its session anyway, and must not delay the heartbeat.
      const isReturning = this.#mutex.pending(clientId) > 0
      const verified = this.#mutex.run(clientId, async () => {
        if (!this.#sessions.has(clientId)) await this.#log.releaseStored(clientId)
      })
      if (!isReturning) await verified
    })
    await Promise.all(verifying)
  }

  async #checkpoint(): Promise<Positions> {
    // Otherwise a successor could apply these positions to a session that has not received them.
    await this.#verifyMoves()
    const positions: Record<string, number> = {}
    for (const read of this.#host.readTopics.all)
      for (const source of read.sources) positions[source.key] = source.position
    const changed = [...this.#sessions.values()].filter(session => session.isChanged)
    for (let at = 0; at < changed.length; at += SAVES_MAX)
      await Promise.all(changed.slice(at, at + SAVES_MAX).map(session => this.save(session)))
    return positions
  }

  async #adopt(gateway: string): Promise<void> {
    const clientIds = await this.#log.clientsOf(gateway)
    const batches: Promise<unknown>[] = []
    for (let at = 0; at < clientIds.length; at += ADOPTIONS_MAX) {
      const some = clientIds.slice(at, at + ADOPTIONS_MAX)
      batches.push(Promise.all(some.map(clientId => this.#adoptOne(clientId, gateway))))
      await waitAtMost(this.#host.backend.platform.clock, ADOPTIONS_WITHIN_MS, batches.at(-1)!)
    }
    await Promise.all(batches)
  }

  #adoptOne(clientId: string, gateway: string): Promise<void> {
    return this.#mutex.run(clientId, async () => {
      const stored = await this.#log.read(clientId)
      if (stored?.record.owner !== gateway || this.#sessions.has(clientId)) return
      const { record, version } = stored
      const session = new MqttSession(clientId, this)
      session.version = version
      session.user = record.user
      session.expirySeconds = record.expirySeconds
      session.will = willOfRecord(record)
      session.leftMs = record.leftMs ?? this.#nowMs()
      session.restored = this.#withLastCheckpoint(record)
      if ((await this.#log.put(session)) !== null) return
      this.#sessions.set(clientId, session)
      this.#wills.publishIfDue(session, !session.isDurable, record.leftMs === null)
      if (session.isDurable) await this.#restore(session, session.restored)
      else this.#end(session)
    })
  }

  #nowMs(): number {
    return Math.round(this.#host.backend.platform.clock.wallMs())
  }
}

function isExpired({ expirySeconds, leftMs }: SessionRecord, nowMs: number): boolean {
  if (expirySeconds === 0) return true
  if (leftMs === null || expirySeconds === NEVER_SECONDS) return false
  return nowMs - leftMs >= expirySeconds * 1_000
}
