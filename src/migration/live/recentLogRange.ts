import { type Clock, pause } from '../../platform/index.ts'
import type { LogState } from './remoteBroker.ts'

const FRESH_MS = 2_000
/** Well below the timeout of the command that waits, ms. */
const WAIT_MS = 1_000

/**
 * The range of the master's log, for commands that poll the progress. They must get a response even
 * if the master is slow, and must not load it.
 */
export class RecentLogRange {
  readonly #clock: Clock
  readonly #read: () => Promise<LogState>
  #range: LogState | null = null
  #freshUntilMs = Number.NEGATIVE_INFINITY
  #reading: Promise<void> | null = null

  constructor(clock: Clock, read: () => Promise<LogState>) {
    this.#clock = clock
    this.#read = read
  }

  /** Resolves to null if the master has not responded yet, or failed to the last time. */
  async get(mayRefresh: boolean): Promise<LogState | null> {
    if (!mayRefresh || this.#clock.monotonicMs() < this.#freshUntilMs) return this.#range
    this.#reading ??= this.#refresh()
    await Promise.race([this.#reading, pause(this.#clock, WAIT_MS)])
    return this.#range
  }

  async #refresh(): Promise<void> {
    this.#range = await this.#read().catch(() => null)
    if (this.#range !== null) this.#freshUntilMs = this.#clock.monotonicMs() + FRESH_MS
    this.#reading = null
  }
}
