/**
 * Estimates the bytes of the log that deduplication windows and light message queues keep. No
 * consume queue lists those messages, so a few parts of each segment are read, once. Without an
 * estimate, they could fill the disks before their sends are rejected.
 */
import { groupBy } from '../../platform/index.ts'
import type { RaftNode, SegmentInfo } from '../../raft/index.ts'
import { LIGHT_QUEUES } from '../metadata/moved.ts'
import type { WholeLog } from '../read/wholeLog.ts'
import { scanMessages } from '../repair/logScan.ts'
import { MARKERS_TOPIC } from '../storedMessageView.ts'
import type { TopicBytes } from './decision.ts'

/** Size of the part of a segment for which one read, of up to 1 MiB, stands. */
const PART_BYTES = 256 * 1024 * 1024
/** Segments that one survey reads, so that it does not delay a trim. The next one continues. */
const SEGMENTS_PER_SURVEY = 32

export interface SharedSizesHost {
  readonly whole: WholeLog
  node(): RaftNode
}

/** A topic's bytes in a range of the log that `MARKERS_TOPIC` or `LIGHT_QUEUES` keeps. */
interface Share {
  readonly name: string
  readonly topic: string
  readonly first: number
  readonly end: number
  bytes: number
}

export interface SharedSize {
  /** The part of the messages that their own queues do not owe too, from 0 to 1. */
  readonly ownFraction: number
  /** Returns the bytes of that part in the positions [from, to) of the log. */
  bytesIn(from: number, to: number): number
}

export class SharedSizes {
  readonly #host: SharedSizesHost
  /** By the first position of a sealed segment. */
  #bySegment = new Map<number, readonly Share[]>()

  constructor(host: SharedSizesHost) {
    this.#host = host
  }

  /** Resolves to what `name` keeps from `position` on. `movedBytes` is its size before the log. */
  async of(
    name: string,
    { position, movedBytes }: { position: number; movedBytes: number },
    topics: readonly TopicBytes[]
  ): Promise<SharedSize> {
    const shares = (await this.#sharesFrom(position)).filter(share => share.name === name)
    const logBytes = bytesIn(shares, position, Number.POSITIVE_INFINITY)
    // A backlog whose messages have deduplication keys must not count twice.
    const byTopic = groupBy(shares, ({ topic }) => topic)
    let owedTwice = 0
    for (const { topic, owed, departed } of logBytes > 0 ? topics : []) {
      const fraction =
        bytesIn(byTopic.get(topic) ?? [], position, Number.POSITIVE_INFINITY) / logBytes
      owedTwice += Math.min(fraction, (owed + departed) / (logBytes + movedBytes))
    }
    const ownFraction = Math.max(0, 1 - owedTwice)
    return { ownFraction, bytesIn: (from, to) => ownFraction * bytesIn(shares, from, to) }
  }

  async #sharesFrom(position: number): Promise<Share[]> {
    const bySegment = new Map<number, readonly Share[]>()
    let reads = 0
    for (const segment of this.#host.node().segments().slice(0, -1)) {
      const { firstPosition, bytes } = segment
      let shares = this.#bySegment.get(firstPosition)
      // A segment that cannot be read counts as empty until the next survey.
      if (!shares && firstPosition + bytes > position && reads++ < SEGMENTS_PER_SURVEY)
        shares = await this.#sample(segment).catch(() => undefined)
      if (shares) bySegment.set(firstPosition, shares)
    }
    this.#bySegment = bySegment
    return [...bySegment.values()].flat()
  }

  async #sample({ firstPosition, bytes }: SegmentInfo): Promise<Share[]> {
    const shares: Share[] = []
    for (let first = firstPosition; first < firstPosition + bytes; first += PART_BYTES)
      shares.push(
        ...(await this.#samplePart(first, Math.min(first + PART_BYTES, firstPosition + bytes)))
      )
    return shares
  }

  async #samplePart(first: number, end: number): Promise<Share[]> {
    const { node, whole } = this.#host
    const shares = new Map<string, Share>()
    let [readBytes, markerEnd] = [end - first, -1]
    const add = (name: string, topic: string, bytes: number): void => {
      const share = shares.get(`${name} ${topic}`) ?? { name, topic, first, end, bytes: 0 }
      share.bytes += bytes
      shares.set(`${name} ${topic}`, share)
    }
    const range = { fromPosition: first, endPosition: end }
    await scanMessages(node().log, whole, range, {
      message(message) {
        const { bytes, topicStart, topicEnd, physicalOffset, size } = message
        const topic = Buffer.from(bytes.subarray(topicStart, topicEnd)).toString()
        // A marker keeps the message that follows it.
        if (topic === MARKERS_TOPIC || physicalOffset === markerEnd) add(MARKERS_TOPIC, topic, size)
        if (topic === MARKERS_TOPIC) markerEnd = physicalOffset + size
        message.scanProperties()
        if (message.lightNamesEnd > 0) add(LIGHT_QUEUES, topic, size)
      },
      async chunkDone(bytes) {
        readBytes = bytes
        return false
      },
      readFailed: error => Promise.reject(error)
    })
    for (const share of shares.values()) share.bytes *= (end - first) / readBytes
    return [...shares.values()]
  }
}

function bytesIn(shares: readonly Share[], from: number, to: number): number {
  let sum = 0
  for (const { first, end, bytes } of shares)
    sum += (bytes * Math.max(0, Math.min(end, to) - Math.max(first, from))) / (end - first)
  return sum
}
