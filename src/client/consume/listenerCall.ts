import { Link } from '../../platform/index.ts'
import { type Failure, RETRY_PREFIX } from '../../protocol/index.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { ClientError } from '../errors.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { traceHandle } from '../trace/telemetry.ts'
import { TraceOutcome } from '../trace/traceRecords.ts'
import { failureOf, HandledFailure, isPermanentFailure, RetryLater } from './failures.ts'
import { type ConsumerGroup, statsOf } from './group.ts'
import type { ConsumeContext } from './listener.ts'
import type { ProcessQueue } from './processQueue.ts'
import type { Reporter } from './reporter.ts'

export const SUSPEND_DEFAULT_MS = 1_000
const DEAD_LETTER_LEVEL = -1

type Verdict = 'done' | 'later' | 'hold' | 'rollback'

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
    this.failure = failureOf(reasonOf(error))
    this.verdict = error instanceof HandledFailure ? 'done' : 'later'
    if (isPermanentFailure(error)) this.delayLevel = DEAD_LETTER_LEVEL
    if (!(error instanceof RetryLater)) return
    this.retryAfterMs = error.afterMs
    this.suspendMs = error.afterMs ?? this.suspendMs
  }
}

/**
 * Calls the user's listener. Never rejects; an exception becomes `later`. `process` is null for a
 * message that an operator chose. `isOrdered` is whether later messages wait for these.
 */
export async function callListener(
  group: ConsumerGroup,
  process: Pick<ProcessQueue, 'queue' | 'calls'> | null,
  messages: readonly ReceivedMessage[],
  isOrdered: boolean
): Promise<ListenerCall> {
  const { clock } = group.instance.platform
  const { namespace } = group.instance
  const plain = namespace.plainMessages(messages)
  const queue = process?.queue ?? messages[0]!.queue
  const call = new ListenerCall(namespace.plainQueue(queue), messages, group.reporter)
  const traced = group.tracer?.consuming(plain) ?? null
  const startedMs = clock.monotonicMs()
  const { consumeTimeoutMs, orderedTimeoutMs, clustering } = group.options
  const timeoutMs = isOrdered || !clustering ? orderedTimeoutMs : consumeTimeoutMs
  process?.calls.add(call)
  group.calls.add(call, startedMs + timeoutMs)
  try {
    const trace = {
      group: namespace.plain(group.options.group),
      topic: plain[0]!.topic,
      messages: plain
    }
    const returned = await traceHandle(trace, () => call.until(group.listener.call(plain, call)))
    call.verdict = verdictOf(returned, group.options.orderly)
  } catch (error) {
    call.failed(error)
    const cause = reasonOf(error)
    if (!(cause instanceof RetryLater) && (cause !== error || !isPermanentFailure(cause))) {
      group.instance.report('LMQ5009: The message listener failed', cause, {
        group: group.options.group,
        topic: messages[0]?.topic,
        messageId: messages[0]?.messageId
      })
    }
  }
  process?.calls.delete(call)
  group.calls.delete(call)
  call.hasEnded = true
  group.reporter.ended(call)
  const durationMs = clock.monotonicMs() - startedMs
  call.durationMs = durationMs
  const consumed = call.isConsumed
  if (traced !== null) {
    const late = durationMs >= consumeTimeoutMs
    const failed = call.failure === null ? TraceOutcome.failed : TraceOutcome.exception
    const outcome = late ? TraceOutcome.timeout : failed
    group.tracer?.consumed(traced, consumed, consumed ? TraceOutcome.success : outcome)
  }
  const ok = consumed ? Math.min(call.consumedCount, messages.length) : 0
  const topic = messages[0]?.topic ?? queue.topic
  statsOf(group, topic.startsWith(RETRY_PREFIX) ? queue.topic : topic).consumed(
    ok,
    messages.length - ok,
    durationMs
  )
  return call
}

/** Returns the application's own error, if it was wrapped. */
function reasonOf(error: unknown): unknown {
  const isWrapped = error instanceof HandledFailure || error instanceof RetryLater
  return isWrapped ? (error.cause ?? error) : error
}

/**
 * Throws for a string that is not a verdict, because treating it as `done` might lose a message.
 */
function verdictOf(returned: unknown, orderly: boolean): Verdict {
  if (returned === 'later' || returned === 'hold' || returned === 'rollback')
    return orderly ? returned : 'later'
  if (typeof returned !== 'string' || returned === 'done') return 'done'
  throw new TypeError(
    `the listener returned "${returned}": return nothing, or 'done', 'later', 'hold' or 'rollback'`
  )
}
