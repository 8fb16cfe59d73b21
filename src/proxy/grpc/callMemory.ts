import type { MemoryBudget, MemoryPool } from '../../platform/index.ts'

const MIB = 1024 * 1024

/** The pools of gRPC calls. The input of the remoting port is tracked in the same share. */
export const CallPool = {
  /** In `input`: large requests, from their length prefix until they are handled. */
  request: { headroom: 1 / 2, connectionBytesMax: Number.POSITIVE_INFINITY, countsTracked: true },
  /** In `input`: bytes within a stream's flow control window. A denial rejects the call. */
  window: { headroom: 0, connectionBytesMax: Number.POSITIVE_INFINITY, countsTracked: true },
  /** In `deliveries` and `output`: messages until their client has read them. */
  response: { headroom: 0, connectionBytesMax: 6 * MIB }
} as const satisfies Record<string, MemoryPool>

/** Returns the flow control window of a stream, bytes. About 200 fit into half of `input`. */
export function streamWindowBytes({ shares }: MemoryBudget): number {
  return Math.max(65_535, Math.min(MIB, Math.floor(shares.input.limitBytes / 400)))
}

/**
 * Returns the size limit of a request to send messages, bytes. With enough memory it is RocketMQ's:
 * 32 bodies of 4 MiB.
 */
export function sendBytesMax({ shares }: MemoryBudget, maxMessageSize: number): number {
  return Math.min(
    130 * MIB,
    Math.max(maxMessageSize + MIB, Math.floor(shares.input.limitBytes / 2))
  )
}
