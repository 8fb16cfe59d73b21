import type { GatewayStorages, Peers } from '../../gateway/index.ts'
import type { Clock, Logger } from '../../platform/index.ts'
import { javaHash, RECEIVED_SPACE, SESSIONS_SPACE } from '../../protocol/index.ts'
import type { ReadTopics } from '../delivery/readTopics.ts'
import { recordOf } from './recordOf.ts'
import { sourcesOf } from './restore.ts'
import type { MqttSession } from './session.ts'
import { SessionQuota } from './sessionQuota.ts'
import type { Eviction, SessionRecord } from './sessionRecord.ts'

export interface SessionLogHost {
  readonly clock: Clock
  readonly logger: Logger
  readonly storages: GatewayStorages
  readonly readTopics: ReadTopics<MqttSession>
  readonly gateways: Peers
  /** Called when another gateway has taken over the session. */
  lost(session: MqttSession): void
  /** Called when a session is stored without an owner, with `length` bytes. */
  released(clientId: string, record: SessionRecord, length: number): void
  /** The session is too large for the log, and ends. */
  tooLarge(session: MqttSession): void
}

export interface StoredSession {
  readonly version: string
  readonly record: SessionRecord
  /** Size of the value, bytes. */
  readonly length: number
}

/** Stores sessions in the log. Every change increments a session's version. */
export class SessionLog {
  readonly quota: SessionQuota
  readonly #host: SessionLogHost
  readonly #saving = new Map<MqttSession, { running: Promise<void>; next: Promise<void> | null }>()
  /** Sessions that were released to another gateway. */
  readonly #released = new WeakSet<MqttSession>()

  constructor(host: SessionLogHost) {
    this.#host = host
    this.quota = new SessionQuota(host.storages.home, host)
  }

  /** Resolves to null if the client has no session. */
  async read(clientId: string): Promise<StoredSession | null> {
    return parse(await this.#host.storages.home.read(SESSIONS_SPACE, clientId))
  }

  /** Reads all sessions, some more than once if the leader changes. */
  async *pages(pageBytes: number): AsyncGenerator<(readonly [clientId: string, StoredSession])[]> {
    for await (const values of this.#host.storages.home.pages(SESSIONS_SPACE, pageBytes))
      yield values.map(({ key, value }) => [key, parse(value)!] as const)
  }

  /** Stores a session. Resolves when its current state is in the log. */
  save(session: MqttSession): Promise<void> {
    const known = this.#saving.get(session)
    if (known === undefined) return this.#beginSave(session)
    known.next ??= known.running.then(() => this.#beginSave(session))
    return known.next
  }

  #beginSave(session: MqttSession): Promise<void> {
    const running = this.#store(session)
    this.#saving.set(session, { running, next: null })
    return running
  }

  async #store(session: MqttSession): Promise<void> {
    session.isChanged = false
    // Do not store a session that was replaced on this gateway.
    const conflict = await (session.isOver
      ? null
      : this.#released.has(session) || this.put(session))
    if (this.#saving.get(session)?.next === null) this.#saving.delete(session)
    if (conflict !== null) this.#host.lost(session)
  }

  /**
   * Stores a session for the gateway that takes it over. Later saves are ignored, because they
   * would make this gateway the owner again although it no longer delivers anything.
   */
  async release(session: MqttSession, evicted?: Eviction): Promise<void> {
    this.#released.add(session)
    await this.put(session, '', evicted)
  }

  /**
   * Stores the session under its next version. Resolves to null on success. On a conflict,
   * `present` is the stored session, or null if it was removed, as an oversized one is.
   */
  async put(
    session: MqttSession,
    owner = this.#host.gateways.id,
    evicted?: Eviction
  ): Promise<{ readonly present: StoredSession | null } | null> {
    const { gateways, readTopics, storages } = this.#host
    const record = recordOf(
      session,
      { owner, round: gateways.round, evicted },
      sourcesOf(readTopics, session)
    )
    const { version, user: account, event } = session
    session.event = undefined
    session.version = this.#versionAfter(version)
    const key = session.clientId
    const value = `${session.version} ${JSON.stringify(record)}`
    const change = { space: SESSIONS_SPACE, key, version, account }
    try {
      const storing = storages.home.change({ ...change, value, event })
      const length = Buffer.byteLength(value)
      const conflict = await this.quota.count(session, Buffer.byteLength(key) + length, storing)
      if (conflict === null && owner === '') {
        this.quota.remove(session)
        this.quota.released.add(record, length)
        this.#host.released(key, record, length)
      }
      if (conflict === null) return null
      this.quota.remove(session)
      return { present: parse(conflict.value) }
    } catch (error) {
      this.quota.remove(session)
      if (!(error instanceof RangeError)) throw error
      // An older state would skip messages. With no stored state, the client learns that its
      // session starts over.
      await storages.home.change({ ...change, event: 'DELETE_SESSION' })
      this.#host.tooLarge(session)
      return { present: null }
    }
  }

  /**
   * Returns a version that no other gateway generates. Otherwise the next save of a session that
   * another gateway has taken over could overwrite it.
   */
  #versionAfter(version: string): string {
    const writer = (javaHash(this.#host.gateways.id) >>> 0).toString(36)
    return `${Number.parseInt(version || '0', 10) + 1}-${writer}`
  }

  async remove(session: MqttSession): Promise<void> {
    await this.#saving.get(session)?.running
    const { clientId: key, version, user: account, event } = session
    const removal = { space: SESSIONS_SPACE, key, version, account, event }
    const conflict = await this.#host.storages.home.change(removal)
    this.quota.remove(session)
    // The markers of a session that was never resumed here are unknown.
    const { restored, isDurable } = session
    const isUnknown = restored !== null && isDurable && restored.evicted?.hasReceived !== false
    if (session.received.size > 0 || (isUnknown && conflict === null)) this.clearReceived(session)
  }

  /**
   * Removes the markers of a client's unreleased QoS 2 messages. Otherwise a later message with the
   * same identifier would be mistaken for a duplicate.
   */
  clearReceived({ clientId, user }: MqttSession): void {
    for (const storage of this.#host.storages.all())
      storage.send(null, [{ space: RECEIVED_SPACE, key: clientId, account: user }], null)
  }
}

function parse(value: string | undefined): StoredSession | null {
  if (value === undefined) return null
  const end = value.indexOf(' ')
  return {
    version: value.slice(0, end),
    length: Buffer.byteLength(value),
    record: JSON.parse(value.slice(end + 1)) as SessionRecord
  }
}
