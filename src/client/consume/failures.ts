import { ClientError } from '../errors.ts'

/**
 * Thrown by a listener: deliver the message again, `afterMs` from now. Without a time the waits
 * grow from delivery to delivery: 10 s, 30 s, 1 min … Counts as a delivery, as every failure does.
 * The `cause` is logged, and is the reason of the dead letter if there is no further delivery.
 */
export class RetryLater extends Error {
  override readonly name = 'RetryLater'
  /** ms; null if the broker decides. */
  readonly afterMs: number | null

  constructor({ afterMs, cause }: { afterMs?: number; cause?: unknown } = {}) {
    super(afterMs === undefined ? 'try again later' : `try again in ${afterMs} ms`, { cause })
    this.afterMs = afterMs ?? null
  }
}

/** Thrown by a listener: never deliver the message again, but keep it with the dead letters. */
export class DeadLetter extends Error {
  override readonly name = 'DeadLetter'

  /** The reason is stored with the message. */
  constructor(reason: string, { cause }: { cause?: unknown } = {}) {
    super(reason, { cause })
  }
}

/**
 * The failure of a listener that needs no other delivery: whoever waited for the result knows it.
 */
export class SettledFailure extends Error {
  override readonly name = 'SettledFailure'

  constructor(cause: unknown) {
    super('the asker was told', { cause })
  }
}

/** Whether another delivery cannot help: the listener says so, or the message cannot be read. */
export function isHopeless(error: unknown): error is Error {
  return (
    error instanceof DeadLetter ||
    (error instanceof ClientError && error.code === 'INVALID_MESSAGE')
  )
}
