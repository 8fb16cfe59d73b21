import { crc32 } from 'node:zlib'
import type { Clock, Logger, Timer } from '../../../platform/index.ts'
import type { FetchedChunk } from '../../types.ts'
import type { FileRange, FileRangeReply } from '../../wire/index.ts'

/** Size of a request, and the part of a copy that is in memory. */
export const CHUNK_BYTES = 1024 * 1024
/**
 * A chunk is requested again after this time, or twice as long as the last one took, because the
 * connection may have been lost. On a thin link, each early repetition would delay the next chunk.
 */
const TIMEOUT_MIN_MS = 3000
/** The timeout doubles with each repetition, up to this. */
const TIMEOUT_MAX_MS = 24_000

export interface ChunkHost {
  readonly clock: Clock
  readonly logger: Logger
  /** Requests a chunk from the source. The request may be lost. */
  requestChunk(source: string, range: FileRange): void
}

interface Pending {
  /** Read for each request, because another member may take over a snapshot. */
  readonly from: { readonly source: string }
  readonly range: FileRange
  resolve(chunk: FetchedChunk): void
  readonly requestedMs: number
  timer: Timer | null
}

/** Requests one chunk of a peer's file at a time, and repeats the request until it arrives. */
export class ChunkRequest {
  readonly #host: ChunkHost
  #pending: Pending | null = null
  /** The last request that was given up. */
  #abandoned: Pending | null = null
  #lastChunkMs = 0

  constructor(host: ChunkHost) {
    this.#host = host
  }

  /**
   * Resolves to at least one byte of the range. Resolves to `noReply` after `cancel`, or after
   * `attempts` requests in vain.
   */
  fetch(
    from: Pending['from'],
    range: FileRange,
    attempts = Number.POSITIVE_INFINITY
  ): Promise<FetchedChunk> {
    const { clock } = this.#host
    return new Promise(resolve => {
      const pending: Pending = {
        from,
        range,
        resolve,
        requestedMs: clock.monotonicMs(),
        timer: null
      }
      const request = (timeoutMs: number, left: number): void => {
        const waitMs = Math.min(timeoutMs, TIMEOUT_MAX_MS)
        const timedOut = (): void => (left > 1 ? request(2 * waitMs, left - 1) : this.cancel())
        pending.timer = clock.after(waitMs, timedOut)
        this.#host.requestChunk(from.source, range)
      }
      this.#pending = pending
      request(Math.max(TIMEOUT_MIN_MS, 2 * this.#lastChunkMs), attempts)
    })
  }

  /** Accepts a chunk, or drops it if it is not awaited. */
  reply(source: string, reply: FileRangeReply, payload: Buffer): void {
    const pending = this.#pending
    if (pending === null || !isReplyTo(pending, source, reply)) {
      // On a link that is too thin for the first timeouts, every fetch would be given up.
      if (this.#abandoned !== null && isReplyTo(this.#abandoned, source, reply))
        this.#lastChunkMs = this.#host.clock.monotonicMs() - this.#abandoned.requestedMs
      return
    }
    const { snapshotId, name, offset, length } = pending.range
    if (reply.gone) {
      this.#resolve('gone')
      return
    }
    if (payload.length === 0 || payload.length > length || crc32(payload) !== reply.crc) {
      const { logger } = this.#host
      const fields = { snapshotId, file: name, offset }
      logger.warn('LMQ1054: Received a damaged chunk of a snapshot; requesting it again', fields)
      return
    }
    this.#lastChunkMs = this.#host.clock.monotonicMs() - pending.requestedMs
    this.#abandoned = null
    // The payload is a view of the socket's buffer.
    this.#resolve({ bytes: Buffer.from(payload), fileBytes: reply.fileBytes })
  }

  cancel(): void {
    this.#abandoned = this.#pending
    this.#resolve('noReply')
  }

  #resolve(chunk: FetchedChunk): void {
    const pending = this.#pending
    this.#pending = null
    pending?.timer?.cancel()
    pending?.resolve(chunk)
  }
}

function isReplyTo({ from, range }: Pending, source: string, reply: FileRangeReply): boolean {
  const { snapshotId, name, offset } = range
  const isOfRange =
    reply.snapshotId === snapshotId && reply.name === name && reply.offset === offset
  return isOfRange && source === from.source
}
