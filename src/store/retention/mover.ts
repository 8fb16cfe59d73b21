/**
 * Makes this member's files of moved messages follow the group's decision (metadata/moved.ts). It
 * writes a segment's file before the trimmer deletes the segment, deletes the files that are no
 * longer listed, and rewrites those with many obsolete messages.
 */
import { bufferLimit, endOfTick } from '../../platform/index.ts'
import type { StoreContext } from '../context.ts'
import { KeptMessages, LIGHT_QUEUES, rangeAt, type SegmentRange } from '../metadata/moved.ts'
import { KeptFilter, keptBytesOf } from '../moved/keptFilter.ts'
import type { MovedFile, MovedVisitor } from '../moved/movedFile.ts'
import { ifMovedDamaged } from '../moved/movedFiles.ts'
import { MovedWriter } from '../moved/movedWriter.ts'
import { scanMessages } from '../repair/logScan.ts'
import { MARKERS_TOPIC } from '../storedMessageView.ts'

export interface MoverHost extends StoreContext {
  /**
   * Returns the fraction of a file's bytes that must be obsolete for a rewrite. At one half, the
   * rewrites of a file together write less than the file had.
   */
  rewriteFraction(): number
}

/** The bytes of the messages in a file. */
interface Usage {
  readonly total: number
  readonly kept: number
  /** The parts of `kept` for the markers, and for the light message queues. */
  readonly shared: Readonly<Record<string, number>>
}

/** What the moved messages occupy on this member. */
export interface MovedUsage {
  /** Size of the files. */
  readonly fileBytes: number
  /** Estimated bytes of the messages that are still kept. It is nearly equal on all members. */
  readonly keptBytes: number
  /** Bytes that moves, and rewrites, have written since the store was opened. */
  readonly movedBytes: number
  readonly rewrittenBytes: number
  /** Whether `keptBytes` does not reflect the latest decision yet. */
  readonly needsReview: boolean
  /** Returns the part of `keptBytes` that the start of `MARKERS_TOPIC` or `LIGHT_QUEUES` keeps. */
  sharedBytes(name: string): number
  /** Returns the trimmed segments that are listed, but have no message that is still kept. */
  emptySegments(): SegmentRange[]
}

export class Mover implements MovedUsage {
  movedBytes = 0
  rewrittenBytes = 0
  readonly #host: MoverHost
  /** null for a file whose table of contents is damaged. */
  readonly #usage = new WeakMap<MovedFile, Usage | null>()
  /** The decision to which `#usage` refers. */
  #reviewed = new KeptMessages()
  #writer: MovedWriter | null = null
  #isStopped = false

  constructor(host: MoverHost) {
    this.#host = host
  }

  get memoryBytes(): number {
    return this.#writer?.memoryBytes ?? 0
  }

  get fileBytes(): number {
    return this.#host.movedFiles.all.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  get keptBytes(): number {
    const keptIn = (file: MovedFile): number => this.#usage.get(file)?.kept ?? file.bytes
    return this.#host.movedFiles.all.reduce((sum, file) => sum + keptIn(file), 0)
  }

  sharedBytes(name: string): number {
    const keptIn = (file: MovedFile): number => this.#usage.get(file)?.shared[name] ?? 0
    return this.#host.movedFiles.all.reduce((sum, file) => sum + keptIn(file), 0)
  }

  emptySegments(): SegmentRange[] {
    const { tables, movedFiles } = this.#host
    return tables.kept.segments.filter(({ first }) => {
      const file = movedFiles.at(first)
      return file !== undefined && this.#usage.get(file)?.kept === 0
    })
  }

  get needsReview(): boolean {
    if (this.#reviewed.version !== this.#host.tables.kept.version) return true
    return this.#decidedFiles(this.#host.tables.trim.position).some(file => !this.#usage.has(file))
  }

  /** Whether `reclaim` has work. */
  get canReclaim(): boolean {
    const { kept, trim } = this.#host.tables
    return this.#unlisted(kept, trim.position).length > 0 || this.#nextRewrite() !== undefined
  }

  /** Makes the work in progress reject. */
  stop(): void {
    this.#isStopped = true
  }

  /**
   * Writes the file of a segment that is still in the log, unless an intact one exists. Rejects if
   * the log is damaged there, or with the disk's error.
   */
  async move(segment: SegmentRange, kept: KeptMessages): Promise<void> {
    const { movedFiles, log, whole } = this.#host
    const existing = movedFiles.at(segment.first)
    if (existing !== undefined && !movedFiles.isDamaged(existing)) return
    const range = { fromPosition: segment.first, endPosition: segment.end }
    const file = await this.write(segment, kept, ({ message, pause }) =>
      scanMessages(log(), whole, range, {
        message,
        chunkDone: bytes => pause(bytes).then(() => true),
        readFailed: error => Promise.reject(error)
      })
    )
    this.movedBytes += file.bytes
  }

  /** Estimates anew what is kept in the files that a decision affects. */
  async review(kept: KeptMessages, trimPosition: number): Promise<void> {
    const [from, to] = changedRange(this.#reviewed, kept)
    for (const file of this.#decidedFiles(trimPosition)) {
      if (this.#usage.has(file) && (file.end <= from || file.first >= to)) continue
      this.#throwIfStopped()
      await this.#measure(file, kept)
    }
    this.#reviewed = kept
  }

  /**
   * Deletes and rewrites files. The decision must be in a synced checkpoint, and no queue may still
   * refer to an obsolete message.
   */
  async reclaim(kept: KeptMessages, trimPosition: number): Promise<void> {
    const { movedFiles } = this.#host
    for (const file of this.#unlisted(kept, trimPosition)) await movedFiles.remove(file)
    // One at a time, because a trim may be waiting, and the disk may have space again.
    const file = this.#nextRewrite()
    if (file === undefined) return
    const isEmpty = this.#usage.get(file)?.kept === 0
    const rewrite = (old: MovedFile): Promise<MovedFile> =>
      this.write(old, kept, async visitor => (isEmpty ? undefined : await old.scan(visitor)))
    const written = await movedFiles.use(file, rewrite).catch(ifMovedDamaged)
    this.rewrittenBytes += written?.bytes ?? 0
  }

  /** A snapshot may bring files whose decision this member has not applied yet. */
  #decidedFiles(trimPosition: number): MovedFile[] {
    return this.#host.movedFiles.all.filter(({ end }) => end <= trimPosition)
  }

  #unlisted({ segments }: KeptMessages, trimPosition: number): MovedFile[] {
    return this.#decidedFiles(trimPosition).filter(({ first }) => !rangeAt(segments, first))
  }

  /** Returns the file with the largest obsolete fraction, if that is worth a rewrite. */
  #nextRewrite(): MovedFile | undefined {
    const { movedFiles } = this.#host
    let best: MovedFile | undefined
    let bestFraction = this.#host.rewriteFraction()
    for (const file of movedFiles.all) {
      const usage = this.#usage.get(file)
      if (!usage || usage.total === 0 || movedFiles.isDamaged(file)) continue
      const fraction = 1 - usage.kept / usage.total
      if (fraction >= bestFraction) [best, bestFraction] = [file, fraction]
    }
    return best
  }

  async #measure(segment: MovedFile, kept: KeptMessages): Promise<void> {
    const measure = async (file: MovedFile): Promise<void> => {
      const { windows, shares } = await file.contents()
      const total = windows.reduce((sum, [, blocksAt, rowsAt]) => sum + rowsAt - blocksAt, 0)
      const keptBytes = keptBytesOf(shares, kept, this.#createdAt)
      const keptFor = (name: string): [string, number] => {
        const own = shares.filter(([topic, queueId]) => topic === name && queueId === 0)
        return [name, keptBytesOf(own, kept, this.#createdAt)]
      }
      const shared = Object.fromEntries([MARKERS_TOPIC, LIGHT_QUEUES].map(keptFor))
      this.#usage.set(file, { total, kept: Math.min(total, keptBytes), shared })
    }
    if ((await this.#host.movedFiles.use(segment, measure).catch(ifMovedDamaged)) === null)
      this.#usage.set(segment, null)
  }

  /** Creates or replaces a segment's file with the kept ones of the messages that `scan` visits. */
  async write(
    segment: SegmentRange,
    kept: KeptMessages,
    scan: (visitor: MovedVisitor) => Promise<void>
  ): Promise<MovedFile> {
    const { clock, memory, movedFiles } = this.#host
    const filter = new KeptFilter(kept, this.#createdAt)
    const file = await movedFiles.write(segment, async target => {
      const writer = new MovedWriter(clock, target, bufferLimit(memory, 'movedWindow'))
      this.#writer = writer
      await scan({
        message: message => filter.select(message, writer),
        pause: async () => {
          this.#throwIfStopped()
          await writer.drain()
          await endOfTick(clock)
        }
      })
        .then(() => writer.finish(segment, filter.shares))
        .finally(() => {
          this.#writer = null
        })
    })
    await this.#measure(file, kept)
    return file
  }

  readonly #createdAt = (topic: string): number => this.#host.tables.topicEpochs.startOf(topic)

  #throwIfStopped(): void {
    if (this.#isStopped) throw new Error('the store is shutting down')
  }
}

/** Returns the positions [from, to) within which starts have changed between two decisions. */
function changedRange(before: KeptMessages, after: KeptMessages): [from: number, to: number] {
  let [from, to] = [Number.POSITIVE_INFINITY, 0]
  for (const [topic, starts] of before.starts) {
    const next = after.starts.get(topic)
    if (next === starts) continue
    for (const [queue, start] of Object.entries(starts)) {
      const end = next?.[queue] ?? Number.POSITIVE_INFINITY
      if (end > start) [from, to] = [Math.min(from, start), Math.max(to, end)]
    }
  }
  return [from, to]
}
