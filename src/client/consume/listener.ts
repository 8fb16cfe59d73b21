import type { MessageQueue } from '../cluster/queue.ts'
import type { ReceivedMessage } from '../message/received.ts'

/**
 * Result of a listener. `done`, or no value: the messages were consumed. `later`: redeliver them. A
 * concurrent consumer receives them from the broker again after a delay; an orderly one retries
 * after a pause that blocks the queue. An exception counts as `later`; `RetryLater` and
 * `DeadLetter` give more control.
 *
 * Two more verdicts apply to consumers that order by queue, and are otherwise treated as `later`.
 * `hold` continues without committing, until a later `done` commits these messages too. If the
 * queue moves to another member first, they are redelivered. At most `queueMessagesMax` messages of
 * a queue can be held. `rollback` redelivers these and all held messages after a pause.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: most listeners return nothing
export type ConsumeVerdict = 'done' | 'later' | 'hold' | 'rollback' | void

/**
 * Result of an async function that should return one of a few string literals. If such a function
 * returns only one literal, TypeScript widens it to `string` and would reject it. Invalid strings
 * are reported at run time instead.
 */
export type Promised<Literal> = Promise<Literal | (string & {})>

/**
 * The lease of a message, as its step sees it.
 *
 * @internal
 */
export interface StepLease {
  readonly handle: string
  /** Called before the step is sent. */
  completing(): void
  /** Called when that request has ended. `isAcknowledged` is whether it has ended the lease. */
  completed(isAcknowledged: boolean): void
}

/** Describes a listener call, and accepts details of its result. */
export interface ConsumeContext {
  /**
   * Whether the call has ended. After an interruption, its listener may still run.
   *
   * @internal
   */
  readonly hasEnded: boolean
  /**
   * Whether the message's step is being stored, or is stored. It is then too late to abort it.
   *
   * @internal
   */
  isCompleting: boolean
  /**
   * The lease that a step may end in its own entry; null if the message has none.
   *
   * @internal
   */
  readonly lease: StepLease | null
  readonly queue: MessageQueue
  /**
   * Fires when the result will be ignored, because the queue moved to another member or `close`
   * waited longer than `closeTimeoutMs`; and after `consumeTimeoutMs`.
   */
  readonly signal: AbortSignal
  /**
   * For `later`, concurrent consumers only: 0 lets the broker decide (10 s, 30 s, 1 min …), 1 to 18
   * is a delay level, -1 makes the messages dead letters at once.
   */
  delayLevel: number
  /**
   * For `done`, concurrent consumers only: number of consumed messages from the start. The others
   * are delivered again.
   */
  consumedCount: number
  /**
   * For `later` and `rollback`, orderly consumers only: pause before the next attempt, 10 to 30000
   * ms.
   */
  suspendMs: number
  /**
   * Reports the progress on these messages to producers and the console: a percentage, or any JSON
   * value of up to 1000 characters. Does not block, and may be called often.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if the value is not JSON or is too long.
   */
  progress(value: unknown): void
}

/**
 * Called with at least one message, all of one queue and in its order. An exception or a rejected
 * promise counts as `later`.
 */
export type MessageListener = (
  messages: readonly ReceivedMessage[],
  context: ConsumeContext
) => ConsumeVerdict | Promised<ConsumeVerdict>
