import type { Clock, Timer } from '../platform/index.ts'
import { DeadlineWheel, TICK_MS } from './deadlines.ts'
import { ChunkPool } from './output.ts'

/** Largest read from a socket. */
const RECEIVED_BYTES = 256 * 1024

/**
 * Memory and one timer, shared by all servers and clients of a process so that another client costs
 * little.
 */
export class Common {
  static readonly #byClock = new WeakMap<Clock, Common>()

  readonly pool = new ChunkPool()
  /**
   * Receive buffer shared by all connections. Frames that are not handled immediately are copied.
   */
  readonly received: Buffer = Buffer.allocUnsafeSlow(RECEIVED_BYTES)
  readonly wheel = new DeadlineWheel()
  readonly #clock: Clock
  readonly #listeners = new Set<() => void>()
  #timer: Timer | null = null

  private constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns the one for this clock: a simulation has several. */
  static of(clock: Clock): Common {
    const common = Common.#byClock.get(clock) ?? new Common(clock)
    Common.#byClock.set(clock, common)
    return common
  }

  /** Keeps the timer wheel running, and calls the listener after each tick, until it is removed. */
  addTickListener(listener: () => void): void {
    this.#listeners.add(listener)
    this.#timer ??= this.#clock.every(TICK_MS, () => this.#tick())
  }

  removeTickListener(listener: () => void): void {
    this.#listeners.delete(listener)
    if (this.#listeners.size > 0) return
    this.#timer?.cancel()
    this.#timer = null
  }

  #tick(): void {
    this.wheel.tick()
    for (const listener of this.#listeners) listener()
  }
}
