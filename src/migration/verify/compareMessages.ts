import { crc32 } from 'node:zlib'
import { forEachConcurrently } from '../../platform/index.ts'
import {
  ByteRange,
  decodeProperties,
  getPhysicalOffset,
  getPropertiesRange,
  getQueueOffset,
  getTotalSize,
  MessageProperty,
  putPhysicalOffset,
  putQueueOffset,
  type VerifyDepth
} from '../../protocol/index.ts'
import type { QueueSpan } from './compareState.ts'
import type { Findings } from './findings.ts'
import type { ReadMessages } from './side.ts'
import { allSlices, type Slice, sampleSlices } from './slices.ts'

/** Concurrent reads; each holds at most two messages of the maximum size. */
const WORKERS = 16
/** Properties that a copy may get, so that its light message queues have no gaps. */
const LIGHT_PROPERTIES: readonly string[] = [
  MessageProperty.INNER_MULTI_DISPATCH,
  MessageProperty.INNER_MULTI_QUEUE_OFFSET
]
const UNREADABLE = 'Messages that RocketMQ does not let clients read were not compared'

/** See live/staleQueues.ts. */
const STALE_NOTE =
  'Since an election, RocketMQ mixes these queues with those of a deleted topic, and so does the copy'

export interface MessageComparison {
  readonly source: ReadMessages
  readonly target: ReadMessages
  readonly depth: VerifyDepth
  readonly findings: Findings
  /** Called with numbers of messages. May throw to end the comparison. */
  progress(done: number, total: number): void
}

/** Compares the messages that the source can read with the target's, byte by byte. */
export async function compareMessages(
  spans: readonly QueueSpan[],
  comparison: MessageComparison
): Promise<void> {
  const { depth, progress } = comparison
  let total = 0
  for (const { first, end } of depth === 'all' ? spans : sampleSlices(spans)) total += end - first
  let done = 0
  /** Queues that are unreadable or differ. One difference per queue is enough. */
  const ended = new Set<string>()
  const compare = async (slice: Slice): Promise<void> => {
    const name = `${slice.topic}/${slice.queueId}`
    const text = ended.has(name) ? null : await compareSlice(slice, comparison)
    if (text !== null && !ended.has(name)) {
      ended.add(name)
      if (text === UNREADABLE) comparison.findings.omit(text, name)
      else comparison.findings.differ('message', name, text)
    }
    done += slice.end - slice.first
    progress(done, total)
  }
  await forEachConcurrently((depth === 'all' ? allSlices : sampleSlices)(spans), compare, WORKERS)
}

/** Returns the first difference or UNREADABLE; null if there is none. */
async function compareSlice(
  { topic, queueId, first, end, locate }: Slice,
  { source, target, findings }: MessageComparison
): Promise<string | null> {
  const name = `${topic}/${queueId}`
  let copies: Buffer[] = []
  const readCopies = async (offset: number): Promise<Buffer | undefined> => {
    const bytes = await target(topic, queueId, offset, end - offset)
    copies = splitMessages(bytes ?? Buffer.alloc(0)).reverse()
    return copies.pop()
  }
  for (let offset = first; offset < end; ) {
    const bytes = await source(topic, queueId, offset, end - offset)
    if (bytes === null) return UNREADABLE
    if (bytes.length === 0) {
      findings.omit('Messages that RocketMQ no longer has (expired) were not compared', name)
      return null
    }
    for (const message of splitMessages(bytes)) {
      const found = getQueueOffset(message, 0)
      if (offset >= end) return null
      if (offset === end - 1) locate(offset, getPhysicalOffset(message, 0))
      let copy = copies.pop() ?? (await readCopies(offset))
      if (found !== offset && isSame(message, copy)) findings.note(STALE_NOTE, name)
      else if (found > offset) {
        // RocketMQ skips messages that have just expired.
        if (found >= end) return null
        offset = found
        copy = await readCopies(offset)
      }
      if (copy === undefined) return `offset ${offset} is missing in the copy`
      const isEqual = isSame(message, copy)
      const crc = crc32(message)
      findings.addMessage(message.length, crc, isEqual ? crc : crc32(copy))
      if (!isEqual) return `offset ${offset} has another message in the copy`
      offset += 1
    }
  }
  return null
}

/** Compares two stored messages without their positions and offsets, which it overwrites. */
function isSame(message: Buffer, copy: Buffer | undefined): boolean {
  if (copy === undefined) return false
  putPhysicalOffset(message, 0, 0)
  putPhysicalOffset(copy, 0, 0)
  putQueueOffset(message, 0, getQueueOffset(copy, 0))
  return message.equals(copy) || differsInLightQueuesOnly(message, copy)
}

/** Returns views of consecutive stored messages. */
export function splitMessages(bytes: Buffer): Buffer[] {
  const messages: Buffer[] = []
  for (let at = 0; at < bytes.length; at += getTotalSize(bytes, at))
    messages.push(bytes.subarray(at, at + getTotalSize(bytes, at)))
  return messages
}

function differsInLightQueuesOnly(message: Buffer, copy: Buffer): boolean {
  const [a, b] = [message, copy].map(bytes => {
    const range = new ByteRange()
    getPropertiesRange(bytes, 0, range)
    const properties = decodeProperties(bytes, range.start, range.end)
    for (const name of LIGHT_PROPERTIES) properties.delete(name)
    // Without the lengths of the message and of its properties.
    return { head: bytes.subarray(4, range.start - 2), properties: JSON.stringify([...properties]) }
  })
  return a!.head.equals(b!.head) && a!.properties === b!.properties
}
