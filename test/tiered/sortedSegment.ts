/** A segment of any size and shape in a bucket, without a broker that would have to write it. */
import { collectedBlocks, MemoryBudget } from '../../src/platform/index.ts'
import { MAGIC_V1, putInt64 } from '../../src/protocol/index.ts'
import { ENTRY_HEADER_BYTES, type Entry, EntryKind, encodeBlank } from '../../src/raft/index.ts'
import { sealEntry } from '../../src/raft/log/entry.ts'
import type { RequestCounts, TieredHead, TieredHost, TieredView } from '../../src/store/parts.ts'
import { SegmentAttempts } from '../../src/tiered/attempts.ts'
import { counted } from '../../src/tiered/bucket.ts'
import type { DownloadLimiter } from '../../src/tiered/downloadLimiter.ts'
import { TieredReader } from '../../src/tiered/reader.ts'
import { uploadSegment } from '../../src/tiered/uploadSegment.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { SeededRandom } from '../helpers/seededRandom.ts'
import { MemoryBucket } from './memoryBucket.ts'

export const MIB = 1024 * 1024
export const QUEUES = 8
export const BODY_AT = 88
const PROPERTIES = 'TAGS\x01a\x02'

/** The topics are written in turn, each message to a random queue. */
export interface Shape {
  readonly segmentBytes: number
  readonly topics: number
  /** Size of a stored message. */
  readonly size: number
}

function writeMessage(bytes: Buffer, position: number, topic: string, queueId: number): void {
  const topicAt = bytes.length - PROPERTIES.length - 2 - topic.length - 1
  bytes.writeUInt32BE(bytes.length, 0)
  bytes.writeUInt32BE(MAGIC_V1, 4)
  bytes.writeUInt32BE(queueId, 12)
  putInt64(bytes, 28, position)
  bytes.writeUInt32BE(topicAt - BODY_AT, BODY_AT - 4)
  for (let at = BODY_AT; at + 4 <= topicAt; at += 100) bytes.writeUInt32BE(position + at, at)
  const char = String.fromCharCode
  bytes.write(char(topic.length) + topic + char(0, PROPERTIES.length) + PROPERTIES, topicAt)
}

/** Returns the log, its entries, and the positions of each queue's messages, topic by topic. */
function logOf({ segmentBytes, topics, size }: Shape) {
  const random = new SeededRandom(1)
  const log = Buffer.alloc(segmentBytes)
  const queues = Array.from({ length: topics * QUEUES }, (): number[] => [])
  const entries: Entry[] = []
  const count = Math.ceil(30_000 / size)
  const entryBytes = ENTRY_HEADER_BYTES + count * size
  let position = 0
  for (let sent = 0; position + entryBytes + 8 <= segmentBytes; position += entryBytes) {
    for (let at = position + ENTRY_HEADER_BYTES; at < position + entryBytes; at += size) {
      const [topic, queueId] = [sent++ % topics, random.below(QUEUES)]
      writeMessage(log.subarray(at, at + size), at, `T${topic}`, queueId)
      queues[topic * QUEUES + queueId]!.push(at)
    }
    const header = { index: entries.length + 1, term: 1, flags: 0, timeMs: 0, prevCrc: 0 }
    const bytes = log.subarray(position, position + entryBytes)
    entries.push(sealEntry(bytes, { ...header, kind: EntryKind.messages, position, count }))
  }
  log.set(encodeBlank(segmentBytes - position), position)
  return { log, entries, queues }
}

/** Uploads the segment to the folder `f`. */
export async function sortedSegment(shape: Shape) {
  const { segmentBytes, size } = shape
  const { log, entries, queues } = logOf(shape)
  const bucket = new MemoryBucket()
  const platform = {
    clock: new FakeClock(),
    blocks: collectedBlocks,
    memory: new MemoryBudget('tieredBroker', 4096 * MIB)
  }
  const host = {
    platform,
    log: () => ({ readEntries: async (index: number) => entries.slice(index - 1, index + 7) }),
    node: () => ({ ready: true }),
    tables: { tiered: { segments: [] } }
  } as unknown as TieredHost
  const range = { first: 0, end: segmentBytes, firstIndex: 1, lastIndex: entries.length }
  // Each part gets another attempt number.
  let attempt = 0
  const attempts = new SegmentAttempts(0, [], false, () => ++attempt)
  const head = { folder: 'f' } as TieredHead
  const { segment } = await uploadSegment(host, bucket.open(), head, range, attempts, true)
  /** Uploads the segment to another bucket, as a first attempt. */
  const uploadTo = (other: MemoryBucket, isSorted: boolean, memory = platform.memory) => {
    const untouched = new SegmentAttempts(0, [], true, () => ++attempt)
    return uploadSegment(
      { ...host, platform: { ...host.platform, memory } },
      other.open(),
      head,
      range,
      untouched,
      isSorted
    )
  }
  const tiered = {
    segmentAt: (position: number) => (position < segmentBytes ? segment : undefined),
    storedFrom: (position: number) => (position < segmentBytes ? position : Infinity),
    endOf: () => segmentBytes
  } as unknown as TieredView

  /** Returns a reader with an empty cache of the default size, and what it has downloaded. */
  const open = (memory = platform.memory) => {
    const gets = { done: 0, failed: 0, bytes: 0, throttledBytes: 0 }
    const delayMs = (bytes: number): number => {
      gets.throttledBytes += bytes
      return 0
    }
    const source = counted(bucket.open(), new Map<string, RequestCounts>([['GET', gets]]))
    const limiter = { delayMs } as unknown as DownloadLimiter
    return {
      reader: new TieredReader({ ...platform, memory }, tiered, source, limiter, 64 * MIB),
      gets
    }
  }

  /** Pulls the queues side by side. Rejects if a message differs from the log. */
  const replay = async (pulled: readonly (readonly number[])[]) => {
    const { reader, gets } = open()
    const pullMessages = Math.min(32, Math.ceil(MIB / 4 / size))
    const consume = async (positions: readonly number[]): Promise<void> => {
      for (let next = 0; next < positions.length; await new Promise(setImmediate)) {
        const pull = positions.slice(next, next + pullMessages)
        reader.prefetch(pull, 'consume')
        for (const at of pull) {
          const cached = reader.peek(at, size)
          if (cached === null && at !== pull[0]) break
          const bytes = cached ?? (await reader.read(at, size, 'consume'))
          if (!bytes.equals(log.subarray(at, at + size))) throw new Error(`other bytes at ${at}`)
          next += 1
        }
      }
    }
    await Promise.all(pulled.map(consume))
    const messages = pulled.flat().length
    return { ...gets, factor: gets.bytes / (messages * size), perRequest: messages / gets.done }
  }
  return { log, entries, queues, bucket, segment, open, replay, uploadTo }
}
