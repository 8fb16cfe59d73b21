import { backoffMs } from '../../platform/index.ts'
import { isPermanentFailure, RetryLater } from '../consume/failures.ts'
import { badArgument } from '../errors.ts'

/** Default limit of an exponential backoff, ms. */
const MAX_DELAY_MS = 86_400_000

/** A retry delay that is fixed, or doubles with each attempt. */
export interface BackoffOptions {
  readonly type: 'fixed' | 'exponential'
  /** Delay of the first retry, ms. */
  readonly delayMs: number
  /** Limit of an exponential delay, ms. Default one day. */
  readonly maxDelayMs?: number
  /** Share of the delay that is randomly subtracted, 0 to 1. Default 0. */
  readonly jitter?: number
}

/**
 * The delay before a retry: fixed ms, options, or a function that returns ms. `attempt` is the
 * number of the delivery that failed, from 1.
 */
export type Backoff = number | BackoffOptions | ((attempt: number, error: unknown) => number)

/** Returns what to throw instead of a handler's error. */
export type RetryPolicy = (attempt: number, error: unknown) => unknown

/** `random` returns 0 to 1. Throws BAD_ARGUMENT for an invalid backoff. */
export function retryPolicyOf(backoff: Backoff, random: () => number): RetryPolicy {
  const delayOf = typeof backoff === 'function' ? backoff : delayFunctionOf(backoff, random)
  return (attempt, error) => {
    const isRetry = error instanceof RetryLater
    if (isPermanentFailure(error) || (isRetry && error.afterMs !== null)) return error
    const cause = isRetry ? (error.cause ?? error) : error
    const afterMs = delayOf(attempt, cause)
    if (isDelay(afterMs)) return new RetryLater({ afterMs, cause })
    return new TypeError(`backoff returned ${afterMs} instead of a delay in ms`, { cause })
  }
}

function delayFunctionOf(
  backoff: number | BackoffOptions,
  random: () => number
): (attempt: number) => number {
  const options = typeof backoff === 'number' ? { type: 'fixed', delayMs: backoff } : backoff
  const {
    type,
    delayMs,
    maxDelayMs = MAX_DELAY_MS,
    jitter = 0,
    ...others
  } = { ...options } as BackoffOptions
  const isValid =
    (type === 'fixed' || type === 'exponential') &&
    [delayMs, maxDelayMs, jitter].every(isDelay) &&
    jitter <= 1 &&
    Object.keys(others).length === 0
  if (!isValid)
    throw badArgument(
      "backoff must be ms, a function, or { type: 'fixed' | 'exponential', delayMs, maxDelayMs, jitter } with a jitter from 0 to 1"
    )
  return attempt => {
    const fullMs = type === 'fixed' ? delayMs : backoffMs(attempt - 1, delayMs, maxDelayMs)
    return Math.ceil(fullMs * (1 - jitter * random()))
  }
}

function isDelay(ms: number): boolean {
  return Number.isFinite(ms) && ms >= 0
}
