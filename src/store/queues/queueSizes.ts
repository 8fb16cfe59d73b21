/**
 * The bytes of each topic on the local disk. They are summed from the consume queues on demand, so
 * sends pay nothing for them, and nothing is stored. Each unit is read once, except in the chunk
 * that a trim cuts.
 */
import { type Clock, endOfTick, getOrInsert, PeriodicTask, pause } from '../../platform/index.ts'
import { type ConsumeQueue, UNIT_BYTES, UnitSpan, unitSize } from './consumeQueue.ts'
import type { QueueFiles } from './queueFiles.ts'
import type { QueueTable } from './queueTable.ts'

/** Units that share a sum. */
const CHUNK_UNITS = 16_384
/** Pause after that many units from the disk, ms. It limits the reads to 32 MB a second. */
const PAUSE_MS = 10
const QUEUES_PER_TICK = 500
/** Memory of a queue's sums, and of each chunk in them. */
const SUMS_BYTES = 150
const CHUNK_BYTES = 8

export interface QueueSizesHost {
  readonly clock: Clock
  readonly queues: QueueTable
  readonly files: QueueFiles
  readonly tables: {
    readonly trim: { readonly position: number }
    readonly tiered: { readonly isOn: boolean }
    firstKept(topic: string, queueId: number): number
  }
  readonly lookups: { offsetAt(queue: ConsumeQueue, position: number): Promise<number> }
}

/** The sizes of the units [first, end). */
class Sums {
  /** The start, and the queue's min offset, for which `first` was searched. */
  position = 0
  minOffset = 0
  first = 0
  end = 0
  /** Bytes by chunk, from that of `first` on. */
  chunks: number[] = []
}

export interface TopicSize {
  bytes: number
  messages: number
  /** Whether over 1 % of its messages are extrapolated, or a trim is not accounted for yet. */
  isEstimate: boolean
}

export class QueueSizes {
  /** Memory of the sums at the last measurement. */
  memoryBytes = 0
  readonly #host: QueueSizesHost
  readonly #sums = new WeakMap<ConsumeQueue, Sums>()
  readonly #task: PeriodicTask
  #unitsSincePause = 0
  #isStopped: boolean = false

  constructor(host: QueueSizesHost) {
    this.#host = host
    this.#task = new PeriodicTask(host.clock, () => this.#measureAll())
  }

  /** Brings the sums up to date, or joins the measurement in progress. Never rejects. */
  measure(): Promise<void> {
    return this.#task.run()
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.#task.stop()
  }

  /** Returns null if the topic has messages, and none is measured yet. */
  of(topic: string): TopicSize | null {
    const { queues } = this.#host
    let [bytes, measured, units, isTrimmed] = [0, 0, 0, false]
    for (const queueId of queues.queueIds(topic)) {
      const queue = queues.find(topic, queueId)!
      const sums = this.#sums.get(queue)
      units += queue.maxOffset - Math.max(queue.minOffset, sums?.first ?? 0)
      if (sums === undefined) continue
      for (const chunk of sums.chunks) bytes += chunk
      measured += sums.end - sums.first
      isTrimmed ||= sums.position !== this.#startOf(queue)
    }
    if (measured === 0) return units === 0 ? { bytes: 0, messages: 0, isEstimate: false } : null
    const factor = units / measured
    return {
      bytes: Math.round(bytes * factor),
      messages: units,
      isEstimate: isTrimmed || factor > 1.01
    }
  }

  /**
   * Estimates the bytes of the units [from, to) by the mean size in each chunk. Returns null if
   * none of the queue's units is measured.
   */
  between(
    { topic, queueId }: Pick<ConsumeQueue, 'topic' | 'queueId'>,
    from: number,
    to: number
  ): number | null {
    const queue = this.#host.queues.find(topic, queueId)
    const sums = queue && this.#sums.get(queue)
    if (sums === undefined || sums.end <= sums.first) return null
    let [bytes, covered, total] = [0, 0, 0]
    for (const [at, chunkBytes] of sums.chunks.entries()) {
      const first = Math.max(sums.first, (chunkOf(sums.first) + at) * CHUNK_UNITS)
      const end = Math.min(sums.end, chunkEnd(first))
      const units = Math.min(to, end) - Math.max(from, first)
      total += chunkBytes
      if (units <= 0) continue
      bytes += (chunkBytes * units) / (end - first)
      covered += units
    }
    return bytes + ((to - from - covered) * total) / (sums.end - sums.first)
  }

  /** Returns the position from which a queue's messages are on the disk. */
  #startOf({ topic, queueId }: ConsumeQueue): number {
    const { tables } = this.#host
    return tables.tiered.isOn ? tables.trim.position : tables.firstKept(topic, queueId)
  }

  /** Measures a chunk of each queue in turn, so that all topics soon have an estimate. */
  async #measureAll(): Promise<undefined> {
    const { clock, queues } = this.#host
    let memoryBytes = 0
    const all = [...queues.all()]
    // The first measurement opens a file of each queue, and the longest ones matter most.
    if (this.memoryBytes === 0)
      all.sort((a, b) => b.maxOffset - b.minOffset - (a.maxOffset - a.minOffset))
    for (let left = all; left.length > 0; ) {
      const next: ConsumeQueue[] = []
      for (const [at, queue] of left.entries()) {
        if ((at + 1) % QUEUES_PER_TICK === 0) await endOfTick(clock)
        if (this.#isStopped) return
        // Older units have been built since.
        if (queue.minOffset < (this.#sums.get(queue)?.minOffset ?? 0)) this.#sums.delete(queue)
        const sums = getOrInsert(this.#sums, queue, () => new Sums())
        const isDue = sums.end < queue.maxOffset || sums.position !== this.#startOf(queue)
        // A queue that is damaged, or trimmed meanwhile, is left to the next measurement.
        if (isDue && (await this.#measureChunk(queue, sums).catch(() => false))) next.push(queue)
        else memoryBytes += SUMS_BYTES + sums.chunks.length * CHUNK_BYTES
      }
      left = next
    }
    this.memoryBytes = memoryBytes
  }

  /** Resolves to whether the queue has another chunk. */
  async #measureChunk(queue: ConsumeQueue, sums: Sums): Promise<boolean> {
    const position = this.#startOf(queue)
    if (sums.position !== position || sums.first < queue.minOffset) {
      await this.#moveFirst(queue, sums, await this.#host.lookups.offsetAt(queue, position))
      sums.position = position
      sums.minOffset = queue.minOffset
    }
    const { maxOffset } = queue
    const end = Math.min(maxOffset, chunkEnd(sums.end))
    const bytes = await this.#sum(queue, sums.end, end)
    const at = chunkOf(sums.end) - chunkOf(sums.first)
    // Unlike `push`, `concat` allocates no spare capacity.
    if (at === sums.chunks.length) sums.chunks = sums.chunks.concat(bytes)
    else sums.chunks[at]! += bytes
    sums.end = end
    return end < maxOffset
  }

  async #moveFirst(queue: ConsumeQueue, sums: Sums, first: number): Promise<void> {
    if (first <= sums.first) return
    const bytes = await this.#sum(queue, first, Math.min(sums.end, chunkEnd(first)))
    sums.chunks = [bytes].concat(sums.chunks.slice(chunkOf(first) - chunkOf(sums.first) + 1))
    sums.first = first
    sums.end = Math.max(sums.end, first)
  }

  /** Sums the units [from, to). It bypasses the cache of blocks, which consumers need. */
  async #sum(queue: ConsumeQueue, from: number, to: number): Promise<number> {
    const { clock, files } = this.#host
    const span = new UnitSpan()
    let bytes = 0
    for (let unit = from; unit < to; unit += span.units) {
      if (!queue.spanInMemory(unit, span)) {
        if (queue.removed || !(await files.loadSpan(queue, unit, span, false)))
          throw new Error('the units are deleted')
        this.#unitsSincePause += span.units
      }
      const count = Math.min(span.units, to - unit)
      for (let i = 0; i < count; i++) bytes += unitSize(span.bytes, span.at + i * UNIT_BYTES)
    }
    if (this.#unitsSincePause >= CHUNK_UNITS) {
      this.#unitsSincePause = 0
      await pause(clock, PAUSE_MS)
    }
    return bytes
  }
}

function chunkOf(unit: number): number {
  return Math.floor(unit / CHUNK_UNITS)
}

function chunkEnd(unit: number): number {
  return (chunkOf(unit) + 1) * CHUNK_UNITS
}
