import { type Clock, endOfTick, partitionPoint, pause } from '../../platform/index.ts'
import { MESSAGE_BYTES, memoryOf, type PulledMessage } from './pulled.ts'

/**
 * Number of readers reconnecting within `BURST_WINDOW_MS` that counts as a burst, so that more are
 * expected.
 */
const BURST_READERS = 16
const BURST_WINDOW_MS = 50
/** Longest gap within a burst, ms. TCP retransmits a dropped SYN after a second. */
const BURST_GAP_MAX_MS = 1_200
/** Longest wait for the rest of a burst, in addition to two gaps, ms. */
const BURST_WAIT_MAX_MS = 2_000
/** Rough speed of a pass. */
const MESSAGES_PER_MS = 150
/**
 * Longest time that a few readers wait for a large pass that is already beyond their positions, ms.
 */
const PASS_MAX_MS = 5_000
/**
 * A round keeps reading a queue until it has found this many messages or one per reader, or has
 * read this many bytes.
 */
const ROUND_MESSAGES = 512
const ROUND_BYTES = 4 * 1_024 * 1_024
/** The same for all of its queues together. */
const ALL_BYTES = 4 * ROUND_BYTES
/**
 * A round serves many readers in slices (`shift`), one per event loop tick. Other clients wait
 * less, and the output is written before garbage collection has to copy it. Each shift scans all
 * messages.
 */
const SLICE_READERS_MIN = 1_024
const SLICES_MAX = 8

/** Messages of a queue that lagging readers have missed. */
export interface Part {
  /** Offsets of the first message, and of the one after the last. */
  readonly offset: number
  readonly nextOffset: number
  /** At least those that the readers of the pass subscribe to, and the last one. */
  readonly messages: readonly PulledMessage[]
  /** Size of all that were read. */
  readonly bytes: number
  /** Log position of the message at `nextOffset`, if it was read and evicted. */
  readonly evictedPosition?: number
}

/** A message that a round has read. */
interface Found<Reader> {
  readonly source: LaggingQueue<Reader>
  readonly part: Part
  readonly message: PulledMessage
}

/** A queue with lagging readers; see `Source`. */
interface LaggingQueue<Reader> {
  readonly position: number
  readonly isStuck: boolean
  positionOf(reader: Reader): number
  readPast(offset: number): Promise<Part | null>
  passMissed(message: PulledMessage, isServed: (reader: Reader) => boolean): void
  advance(reader: Reader, offset: number): void
}

/**
 * Serves the readers that have missed messages of one broker group. They are served together, each
 * in log order. A reader that lags in one queue receives no new messages from the others.
 *
 * A pass reads in rounds, from the earliest position of its readers to the ends of the queues.
 * Later readers join it unless it is already beyond their position, in which case they wait for the
 * next one.
 */
export class CatchUp<Reader> {
  /** The queues in which each reader lags. */
  readonly #sources = new Map<Reader, Set<LaggingQueue<Reader>>>()
  /** Lagging readers that have capacity. */
  readonly #ready = new Set<Reader>()
  /** Those that the current pass serves. They only join between rounds. */
  readonly served = new Set<Reader>()
  /** Those that are offered messages at this moment; some may have left `served`. */
  shift: ReadonlySet<Reader> = this.served
  /**
   * Lagging readers whose backlog filled up in a pass. They are slow, and do not indicate a burst.
   */
  readonly #slow = new Set<Reader>()
  /** Monotonic time at which the pass began, ms. */
  #passMs = 0
  readonly #clock: Clock
  readonly #bytesMax: () => number
  /** Number of readers that gained capacity since the last pass or pause began. */
  #arrivals = 0
  #isRunning: boolean = false

  /** `bytesMax`: memory of a round's messages above which the latest are left to the next one. */
  constructor(clock: Clock, bytesMax = (): number => Number.POSITIVE_INFINITY) {
    this.#bytesMax = bytesMax
    this.#clock = clock
  }

  isLate(reader: Reader): boolean {
    return this.#sources.size > 0 && this.#sources.has(reader)
  }

  add(reader: Reader, source: LaggingQueue<Reader>): void {
    const sources = this.#sources.get(reader) ?? new Set()
    this.#sources.set(reader, sources.add(source))
  }

  remove(reader: Reader, source: LaggingQueue<Reader>): void {
    const sources = this.#sources.get(reader)
    if (sources?.delete(source) !== true || sources.size > 0) return
    this.#sources.delete(reader)
    this.pause(reader)
    this.#slow.delete(reader)
  }

  pause(reader: Reader): void {
    this.#ready.delete(reader)
    if (this.served.delete(reader)) this.#slow.add(reader)
  }

  resume(reader: Reader): void {
    if (!this.#sources.has(reader)) return
    if (!this.#ready.has(reader)) this.#arrivals += 1
    this.#ready.add(reader)
    if (!this.#isRunning) void this.#run()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.#ready.size > 0) {
      // Rewinding for each new reader would read the same messages repeatedly.
      const waiting = this.#ready.size - this.served.size
      const isDue = waiting > 0 && this.#clock.monotonicMs() - this.#passMs >= PASS_MAX_MS
      if (waiting >= this.served.size || isDue) {
        if (this.#arrivals >= BURST_READERS) await this.#waitForBurst()
        this.#arrivals = 0
        this.#passMs = this.#clock.monotonicMs()
        for (const reader of this.#ready) this.served.add(reader)
      } else if (waiting > 0) this.#admit()
      await this.#serve(await this.#read())
    }
    this.#isRunning = false
  }

  /** Waits for the rest of a burst. A gap may be as long as the pass that it would save. */
  async #waitForBurst(): Promise<void> {
    const newcomers = [...this.#ready].filter(reader => !this.#slow.has(reader))
    let messages = 0
    if (newcomers.length >= BURST_READERS)
      for (const [source, offset] of this.#earliest(newcomers)) messages += source.position - offset
    const gapMs = Math.min(messages / MESSAGES_PER_MS, BURST_GAP_MAX_MS)
    let quietMs = 0
    for (let ms = 0; ms < BURST_WAIT_MAX_MS + 2 * gapMs; ms += BURST_WINDOW_MS) {
      this.#arrivals = 0
      await pause(this.#clock, BURST_WINDOW_MS)
      quietMs = this.#arrivals >= BURST_READERS ? 0 : quietMs + BURST_WINDOW_MS
      if (quietMs > gapMs) return
    }
  }

  /** Admits the readers that can join the pass without rewinding it. */
  #admit(): void {
    const earliest = this.#earliest()
    for (const reader of this.#ready) {
      if (this.served.has(reader)) continue
      const isBehind = (source: LaggingQueue<Reader>): boolean =>
        source.positionOf(reader) < (earliest.get(source) ?? 0)
      if (![...this.#sources.get(reader)!].some(isBehind)) this.served.add(reader)
    }
  }

  /** Returns for each queue the first offset that one of the readers has missed. */
  #earliest(readers: Iterable<Reader> = this.served): ReadonlyMap<LaggingQueue<Reader>, number> {
    const earliest = new Map<LaggingQueue<Reader>, number>()
    for (const reader of readers)
      for (const source of this.#sources.get(reader)!) {
        const known = earliest.get(source) ?? source.position
        earliest.set(source, Math.min(known, source.positionOf(reader)))
      }
    return earliest
  }

  /**
   * Returns the median of the served readers' positions after an offset, or undefined if there are
   * none.
   */
  #medianAfter(source: LaggingQueue<Reader>, offset: number): number | undefined {
    const positions = [...this.served]
      .filter(reader => this.#sources.get(reader)!.has(source))
      .map(reader => source.positionOf(reader))
      .filter(position => position > offset && position < source.position)
      .sort((a, b) => a - b)
    return positions[positions.length >>> 1]
  }

  /**
   * Reads a round. It uses many pulls if they find little, because each round visits all readers.
   */
  async #read(): Promise<ReadonlyMap<LaggingQueue<Reader>, Part>> {
    const parts = new Map<LaggingQueue<Reader>, Part>()
    /** Position in the log at which a queue has stopped: the others need not read beyond it. */
    let horizon = Number.POSITIVE_INFINITY
    let roundBytes = 0
    let heldBytes = 0
    const messagesMax = Math.max(ROUND_MESSAGES, this.served.size)
    await Promise.all(
      [...this.#earliest()].map(async ([source, earliest]) => {
        for (let offset = earliest, nextOffset = offset, bytes = 0; ; ) {
          const part = await source.readPast(nextOffset)
          if (part === null) {
            // Old messages may be in an unavailable bucket. Readers of newer ones need not wait.
            const later = parts.has(source) ? undefined : this.#medianAfter(source, offset)
            if (later === undefined) return
            offset = nextOffset = later
            continue
          }
          if (parts.get(source)?.evictedPosition !== undefined) return
          const messages = (parts.get(source)?.messages ?? []).concat(part.messages)
          nextOffset = part.nextOffset
          bytes += part.bytes
          roundBytes += part.bytes
          parts.set(source, { offset, nextOffset, messages, bytes })
          heldBytes += part.bytes + part.messages.length * MESSAGE_BYTES
          if (heldBytes > this.#bytesMax()) {
            heldBytes = this.#bytesMax() / 2
            evictLatest(parts, heldBytes)
            // No queue reads further.
            horizon = -1
          }
          const last = part.messages.at(-1)?.commitLogOffset
          if (nextOffset >= source.position || last === undefined) return
          if (messages.length >= messagesMax || bytes >= ROUND_BYTES || roundBytes >= ALL_BYTES)
            horizon = Math.min(horizon, last)
          if (last >= horizon) return
        }
      })
    )
    return parts
  }

  async #serve(parts: ReadonlyMap<LaggingQueue<Reader>, Part>): Promise<void> {
    const found = [...parts].flatMap(([source, part]) =>
      part.messages.map(message => ({ source, part, message }))
    )
    found.sort((a, b) => a.message.commitLogOffset - b.message.commitLogOffset)
    const readers = [...this.served]
    const size = Math.max(SLICE_READERS_MIN, Math.ceil(readers.length / SLICES_MAX))
    for (let at = 0; at < readers.length; at += size) {
      if (at > 0) await endOfTick(this.#clock)
      this.shift = new Set(readers.slice(at, at + size).filter(reader => this.served.has(reader)))
      this.#serveSlice(parts, found)
      this.shift = this.served
    }
  }

  #serveSlice(
    parts: ReadonlyMap<LaggingQueue<Reader>, Part>,
    found: readonly Found<Reader>[]
  ): void {
    const limits = new Map([...this.shift].map(reader => [reader, this.#limitOf(reader, parts)]))
    for (const { source, part, message } of found) {
      // A source may have moved on since the last slice.
      if (message.queueOffset >= source.position) continue
      source.passMissed(
        message,
        reader =>
          message.commitLogOffset <= (limits.get(reader) ?? -1) &&
          source.positionOf(reader) >= part.offset
      )
    }
    for (const [reader, limit] of limits) {
      if (!this.served.has(reader)) continue
      for (const source of this.#sources.get(reader)!) {
        const part = parts.get(source)
        if (part === undefined || source.positionOf(reader) < part.offset) continue
        source.advance(reader, offsetAfter(part, limit))
      }
    }
  }

  /** Returns the position in the log up to which the parts have all that the reader has missed. */
  #limitOf(reader: Reader, parts: ReadonlyMap<LaggingQueue<Reader>, Part>): number {
    let limit = Number.POSITIVE_INFINITY
    for (const source of this.#sources.get(reader)!) {
      const part = parts.get(source)
      // The reader has fallen behind here in the meantime, and is served in the next round.
      if (part === undefined || source.positionOf(reader) < part.offset) {
        if (!source.isStuck) return -1
      } else if (part.nextOffset < source.position)
        limit = Math.min(limit, part.evictedPosition ?? part.messages.at(-1)?.commitLogOffset ?? -1)
    }
    return limit
  }
}

/** Shortens the parts to the messages that are first in the log and fit, or else to one. */
function evictLatest<Queue>(parts: Map<Queue, Part>, bytesMax: number): void {
  const all = [...parts.values()].flatMap(({ messages }) => messages)
  all.sort((a, b) => a.commitLogOffset - b.commitLogOffset)
  let bytes = 0
  let last = -1
  for (const message of all) {
    bytes += memoryOf(message)
    if (bytes > bytesMax && last >= 0) break
    message.detach()
    last = message.commitLogOffset
  }
  for (const [source, part] of parts) {
    const at = part.messages.findIndex(message => message.commitLogOffset > last)
    if (at < 0) continue
    const { queueOffset: nextOffset, commitLogOffset: evictedPosition } = part.messages[at]!
    const messages = part.messages.slice(0, at)
    parts.set(source, { ...part, messages, nextOffset, evictedPosition })
  }
}

/** Returns the offset of the part's first message after a log position. */
function offsetAfter({ messages, nextOffset }: Part, position: number): number {
  const at = partitionPoint(messages.length, index => messages[index]!.commitLogOffset <= position)
  return messages[at]?.queueOffset ?? nextOffset
}
