import { abortable } from '../aborting.ts'
import { ClientError } from '../errors.ts'

export interface InFlightLimits {
  readonly inFlightMax: number
  readonly inFlightBytesMax: number
  /** Whether sends above the limits wait for their turn instead of being refused. */
  readonly waitsForRoom: boolean
}

/** Number of entries that leave the list of waiting sends at once. */
const WAITING_CUT = 1_024

interface Waiter {
  readonly count: number
  readonly bytes: number
  enter(): void
}

/** Sent messages without an answer, and those that wait until there is room for them. */
export class SendsInFlight {
  readonly #limits: InFlightLimits
  readonly #running = new Set<Promise<unknown>>()
  /** Sends that wait, in their order from `#firstWaiting` on. */
  #waiting: Waiter[] = []
  #firstWaiting = 0
  #count = 0
  #bytes = 0

  constructor(limits: InFlightLimits) {
    this.#limits = limits
  }

  get count(): number {
    return this.#count
  }

  /**
   * Runs a send of `count` messages. Above the limits it waits, or rejects with TOO_MANY_IN_FLIGHT.
   */
  async run<T>(
    count: number,
    bytes: number,
    signal: AbortSignal | undefined,
    send: () => Promise<T>
  ): Promise<T> {
    if (this.#waiting.length === 0 && this.#fits(count, bytes)) this.#enter(count, bytes)
    else if (this.#limits.waitsForRoom) await this.#turn(count, bytes, signal)
    else {
      throw new ClientError(
        'TOO_MANY_IN_FLIGHT',
        `${this.#count} messages with ${this.#bytes} bytes wait for their answers already`
      )
    }
    const running = send()
    this.#running.add(running)
    try {
      return await running
    } finally {
      this.#running.delete(running)
      this.#leave(count, bytes)
    }
  }

  /** Resolves when no message waits for an answer or for its turn. */
  async idle(): Promise<void> {
    while (this.#count > 0) await Promise.allSettled(this.#running)
  }

  /** When sends wait, one that is larger than the limits gets its turn when it is alone. */
  #fits(count: number, bytes: number): boolean {
    const { inFlightMax, inFlightBytesMax, waitsForRoom } = this.#limits
    if (waitsForRoom && this.#count === 0) return true
    return this.#count + count <= inFlightMax && this.#bytes + bytes <= inFlightBytesMax
  }

  #enter(count: number, bytes: number): void {
    this.#count += count
    this.#bytes += bytes
  }

  #leave(count: number, bytes: number): void {
    this.#count -= count
    this.#bytes -= bytes
    while (this.#firstWaiting < this.#waiting.length) {
      const next = this.#waiting[this.#firstWaiting]!
      if (!this.#fits(next.count, next.bytes)) return
      next.enter()
      if (++this.#firstWaiting === WAITING_CUT) this.#waiting.splice(0, WAITING_CUT)
      this.#firstWaiting %= WAITING_CUT
    }
    this.#waiting = []
    this.#firstWaiting = 0
  }

  async #turn(count: number, bytes: number, signal: AbortSignal | undefined): Promise<void> {
    let gaveUp = false
    const entered = new Promise<void>(resolve => {
      const enter = (): void => {
        if (gaveUp) return
        this.#enter(count, bytes)
        resolve()
      }
      this.#waiting.push({ count, bytes, enter })
    })
    try {
      await abortable(signal, entered)
    } catch (error) {
      gaveUp = true
      throw error
    }
  }
}
