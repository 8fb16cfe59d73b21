/**
 * Reads sorted segments by log position. Only a read that misses the cache needs a page of rows;
 * after it, the read-ahead follows the queue.
 */
import { bytesAt, type Directory, REST_KEY } from '../../store/parts.ts'
import { DOWNLOADS_MAX, type Purpose } from '../downloads.ts'
import { FIRST_RUN_BYTES, PULL_MESSAGES, QueueReadAhead } from './queueReadAhead.ts'
import { numbers, type SortedHost, SortedObjects } from './sortedObjects.ts'

/** A message has two pieces at most. A forged size must not download a whole window. */
const LOOKUP_PIECES_MAX = 16

export class SortedReader {
  readonly objects: SortedObjects
  readonly #host: SortedHost
  readonly #ahead: QueueReadAhead
  /** Reads of consumers that wait for the bucket, by position. */
  readonly #misses = new Set<number>()

  constructor(host: SortedHost) {
    this.#host = host
    this.objects = new SortedObjects(host)
    this.#ahead = new QueueReadAhead(host, this.objects)
  }

  /** Returns null unless the bytes are cached, and begin with a message. */
  peek(position: number, length: number): Buffer | null {
    const pieces: Buffer[] = []
    for (let done = 0; done < length; done += pieces.at(-1)!.length) {
      const piece = this.#cached(position + done, length - done)
      if (piece === null) return null
      pieces.push(piece)
    }
    return joined(pieces)
  }

  async read(position: number, length: number, purpose: Purpose): Promise<Buffer> {
    const pieces: Buffer[] = []
    for (let done = 0; done < length; done += pieces.at(-1)!.length) {
      if (purpose === 'lookUp' && pieces.length === LOOKUP_PIECES_MAX)
        throw new Error(`tiered storage has no message of ${length} bytes at ${position}`)
      const [at, left] = [position + done, length - done]
      if (purpose === 'consume') this.#misses.add(at)
      try {
        pieces.push(this.#cached(at, left, purpose) ?? (await this.#fetch(at, left, purpose)))
      } finally {
        this.#misses.delete(at)
      }
    }
    return joined(pieces)
  }

  /** Fetches the first few of the messages at these positions. */
  async prefetch(positions: readonly number[], purpose: Purpose): Promise<void> {
    const { downloads } = this.#host
    // This starts the read-ahead, which may bring the missing messages without a page of rows.
    const isMissing = (at: number): boolean => this.#cached(at, 1, purpose) === null
    const first = positions.find(isMissing)
    if (first === undefined || !downloads.hasCapacity) return
    let candidates = positions
    if (purpose === 'consume') {
      // The first message brings the others, unless they are those of a light queue or a rare tag.
      await this.read(first, 1, purpose)
      const window = this.objects.windowAt(first)
      await this.#awaitReadAhead(positions.findLast(at => at >= first && at < window.end) ?? first)
      candidates = positions.filter(at => at > first && at < window.end && isMissing(at))
    }
    if (!downloads.hasCapacity) return
    await Promise.all(candidates.slice(0, DOWNLOADS_MAX / 2).map(at => this.read(at, 1, purpose)))
  }

  /** Returns up to `length` bytes. Without a purpose, that of the block's download applies. */
  #cached(position: number, length: number, purpose?: Purpose): Buffer | null {
    const slice = this.objects.messages.find(position)
    if (slice === undefined) return null
    if ((purpose ?? slice.block.purpose) === 'consume') this.#ahead.consumed(slice)
    return bytesAt(slice, position, length)
  }

  /** Resolves to at least one byte, and at most `length`. */
  async #fetch(position: number, length: number, purpose: Purpose): Promise<Buffer> {
    const { objects } = this
    if (purpose === 'consume') {
      await this.#awaitReadAhead(position)
      const cached = this.#cached(position, length, purpose)
      if (cached !== null) return cached
    }
    const directory = await objects.directoryAt(position, purpose)
    const row = directory.locate(position, await objects.pageAt(directory, position, purpose))
    const size = Math.min(length, row.length)
    const from = directory.blockAt(row.sortedAt)
    const needed = directory.blockAt(row.sortedAt + size - 1) + 1
    const [first, until] = purpose === 'consume' ? this.#blocksAround(directory, row) : [from, from]
    const blocks = objects.load(directory, numbers(first, Math.max(needed, until)), purpose)
    const bytes = joined(await Promise.all(blocks.slice(from - first, needed - first)))
    const slice = objects.messages.find(position)
    if (slice !== undefined && purpose === 'consume') this.#ahead.consumed(slice)
    return bytes.subarray(row.sortedAt - directory.startOf(from)).subarray(0, size)
  }

  /** Returns the blocks that a consumer requests with those of a message. */
  #blocksAround(
    directory: Directory,
    { sortedAt, length }: ReturnType<Directory['locate']>
  ): [from: number, until: number] {
    const block = directory.blockAt(sortedAt)
    const key = directory.keyOf(block)
    if (key === REST_KEY || this.objects.has(directory, block)) return [block, block]
    const share = this.#ahead.shareBytes(this.#misses.size)
    const bytes = Math.min(FIRST_RUN_BYTES, Math.max(PULL_MESSAGES * length, share))
    // A service starts with all its queues at once. A topic's last block may begin the next topic.
    const topic = directory.blocksOfTopic(key)
    if (this.#misses.size > 1 && block + 1 < topic[1] && directory.sizeOf(...topic) <= bytes)
      return topic
    const last = directory.blockAt(sortedAt + bytes - 1)
    return [block, Math.min(last + 1, directory.blocksOf(key)[1])]
  }

  /** Resolves when the read-ahead in flight has brought the message, has ended, or is overdue. */
  #awaitReadAhead(position: number): Promise<unknown> {
    const isCached = (): boolean => this.objects.messages.find(position) !== undefined
    return this.#ahead.pending.wait(this.objects.windowAt(position).first, isCached)
  }
}

function joined(pieces: readonly Buffer[]): Buffer {
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces)
}
