/**
 * The leader's side of tiered storage: uploads sealed segments, records them in the log, and
 * periodically writes a restore point for `mqadmin restore`.
 *
 * A deposed leader can safely continue (R-H3): it uploads only committed bytes, under names that
 * determine them, and the log accepts no more records from it.
 */
import {
  readIfExists,
  readLatest,
  type StoredSegment,
  type TieredChange,
  type TieredHead,
  type TieredHost,
  writeVerified
} from '../store/parts.ts'
import { Attempts } from './attempts.ts'
import type { Auditor } from './auditor.ts'
import { type Bucket, BucketError, inFolder, NOT_ENCRYPTED } from './bucket.ts'
import { attemptAt, LATEST_FOLDER, markerName, partsFolder, sumsName } from './layout.ts'
import type { EntryRange } from './logParts.ts'
import { MovedUploads } from './movedUploads.ts'
import type { Probe } from './probe.ts'
import { ForeignPartError, removeChunks, uploadSegment } from './uploadSegment.ts'
import { writePoint } from './writePoint.ts'

const ID_BYTES = 8
/** Pause after a point has failed, ms: each attempt writes the whole state to the disk. */
const POINT_RETRY_MS = 30_000

export interface UploadSettings {
  /** `dLegerGroup`, and a description of the group for operators who browse the bucket. */
  readonly group: string
  readonly description: string
  pointIntervalMs(): number
}

export class Uploader {
  readonly #host: TieredHost
  readonly #bucket: Bucket
  readonly #settings: UploadSettings
  readonly #probe: Probe
  readonly #auditor: Auditor
  readonly #attempts: Attempts
  readonly #moved: MovedUploads
  /** Whether the catalog of the last point names parts that were replaced since. */
  #isCatalogStale = false
  /** Term in which the current step began. Its records are written in that term or not at all. */
  #term = 0
  /** Term in which the bucket was last found to be the group's; 0 after a failure. */
  #checkedTerm = 0
  /** Monotonic times, ms. */
  #caughtUpMs: number
  #pointRetryMs = 0
  #pointError: unknown = null

  constructor(
    host: TieredHost,
    bucket: Bucket,
    settings: UploadSettings,
    checks: { probe: Probe; auditor: Auditor }
  ) {
    this.#host = host
    this.#probe = checks.probe
    this.#auditor = checks.auditor
    this.#attempts = new Attempts(host)
    this.#moved = new MovedUploads(host)
    this.#bucket = bucket
    this.#settings = settings
    this.#caughtUpMs = this.#nowMs
  }

  get behindMs(): number {
    return this.#host.node().ready ? this.#nowMs - this.#caughtUpMs : 0
  }

  get #nowMs(): number {
    return this.#host.platform.clock.monotonicMs()
  }

  /** Resolves to whether it did something. */
  async step(): Promise<boolean> {
    try {
      if (this.#host.node().ready && (await this.#work())) return true
    } catch (error) {
      this.#checkedTerm = 0
      // Further attempts would store more unencrypted data.
      if (error instanceof BucketError && error.code === NOT_ENCRYPTED) this.#probe.invalidate()
      if (this.#host.node().ready) throw error
    }
    this.#caughtUpMs = this.#nowMs
    return false
  }

  async #work(): Promise<boolean> {
    const { tables, node, logger } = this.#host
    const { head } = tables.tiered
    this.#term = node().term
    this.#attempts.enterTerm(this.#term)
    // A restored group has another id. Its predecessor may still run, and owns the old folder.
    if (head?.logId !== node().status().logId) return await this.#begin()
    const isPointDue = this.#isPointDue(head)
    // No restore can go back before the first point, so that point does not wait for a backlog.
    const isFirst = isPointDue && head.point === null && this.#pointError === null
    const sealed = isFirst ? null : this.#nextSealed()
    const lost = this.#auditor.repairable(head.folder)
    if (sealed === null && !isPointDue && lost === null) return false
    await this.#probe.ensurePassed()
    await this.#checkBucket(head)
    try {
      if (lost !== null) await this.#repair(head, lost)
      else if (sealed === null) await this.#tryPoint(head)
      else await this.#store(head, sealed)
    } catch (error) {
      if (!(error instanceof ForeignPartError)) throw error
      logger.error(
        'LMQ2005: Another group writes to this tiered storage folder; switching to a new one',
        {
          reason: error.message
        }
      )
      await this.#begin()
    }
    return true
  }

  /**
   * Does not access the bucket: trims must wait from the start, even while the bucket is
   * unreachable.
   */
  async #begin(): Promise<boolean> {
    const { tables, node, platform, segmentBytes, logger } = this.#host
    const { logId } = node().status()
    const folder = `${this.#settings.group}/${platform.random.bytes(ID_BYTES).toString('hex')}`
    const after = tables.tiered.head?.folder ?? null
    this.#checkedTerm = 0
    await this.#record({ kind: 'begin', folder, after, logId, segmentBytes })
    this.#attempts.advance()
    logger.info('Tiered storage starts in a new folder of the bucket', { folder, after })
    return true
  }

  /** Rejects if this member's bucket is not the one that earlier leaders wrote to. */
  async #checkBucket(head: TieredHead): Promise<void> {
    const { term } = this.#host.node()
    const mayLackMarker = head.point !== null && head.point === this.#auditor.lostPoint
    if (term === this.#checkedTerm && !mayLackMarker) return
    if (term !== this.#checkedTerm) await this.#assertSameBucket(head)
    const { folder } = head
    const { group, description } = this.#settings
    const marker = Buffer.from(`${description}\n`)
    if ((await readIfExists(this.#bucket, markerName(folder)))?.equals(marker) !== true) {
      const id = Buffer.from(`${folder.slice(folder.lastIndexOf('/') + 1)}\n`)
      await this.#bucket.write(`${group}/${LATEST_FOLDER}`, id)
      await writeVerified(this.#bucket, markerName(folder), marker)
    }
    this.#checkedTerm = term
  }

  async #assertSameBucket({ folder, point }: TieredHead): Promise<void> {
    const own = this.#host.tables.tiered.segments.filter(each => each.folder === folder)
    const last = own.at(-1)
    // Whatever the bucket lacks can still be uploaded from the disk.
    if (last === undefined || own[0]!.firstPosition >= this.#host.log().startPosition) return
    const name = sumsName(
      partsFolder(last),
      last.firstPosition,
      attemptAt(last, last.firstPosition)
    )
    if ((await readIfExists(this.#bucket, name)) !== null) return
    // The right bucket may have lost that one object.
    const latest = await readLatest(inFolder(this.#bucket, folder))
    if (latest === null || point === null || latest.index < point.index)
      throw new Error(`the bucket lacks ${name}: do all members have the same objectStoreBucket?`)
  }

  /** Returns the first segment that the bucket lacks; null if it may still change. */
  #nextSealed(): EntryRange | null {
    const { tables, node } = this.#host
    const segments = node().segments()
    const at = segments.findIndex(each => each.firstPosition === tables.tiered.head?.stored)
    const next = at < 0 ? undefined : segments[at + 1]
    // With ASYNC_FLUSH, a power loss may lose committed entries that no disk has synced.
    const finalIndex = Math.min(node().commitIndex, node().durableIndex)
    if (next === undefined || next.firstIndex === 0 || next.firstIndex > finalIndex) return null
    const { firstPosition: first, firstIndex } = segments[at]!
    return { first, end: next.firstPosition, firstIndex, lastIndex: next.firstIndex - 1 }
  }

  async #store(head: TieredHead, range: EntryRange): Promise<void> {
    const change = await this.#upload(head, range, null)
    await this.#record(change)
    this.#attempts.advance()
    // A restore learns the names of parts with attempt numbers only from the next catalog.
    if ((head.point?.position ?? 0) > range.first && change.segment.attempts === undefined)
      await this.#removeChunks(change.segment)
  }

  /** Uploads the lost parts of a stored segment again. */
  async #repair(head: TieredHead, stored: StoredSegment): Promise<void> {
    const { folder, firstPosition, firstIndex, lastIndex } = stored
    const range = {
      first: firstPosition,
      end: firstPosition + head.segmentBytes,
      firstIndex,
      lastIndex
    }
    const { segment } = await this.#upload(head, range, stored)
    if (segment.attempts?.some((attempt, i) => attempt !== (stored.attempts?.[i] ?? 0))) {
      await this.#record({ kind: 'repaired', folder, firstPosition, attempts: segment.attempts })
      this.#isCatalogStale = true
    }
    this.#auditor.repaired(stored)
    this.#host.logger.info('Uploaded a segment again that the bucket had lost', {
      position: firstPosition
    })
  }

  /** Returns whether a segment is uploaded sorted. A repair keeps the layout of its record. */
  isSorted(stored: StoredSegment | null): boolean {
    return stored === null || stored.layout === 'sorted'
  }

  /** `stored`: the segment's record, if it is being repaired. */
  #upload(head: TieredHead, range: EntryRange, stored: StoredSegment | null) {
    const attempts = this.#attempts.of(head.folder, range.first, stored)
    return uploadSegment(this.#host, this.#bucket, head, range, attempts, this.isSorted(stored))
  }

  /** Leftover chunks are deleted when the segment expires. */
  async #removeChunks(segment: StoredSegment): Promise<void> {
    const range = { first: segment.firstPosition, end: this.#host.tables.tiered.endOf(segment) }
    await removeChunks(this.#bucket, range, segment, this.#attempts.highest).catch(() => {})
  }

  async #record(change: TieredChange): Promise<void> {
    const { changed } = await this.#host.execute({ type: 'tiered', change }, this.#term)
    if (!changed) throw new Error('the state of tiered storage changed concurrently')
  }

  #isPointDue({ point }: TieredHead): boolean {
    const { node, machine, tables, log } = this.#host
    // Segments that await local deletion may be in no folder, or in another group's.
    if (log().startPosition < tables.trim.position) return false
    if (point === null || point === this.#auditor.lostPoint || this.#isCatalogStale) return true
    // A point's own record does not trigger the next point.
    if (machine.appliedIndex <= point.index + 1) return false
    return node().timeMs() - point.timeMs >= this.#settings.pointIntervalMs()
  }

  async #tryPoint(head: TieredHead): Promise<void> {
    if (this.#nowMs < this.#pointRetryMs) throw this.#pointError
    try {
      await this.#writePoint(head)
      this.#pointError = null
    } catch (error) {
      if (this.#pointError !== null) this.#pointRetryMs = this.#nowMs + POINT_RETRY_MS
      this.#pointError = error instanceof ForeignPartError ? null : error
      throw error
    }
  }

  async #writePoint(head: TieredHead): Promise<void> {
    const { folder, point: before } = head
    const point = await writePoint(this.#host, inFolder(this.#bucket, folder), head, {
      moved: this.#moved,
      reusesChunks: before !== this.#auditor.lostPoint,
      nextAttempt: this.#attempts.allocateAttempt,
      storeBefore: async position => {
        for (let next = this.#nextSealed(); next !== null && next.first < position; ) {
          await this.#store(head, next)
          next = this.#nextSealed()
        }
      }
    })
    await this.#record({ kind: 'point', folder, point })
    this.#isCatalogStale = false
    const sealed =
      before === null ? undefined : this.#host.tables.tiered.segmentAt(before.position - 1)
    if (sealed?.folder === folder && sealed.attempts !== undefined) await this.#removeChunks(sealed)
  }
}
