import type { Clock, Timer } from '../../platform/index.ts'

/** Below this number of senders a batch never waits: an extra entry costs less than the delay. */
const SENDERS_MIN = 8
const WAIT_MS = 1

/**
 * Lets a batch linger briefly, because senders that have just received a response usually send
 * again immediately and should share an entry: an entry costs three nodes and their disks the same
 * however small it is. With 32 and 64 sends in flight, throughput is 1.25 and 1.15 times as high,
 * at three quarters of the CPU.
 */
export class Linger {
  readonly #clock: Clock
  /** Called when the batch need not wait any more. */
  readonly #complete: () => void
  #expected = 0
  #untilMs = 0
  #timer: Timer | null = null
  #ended = false

  constructor(clock: Clock, complete: () => void) {
    this.#clock = clock
    this.#complete = complete
  }

  /** `open` is the number of sends in flight, including those that get their response now. */
  responding(open: number): void {
    this.#expected = open
    if (open >= SENDERS_MIN) this.#untilMs = this.#clock.monotonicMs() + WAIT_MS
  }

  /**
   * Whether a batch with `waiting` sends should be delayed. If so, `complete` is called when the
   * delay is over.
   */
  holds(waiting: number): boolean {
    if (this.#timer !== null) return true
    if (this.#ended || this.#expected < SENDERS_MIN || waiting >= this.#expected) return false
    if (this.#clock.monotonicMs() >= this.#untilMs) return false
    this.#timer = this.#clock.after(WAIT_MS, this.#release)
    return true
  }

  /** Another send has joined the batch. */
  joined(waiting: number): void {
    if (this.#timer !== null && waiting >= this.#expected) this.#release()
  }

  /** Ends the delay, because no more sends will arrive. */
  end(): void {
    this.#ended = true
    if (this.#timer !== null) this.#release()
  }

  readonly #release = (): void => {
    this.#timer?.cancel()
    this.#timer = null
    this.#expected = 0
    this.#complete()
  }
}
