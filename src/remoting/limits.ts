import { clientConnectionsMax, type Platform } from '../platform/index.ts'

/**
 * Limits of one connection, and of all connections of a server or client.
 */
export interface RemotingLimits {
  /** Largest frame with its length word, in both directions. */
  frameBytesMax: number
  /**
   * Longest header that is read. The longest real one is that of a send, whose 32 767 bytes of
   * properties may take six times as many in JSON.
   */
  headerBytesMax: number
  /**
   * Maximum number of connections. A server rejects further ones; a client closes the one that was
   * idle longest.
   */
  connectionsMax: number
  /** Number of connections without an account above which the oldest ones are closed. */
  anonymousMax: number
  /**
   * Time within which a connection must authenticate, ms; infinite if clients need none.
   * Accurate to a second.
   */
  anonymousMs: number
  /** Time after which a connection without traffic is closed, ms. Accurate to a second. */
  idleMs: number
  /** Waiting output above which a connection is not read until all of it was written. */
  outputPauseBytes: number
  /**
   * Buffered output above which a connection is dropped. Above half of it, outgoing requests are
   * rejected.
   */
  outputMaxBytes: number
  /**
   * Time after which a connection that reads none of its pending output is dropped, ms. Accurate to
   * a second.
   */
  outputStallMs: number
  /**
   * Waiting output of all connections above which those with any are not read. The one with the
   * most is dropped if it stalls, or at twice this limit.
   */
  outputTotalMaxBytes: number
  /** Bytes of incomplete frames on all connections; see `InputBudget`. Fixed at the start. */
  inputTotalMaxBytes: number
  /** Requests of a connection with pending handler promises, above which it is not read. */
  handlingMax: number
  /** Maximum pending outgoing requests per connection. */
  invocationsMax: number
}

const MIB = 1_048_576

export const serverLimits: RemotingLimits = {
  frameBytesMax: 16 * MIB,
  headerBytesMax: MIB,
  connectionsMax: 20_000,
  anonymousMax: Number.POSITIVE_INFINITY,
  anonymousMs: Number.POSITIVE_INFINITY,
  idleMs: 120_000,
  outputPauseBytes: MIB,
  outputMaxBytes: 32 * MIB,
  outputStallMs: 30_000,
  outputTotalMaxBytes: 256 * MIB,
  inputTotalMaxBytes: 256 * MIB,
  handlingMax: 4_096,
  invocationsMax: 256
}

export const clientLimits: RemotingLimits = {
  ...serverLimits,
  headerBytesMax: serverLimits.frameBytesMax,
  connectionsMax: 1_024,
  invocationsMax: 65_535
}

/** Rough cost of a connection here and in the kernel, without its input and output. */
export const CONNECTION_BYTES = 20 * 1024

/**
 * Returns `serverLimits` reduced to fit into the server's memory budget. Clients get no
 * descriptors or memory that the server itself needs.
 */
export function serverLimitsOn(
  platform: Pick<Platform, 'host' | 'memory'>
): Pick<RemotingLimits, 'connectionsMax' | 'outputTotalMaxBytes' | 'inputTotalMaxBytes'> {
  const { connections, input, output } = platform.memory.shares
  const { connectionsMax, outputTotalMaxBytes } = serverLimits
  return {
    connectionsMax: Math.min(
      connectionsMax,
      clientConnectionsMax(platform.host),
      Math.floor(connections.limitBytes / CONNECTION_BYTES)
    ),
    outputTotalMaxBytes: Math.min(outputTotalMaxBytes, output.limitBytes),
    inputTotalMaxBytes: inputLimit(input.limitBytes)
  }
}

/** Returns `inputTotalMaxBytes` for this much memory. The largest frame always fits. */
export function inputLimit(bytes: number): number {
  return Math.min(serverLimits.inputTotalMaxBytes, Math.max(bytes, serverLimits.frameBytesMax))
}
