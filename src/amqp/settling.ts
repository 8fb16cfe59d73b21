import type { Clock } from '../platform/index.ts'
import type { FrameSocket } from './frames.ts'
import type { Delivery, Typed } from './library.ts'

interface Settled {
  readonly delivery: Delivery
  readonly kind: string
  readonly state: Typed
}

/**
 * Settles the deliveries that clients sent. `rhea` reports adjacent deliveries that are settled in
 * one event loop tick as one range with the first one's outcome, so each tick settles only one kind
 * of outcome.
 */
export class SettlementBatcher {
  readonly #clock: Clock
  readonly #socket: FrameSocket
  #waiting: Settled[] = []
  #isDue: boolean = false

  constructor(clock: Clock, socket: FrameSocket) {
    this.#clock = clock
    this.#socket = socket
  }

  /** `kind` is the same for states that may share a frame. */
  settle(delivery: Delivery, kind: string, state: Typed): void {
    this.#waiting.push({ delivery, kind, state })
    if (!this.#isDue) this.#scheduleBatch()
  }

  #scheduleBatch(): void {
    this.#isDue = true
    this.#clock.atTickEnd(() => {
      const { kind } = this.#waiting[0]!
      const other = this.#waiting.findIndex(each => each.kind !== kind)
      const part = this.#waiting.splice(0, other < 0 ? this.#waiting.length : other)
      for (const { delivery, state } of part) delivery.update(true, state)
      this.#isDue = false
      if (this.#waiting.length > 0) this.#scheduleBatch()
    })
    // Without this, the responses would be sent at the end of the next tick.
    this.#socket.scheduleFlush()
  }
}
