import type { Clock, Timer } from '../../platform/index.ts'
import { ClientError } from '../errors.ts'
import type { ResolvedConsumerOptions } from './consumerOptions.ts'
import type { ListenerCall } from './listenerCall.ts'

/** Longest interval between two checks of the time limits, ms. */
const CHECK_MS_MAX = 1_000

type Options = Pick<ResolvedConsumerOptions, 'consumeTimeoutMs' | 'retryPolicy'>

/** The running listener calls of a consumer, in any mode. Interrupts those that take too long. */
export class RunningCalls implements Iterable<ListenerCall> {
  readonly #clock: Clock
  readonly #options: Options
  /** With their monotonic deadlines, ms. One timer serves all. */
  readonly #deadlines = new Map<ListenerCall, number>()
  #timer: Timer | null = null
  #isClosed = false

  constructor(clock: Clock, options: Options) {
    this.#clock = clock
    this.#options = options
  }

  [Symbol.iterator](): Iterator<ListenerCall> {
    return this.#deadlines.keys()
  }

  add(call: ListenerCall, deadlineMs: number): void {
    this.#deadlines.set(call, deadlineMs)
    if (this.#timer !== null || this.#isClosed) return
    const everyMs = Math.min(CHECK_MS_MAX, Math.ceil(this.#options.consumeTimeoutMs / 10))
    this.#timer = this.#clock.every(everyMs, () => this.#check())
  }

  delete(call: ListenerCall): void {
    this.#deadlines.delete(call)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const [call, deadlineMs] of this.#deadlines) {
      if (deadlineMs > nowMs) continue
      const error = new ClientError('TIMEOUT', 'the handler did not end within consumeTimeoutMs')
      call.interrupt(error, this.#withBackoff(call, error))
    }
  }

  #withBackoff({ messages }: ListenerCall, error: Error): unknown {
    try {
      return this.#options.retryPolicy?.(messages[0]!.reconsumeTimes + 1, error) ?? error
    } catch (thrown) {
      // The application's `backoff` function threw.
      return thrown
    }
  }
}
