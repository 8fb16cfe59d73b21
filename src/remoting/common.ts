import { type Clock, getOrInsert, type Timer } from '../platform/index.ts'
import { DeadlineWheel, TICK_MS } from './deadlines.ts'
import { ChunkPool } from './output.ts'

/** Largest read from a socket. */
const RECEIVE_BUFFER_BYTES = 256 * 1024

/**
 * Memory and one timer, shared by all servers and clients of a process so that another client costs
 * little.
 */
export class SharedResources {
  static readonly #byClock = new WeakMap<Clock, SharedResources>()

  readonly pool = new ChunkPool()
  /**
   * Receive buffer shared by all connections. Frames that are not handled immediately are copied.
   */
  readonly received: Buffer = Buffer.allocUnsafeSlow(RECEIVE_BUFFER_BYTES)
  readonly wheel = new DeadlineWheel()
  readonly #clock: Clock
  readonly #listeners = new Set<() => void>()
  #timer: Timer | null = null

  private constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns the one for this clock: a simulation has several. */
  static of(clock: Clock): SharedResources {
    return getOrInsert(SharedResources.#byClock, clock, () => new SharedResources(clock))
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
