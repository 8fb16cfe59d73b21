import { type Clock, type Logger, LogThrottle } from '../platform/index.ts'
import type { GatewayStorage } from './storage.ts'

const LOG_INTERVAL_MS = 10_000

/** Divides the brokers' space for sessions: no owner may use more than is still free. */
export class SessionShares {
  readonly #home: GatewayStorage
  readonly #logger: Logger
  readonly #warnings: LogThrottle

  constructor(home: GatewayStorage, { clock, logger }: { clock: Clock; logger: Logger }) {
    this.#home = home
    this.#logger = logger
    this.#warnings = new LogThrottle(clock, LOG_INTERVAL_MS)
  }

  /** Returns whether the owner may store more. Logs it if not: no broker knows the owners. */
  admits(owner: string, usedBytes: number): boolean {
    const freeBytes = this.#home.freeLength
    if (usedBytes < freeBytes) return true
    const fields = { owner, usedBytes, freeBytes }
    if (this.#warnings.isDue())
      this.#logger.warn('LMQ6114: A user has used up its share of stored sessions', fields)
    return false
  }
}
