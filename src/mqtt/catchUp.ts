import type { ReceivedMessage } from '../client/parts.ts'
import { type Clock, pause } from '../platform/index.ts'

/** Readers that come back within `GATHER_MS`, from which on more are expected. */
const CROWD = 16
const GATHER_MS = 50
/** Longest wait for the rest of a crowd, ms. */
const GATHER_MAX_MS = 2_000

/** Messages of a queue that late readers have missed. */
export interface Part {
  /** Offsets of the first message, and of the one after the last. */
  readonly offset: number
  readonly nextOffset: number
  readonly messages: readonly ReceivedMessage[]
}

/** A queue with late readers; see `Source`. */
interface Missed<Reader> {
  readonly position: number
  readonly isStuck: boolean
  positionOf(reader: Reader): number
  readPast(offset: number): Promise<Part | null>
  passMissed(message: ReceivedMessage, isServed: (reader: Reader) => boolean): void
  advance(reader: Reader, offset: number): void
}

/**
 * Serves the readers that have missed messages of one broker group: together, and each in the order
 * of the log. A reader that is late in one queue gets no new messages of the others.
 */
export class CatchUp<Reader> {
  /** Queues in which each reader is late. */
  readonly #sources = new Map<Reader, Set<Missed<Reader>>>()
  /** Late readers that have room. */
  readonly awake = new Set<Reader>()
  readonly #clock: Clock
  /** Readers that have got room since the last round or pause began. */
  #arrivals = 0
  #isRunning: boolean = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  isLate(reader: Reader): boolean {
    return this.#sources.size > 0 && this.#sources.has(reader)
  }

  add(reader: Reader, source: Missed<Reader>): void {
    const sources = this.#sources.get(reader) ?? new Set()
    this.#sources.set(reader, sources.add(source))
  }

  remove(reader: Reader, source: Missed<Reader>): void {
    const sources = this.#sources.get(reader)
    if (sources?.delete(source) !== true || sources.size > 0) return
    this.#sources.delete(reader)
    this.awake.delete(reader)
  }

  pause(reader: Reader): void {
    this.awake.delete(reader)
  }

  resume(reader: Reader): void {
    if (!this.#sources.has(reader)) return
    if (!this.awake.has(reader)) this.#arrivals += 1
    this.awake.add(reader)
    if (!this.#isRunning) void this.#run()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    while (this.awake.size > 0) {
      // Each newcomer sends the reading back to its position, so a crowd is better served at once.
      for (let ms = 0; this.#arrivals >= CROWD && ms < GATHER_MAX_MS; ms += GATHER_MS) {
        this.#arrivals = 0
        await pause(this.#clock, GATHER_MS)
      }
      this.#arrivals = 0
      this.#serve(await this.#read())
    }
    this.#isRunning = false
  }

  /** Reads each queue from the first offset that a reader with room has missed. */
  async #read(): Promise<ReadonlyMap<Missed<Reader>, Part>> {
    const earliest = new Map<Missed<Reader>, number>()
    for (const reader of this.awake)
      for (const source of this.#sources.get(reader)!)
        earliest.set(
          source,
          Math.min(earliest.get(source) ?? source.position, source.positionOf(reader))
        )
    const parts = new Map<Missed<Reader>, Part>()
    await Promise.all(
      [...earliest].map(async ([source, offset]) => {
        const part = await source.readPast(offset)
        if (part !== null) parts.set(source, part)
      })
    )
    return parts
  }

  #serve(parts: ReadonlyMap<Missed<Reader>, Part>): void {
    const limits = new Map([...this.awake].map(reader => [reader, this.#limitOf(reader, parts)]))
    const missed = [...parts].flatMap(([source, part]) =>
      part.messages
        .filter(({ queueOffset }) => queueOffset < source.position)
        .map(message => ({ source, part, message }))
    )
    missed.sort((a, b) => a.message.commitLogOffset - b.message.commitLogOffset)
    for (const { source, part, message } of missed)
      source.passMissed(
        message,
        reader =>
          message.commitLogOffset <= (limits.get(reader) ?? -1) &&
          source.positionOf(reader) >= part.offset
      )
    for (const [reader, limit] of limits) {
      if (!this.awake.has(reader)) continue
      for (const source of this.#sources.get(reader)!) {
        const part = parts.get(source)
        if (part === undefined || source.positionOf(reader) < part.offset) continue
        source.advance(reader, offsetAfter(part, limit))
      }
    }
  }

  /** Returns the position in the log up to which the parts have all that the reader has missed. */
  #limitOf(reader: Reader, parts: ReadonlyMap<Missed<Reader>, Part>): number {
    let limit = Number.POSITIVE_INFINITY
    for (const source of this.#sources.get(reader)!) {
      const part = parts.get(source)
      // The reader has come meanwhile, and is for the next round.
      if (part === undefined || source.positionOf(reader) < part.offset) {
        if (!source.isStuck) return -1
      } else if (part.nextOffset < source.position)
        limit = Math.min(limit, part.messages.at(-1)?.commitLogOffset ?? -1)
    }
    return limit
  }
}

/** Returns the offset of the part's first message behind a position of the log. */
function offsetAfter({ messages, nextOffset }: Part, position: number): number {
  let at = 0
  for (let end = messages.length; at < end; ) {
    const middle = (at + end) >>> 1
    if (messages[middle]!.commitLogOffset > position) end = middle
    else at = middle + 1
  }
  return messages[at]?.queueOffset ?? nextOffset
}
