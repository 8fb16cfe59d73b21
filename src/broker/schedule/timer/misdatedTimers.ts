import { decodeStoredMessage, MessageProperty } from '../../../protocol/index.ts'
import type { Store, TimerRef } from '../../../store/index.ts'
import { dueTime } from '../../produce/validation/timedSend.ts'

/** Maximum number of timers inspected at once. */
const TIMERS_MAX = 256
/** Maximum time between reading the clock for a delay and its message's store time, in ms. */
const INTAKE_MS = 5_000

/**
 * Finds messages whose delay began while the clocks were ahead. After a correction their due times
 * are too late by the error. Store times continued from the wrong clock, so these messages are due
 * when the store time reaches their due time. Messages with an absolute delivery time keep it.
 */
export class MisdatedTimers {
  readonly #store: Store
  /** The correction that `#from` belongs to. */
  #correction: object | null = null
  /** The first timer that has not been inspected. */
  #from: TimerRef = { dueMs: 0, position: 0 }

  constructor(store: Store) {
    this.#store = store
  }

  /**
   * Passes some of those that are due to `deliver`. Resolves to whether more may be due. Reads each
   * waiting message once, and none unless the clocks were set back.
   */
  async deliverDue(deliver: (timers: TimerRef[]) => Promise<void>): Promise<boolean> {
    const { storeClock, lookups } = this.#store
    const correction = storeClock.correction()
    if (correction === null) return false
    if (correction !== this.#correction) this.#from = { dueMs: correction.wallMs, position: 0 }
    this.#correction = correction
    const timers = await lookups.timers(this.#from, storeClock.storeMs(), TIMERS_MAX)
    const due: TimerRef[] = []
    for (const timer of timers) if (await this.#isDue(timer)) due.push(timer)
    if (due.length > 0) await deliver(due)
    const last = timers.at(-1)
    if (last !== undefined) this.#from = { dueMs: last.dueMs, position: last.position + 1 }
    return timers.length === TIMERS_MAX
  }

  /** Resolves to whether the timer is misdated, and its delay is over. */
  async #isDue({ dueMs, position }: TimerRef): Promise<boolean> {
    const { storeClock, lookups } = this.#store
    const correctedMs = storeClock.correction()?.wallMs
    if (correctedMs === undefined || dueMs > storeClock.storeMs()) return false
    const bytes = await lookups.messageAt(position)
    if (bytes === null) return false
    const { properties, storeTimestamp } = decodeStoredMessage(bytes)
    const { TIMER_DELAY_SEC, TIMER_DELAY_MS } = MessageProperty
    if (!properties.has(TIMER_DELAY_SEC) && !properties.has(TIMER_DELAY_MS)) return false
    const beganMs = dueMs - (dueTime(properties, 0) ?? 0)
    // Delays from before the error began in the past; those after it, long before their store time.
    return beganMs > correctedMs && Math.abs(storeTimestamp - beganMs) <= INTAKE_MS
  }
}
