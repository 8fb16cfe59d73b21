import type { GatewayStorage } from '../../gateway/index.ts'
import type { MqttSession } from './session.ts'

/**
 * Enforces fair use of the brokers' session storage: on each gateway, no owner may use more than is
 * still free. An owner is a user, or an address if there is no access control. Lengths are in
 * characters.
 */
export class SessionQuota {
  readonly #home: Pick<GatewayStorage, 'freeLength'>
  readonly #sessions = new Map<MqttSession, { readonly owner: string; readonly length: number }>()
  readonly #byOwner = new Map<string, number>()
  /** Growth that the brokers have not counted yet. */
  #pending = 0

  constructor(home: Pick<GatewayStorage, 'freeLength'>) {
    this.#home = home
  }

  /** Returns whether the owner may add a session, a will or a subscription. */
  admits(owner: string): boolean {
    return (this.#byOwner.get(owner) ?? 0) + this.#pending < this.#home.freeLength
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
    this.#add(owner, length)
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
    this.#add(known.owner, -known.length)
  }

  #add(owner: string, length: number): void {
    const sum = (this.#byOwner.get(owner) ?? 0) + length
    if (sum > 0) this.#byOwner.set(owner, sum)
    else this.#byOwner.delete(owner)
  }
}
