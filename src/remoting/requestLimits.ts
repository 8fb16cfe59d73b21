/** Checks an outgoing request against the limits of its connection. */
import { RemotingError } from './errors.ts'
import type { RemotingLimits } from './limits.ts'
import type { Connection } from './types.ts'

/** Returns null if a connection with `pending` requests can take another. */
export function overloadError(
  { remoteAddress, bufferedBytes }: Connection,
  pending: number,
  { invocationsMax, outputMaxBytes }: RemotingLimits
): RemotingError | null {
  if (pending >= invocationsMax) {
    return new RemotingError(
      'LMQ_TOO_MANY_REQUESTS',
      `${invocationsMax} requests to ${remoteAddress} are pending: try again later`
    )
  }
  if (bufferedBytes <= outputMaxBytes / 2) return null
  return new RemotingError(
    'LMQ_TOO_MANY_REQUESTS',
    `${bufferedBytes} bytes to ${remoteAddress} are not sent yet: try again later`
  )
}

/** Returns null if the encoded request fits into a frame. */
export function sizeError(
  parts: readonly Buffer[],
  { frameBytesMax }: RemotingLimits
): RemotingError | null {
  const bytes = lengthOf(parts)
  if (bytes <= frameBytesMax) return null
  return new RemotingError(
    'LMQ_FRAME_TOO_LARGE',
    `the request has ${bytes} bytes, limit ${frameBytesMax}`
  )
}

export function lengthOf(parts: readonly Buffer[]): number {
  let bytes = 0
  for (const part of parts) bytes += part.length
  return bytes
}
