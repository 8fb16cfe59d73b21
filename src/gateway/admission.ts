import {
  AnonymousConnections,
  type Clock,
  CONNECTIONS_FACTOR,
  getOrInsert,
  type MemoryShare
} from '../platform/index.ts'
import type { QuotaLimits } from '../protocol/index.ts'
import { type ClientConnection, ClientQuota } from './clientQuota.ts'
import type { RateSources } from './sendThrottle.ts'

/**
 * Time for which an account without connections keeps its rate limiter state, so that reconnecting
 * does not reset it, ms.
 */
const KEPT_MS = 60_000

/** Decides which connections a gateway or proxy keeps (docs/operating/quotas.md). */
export class Admission {
  readonly #max: number
  readonly #limitsOf: (account: string) => QuotaLimits
  readonly #sources: Omit<RateSources, 'limits'>
  readonly #anonymous = new AnonymousConnections<ClientConnection>()
  /** Identified connections and their quotas; null if they need no account. */
  readonly #identified = new Map<ClientConnection, ClientQuota | null>()
  readonly #accounts = new Map<string, ClientQuota>()
  /** Accounts without connections, oldest first, with the monotonic time of their last, ms. */
  readonly #idle = new Map<string, number>()

  /** `brokerGroups` returns how many there are. Each has a quota of its own. */
  constructor(
    clock: Clock,
    connectionsMax: number,
    limitsOf: (account: string) => QuotaLimits,
    brokerGroups = (): number => 1,
    input?: MemoryShare
  ) {
    this.#sources = { clock, brokerGroups, input }
    this.#max = connectionsMax
    this.#limitsOf = limitsOf
  }

  get identifiedCount(): number {
    return this.#identified.size
  }

  /** Returns whether a new connection is admitted, evicting an anonymous one if necessary. */
  open(connection: ClientConnection, address: string): boolean {
    if (this.#identified.size + this.#anonymous.size >= this.#max) {
      const evicted = this.#anonymous.evict()
      if (evicted === null) return false
      evicted.destroy()
    }
    this.#anonymous.add(connection, address, this.#sources.clock.monotonicMs())
    return true
  }

  /**
   * Counts a connection against its authenticated account; '' if it needs none. Returns the reason
   * why the account may open no more connections, or null. `isReplacement` is whether it replaces
   * another connection of the account.
   */
  identify(connection: ClientConnection, account: string, isReplacement = false): string | null {
    if (!this.#anonymous.has(connection)) return null
    if (account !== '' && !isReplacement) {
      const count = this.#accounts.get(account)?.connections.size ?? 0
      const { connections: max } = this.#limitsOf(account)
      if (max !== undefined && count >= max)
        return `the account ${account} has reached its quota connections=${max}`
      if (max === undefined && count > CONNECTIONS_FACTOR * (this.#max - this.#identified.size - 1))
        return `the account ${account} has used up its share of the connections`
    }
    const quota = account === '' ? null : this.#getOrCreateQuota(account)
    quota?.connections.add(connection)
    this.#anonymous.delete(connection)
    this.#identified.set(connection, quota)
    return null
  }

  /** Returns null for an account that has no connection. */
  quotaOf(account: string): ClientQuota | null {
    return this.#accounts.get(account) ?? null
  }

  closed(connection: ClientConnection): void {
    const quota = this.#identified.get(connection)
    this.#anonymous.delete(connection)
    this.#identified.delete(connection)
    if (!quota) return
    quota.connections.delete(connection)
    const nowMs = this.#sources.clock.monotonicMs()
    if (quota.connections.size === 0) this.#idle.set(quota.account, nowMs)
    for (const [account, sinceMs] of this.#idle) {
      if (nowMs - sinceMs < KEPT_MS) break
      this.#idle.delete(account)
      if (this.#accounts.get(account)?.sends.hasWaiting === true) this.#idle.set(account, nowMs)
      else this.#accounts.delete(account)
    }
  }

  /** Lets all messages pass, because the gateway stops. Returns whether any were waiting. */
  stopThrottling(): boolean {
    const throttles = Array.from(this.#accounts.values(), ({ sends }) => sends)
    const hadWaiting = throttles.some(({ hasWaiting }) => hasWaiting)
    for (const sends of throttles) sends.stop()
    return hadWaiting
  }

  /** Closes the connections that have not authenticated within this time, ms. */
  expire(withinMs: number): void {
    for (const connection of this.#anonymous.expire(this.#sources.clock.monotonicMs() - withinMs))
      connection.destroy()
  }

  #getOrCreateQuota(account: string): ClientQuota {
    this.#idle.delete(account)
    const limits = (): QuotaLimits => this.#limitsOf(account)
    const sources = { ...this.#sources, limits }
    return getOrInsert(this.#accounts, account, () => new ClientQuota(account, sources))
  }
}
