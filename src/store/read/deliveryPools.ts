import type { MemoryPool } from '../../platform/index.ts'
import type { WholeLog } from './wholeLog.ts'

/** With one more message in each of three pools, this stays below a connection's output limit. */
const connectionBytesMax = 6 * 1024 * 1024

/** A slow link may keep what its connection has taken for minutes, so the first take little. */
const connectionWeight = 16

/** The pools of the share `deliveries`. A slower source leaves more memory to the others. */
export const DeliveryPool = {
  /** Responses with cached messages, until they are written. */
  cache: { headroom: 0, connectionBytesMax, connectionWeight },
  /** Responses with messages from the disk. */
  disk: { headroom: 1 / 4, connectionBytesMax, connectionWeight },
  /** Responses with messages from tiered storage. */
  bucket: { headroom: 1 / 2, connectionBytesMax },
  /** Messages that are stored again, until their commit. */
  append: { headroom: 1 / 4, connectionBytesMax: Number.POSITIVE_INFINITY },
  /** The same for keys, whose dispatcher a send-back may await while it holds memory. */
  deadLetter: { headroom: 1 / 4, connectionBytesMax: Number.POSITIVE_INFINITY },
  /** Reads of single messages. They wait only for the disk, so other pools may wait for them. */
  lookup: { headroom: 1 / 4, connectionBytesMax: Number.POSITIVE_INFINITY }
} as const satisfies Record<string, MemoryPool>

/** Size above which readers share a message instead of copying it, bytes. */
export const LARGE_MESSAGE_BYTES = 64 * 1024

/** Returns the pool for a read of uncached messages that begins at this position. */
export function poolAt(whole: WholeLog, position: number): MemoryPool {
  return whole.isRemote(position) ? DeliveryPool.bucket : DeliveryPool.disk
}
