import { boundedFailure, type Failure } from '../../protocol/index.ts'
import { asError, ClientError } from '../errors.ts'

/** Errors in a chain of causes whose stacks are kept. */
const CAUSES_MAX = 4
/**
 * Maximum length of an error's message within its stack. A longer one would crowd out the frames.
 */
const MESSAGE_LENGTH_MAX = 200

/**
 * Thrown by a listener to have the message redelivered `afterMs` from now. Without a delay, the
 * backoff grows with each delivery: 10 s, 30 s, 1 min … Like every failure, it counts as a delivery
 * attempt. The `cause` is logged, and stored as the reason with the retry or dead letter. Only the
 * cause has a stack.
 *
 * @example
 * ```ts
 * if (response.status === 429) throw new RetryLater({ afterMs: 30_000 })
 * ```
 */
export class RetryLater extends Error {
  override readonly name = 'RetryLater'
  /** The delay in ms, or null if the broker decides. */
  readonly afterMs: number | null

  constructor({ afterMs, cause }: { afterMs?: number; cause?: unknown } = {}) {
    // Capturing and formatting a stack would cost as much as the retry itself.
    const { stackTraceLimit } = Error
    const text = afterMs === undefined ? 'try again later' : `try again in ${afterMs} ms`
    Reflect.set(Error, 'stackTraceLimit', 0)
    super(text, { cause })
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
    this.afterMs = afterMs ?? null
  }
}

/**
 * Thrown by a listener to dead-letter the message without further retries.
 *
 * @example
 * ```ts
 * if (customer === null) throw new DeadLetter('no such customer')
 * ```
 */
export class DeadLetter extends Error {
  override readonly name = 'DeadLetter'

  /** The reason is stored with the message. */
  constructor(reason: string, { cause }: { cause?: unknown } = {}) {
    super(reason, { cause })
  }
}

/**
 * A listener failure that needs no redelivery, because its requester was notified or its message
 * completed.
 */
export class HandledFailure extends Error {
  override readonly name = 'SettledFailure'

  constructor(cause: unknown) {
    super('the message needs no redelivery', { cause })
  }
}

/**
 * Whether redelivery is pointless: the listener threw `DeadLetter`, or the message cannot be
 * decoded.
 */
export function isPermanentFailure(error: unknown): error is Error {
  return (
    error instanceof DeadLetter ||
    (error instanceof ClientError && error.code === 'INVALID_MESSAGE')
  )
}

/** Returns the text of what a listener threw, and its stack with those of its causes. */
export function failureOf(thrown: unknown): Failure {
  if (thrown instanceof RetryLater) return boundedFailure(thrown.message)
  const stacks: string[] = []
  // Avoid `instanceof`, because test runners have their own Error classes.
  let error = thrown as Partial<Error> | null | undefined
  const reason = typeof error?.message === 'string' ? error.message : asError(thrown).message
  while (typeof error?.stack === 'string' && stacks.length < CAUSES_MAX) {
    const message = String(error.message)
    stacks.push(error.stack.replace(message, () => message.slice(0, MESSAGE_LENGTH_MAX)))
    error = error.cause as typeof error
  }
  return boundedFailure(
    reason || String(thrown) || 'without a reason',
    stacks.join('\nCaused by: ')
  )
}
