import { type GatewayStorage, SessionShares } from '../../gateway/index.ts'
import { addToCount, type Clock, type Logger } from '../../platform/index.ts'
import type { MqttSession } from './session.ts'
import type { SessionRecord } from './sessionRecord.ts'

const OWNERS_MAX = 4_096

/** Bytes of sessions by owner. Small owners are dropped, because each device may be one. */
export class LargestOwners {
  #lengths = new Map<string, number>()

  of(owner: string): number {
    return this.#lengths.get(owner) ?? 0
  }

  /** Counts a session; a negative `length` removes it. */
  add({ user, address = '' }: Pick<SessionRecord, 'user' | 'address'>, length: number): void {
    const owner = user || address
    this.#lengths.set(owner, Math.max(0, this.of(owner) + length))
    if (this.#lengths.size <= OWNERS_MAX) return
    this.#lengths = new Map(
      [...this.#lengths].sort(([, a], [, b]) => b - a).slice(0, OWNERS_MAX / 2)
    )
  }
}

/**
 * Enforces fair use of the brokers' session storage: on each gateway, no owner may use more than is
 * still free. An owner is a user, or an address if there is no access control. Lengths are in
 * bytes.
 */
export class SessionQuota {
  /** Sessions that no gateway owns. Changes by other gateways are missing until a recount. */
  released = new LargestOwners()
  /** Whether `released` has contributed much to an owner's usage. */
  needsRecount: boolean = false
  readonly #home: GatewayStorage
  readonly #shares: SessionShares
  readonly #sessions = new Map<MqttSession, { readonly owner: string; readonly length: number }>()
  readonly #byOwner = new Map<string, number>()
  /** Growth that the brokers have not counted yet. */
  #pending = 0

  constructor(home: GatewayStorage, host: { clock: Clock; logger: Logger }) {
    this.#home = home
    this.#shares = new SessionShares(home, host)
  }

  /** Returns whether the owner may add a session, a will or a subscription. */
  admits(owner: string): boolean {
    const released = this.released.of(owner)
    // Recount early, so that an outdated number rejects nobody.
    this.needsRecount ||= 2 * released > this.#home.freeLength
    const used = (this.#byOwner.get(owner) ?? 0) + released + this.#pending
    return this.#shares.admits(owner, used)
  }

  /** Returns the length with which a session was last stored. */
  lengthOf(session: MqttSession): number {
    return this.#sessions.get(session)?.length ?? 0
  }

  /** Counts a session with its new length, and returns the result of `storing` it. */
  async count<T>(session: MqttSession, length: number, storing: Promise<T>): Promise<T> {
    const growth = Math.max(0, length - (this.#sessions.get(session)?.length ?? 0))
    this.remove(session)
    const owner = session.user || session.address
    this.#sessions.set(session, { owner, length })
    addToCount(this.#byOwner, owner, length)
    this.#pending += growth
    try {
      return await storing
    } finally {
      this.#pending -= growth
    }
  }

  /** Stops counting a session that this gateway no longer has. */
  remove(session: MqttSession): void {
    const known = this.#sessions.get(session)
    if (known === undefined) return
    this.#sessions.delete(session)
    addToCount(this.#byOwner, known.owner, -known.length)
  }
}
