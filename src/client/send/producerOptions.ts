import { resolveGroup } from '../cluster/namespace.ts'
import { badArgument } from '../errors.ts'
import { compressorOf } from '../message/compression.ts'
import { type ClientOptions, checkOptions, integer, positive } from '../options.ts'

const MIB = 1_048_576

/** Limits for batching concurrent sends into one request. */
export interface BatchingOptions {
  /** Maximum messages per request. Default 64. */
  messagesMax?: number
  /** Maximum bytes per request. Default 262144. */
  bytesMax?: number
  /**
   * Time that the first message waits for others, ms; 0 waits until the end of the event loop tick.
   * Default 0.
   */
  lingerMs?: number
}

/** Options of a producer. Invalid values are rejected with BAD_ARGUMENT. */
export interface ProducerOptions extends ClientOptions {
  /**
   * Producer group. Brokers check back with its members about unfinished transactions, and push
   * replies to them. Optional for `connect`.
   */
  producerGroup: string
  /** Time for one attempt, ms. Default 3000. */
  sendTimeoutMs?: number
  /**
   * Time for all attempts of a send, ms. While a broker group has no leader, or the leader cannot
   * be reached, the send is repeated with fresh routes. Default 10000.
   */
  retryWithinMs?: number
  /**
   * Further attempts after errors such as SYSTEM_ERROR that are unrelated to a leader change.
   * Default 2.
   */
  sendRetries?: number
  /**
   * Body size from which bodies are compressed. Infinity for never. Batches are never compressed.
   * Default 4096.
   */
  compressFromBytes?: number
  /**
   * Compression of bodies. Every client reads zlib; zstd needs consumers of 5.x, and Node.js 22.15
   * here. Default zlib.
   */
  compression?: 'zlib' | 'zstd'
  /** 0 to 9 for zlib, 1 to 22 for zstd. Default 5. */
  compressLevel?: number
  /**
   * Whether broker groups that were slow or failed are avoided for some seconds. Useful with
   * several groups. Default false.
   */
  sendLatencyFaultEnable?: boolean
  /** Largest body, bytes. Default 4 MiB, as for brokers. */
  messageBytesMax?: number
  /**
   * Maximum number of messages in flight; `whenFull` specifies what happens to further ones.
   * Default 10000.
   */
  inFlightMax?: number
  /** Maximum body bytes in flight. Default 256 MiB. */
  inFlightBytesMax?: number
  /**
   * Whether a send above these limits waits for capacity, or rejects with TOO_MANY_IN_FLIGHT.
   * Default reject.
   */
  whenFull?: 'reject' | 'wait'
  /** Batches concurrent messages of one topic into one request. Default false. */
  batching?: BatchingOptions | boolean
  /** Number of queues of a topic that this producer's first message creates. Default 4. */
  newTopicQueues?: number
}

export type ResolvedProducerOptions = Readonly<ReturnType<typeof resolveProducerOptions>>

export function resolveProducerOptions(options: ProducerOptions) {
  checkOptions(options)
  const plain: string | undefined = options.producerGroup
  if (plain === undefined) throw badArgument('the option producerGroup is missing: name the group')
  const group = resolveGroup({ ...options, group: plain })
  const batching = options.batching === true ? {} : options.batching
  const messageBytesMax = integer('messageBytesMax', options.messageBytesMax, 4 * MIB, 1)
  return {
    group,
    sendTimeoutMs: positive('sendTimeoutMs', options.sendTimeoutMs, 3_000),
    retryWithinMs: positive('retryWithinMs', options.retryWithinMs, 10_000),
    retries: integer('sendRetries', options.sendRetries, 2, 0),
    compressFromBytes: options.compressFromBytes ?? 4_096,
    compressor: compressorOf(options.compression ?? 'zlib', options.compressLevel ?? 5),
    sendLatencyFaultEnable: options.sendLatencyFaultEnable ?? false,
    messageBytesMax,
    inFlightMax: integer('inFlightMax', options.inFlightMax, 10_000, 1),
    inFlightBytesMax: integer('inFlightBytesMax', options.inFlightBytesMax, 256 * MIB, 1),
    waitsWhenFull: options.whenFull === 'wait',
    newTopicQueues: integer('newTopicQueues', options.newTopicQueues, 4, 1),
    batching:
      batching === undefined || batching === false
        ? null
        : {
            messagesMax: integer('batching.messagesMax', batching.messagesMax, 64, 1),
            bytesMax: Math.min(
              messageBytesMax,
              integer('batching.bytesMax', batching.bytesMax, 262_144, 1)
            ),
            lingerMs: integer('batching.lingerMs', batching.lingerMs, 0, 0)
          }
  }
}
