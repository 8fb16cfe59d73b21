import { BoundedMap, type Clock, type MemoryReservation } from '../../../platform/index.ts'
import {
  Codec,
  getQueueId,
  getQueueOffset,
  getTotalSize,
  lackedCodecs,
  loadZstd,
  plainMessage
} from '../../../protocol/index.ts'
import { DeliveryPool } from '../../../store/index.ts'

/** Size limit of a converted response. Java's frames end at 16 MiB. */
const RESPONSE_BYTES_MAX = 15 * 1_048_576
/** Size from which a pull gets no further message, because decompression blocks the event loop. */
const PULL_BYTES = 1_048_576
/** Time after an overfull pop for which a group's pops take one message, ms. */
const SINGLY_MS = 3_600_000
/** Maximum number of group and topic pairs in the summary. */
const NAMED_MAX = 20

interface Reader {
  readonly group: string
  readonly topic: string
  readonly abilities: { readonly codecs: number }
}

/**
 * Decompresses bodies for readers that lack their codec. At such a body, RocketMQ's clients drop
 * the rest of the response (`MessageDecoder.decodes`), and commit all of it.
 */
export class BodyConverter {
  readonly #clock: Clock
  /** The last message that could not be converted, by group and topic. Monotonic time, ms. */
  readonly #failures = new BoundedMap<string, { place: string; atMs: number }>(NAMED_MAX)
  /** The monotonic time of the last overfull pop, by group and topic, ms. */
  readonly #overfull = new BoundedMap<string, number>(NAMED_MAX)

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Returns the first messages of a pull, as its reader can decode them; none if `memory` is denied
   * for the first. One that cannot be converted comes alone, as stored: the reader may know more.
   */
  forPull(chunks: readonly Buffer[], reader: Reader, memory: MemoryReservation): Buffer[] {
    const converted: Buffer[] = []
    let bytes = 0
    for (const stored of messagesOf(chunks)) {
      const [message, isReadable] = convert(stored, reader, RESPONSE_BYTES_MAX - bytes)
      if (!isReadable && bytes === 0) {
        this.#recordFailure(stored, reader)
        return [stored]
      }
      bytes += message.length
      if (!isReadable || !memory.tryResize(bytes, DeliveryPool.cache)) break
      converted.push(message)
      if (bytes >= PULL_BYTES) break
    }
    return converted
  }

  /** Returns whether a pop must take only one message, because a recent response had no room. */
  popsSingly({ topic, group }: Reader): boolean {
    const atMs = this.#overfull.size === 0 ? undefined : this.#overfull.get(`${topic}@${group}`)
    return atMs !== undefined && this.#clock.monotonicMs() - atMs < SINGLY_MS
  }

  /**
   * Resolves to the body of a pop's response. Its messages are leased, and the header lists them in
   * order, so none can be left out. One that cannot be converted is marked as plain. Those beyond
   * the size limit stay as stored, and come singly when their invisible time has ended.
   */
  async forPop(body: Buffer, reader: Reader, memory: MemoryReservation): Promise<Buffer> {
    const lacked = lackedCodecs([body], reader.abilities.codecs)
    if (lacked === 0) return body
    // A wait for memory releases the views of the log.
    const messages = [...messagesOf([Buffer.from(body)])]
    if ((lacked & Codec.zstd) !== 0) await loadZstd()
    memory.bytesMax = Number.POSITIVE_INFINITY
    return await memory.load(DeliveryPool.cache, () => {
      let bytes = body.length
      let isFull = false
      const converted = messages.map(stored => {
        if (isFull) return stored
        const [message, isReadable] = convert(stored, reader, RESPONSE_BYTES_MAX)
        bytes += message.length - stored.length
        isFull = bytes > RESPONSE_BYTES_MAX && stored !== messages[0]
        if (!isReadable || isFull) this.#recordFailure(stored, reader)
        if (isFull) this.#overfull.set(`${reader.topic}@${reader.group}`, this.#clock.monotonicMs())
        return isFull ? stored : message
      })
      return Buffer.concat(converted)
    })
  }

  /** Names the groups that got an unreadable body within the last `ms`; null if there are none. */
  summary(ms: number): string | null {
    const sinceMs = this.#clock.monotonicMs() - ms
    const recent = [...this.#failures.values()].filter(({ atMs }) => atMs > sinceMs)
    return recent.map(({ place }) => place).join(', ') || null
  }

  #recordFailure(message: Buffer, { group, topic }: Reader): void {
    const place = `${group} in ${topic} (queue ${getQueueId(message, 0)}, offset ${getQueueOffset(message, 0)})`
    this.#failures.set(`${topic}@${group}`, { place, atMs: this.#clock.monotonicMs() })
  }
}

function convert(stored: Buffer, { abilities }: Reader, bytesMax: number): [Buffer, boolean] {
  const isReadable = lackedCodecs([stored], abilities.codecs) === 0
  return isReadable ? [stored, true] : plainMessage(stored, bytesMax)
}

function* messagesOf(chunks: readonly Buffer[]): Generator<Buffer> {
  for (const chunk of chunks)
    for (let at = 0; at < chunk.length; at += getTotalSize(chunk, at))
      yield chunk.subarray(at, at + getTotalSize(chunk, at))
}
