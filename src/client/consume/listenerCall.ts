import { Link } from '../../platform/index.ts'
import type { Failure } from '../../protocol/index.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { ClientError } from '../errors.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { failureOf, HandledFailure, isPermanentFailure, RetryLater } from './failures.ts'
import type { ConsumeContext } from './listener.ts'
import type { Reporter } from './reporter.ts'

export const SUSPEND_DEFAULT_MS = 1_000
const DEAD_LETTER_LEVEL = -1

export type Verdict = 'done' | 'later' | 'hold' | 'rollback'

/** One call of the user's listener, and its outcome. */
export class ListenerCall extends Link implements ConsumeContext {
  readonly queue: MessageQueue
  /** The messages, with names that include the namespace. */
  readonly messages: readonly ReceivedMessage[]
  delayLevel = 0
  consumedCount: number
  suspendMs = SUSPEND_DEFAULT_MS
  verdict: Verdict = 'later'
  /** Time until the next delivery, ms. Null if `delayLevel` determines it. */
  retryAfterMs: number | null = null
  /** null if there was no exception. */
  failure: Failure | null = null
  /** JSON of the last progress; empty if there was none. */
  progressText = ''
  hasEnded: boolean = false
  isCompleting: boolean = false
  lease: ConsumeContext['lease'] = null
  durationMs = 0
  readonly #reporter: Reporter
  #controller: AbortController | null = null
  #aborted: boolean = false
  /** The reason of the signal, once it has fired. */
  #reason: Error | null = null
  #reject: (error: unknown) => void = () => {}

  constructor(queue: MessageQueue, messages: readonly ReceivedMessage[], reporter: Reporter) {
    super()
    this.queue = queue
    this.messages = messages
    this.consumedCount = messages.length
    this.#reporter = reporter
  }

  /**
   * Created lazily, because most listeners never use it and it costs more than the rest of the
   * call.
   */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#reason !== null) this.#controller.abort(this.#reason)
    return this.#controller.signal
  }

  /** Fires the signal, because the result will be ignored. */
  abort(): void {
    this.#aborted = true
    this.#fire(
      new ClientError('ABORTED', 'the message, queue or key was released, and is delivered again')
    )
  }

  /**
   * Fires the signal with `reason`, and ends the call as if the listener had thrown `thrown`. Its
   * slot is free from then on, even if the listener continues.
   */
  interrupt(reason: Error, thrown: unknown = reason): void {
    this.#reject(thrown)
    this.#fire(reason)
  }

  /** Settles like the listener's result, unless the call is interrupted first. */
  until(result: Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#reject = reject
      result.then(resolve, reject)
    })
  }

  #fire(reason: Error): void {
    this.#reason ??= reason
    this.#controller?.abort(this.#reason)
  }

  progress(value: unknown): void {
    this.#reporter.progress(this, value)
  }

  /** Whether the result will be ignored. */
  get isAborted(): boolean {
    return this.#aborted
  }

  get isConsumed(): boolean {
    return this.verdict === 'done' || this.verdict === 'hold'
  }

  /** Whether the messages should be dead-lettered. */
  get isDead(): boolean {
    return this.verdict === 'later' && this.delayLevel < 0
  }

  failed(error: unknown): void {
    this.failure = failureOf(causeOf(error))
    this.verdict = error instanceof HandledFailure ? 'done' : 'later'
    if (isPermanentFailure(error)) this.delayLevel = DEAD_LETTER_LEVEL
    if (!(error instanceof RetryLater)) return
    this.retryAfterMs = error.afterMs
    this.suspendMs = error.afterMs ?? this.suspendMs
  }
}

/** Returns the application's own error, if it was wrapped. */
export function causeOf(error: unknown): unknown {
  const isWrapped = error instanceof HandledFailure || error instanceof RetryLater
  return isWrapped ? (error.cause ?? error) : error
}
