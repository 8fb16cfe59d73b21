import { abortable } from '../aborting.ts'
import { ClientError } from '../errors.ts'

export interface InFlightLimits {
  readonly inFlightMax: number
  readonly inFlightBytesMax: number
  /** Whether sends above the limits wait for capacity instead of being rejected. */
  readonly waitsWhenFull: boolean
}

/** Number of entries that are trimmed from the list of waiting sends at once. */
const WAITING_TRIM = 1_024

interface Waiter {
  readonly count: number
  readonly bytes: number
  enter(): void
}

/** Tracks the sends in flight, and those that wait for capacity. */
export class SendsInFlight {
  readonly #limits: InFlightLimits
  readonly #onIdle: (() => void)[] = []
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
  run<T>(
    count: number,
    bytes: number,
    signal: AbortSignal | undefined,
    send: () => Promise<T>
  ): Promise<T> {
    if (this.#waiting.length === 0 && this.#fits(count, bytes))
      return this.#start(count, bytes, send)
    if (this.#limits.waitsWhenFull) {
      const sent = new Promise<T>(resolve => {
        // Start synchronously once admitted, or a new send could overtake this one.
        const enter = (): void => {
          if (signal?.aborted !== true) resolve(this.#start(count, bytes, send))
        }
        this.#waiting.push({ count, bytes, enter })
      })
      return signal === undefined ? sent : abortable(signal, sent)
    }
    const text = `${this.#count} messages with ${this.#bytes} bytes are already in flight`
    return Promise.reject(new ClientError('TOO_MANY_IN_FLIGHT', text))
  }

  /** Not `async`, because each send in flight would keep its frame and one more promise. */
  #start<T>(count: number, bytes: number, send: () => Promise<T>): Promise<T> {
    const leave = (): void => this.#leave(count, bytes)
    this.#count += count
    this.#bytes += bytes
    let running: Promise<T>
    try {
      running = send()
    } catch (error) {
      running = Promise.reject(error)
    }
    running.then(leave, leave)
    return running
  }

  /** Resolves when no send is in flight or waiting. */
  async idle(): Promise<void> {
    while (this.#count > 0) await new Promise<void>(resolve => this.#onIdle.push(resolve))
  }

  /**
   * In waiting mode, a send that exceeds the limits by itself is admitted when nothing else is in
   * flight.
   */
  #fits(count: number, bytes: number): boolean {
    const { inFlightMax, inFlightBytesMax, waitsWhenFull } = this.#limits
    if (waitsWhenFull && this.#count === 0) return true
    return this.#count + count <= inFlightMax && this.#bytes + bytes <= inFlightBytesMax
  }

  #leave(count: number, bytes: number): void {
    this.#count -= count
    this.#bytes -= bytes
    while (this.#firstWaiting < this.#waiting.length) {
      const next = this.#waiting[this.#firstWaiting]!
      if (!this.#fits(next.count, next.bytes)) return
      next.enter()
      if (++this.#firstWaiting === WAITING_TRIM) this.#waiting.splice(0, WAITING_TRIM)
      this.#firstWaiting %= WAITING_TRIM
    }
    if (this.#waiting.length > 0) this.#waiting = []
    this.#firstWaiting = 0
    if (this.#count === 0) for (const wake of this.#onIdle.splice(0)) wake()
  }
}
