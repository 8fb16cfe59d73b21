import type { Clock, Timer } from '../platform/index.ts'

/** A pause that can be ended early. One waiter at a time. */
export class Sleeper {
  readonly #clock: Clock
  #timer: Timer | null = null
  #wake: (() => void) | null = null
  #stopped: boolean = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Resolves after `delayMs`, at `wake()`, or at once after `stop()`. */
  sleep(delayMs: number): Promise<void> {
    if (this.#stopped) return Promise.resolve()
    return new Promise(resolve => {
      this.#wake = resolve
      this.#timer = this.#clock.after(delayMs, () => this.wake())
    })
  }

  wake(): void {
    this.#timer?.cancel()
    this.#timer = null
    const wake = this.#wake
    this.#wake = null
    wake?.()
  }

  stop(): void {
    this.#stopped = true
    this.wake()
  }
}
