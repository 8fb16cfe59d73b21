/** Returned by `take` if nothing may be sent now. */
export const NONE = -1

const MICROS_PER_SECOND = 1_000_000
/** How often an open loop checks for due sends: the finest resolution of Node.js timers. */
const CHECK_MS = 1

/**
 * The schedule of an open loop: send number `n` across all connections is due at `firstUs + n *
 * intervalUs`, regardless of responses.
 */
export interface Schedule {
  /** Infinite until the schedule begins. */
  firstUs: number
  intervalUs: number
  connections: number
}

/** Due times of one connection's sends: its round-robin part of the schedule. */
export class Rate {
  readonly #schedule: Schedule
  #next: number

  constructor(schedule: Schedule, connection: number) {
    this.#schedule = schedule
    this.#next = connection
  }

  /** When the next send was due, if that is past, and goes on to the one after it; `NONE` otherwise. */
  take(nowUs: number): number {
    const dueUs = dueAt(this.#schedule, this.#next)
    if (dueUs > nowUs) return NONE
    this.#next += this.#schedule.connections
    return dueUs
  }
}

function dueAt({ firstUs, intervalUs }: Schedule, number: number): number {
  return firstUs + number * intervalUs
}

/**
 * The requests in flight on one connection, each in a numbered slot. A closed loop (no rate) reuses
 * a slot as soon as it is free. An open loop also waits until a send is due, and measures from that
 * time, so a send delayed by a stall is as late as its sender would see it (no coordinated
 * omission). Slots are reused in the order in which they were freed.
 */
export class Slots {
  readonly #rate: Rate | null
  readonly #startedUs: Float64Array
  /** A ring of the free ones. */
  readonly #free: Int32Array
  #firstFree = 0
  #freeCount: number

  constructor(count: number, rate: Rate | null) {
    this.#rate = rate
    this.#startedUs = new Float64Array(count)
    this.#free = Int32Array.from({ length: count }, (_, slot) => slot)
    this.#freeCount = count
  }

  /** A slot to send in now, or `NONE`. */
  take(nowUs: number): number {
    if (this.#freeCount === 0) return NONE
    const startedUs = this.#rate === null ? nowUs : this.#rate.take(nowUs)
    if (startedUs === NONE) return NONE
    const slot = this.#free[this.#firstFree]!
    this.#firstFree = (this.#firstFree + 1) % this.#free.length
    this.#freeCount -= 1
    this.#startedUs[slot] = startedUs
    return slot
  }

  /** The slot's request is over; when it began. */
  release(slot: number): number {
    this.#free[(this.#firstFree + this.#freeCount) % this.#free.length] = slot
    this.#freeCount += 1
    return this.#startedUs[slot]!
  }
}

export function nowUs(): number {
  return performance.now() * 1000
}

/** A closed loop for `perSecond` 0; otherwise so many requests a second by all connections together, once it begins. */
export function scheduleOf(perSecond: number, connections: number): Schedule | null {
  if (perSecond === 0) return null
  return {
    firstUs: Number.POSITIVE_INFINITY,
    intervalUs: MICROS_PER_SECOND / perSecond,
    connections
  }
}

/** Slots of connection number `connection`. */
export function slotsOf(schedule: Schedule | null, connection: number, count: number): Slots {
  return new Slots(count, schedule === null ? null : new Rate(schedule, connection))
}

/**
 * Starts a schedule: from now on, each connection's callback, by its number, is called when one of
 * its sends is due.
 */
export function beginSchedule(schedule: Schedule | null, checks: readonly (() => void)[]): void {
  if (schedule === null) return
  schedule.firstUs = nowUs()
  let next = 0
  setInterval(() => {
    const now = nowUs()
    for (; dueAt(schedule, next) <= now; next += 1) checks[next % checks.length]!()
  }, CHECK_MS)
}
