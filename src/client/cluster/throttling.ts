import { backoffMs, type Platform, pause } from '../../platform/index.ts'
import { ResponseCode } from '../../protocol/index.ts'
import { isRejection } from '../errors.ts'

/** Brokers name the quota only in their remark. */
const RATE_QUOTA = /has reached its quota \w+PerSecond=/
/** The first pause and the longest, ms. A broker accepts requests a second before their time. */
const PAUSE_MS = { first: 100, longest: 1_000 }
/** Time that the last attempt needs for its response, which a quota may delay, ms. */
const RESPONSE_MS = 2_200

/** Returns whether a request was rejected only because its account is ahead of a rate quota. */
export function isThrottled(error: unknown): boolean {
  return isRejection(error, ResponseCode.FLOW_CONTROL) && RATE_QUOTA.test(error.message)
}

/**
 * Pauses after the throttled attempt with this number, from 0. Resolves to false at once if another
 * attempt could be stored and still time out at the monotonic `deadlineMs`.
 */
export async function pauseForQuota(
  { clock, random }: Platform,
  attempt: number,
  deadlineMs: number
): Promise<boolean> {
  const longestMs = backoffMs(attempt, PAUSE_MS.first, PAUSE_MS.longest)
  // Without jitter, the requests of a burst would be rejected together again.
  const pauseMs = longestMs - random.below(longestMs / 2)
  if (clock.monotonicMs() + pauseMs + RESPONSE_MS > deadlineMs) return false
  await pause(clock, pauseMs)
  return true
}
