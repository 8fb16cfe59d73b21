import type { MessageQueue } from '../cluster/queue.ts'
import type { ReceivedMessage } from '../message/received.ts'

/**
 * Result of a listener. `done`, or nothing: consumed. `later`: deliver again; a concurrent consumer
 * gets the messages back from the broker after a delay, an orderly one after a pause while the
 * queue waits. An exception counts as `later`; `RetryLater` and `DeadLetter` say more.
 *
 * Consumers that order by queue only, else treated as `later`: `hold` continues without
 * committing, until a later `done` commits these messages too; if the queue moves to another member
 * before, they are delivered again. At most `queueMessagesMax` messages of a queue can be held.
 * `rollback` delivers these and all held messages again after a pause.
 */
// biome-ignore lint/suspicious/noConfusingVoidType: most listeners return nothing
export type ConsumeVerdict = 'done' | 'later' | 'hold' | 'rollback' | void

/**
 * Result of an async function that should return one of a few words. TypeScript takes the only word
 * that such a function returns for any text, and would reject it; another word is reported when it
 * comes.
 */
export type Promised<Word> = Promise<Word | (string & {})>

/** Describes a listener call, and takes details of its result. */
export interface ConsumeContext {
  readonly queue: MessageQueue
  /**
   * Fires when the result no longer counts, because the queue moved to another member, or `close`
   * waited for longer than `closeTimeoutMs`.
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
   * Tells senders and the console how far the work on these messages is: a percentage, or any JSON
   * of up to 1000 characters, else it throws BAD_ARGUMENT. Does not wait, and may be called often.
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
