import { Mutex } from '../../../platform/index.ts'
import { movedPartName } from '../../log/index.ts'
import type { FetchedChunk, MovedPart } from '../../types.ts'
import type { FileRangeReply } from '../../wire/index.ts'
import { CHUNK_BYTES, type ChunkHost, ChunkRequest } from './chunkRequest.ts'
import { REPAIR_ID, SALVAGE_ID } from './movedSender.ts'

/** A peer that responds to neither request is probably down, and another one may have the file. */
const ATTEMPTS = 2

/** Reads files of moved messages from peers, outside of a snapshot (R-S6). */
export class MovedFetcher {
  readonly #chunks: ChunkRequest
  readonly #mutex = new Mutex()
  #isStopped = false

  constructor(host: ChunkHost) {
    this.#chunks = new ChunkRequest(host)
  }

  /** See `RaftNode.fetchMoved`. */
  fetch(source: string, part: Omit<MovedPart, 'crc'>): Promise<FetchedChunk> {
    const range = {
      snapshotId: part.mayBeDamaged ? SALVAGE_ID : REPAIR_ID,
      name: movedPartName(part.name),
      offset: part.offset,
      length: Math.min(part.length, CHUNK_BYTES)
    }
    return this.#mutex.run(() =>
      this.#isStopped ? 'noReply' : this.#chunks.fetch({ source }, range, ATTEMPTS)
    )
  }

  reply(source: string, reply: FileRangeReply, payload: Buffer): void {
    this.#chunks.reply(source, reply, payload)
  }

  stop(): void {
    this.#isStopped = true
    this.#chunks.cancel()
  }
}
