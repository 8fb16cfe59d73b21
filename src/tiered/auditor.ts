/**
 * Runs on the leader and detects objects that the bucket has lost since their upload (R-H12). It
 * reads whole segments back before they are deleted locally, and scans the sizes of all objects in
 * the background. The uploader replaces lost objects that are still on disk.
 */
import { crc32 } from 'node:zlib'
import { reasonOf, withUptimeTimeout } from '../platform/index.ts'
import {
  Directory,
  damageOf,
  readCatalog,
  readIfExists,
  readIfIntact,
  readLatest,
  type StoredPart,
  type StoredSegment,
  type TieredHost,
  type TieredPoint,
  type TrimVerdict,
  type TrimVerifier
} from '../store/parts.ts'
import { type Bucket, type BucketError, inFolder } from './bucket.ts'
import {
  attemptAt,
  BLOCK_BYTES,
  decodeSums,
  markerName,
  PART_BYTES,
  partName,
  partsFolder,
  sliceAt,
  sumsName,
  windowAt
} from './layout.ts'

/** Pause between two scans, ms. A scan checks one part per second. */
const SCAN_PAUSE_MS = 30_000
/** How long retention waits for a verification that it has started, ms. */
const TRIM_WAIT_MS = 3_000
/** How long a full disk waits for the verification of a segment, ms. */
const STALLED_MS = 60_000
/** An older verification no longer counts, ms. */
const STALE_MS = 3_600_000
const PROBLEM_MS = 60_000
const UNREADABLE_ATTEMPTS = 3
/** Lost parts that are remembered, besides those that can be repaired. */
const LOST_MAX = 1_000

interface LostPart {
  readonly segment: StoredSegment
  readonly reason: string
  /** Whether it takes a read of all bytes to see the damage. */
  readonly isDeep: boolean
}

/** The verification of segments that are about to be deleted locally. */
interface VerificationRun {
  position: number
  /** Monotonic time at which `position` was reached, ms. */
  reachedMs: number
  isDone: boolean
}

export class Auditor implements TrimVerifier {
  /** The recorded point, if an object that it needs is lost. */
  lostPoint: TieredPoint | null = null
  readonly #host: TieredHost
  readonly #bucket: Bucket
  readonly #uploadFails: () => boolean
  /** By the position of the part. */
  readonly #lost = new Map<number, LostPart>()
  #run: VerificationRun | null = null
  #failure: { reason: string; atMs: number } | null = null
  #hasRunFailed = false
  /** Next part of the scan; null before this leader's first step. */
  #position: number | null = null
  /** Objects of the last point that the scan has yet to check. */
  #pointParts: { point: TieredPoint; parts: StoredPart[] } | null = null
  /** Monotonic times, ms. */
  #dueMs = { parts: 0, point: 0, lost: 0 }

  constructor(host: TieredHost, bucket: Bucket, uploadFails: () => boolean) {
    this.#host = host
    this.#bucket = bucket
    this.#uploadFails = uploadFails
  }

  get #nowMs(): number {
    return this.#host.platform.clock.monotonicMs()
  }

  /** Reason why an object could not be checked in the last minute; null if all could. */
  get problem(): string | null {
    const failure = this.#failure
    return failure !== null && this.#nowMs - failure.atMs < PROBLEM_MS ? failure.reason : null
  }

  get lostObjects(): string | null {
    const lost = this.#stillLost()
    const remote = lost.filter(({ segment }) => !this.#isOnDisk(segment))
    if (lost.length === 0) return null
    const count = `${lost.length}${lost.length >= LOST_MAX ? ' or more' : ''}`
    return `parts: ${count}, without a copy on the disks: ${remote.length}; ${(remote[0] ?? lost[0]!).reason}`
  }

  /** Reads a part back. Rejects if the bucket does not show whether it is intact. */
  isIntact(segment: StoredSegment, first: number): Promise<boolean> {
    return this.#check(segment, first, true)
  }

  /** Returns a segment of this folder that the bucket has lost and the disk has, or null. */
  repairable(folder: string): StoredSegment | null {
    const segments = this.#stillLost().map(({ segment }) => segment)
    return segments.find(segment => segment.folder === folder && this.#isOnDisk(segment)) ?? null
  }

  repaired(stored: StoredSegment): void {
    for (const [first, { segment }] of this.#lost) if (segment === stored) this.#lost.delete(first)
  }

  async verify(from: number, until: number): Promise<TrimVerdict> {
    let run = this.#run
    if (run === null || run.position < from || this.#nowMs - run.reachedMs > STALE_MS) {
      run = { position: from, reachedMs: this.#nowMs, isDone: false }
      this.#run = run
      await withUptimeTimeout(this.#host.platform.clock, TRIM_WAIT_MS, this.#readBack(run, until))
    }
    if (run.isDone) this.#run = null
    const lostFrom = this.#lostFrom(from)
    const isSlow = this.#hasRunFailed || this.#nowMs - run.reachedMs > STALLED_MS
    return {
      intactUntil: Math.min(run.position, until, lostFrom),
      lostFrom,
      isStalled: lostFrom === from ? this.#uploadFails() : isSlow
    }
  }

  async #readBack(run: VerificationRun, until: number): Promise<void> {
    const { tiered } = this.#host.tables
    try {
      while (run.position < Math.min(until, this.#lostFrom(run.position))) {
        const segment = tiered.segmentAt(run.position)
        if (segment === undefined) return
        const end = tiered.endOf(segment)
        for (let at = run.position; at < end; at += PART_BYTES) {
          if (this.#run !== run || !this.#host.node().ready) return
          const isIntact = await this.#check(segment, at, true)
          this.#hasRunFailed = false
          if (!isIntact) return
        }
        run.position = end
        run.reachedMs = this.#nowMs
      }
    } catch {
      // `problem` has the reason, and the next pass of retention tries again.
      this.#hasRunFailed = true
    } finally {
      run.isDone = true
    }
  }

  /** Runs one step of each scan. */
  async step(): Promise<false> {
    const { node, tables } = this.#host
    const { head } = tables.tiered
    if (!node().ready || head === null || head.logId !== node().status().logId) {
      this.#lost.clear()
      this.#position = null
      this.#run = null
      return false
    }
    if (this.#nowMs >= this.#dueMs.parts) await this.#checkNextPart()
    if (this.#nowMs >= this.#dueMs.lost) await this.#recheckLost()
    if (this.#nowMs >= this.#dueMs.point && head.point !== null)
      await this.#checkPoint(head.folder, head.point)
    return false
  }

  async #checkNextPart(): Promise<void> {
    const { tables, platform } = this.#host
    const { tiered } = tables
    if (tiered.segments.length === 0) return
    // Leaders that change often would otherwise never reach the end.
    this.#position ??= tiered.segments[platform.random.below(tiered.segments.length)]!.firstPosition
    const position = tiered.storedFrom(this.#position)
    const segment = tiered.segmentAt(position)
    if (segment === undefined) {
      this.#position = 0
      this.#dueMs.parts = this.#nowMs + SCAN_PAUSE_MS
      return
    }
    this.#position = Math.min(tiered.endOf(segment), position + PART_BYTES)
    if (!this.#lost.has(position)) await this.#check(segment, position, false)
  }

  /** Detects objects that the operator has restored. */
  async #recheckLost(): Promise<void> {
    this.#stillLost()
    const [oldest] = this.#lost
    if (oldest === undefined) return
    const [first, lost] = oldest
    this.#lost.delete(first)
    this.#lost.set(first, lost)
    const isIntact = await this.#check(lost.segment, first, lost.isDeep)
    if (!isIntact)
      this.#dueMs.lost = this.#nowMs + (lost.isDeep ? SCAN_PAUSE_MS : SCAN_PAUSE_MS / 6)
  }

  async #checkPoint(folder: string, point: TieredPoint): Promise<void> {
    const { tables, logger } = this.#host
    const target = inFolder(this.#bucket, folder)
    let reason: string | null = null
    if (this.#pointParts?.point !== point) {
      const latest = await readLatest(target)
      const isWhole =
        latest !== null &&
        latest.index >= point.index &&
        (await readIfIntact(target, latest)) !== null
      const catalog = isWhole ? await readCatalog(target, latest) : null
      if (catalog === null) reason = 'its name, manifest or catalog is missing or damaged'
      else if ((await readIfExists(this.#bucket, markerName(folder))) === null)
        reason = `${markerName(folder)} is missing`
      const pieces = catalog?.log.filter(({ first }) => first >= tables.tiered.head!.stored) ?? []
      const moved = this.#fromRandom(catalog?.moved?.flatMap(({ parts }) => parts) ?? [])
      this.#pointParts = { point, parts: [...moved, ...pieces, ...(catalog?.state ?? [])] }
    } else {
      const { name, first, end } = this.#pointParts.parts.pop()!
      reason = await damageOf(target, name, end - first)
      // The parts of a sealed segment replace its chunks.
      if (name.startsWith('log/') && tables.tiered.segmentAt(first)?.folder === folder)
        reason = null
    }
    if (reason === null && this.#pointParts.parts.length > 0) return
    this.#pointParts = null
    this.#dueMs.point = this.#nowMs + SCAN_PAUSE_MS
    if (reason === null || point !== tables.tiered.head?.point || point === this.lostPoint) return
    this.lostPoint = point
    logger.warn(
      'LMQ2001: The last restore point in tiered storage is unusable; writing a new one',
      { reason }
    )
  }

  /** Rotates the parts that points share, because each new point restarts their scan. */
  #fromRandom(parts: readonly StoredPart[]): StoredPart[] {
    const first = parts.length === 0 ? 0 : this.#host.platform.random.below(parts.length)
    return [...parts.slice(first), ...parts.slice(0, first)]
  }

  /** Resolves to whether a part is intact, and remembers if not. Rejects if the bucket fails. */
  async #check(segment: StoredSegment, first: number, isDeep: boolean): Promise<boolean> {
    const inspect = (): Promise<string | null> => this.#damageOf(segment, first, isDeep)
    // One bad response does not prove that the object is lost.
    const isIntact = (await inspect().catch(reasonOf)) === null
    const reason = isIntact
      ? null
      : await inspect().catch((error: unknown) => {
          this.#failure = { reason: reasonOf(error), atMs: this.#nowMs }
          throw error
        })
    const known = this.#lost.get(first)
    if (reason === null) {
      if (isDeep || known?.isDeep === false) this.#lost.delete(first)
      return true
    }
    if (known !== undefined || this.#host.tables.tiered.segmentAt(first) !== segment) return false
    const isOnDisk = this.#isOnDisk(segment)
    if (this.#lost.size >= LOST_MAX && !(isOnDisk && this.#lost.size < 2 * LOST_MAX)) return false
    this.#lost.set(first, { segment, reason, isDeep })
    this.#host.logger.error('LMQ2002: An object in tiered storage is missing or damaged', {
      reason,
      isOnDisk
    })
    return false
  }

  async #damageOf(segment: StoredSegment, first: number, isDeep: boolean): Promise<string | null> {
    const whole = { first: segment.firstPosition, end: this.#host.tables.tiered.endOf(segment) }
    const part = sliceAt(whole, first, PART_BYTES)
    const attempt = attemptAt(segment, first)
    const name = sumsName(partsFolder(segment), first, attempt)
    const found = await readIfExists(this.#bucket, name)
    const sums = found === null ? null : decodeSums(name, found)
    if (sums === null) return `${name} is ${found === null ? 'missing' : 'damaged'}`
    const damage = await this.#windowDamageOf(segment, part.end, isDeep)
    if (damage !== null) return damage
    const isValid = (chunk: Buffer, at: number): boolean => {
      for (let i = 0; i < chunk.length; i += BLOCK_BYTES)
        if (crc32(chunk.subarray(i, i + BLOCK_BYTES)) !== sums.crcs[(at + i) / BLOCK_BYTES])
          return false
      return true
    }
    const object = partName(partsFolder(segment), part, attempt)
    const size = part.end - first
    try {
      return await damageOf(this.#bucket, object, size, isDeep ? isValid : undefined)
    } catch (error) {
      if ([429, 503].includes((error as BucketError).status)) throw error
      // A store that keeps serving the checksums, and never a byte of the part, has lost it.
      for (let tries = 0; tries < UNREADABLE_ATTEMPTS; tries++) {
        await this.#bucket.read(name)
        if ((await damageOf(this.#bucket, object, size).catch(reasonOf)) === null) throw error
      }
      return `${object} cannot be read: ${reasonOf(error)}`
    }
  }

  /** Checks the objects that describe the sorted window that ends here, if there is one. */
  async #windowDamageOf(
    segment: StoredSegment,
    end: number,
    isDeep: boolean
  ): Promise<string | null> {
    const window = windowAt(segment, this.#host.tables.tiered.endOf(segment), end - 1)
    if (segment.layout !== 'sorted' || window.end !== end) return null
    const found = await readIfExists(this.#bucket, window.directory)
    const directory = found && Directory.decode(window.first, found)
    if (directory === null)
      return `${window.directory} is ${found === null ? 'missing' : 'damaged'}`
    const isValid = isDeep ? directory.hasPages.bind(directory) : undefined
    return await damageOf(this.#bucket, window.positions, directory.rowsBytes, isValid)
  }

  /** Evicts parts whose segments have expired or were uploaded again, and returns the others. */
  #stillLost(): LostPart[] {
    for (const [first, { segment }] of this.#lost)
      if (this.#host.tables.tiered.segmentAt(first) !== segment) this.#lost.delete(first)
    return [...this.#lost.values()]
  }

  #lostFrom(from: number): number {
    const positions = this.#stillLost().map(({ segment }) => segment.firstPosition)
    return Math.min(...positions.filter(position => position >= from))
  }

  #isOnDisk({ firstPosition }: StoredSegment): boolean {
    return firstPosition >= this.#host.log().startPosition
  }
}
