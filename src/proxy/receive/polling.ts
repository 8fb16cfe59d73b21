import type { Call } from '../call.ts'
import type { ReceiveRequest } from '../handlers.ts'
import { CallRejection } from '../status.ts'
import { msOf } from '../times.ts'
import { Code } from '../wire/index.ts'

/** Bounds of the polling time (`ProxyConfig`), ms. */
const POLLING_MIN_MS = 5_000
const POLLING_MAX_MS = 20_000
const INVISIBLE_MIN_MS = 10_000
export const INVISIBLE_MAX_MS = 43_200_000
/**
 * Initial invisible time of automatically renewed messages, ms: short, so that they are delivered
 * again soon if this process dies.
 */
export const RENEWED_INVISIBLE_MS = 60_000
/** Margin for the response before the client times out, ms. */
const RESPONSE_MARGIN_MS = 100
/** First client version that knows ILLEGAL_POLLING_TIME. */
const KNOWS_POLLING_TIME = '5.0.3'

/**
 * Returns the time that a call may wait for messages, ms. Throws a CallRejection if its deadline is
 * too near.
 */
export function pollingMs(
  request: ReceiveRequest,
  call: Call,
  requestTimeoutMs: number,
  nowMs: number
): number {
  const remainingMs = call.deadlineMs - nowMs
  const requestedMs = msOf(request.longPollingTimeout, remainingMs - requestTimeoutMs / 2)
  const boundedMs = Math.min(POLLING_MAX_MS, Math.max(POLLING_MIN_MS, requestedMs))
  if (boundedMs <= remainingMs - RESPONSE_MARGIN_MS) return boundedMs
  if (remainingMs >= POLLING_MIN_MS) return remainingMs - RESPONSE_MARGIN_MS
  throw new CallRejection(
    call.version < KNOWS_POLLING_TIME ? Code.BAD_REQUEST : Code.ILLEGAL_POLLING_TIME,
    'The deadline time remaining is not enough for polling, please check network condition'
  )
}

/** Returns the invisible time of received messages, ms. */
export function invisibleMsOf({ autoRenew, invisibleDuration }: ReceiveRequest): number {
  if (autoRenew) return RENEWED_INVISIBLE_MS
  return checkInvisible(msOf(invisibleDuration, 0), INVISIBLE_MIN_MS)
}

/**
 * Throws ILLEGAL_INVISIBLE_TIME for a value out of range. Tests of clients check the first words of
 * the texts.
 */
export function checkInvisible(ms: number, minMs: number): number {
  if (ms < minMs)
    throw new CallRejection(
      Code.ILLEGAL_INVISIBLE_TIME,
      `the invisibleTime is too small. min is ${minMs}`
    )
  if (ms > INVISIBLE_MAX_MS)
    throw new CallRejection(
      Code.ILLEGAL_INVISIBLE_TIME,
      `the invisibleTime is too large. max is ${INVISIBLE_MAX_MS}`
    )
  return ms
}
