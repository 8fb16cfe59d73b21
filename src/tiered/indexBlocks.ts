/**
 * Encodes what consume queues and the key index need to know about messages, in about six bytes for
 * a message with one key. An index is a sequence of blocks, each of which continues the last:
 *
 *    u32 bytes of the rows · u32 bytes of the hashes · rows, deflated · u32 hash of each key
 *
 * A row describes one message in varints. Signed ones begin with six bits and the sign:
 *
 *    queue           its number in this index. The next unused one is followed by the queue id, and
 *                    the length and bytes of the topic
 *    position        from the end of the previous message
 *    size
 *    queue offset    signed, from the one after the queue's previous message
 *    store time      signed, from that of the previous message
 *    tag's hash      signed
 *    keys            their number
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import {
  addKeys,
  belongsToQueue,
  isMarkersTopic,
  type KeySink,
  type StoredMessageView,
  tagsHash,
  topicSeed
} from '../store/parts.ts'

const HEADER_BYTES = 8
const HASH_BYTES = 4
/** A block ends when its rows or its hashes reach this size, so that it takes a few ms at most. */
const BLOCK_BYTES = 128 * 1024
/** Space for the message that fills a block: its properties hold fewer than 16 384 keys. */
const SLACK_BYTES = 128 * 1024
const DEFLATE_LEVEL = 3

interface WrittenQueue {
  readonly number: number
  nextOffset: number
}

interface WrittenTopic {
  readonly bytes: Buffer
  readonly keySeed: number
  readonly queues: Map<number, WrittenQueue>
}

export class IndexWriter {
  readonly #onBlock: (block: Buffer) => void
  readonly #rows = Buffer.allocUnsafeSlow(BLOCK_BYTES + SLACK_BYTES)
  readonly #hashes = Buffer.allocUnsafeSlow(BLOCK_BYTES + SLACK_BYTES)
  readonly #topics = new Map<string, WrittenTopic>()
  #lastTopic: WrittenTopic | null = null
  #queues = 0
  #rowsEnd = 0
  #hashesEnd = 0
  #position = 0
  #storeMs = 0
  readonly #keys: KeySink = {
    add: hash => {
      this.#hashesEnd = this.#hashes.writeUInt32BE(hash, this.#hashesEnd)
    }
  }

  constructor(onBlock: (block: Buffer) => void) {
    this.#onBlock = onBlock
  }

  /** Adds the log's next message, if it is in a queue or is a marker record. */
  add(message: StoredMessageView): void {
    const { sysFlag, bytes, topicStart, topicEnd } = message
    if (!belongsToQueue(sysFlag) && !isMarkersTopic(bytes, topicStart, topicEnd)) return
    const { physicalOffset, size, queueOffset, storeTimestamp } = message
    const topic = this.#topicOf(message)
    const queue = this.#putQueue(topic, message.queueId)
    const hashesStart = this.#hashesEnd
    message.scanProperties()
    addKeys(this.#keys, message, topic.keySeed, 0)
    this.#put(physicalOffset - this.#position)
    this.#put(size)
    this.#putSigned(queueOffset - queue.nextOffset)
    this.#putSigned(storeTimestamp - this.#storeMs)
    this.#putSigned(tagsHash(message))
    this.#put((this.#hashesEnd - hashesStart) / HASH_BYTES)
    this.#position = physicalOffset + size
    this.#storeMs = storeTimestamp
    queue.nextOffset = queueOffset + 1
    if (Math.max(this.#rowsEnd, this.#hashesEnd) >= BLOCK_BYTES) this.flush()
  }

  /** Ends the current block, unless it is empty. */
  flush(): void {
    if (this.#rowsEnd === 0) return
    const rows = deflateRawSync(this.#rows.subarray(0, this.#rowsEnd), { level: DEFLATE_LEVEL })
    const header = Buffer.allocUnsafe(HEADER_BYTES)
    header.writeUInt32BE(rows.length, 0)
    header.writeUInt32BE(this.#hashesEnd, 4)
    const block = Buffer.concat([header, rows, this.#hashes.subarray(0, this.#hashesEnd)])
    this.#rowsEnd = 0
    this.#hashesEnd = 0
    this.#onBlock(block)
  }

  #topicOf({ bytes, topicStart, topicEnd }: StoredMessageView): WrittenTopic {
    if (this.#lastTopic?.bytes.compare(bytes, topicStart, topicEnd) === 0) return this.#lastTopic
    const own = Buffer.from(bytes.subarray(topicStart, topicEnd))
    const name = own.toString('latin1')
    const topic = this.#topics.get(name) ?? {
      bytes: own,
      keySeed: topicSeed(own),
      queues: new Map()
    }
    this.#topics.set(name, topic)
    this.#lastTopic = topic
    return topic
  }

  #putQueue(topic: WrittenTopic, queueId: number): WrittenQueue {
    const known = topic.queues.get(queueId)
    const queue = known ?? { number: this.#queues++, nextOffset: 0 }
    this.#put(queue.number)
    if (known !== undefined) return known
    topic.queues.set(queueId, queue)
    this.#put(queueId)
    this.#put(topic.bytes.length)
    this.#rowsEnd += topic.bytes.copy(this.#rows, this.#rowsEnd)
    return queue
  }

  /** The sign is in the first byte, because doubling would round the offsets of late epochs. */
  #putSigned(value: number): void {
    const size = Math.abs(value)
    const low = (size % 64) + (value < 0 ? 64 : 0)
    this.#rows[this.#rowsEnd++] = size < 64 ? low : low + 128
    if (size >= 64) this.#put(Math.floor(size / 64))
  }

  #put(value: number): void {
    let rest = value
    for (; rest >= 128; rest = Math.floor(rest / 128))
      this.#rows[this.#rowsEnd++] = (rest % 128) + 128
    this.#rows[this.#rowsEnd++] = rest
  }
}

/** Splits an index into its blocks. */
export function* blocksOf(index: Buffer): Generator<Buffer> {
  for (let at = 0; at < index.length; ) {
    const end = at + HEADER_BYTES + index.readUInt32BE(at) + index.readUInt32BE(at + 4)
    yield index.subarray(at, end)
    at = end
  }
}

/** Reads an index block by block. Its fields describe the current message. */
export class IndexReader {
  topic: Buffer = Buffer.alloc(0)
  queueId = 0
  queueOffset = 0
  physicalOffset = 0
  size = 0
  storeTimestamp = 0
  tagsHash = 0
  readonly #queues: { topic: Buffer; queueId: number; nextOffset: number }[] = []
  #rows: Buffer = Buffer.alloc(0)
  #at = 0
  #block: Buffer = Buffer.alloc(0)
  #hashesAt = 0
  #hashesEnd = 0

  /** Calls `visit` for each message of the next block. */
  read(block: Buffer, visit: (message: this) => void): void {
    this.#block = block
    this.#hashesEnd = HEADER_BYTES + block.readUInt32BE(0)
    this.#rows = inflateRawSync(block.subarray(HEADER_BYTES, this.#hashesEnd), {
      maxOutputLength: BLOCK_BYTES + SLACK_BYTES
    })
    for (this.#at = 0; this.#at < this.#rows.length; visit(this)) {
      const queue = this.#queues[this.#take()] ?? this.#takeQueue()
      this.topic = queue.topic
      this.queueId = queue.queueId
      this.physicalOffset += this.size + this.#take()
      this.size = this.#take()
      this.queueOffset = queue.nextOffset + this.#takeSigned()
      this.storeTimestamp += this.#takeSigned()
      this.tagsHash = this.#takeSigned()
      this.#hashesAt = this.#hashesEnd
      this.#hashesEnd += this.#take() * HASH_BYTES
      queue.nextOffset = this.queueOffset + 1
    }
  }

  /** Passes the keys of the current message on. */
  addKeys(sink: KeySink): void {
    for (let at = this.#hashesAt; at < this.#hashesEnd; at += HASH_BYTES)
      sink.add(this.#block.readUInt32BE(at), this.physicalOffset, this.storeTimestamp, 0)
  }

  #takeQueue(): { topic: Buffer; queueId: number; nextOffset: number } {
    const queueId = this.#take()
    const bytes = this.#take()
    const topic = Buffer.from(this.#rows.subarray(this.#at, this.#at + bytes))
    this.#at += bytes
    const queue = { topic, queueId, nextOffset: 0 }
    this.#queues.push(queue)
    return queue
  }

  #takeSigned(): number {
    const first = this.#rows[this.#at++]!
    const size = (first % 64) + (first < 128 ? 0 : this.#take() * 64)
    return (first & 64) === 0 ? size : -size
  }

  #take(): number {
    let value = 0
    for (let factor = 1; ; factor *= 128) {
      const byte = this.#rows[this.#at++] ?? 0
      value += (byte % 128) * factor
      if (byte < 128) return value
    }
  }
}
