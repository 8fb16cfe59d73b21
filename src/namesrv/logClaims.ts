import { getOrInsert, type Logger } from '../platform/index.ts'
import { RequestCode, requestOf } from '../protocol/index.ts'
import type { Connection } from '../remoting/index.ts'
import type { Registration } from './routeTypes.ts'

/** Time without a registration after which a claim expires, ms. */
const CLAIM_TIMEOUT_MS = 120_000
const NAMES_MAX = 10_000
const CLAIMS_OF_NAME_MAX = 100

/** A broker's claim that a broker name belongs to its log. */
interface Claim {
  readonly brokerName: string
  readonly address: string
  readonly logId: string
  readonly connection: Connection
  /** Global sequence numbers of its first and last registration. */
  readonly first: number
  last: number
  seenMs: number
  /** The conflicting address last reported to the broker. */
  reportedConflict: string | null
}

/**
 * Detects broker names under which two logs are live, even if the routes list only one of them.
 * Brokers learn of it from the response to a registration, and are asked to register when it
 * changes.
 *
 * A dead machine's connection stays open for a while, so two claims conflict only if each was
 * renewed after the other was made.
 */
export class LogClaims {
  readonly #log: Logger
  readonly #byName = new Map<string, Map<string, Claim>>()
  readonly #byConnection = new WeakMap<Connection, Set<Claim>>()
  #registrations = 0

  constructor(log: Logger) {
    this.#log = log
  }

  /**
   * Records a registration. Returns the address of a broker with another log, or null if there is
   * none.
   */
  register(registration: Registration, connection: Connection, nowMs: number): string | null {
    const { brokerName, brokerAddr, logId } = registration
    const known = this.#byName.get(brokerName)?.get(brokerAddr)
    const isKnown = known !== undefined && known.logId === logId && known.connection === connection
    if (!isKnown) this.unregister(brokerName, brokerAddr)
    const claim = isKnown ? known : this.#add(registration, connection)
    if (claim === null) return null
    claim.last = ++this.#registrations
    claim.seenMs = nowMs
    const others = [...this.#byName.get(brokerName)!.values()].filter(
      other => other.logId !== logId && nowMs - other.seenMs <= CLAIM_TIMEOUT_MS
    )
    const conflicts = others.filter(other => other.last > claim.first)
    const conflict = conflicts[0]?.address ?? null
    if (conflict !== null && claim.reportedConflict === null)
      this.#log.error('LMQ7021: Two logs have the same broker name', {
        brokerName,
        brokerAddr,
        conflict
      })
    claim.reportedConflict = conflict
    for (const other of isKnown
      ? conflicts.filter(({ reportedConflict }) => reportedConflict === null)
      : others)
      requestRegistration(other)
    return conflict
  }

  unregister(brokerName: string, brokerAddr: string): void {
    const claims = this.#byName.get(brokerName)
    const claim = claims?.get(brokerAddr)
    if (claims === undefined || claim === undefined) return
    claims.delete(brokerAddr)
    if (claims.size === 0) this.#byName.delete(brokerName)
    this.#byConnection.get(claim.connection)?.delete(claim)
    for (const other of claims.values())
      if (other.reportedConflict === brokerAddr) requestRegistration(other)
  }

  connectionLost(connection: Connection): void {
    for (const { brokerName, address } of this.#byConnection.get(connection) ?? [])
      this.unregister(brokerName, address)
  }

  /** Returns null if the broker names no log, or a limit is reached. */
  #add(
    { brokerName, brokerAddr: address, logId }: Registration,
    connection: Connection
  ): Claim | null {
    const claims = this.#byName.get(brokerName) ?? new Map<string, Claim>()
    const isFull =
      claims.size === 0 ? this.#byName.size >= NAMES_MAX : claims.size >= CLAIMS_OF_NAME_MAX
    if (logId === undefined || isFull) return null
    const first = this.#registrations + 1
    const claim = {
      brokerName,
      address,
      logId,
      connection,
      first,
      last: 0,
      seenMs: 0,
      reportedConflict: null
    }
    this.#byName.set(brokerName, claims.set(address, claim))
    getOrInsert(this.#byConnection, connection, () => new Set()).add(claim)
    return claim
  }
}

/** Asks a broker to register now. */
export function requestRegistration({ connection }: { connection: Connection | null }): void {
  connection?.oneway(requestOf(RequestCode.REGISTER_BROKER))
}
