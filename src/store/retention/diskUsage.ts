/**
 * Evaluates how full this member's disk is, and what fills it. Files that have been next to the
 * store since its first start, such as the operating system, reduce the disk's capacity. Files that
 * were added later displace messages only to keep sends from being rejected, and only while they
 * are small next to the log: a runaway program must not empty it.
 */
import { join } from 'node:path'
import { bytesText, type DiskSpace, directoryBytes } from '../../platform/index.ts'
import type { RaftStatus } from '../../raft/index.ts'
import type { StoreContext } from '../context.ts'
import { OTHER_FILES, OWN_NAMES } from '../storeOwner.ts'
import type { MovedUsage } from './mover.ts'
import type { SendThrottle } from './sendThrottle.ts'

/** Interval at which the store's files are measured while the disk has enough space, ms. */
const MEASURE_MS = 600_000
/**
 * Measuring the files of many queues is slow, so it is followed by a pause this many times as long.
 */
const PAUSE_FACTOR = 4
const PAUSE_MS_MAX = 30_000
/** Time after a trim within which the next one counts as its continuation, ms. */
const NEXT_TRIM_MS = 3_000
/** Changes of other files below this fraction of the disk are neither saved nor reported. */
const NOISE_FRACTION = 0.002
/** A disk counts as smaller than the group's if it has less than this fraction of their size. */
const SMALLER_FRACTION = 0.8
/** Files that were added later may displace messages up to this fraction of the log's size. */
const DISPLACING_FRACTION = 0.2
const MIB = 1024 * 1024
/** The defaults of `DiskUsageSettings`, with which the free bytes count too. */
export const DISK_FORCE_PERCENT = 85
export const DISK_FULL_PERCENT = 90
/** By default, sends are accepted while this much is free: four segments of the usual size. */
const FULL_FREE_BYTES = 4_096 * MIB
/** By default, the log is trimmed at the latest when this much is free. */
const FORCE_FREE_BYTES = 6_144 * MIB

export interface DiskUsageSettings {
  /** [diskSpaceCleanForciblyRatio] Segments are deleted at any age above it. Default 85 %. */
  diskForcePercent: number
  /** [diskSpaceWarningLevelRatio] Sends are rejected above it. Default 90 %. */
  diskFullPercent: number
}

/** Returns the usage of a disk of this size above which sends are rejected, percent. */
function fullPercentOf({ diskFullPercent }: DiskUsageSettings, totalBytes: number): number {
  if (diskFullPercent !== DISK_FULL_PERCENT) return diskFullPercent
  return Math.max(diskFullPercent, 100 - (100 * FULL_FREE_BYTES) / totalBytes)
}

export type DiskUsageHost = Pick<
  StoreContext,
  'clock' | 'disk' | 'logger' | 'directory' | 'tables' | 'node'
> & {
  readonly moved: Pick<MovedUsage, 'fileBytes' | 'keptBytes'>
  readonly trimmer: { readonly isPending: boolean }
  readonly throttle: SendThrottle
}

/** State of this member's disk, at most a few seconds old. */
export type DiskUsageView = Readonly<Omit<DiskUsage, 'check'>>

export class DiskUsage {
  /**
   * Bytes that the log and the moved messages may have before messages are deleted early, on the
   * disks of a majority; infinite if that is unknown.
   */
  logCapacityBytes = Number.POSITIVE_INFINITY
  /** Free bytes of the disk. */
  freeBytes = 0
  /** Disk usage in percent, rounded up as in RocketMQ. */
  usedPercent = 0
  /** Files that can still be created; infinite if the file system has no such limit. */
  freeInodes = Number.POSITIVE_INFINITY
  /** Whether this node rejects sends. */
  isFull = false
  /** Bytes of other programs that push the disk beyond `diskForcePercent`; 0 if none do. */
  foreignBytes = 0
  /**
   * Position at which the log must start to fit on this disk; 0 if it fits. The moved messages
   * count as if they directly preceded the log, so a report stays true while either is freed.
   */
  trimTo = 0
  /**
   * A description of both sizes if the disk is smaller than those of a majority; otherwise null.
   */
  smaller: string | null = null
  /** Whether sends are rejected, or about to be, and no trim is in progress. */
  lacksSpace = false
  readonly #host: DiskUsageHost
  readonly #settings: DiskUsageSettings
  /** Monotonic times after which the files may, and must, be measured again, ms. */
  #measureMs = { may: 0, must: 0 }
  #totalBytes = 0
  /** `usedPercent` without rounding: one percent of a large disk is many segments. */
  #percent = 0
  /** Bytes of other files that count against the disk's capacity. */
  #baselineBytes = 0
  /** Bytes of other files that were added later. */
  #addedBytes = 0
  /** Bytes of the store besides the log and the moved messages, at the last measurement. */
  #derivedBytes = 0
  /** Size of the disks of a majority; 0 if it is unknown. */
  #majorityDiskBytes = 0
  /** Content of OTHER_FILES while it cannot be written. */
  #unsavedBytes: number | null = null
  /** The log's start at the last reading, and the monotonic time at which it last changed, ms. */
  #lastTrim = { position: -1, ms: Number.NEGATIVE_INFINITY }

  constructor(host: DiskUsageHost, settings: DiskUsageSettings) {
    this.#host = host
    this.#settings = settings
  }

  get #fullPercent(): number {
    return fullPercentOf(this.#settings, this.#totalBytes)
  }

  /**
   * Returns the usage of a disk of this size above which sends are rejected now, percent. A move or
   * a relocation writes before it frees anything, so it may use a third of the remaining space.
   */
  rejectPercent(totalBytes: number): number {
    const percent = fullPercentOf(this.#settings, totalBytes)
    const { clock, node } = this.#host
    const { startPosition } = node().log
    const { position, ms } = this.#lastTrim
    const hasJustTrimmed = startPosition !== position || clock.monotonicMs() < ms + NEXT_TRIM_MS
    const isFreeing = (position >= 0 && hasJustTrimmed) || !this.#isTrimCompleteAt(startPosition)
    return isFreeing && !this.isFull ? percent + (100 - percent) / 3 : percent
  }

  /** By default, it leaves its share of the space that other files have left for the store. */
  get #forcePercent(): number {
    const { diskForcePercent, diskFullPercent } = this.#settings
    if (diskForcePercent !== DISK_FORCE_PERCENT || diskFullPercent !== DISK_FULL_PERCENT)
      return diskForcePercent
    const shareBytes = ((this.#totalBytes - this.#baselineBytes) * (100 - diskForcePercent)) / 100
    const freeBytes = Math.max(FORCE_FREE_BYTES, shareBytes)
    return Math.max(diskForcePercent, 100 - (100 * freeBytes) / this.#totalBytes)
  }

  /** A tenth of the space that is free when sends are rejected, percent. */
  get #stepPercent(): number {
    return (100 - this.#fullPercent) / 10
  }

  /** Bytes between the size at which the log is trimmed and that at which sends are rejected. */
  get marginBytes(): number {
    return (this.#totalBytes * Math.max(0, this.#fullPercent - this.#forcePercent)) / 100
  }

  /** Bytes that the store may use before sends are rejected; infinite if that is unknown. */
  get capacityBytes(): number {
    if (this.#totalBytes === 0) return Number.POSITIVE_INFINITY
    return Math.max(0, (this.#totalBytes * this.#fullPercent) / 100 - this.#baselineBytes)
  }

  /**
   * Whether sends are rejected, but at least half of the space above that limit is free. The
   * writes of consumers may use it, because those have to advance before anything can be deleted.
   */
  get hasOnlyReserve(): boolean {
    const node = this.#host.node()
    if (!this.isFull && node.hasDiskSpace) return false
    const percentMax = (this.#fullPercent + 100) / 2
    // The disks of a majority may be smaller than this one.
    const excessBytes = Math.max(0, this.requiredStart - this.#startAt(node.log.startPosition))
    const reserveBytes = (this.#majorityDiskBytes * (percentMax - this.#forcePercent)) / 100
    return this.#percent <= percentMax && excessBytes <= Math.max(0, reserveBytes)
  }

  /**
   * Whether a trim can no longer wait for a snapshot's receiver. A log that fills its disk is
   * always about to lose its first segment, so the receiver gets a quarter of the way to
   * `diskFullPercent`.
   * Deleting takes time, and needs the rest.
   */
  get mustTrimAtOnce(): boolean {
    const quarterPercent = (3 * this.#forcePercent + this.#fullPercent) / 4
    return this.isLowOnSpace && this.#percent > quarterPercent
  }

  /**
   * The position at which the log must start to fit on a majority of the voters; 0 if it fits, or
   * if this member does not lead them. The others, and slaves, are paused when they are full.
   */
  get requiredStart(): number {
    const node = this.#host.node()
    // While trimmed segments still occupy space, it is unknown whether more must be deleted.
    const own = node.isFreeing ? 0 : this.trimTo
    return majorityValue(node.status(), own, ({ active, trimTo }) => (active ? trimTo : 0))
  }

  /** Bytes that the group has yet to decide to free, for the log to fit on a majority. */
  get neededBytes(): number {
    const { requiredStart } = this
    if (requiredStart === 0) return 0
    const { tables, node } = this.#host
    // Kept messages of a trim in progress are not counted as moved yet, which requests too little.
    const start = Math.max(tables.trim.position, node().log.startPosition)
    return Math.max(0, requiredStart - this.#startAt(start))
  }

  /** Size of the log and of the moved messages. */
  get storedBytes(): number {
    const { startPosition, committedPosition } = this.#host.node().log
    return committedPosition - startPosition + this.#host.moved.fileBytes
  }

  /** See `trimTo`. */
  #startAt(logStart: number): number {
    return Math.max(0, logStart - this.#host.moved.keptBytes)
  }

  get isLowOnSpace(): boolean {
    return this.#percent > this.#forcePercent
  }

  /** See `MoverHost.rewriteFraction`. The fuller the disk, the less a rewrite has to free. */
  get rewriteFraction(): number {
    if (this.mustTrimAtOnce) return 1 / 32
    return this.isLowOnSpace ? 1 / 8 : 1 / 2
  }

  /** Whether the usage has reached the mark at which the log is trimmed. */
  get isNearlyFull(): boolean {
    return this.#percent > this.#forcePercent - this.#stepPercent
  }

  /**
   * Reads the free space and reports it to the Raft node. With `thorough`, also determines what
   * uses the rest.
   */
  async check(thorough: boolean): Promise<void> {
    const { disk, directory, node } = this.#host
    const space = await disk.space(directory)
    const { totalBytes, freeBytes } = space
    this.#noticeTrim()
    this.#totalBytes = totalBytes
    this.freeBytes = freeBytes
    this.freeInodes = space.freeInodes ?? Number.POSITIVE_INFINITY
    this.#percent = totalBytes === 0 ? 0 : (1 - freeBytes / totalBytes) * 100
    this.usedPercent = Math.ceil(this.#percent)
    if (!this.isLowOnSpace) this.foreignBytes = this.trimTo = 0
    this.#evaluateFull()
    this.#updateThrottle()
    if (thorough && totalBytes > 0) {
      this.#compareSize(totalBytes)
      const { startPosition } = node().log
      const { storedBytes } = this
      const isTrimComplete = this.#isTrimCompleteAt(startPosition)
      const isAboutToFill = this.#percent > this.#fullPercent - 2 * this.#stepPercent
      this.lacksSpace = isTrimComplete && (isAboutToFill || !node().hasDiskSpace)
      await this.#evaluateLog(space)
      if (isTrimComplete) this.#measureCapacity(space, storedBytes)
    }
    node().spaceSeen(space, this.trimTo)
  }

  #noticeTrim(): void {
    const { clock, node } = this.#host
    const position = node().log.startPosition
    const last = this.#lastTrim
    if (position !== last.position)
      this.#lastTrim = { position, ms: last.position < 0 ? last.ms : clock.monotonicMs() }
  }

  #updateThrottle(): void {
    const { node, throttle } = this.#host
    // A rejection must be quick, and no trim frees the files of other programs.
    const isHopeless = this.isFull || (this.foreignBytes > 0 && this.trimTo === 0)
    if (isHopeless || !node().ready || !node().hasDiskSpace) {
      throttle.update(Number.POSITIVE_INFINITY, 0)
      return
    }
    const spareOf = (totalBytes: number, usedPercent: number): number =>
      (totalBytes * (fullPercentOf(this.#settings, totalBytes) - usedPercent)) / 100
    const ownBytes = spareOf(this.#totalBytes, this.#percent)
    const majorityBytes = majorityValue(node().status(), ownBytes, peer =>
      peer.active && peer.diskBytes > 0
        ? spareOf(peer.diskBytes, 100 - peer.freePermille / 10)
        : Number.NEGATIVE_INFINITY
    )
    // A leader that runs out of space transfers the leadership, even if the others have enough.
    throttle.update(
      Math.min(ownBytes, Number.isFinite(majorityBytes) ? majorityBytes : ownBytes),
      this.marginBytes
    )
  }

  #measureCapacity({ totalBytes, freeBytes }: DiskSpace, logBytes: number): void {
    const smallestBytes = Math.min(totalBytes, this.#majorityDiskBytes || totalBytes)
    const otherBytes = totalBytes - freeBytes - this.#addedBytes - logBytes
    this.logCapacityBytes = this.#limitBytes(smallestBytes, logBytes) - otherBytes
  }

  /** Returns the space that all files except those added later may use before a trim. */
  #limitBytes(totalBytes: number, logBytes: number): number {
    const [force, full] = [this.#forcePercent, this.#fullPercent]
    const limitBytes = (totalBytes * force) / 100
    if (this.#addedBytes > logBytes * DISPLACING_FRACTION) return limitBytes
    const lastPercent = Math.max(force, (force + full) / 2, full - 10 * this.#stepPercent)
    return Math.min(limitBytes, (totalBytes * lastPercent) / 100 - this.#addedBytes)
  }

  #evaluateFull(): void {
    const { logger, directory } = this.#host
    const percent = this.usedPercent
    const fullPercent = this.#fullPercent
    // Between the two watermarks the state is unchanged, unless no deletion will reach the lower
    // one.
    const isLasting = this.trimTo === 0 ? this.foreignBytes > 0 : this.requiredStart === 0
    const staysLow = isLasting && this.#percent <= fullPercent - this.#stepPercent
    // On a large disk, the log is trimmed long before few bytes are left.
    const hasEnoughSpace =
      !this.isLowOnSpace || this.#percent <= fullPercent - 5 * this.#stepPercent
    const isAbove = this.#percent > this.rejectPercent(this.#totalBytes)
    const isFull = isAbove || (this.isFull && !hasEnoughSpace && !staysLow)
    if (isFull === this.isFull) return
    this.isFull = isFull
    if (isFull)
      logger.error('LMQ2032: The disk is full: sends are rejected', {
        directory,
        percent,
        free: bytesText(this.freeBytes)
      })
    else logger.info('The disk has free space again: sends are accepted', { percent })
  }

  #compareSize(ownBytes: number): void {
    const status = this.#host.node().status()
    const majorityBytes = majorityValue(status, ownBytes, ({ diskBytes }) => diskBytes)
    this.#majorityDiskBytes = majorityBytes
    const wasSmaller = this.smaller !== null
    const [own, usual] = [ownBytes, majorityBytes].map(bytes => Math.round(bytes / MIB))
    const isSmaller = ownBytes < majorityBytes * SMALLER_FRACTION
    this.smaller = isSmaller ? `${own} MiB, most voters have ${usual} MiB` : null
    if (!isSmaller || wasSmaller) return
    this.#host.logger.warn(
      "LMQ2033: This member's disk is smaller than the others'. Retention is not shortened for it: it is paused when it is full",
      { details: this.smaller }
    )
  }

  async #evaluateLog(before: DiskSpace): Promise<void> {
    const { clock, disk, directory, node } = this.#host
    const beganMs = clock.monotonicMs()
    const { startPosition } = node().log
    if (!this.#isTrimCompleteAt(startPosition)) return
    if (beganMs < (this.isLowOnSpace ? this.#measureMs.may : this.#measureMs.must)) {
      if (this.isLowOnSpace) this.#estimateLog(before)
      return
    }
    const ownBytes = await directoryBytes(disk, directory, OWN_NAMES)
    const after = await disk.space(directory)
    const nowMs = clock.monotonicMs()
    const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * (nowMs - beganMs))
    this.#measureMs = { may: nowMs + pauseMs, must: nowMs + MEASURE_MS }
    if (!this.#isTrimCompleteAt(startPosition)) return
    // Whatever changed meanwhile counts as foreign, which deletes nothing.
    const usedBytes = Math.max(...[before, after].map(each => each.totalBytes - each.freeBytes))
    const otherBytes = Math.max(0, usedBytes - ownBytes)
    const noiseBytes = after.totalBytes * NOISE_FRACTION
    this.#baselineBytes = await this.#persistentBytes(otherBytes, noiseBytes)
    const newBytes = otherBytes - this.#baselineBytes
    this.#addedBytes = newBytes
    this.#derivedBytes = ownBytes - this.storedBytes
    if (!this.isLowOnSpace) return
    const cannotFreeEnough = !this.#requestTrim(usedBytes - newBytes, after.totalBytes)
    // Bytes that were written during the measurement may be the store's own.
    const isNoticeable = newBytes > noiseBytes + Math.abs(after.freeBytes - before.freeBytes)
    this.foreignBytes = cannotFreeEnough ? otherBytes : isNoticeable ? newBytes : 0
  }

  /**
   * Follows the log between two measurements. With many queues their pause takes seconds, in which
   * a fast producer would fill the disk. Any other growth counts as foreign, which deletes nothing.
   */
  #estimateLog({ totalBytes, freeBytes }: DiskSpace): void {
    const ownBytes = this.#baselineBytes + this.#derivedBytes + this.storedBytes
    this.#requestTrim(Math.min(ownBytes, totalBytes - freeBytes), totalBytes)
  }

  /**
   * Sets `trimTo`. `usedBytes` excludes the files that were added later. Returns false if the disk
   * would be too full even without the log.
   */
  #requestTrim(usedBytes: number, totalBytes: number): boolean {
    const logBytes = this.storedBytes
    const missingBytes = Math.ceil(usedBytes - this.#limitBytes(totalBytes, logBytes))
    const start = this.#startAt(this.#host.node().log.startPosition)
    this.trimTo = missingBytes > 0 && missingBytes <= logBytes ? start + missingBytes : 0
    return missingBytes <= logBytes
  }

  /** Whether no trim is in progress. While its segments occupy space, its effect is unknown. */
  #isTrimCompleteAt(startPosition: number): boolean {
    const { node, tables, trimmer } = this.#host
    return !node().isFreeing && !trimmer.isPending && tables.trim.position <= startPosition
  }

  /**
   * Returns the minimum space that other files have ever used. It is saved, because a restart must
   * not count a foreign file against the disk's capacity. Operators delete the saved file to accept
   * the current usage.
   */
  async #persistentBytes(otherBytes: number, noiseBytes: number): Promise<number> {
    const { disk, directory } = this.#host
    const path = join(directory, OTHER_FILES)
    const text = (await disk.exists(path)) ? String(await disk.readFile(path)) : ''
    const saved = /^\d+\n?$/.test(text) ? Number(text) : Number.POSITIVE_INFINITY
    const min = Math.min(saved, this.#unsavedBytes ?? saved, otherBytes)
    if (min >= saved - noiseBytes) return min
    this.#unsavedBytes = await disk.writeFileAtomic(path, Buffer.from(`${min}\n`)).then(
      () => null,
      () => min
    )
    return min
  }
}

/** Returns the highest value that a majority of the voters reach. `own` is this node's. */
function majorityValue(
  { peers, membership }: RaftStatus,
  own: number,
  valueAt: (peer: RaftStatus['peers'][number]) => number
): number {
  const values = peers.filter(({ voter }) => voter).map(valueAt)
  if (membership === 'voter') values.push(own)
  return values.sort((a, b) => b - a)[Math.floor(values.length / 2)] ?? 0
}
