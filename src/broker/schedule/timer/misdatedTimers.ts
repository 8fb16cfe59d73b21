import {
  ByteRange,
  decodeStoredMessage,
  getPropertiesRange,
  MessageProperty
} from '../../../protocol/index.ts'
import type { Store, TimerRef } from '../../../store/index.ts'
import { withoutLevelTime } from '../../produce/validation/delivery.ts'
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
  readonly #delayLevelsMs: readonly number[]
  /** The correction that `#from` belongs to. */
  #correction: object | null = null
  /** The first timer that has not been inspected. */
  #from: TimerRef = { dueMs: 0, position: 0 }

  constructor(store: Store, delayLevelsMs: readonly number[]) {
    this.#delayLevelsMs = delayLevelsMs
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
    let last: TimerRef | undefined
    for (const timer of timers) {
      const verdict = await this.#verdict(timer)
      if (verdict === 'later') break
      if (verdict === 'due') due.push(timer)
      last = timer
    }
    if (due.length > 0) await deliver(due)
    if (last !== undefined) this.#from = { dueMs: last.dueMs, position: last.position + 1 }
    return timers.length === TIMERS_MAX && last === timers.at(-1)
  }

  /** Resolves to `due` if the timer is misdated and its delay is over, and to `later` if unknown. */
  async #verdict({ dueMs, position }: TimerRef): Promise<'due' | 'correct' | 'later'> {
    const { storeClock, lookups } = this.#store
    const correction = storeClock.correction()
    if (correction === null || dueMs > storeClock.storeMs()) return 'correct'
    const bytes = await lookups.messageAt(position)
    if (bytes === null) return 'correct'
    const { properties, storeTimestamp } = decodeStoredMessage(bytes)
    const { DELAY, TIMER_DELAY_SEC, TIMER_DELAY_MS } = MessageProperty
    if (hasLeftLevel(bytes)) {
      // Its delay began before it was relocated, so it is over a whole delay after that.
      const levels = this.#delayLevelsMs
      const delayMs = levels[Number(properties.get(DELAY)) - 1] ?? levels.at(-1) ?? 0
      if (storeTimestamp + delayMs <= storeClock.storeMs()) return 'due'
      return delayMs < correction.aheadMs ? 'later' : 'correct'
    }
    if (!properties.has(TIMER_DELAY_SEC) && !properties.has(TIMER_DELAY_MS)) return 'correct'
    const beganMs = dueMs - (dueTime(properties, 0) ?? 0)
    // Delays from before the error began in the past; those after it, long before their store time.
    const isMisdated =
      beganMs > correction.wallMs && Math.abs(storeTimestamp - beganMs) <= INTAKE_MS
    return isMisdated ? 'due' : 'correct'
  }
}

function hasLeftLevel(stored: Buffer): boolean {
  const range = new ByteRange()
  getPropertiesRange(stored, 0, range)
  return withoutLevelTime(stored.subarray(range.start, range.end)) !== null
}
