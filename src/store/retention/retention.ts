/**
 * Decides when old messages are deleted. Every 10 s the leader checks the age of whole segments,
 * and how full the disks are. Its decision is a command in the log, which every replica executes
 * (trimmer.ts). Each member evaluates its own disk (diskUsage.ts) and reports to the leader.
 * Messages are deleted early only if the log does not fit on a majority of the voters. Each
 * deletion goes through losses.ts, which reports the lost messages to the operator. A group with
 * tiered storage follows the rules of tieredRetention.ts.
 *
 * A segment with messages that an active group has not consumed is deleted only if its space is
 * needed, and never if that group is protected (diskPolicy.ts).
 */
import { Mutex, PeriodicTask, partitionPointIn, type Timer } from '../../platform/index.ts'
import { ifDamaged, NotLeaderError, type RaftStatus, type SegmentInfo } from '../../raft/index.ts'
import { type FeatureLookups, featuresOf } from '../features.ts'
import type { QueueTable } from '../queues/queueTable.ts'
import type { WholeLog } from '../read/wholeLog.ts'
import type { Table } from '../state/table.ts'
import type { Command } from '../tables/commands.ts'
import { tablesOf } from '../tables/tableList.ts'
import type { Tables } from '../tables/tables.ts'
import type { TrimVerifier } from '../tieredService.ts'
import { BACKLOG_FRACTION, backlogsText, forecastText, NO_BACKLOGS } from './backlogReport.ts'
import {
  hasProtectedGroups,
  keepsUnfinished,
  type PolicySettings,
  protectionOf
} from './diskPolicy.ts'
import { DiskUsage, type DiskUsageHost, type DiskUsageSettings } from './diskUsage.ts'
import { firstPinned } from './logPins.ts'
import type { Losses } from './losses.ts'
import type { MovedUsage } from './mover.ts'
import type { Trimmer } from './trimmer.ts'
import {
  type CountingHost,
  lossesOfTrim,
  type Owed,
  owedBacklogs,
  pinnedByPolicy
} from './unconsumed.ts'

const SPACE_INTERVAL_MS = 1_000
/** Maximum number of segments deleted in one pass, as in RocketMQ, unless the disk needs more. */
const SEGMENTS_PER_PASS = 10
/**
 * Expiry by wall-clock time requires that no clock has stepped for this long, because a clock may
 * be wrong for a while.
 */
const CLOCK_STABLE_MS = 3_600_000
/** The default of `fileReservedTime`. */
const TIERED_ABSENCE_MS = 72 * 3_600_000
const STEP_MS = 1_000
const EXPIRE_INTERVAL_MS = 60_000
/**
 * Maximum range that is reported as pinned at once, but at least one segment. The disk must hold
 * the copies in addition to the originals.
 */
const PINNED_BYTES = 16 * 1024 * 1024

export interface RetentionSettings extends DiskUsageSettings, PolicySettings {
  /** [tieredStoreFileReservedTime] Default: infinite, for no limit. */
  tieredReservedMs: number
  /** [objectStoreBucket=none] Whether the operator has turned tiered storage off. Default false. */
  tieredEnds: boolean
  /** [fileReservedTime] Default 72 h. */
  fileReservedMs: number
  /** [deleteWhen] Hours of the local day. Default [4]. */
  deleteWhenHours: readonly number[]
  /** [diskMaxUsedSpaceRatio] Percent. Default 75. */
  diskMaxUsedPercent: number
  /** [cleanResourceInterval] Default 10 000. */
  cleanIntervalMs: number
}

export interface RetentionHost extends DiskUsageHost, CountingHost {
  readonly queues: QueueTable
  readonly lookups: FeatureLookups
  readonly losses: Losses
  readonly whole: WholeLog
  readonly trimmer: Trimmer
  readonly moved: MovedUsage
  /** Whether tiered storage is configured on this member. */
  readonly hasBucket: boolean
  /** null if this member has no bucket. */
  readonly verifier: TrimVerifier | null
  /** See `Store.onPinned`. */
  pinned(position: number): void
}

/** Decides on trims instead of `Retention` while the group uses tiered storage. */
interface TieredTrims {
  /** Why no disk space could be freed, and for whom expired segments stay; otherwise null. */
  readonly blocker: string | null
  readonly keptFor: string | null
  /** Both resolve to whether they have deleted anything, from the disks or from the bucket. */
  trim(starts: readonly SegmentInfo[], isUrgent: boolean): Promise<boolean>
  expire(byWallClock: boolean): Promise<boolean>
}

/** What a table may use to find the messages that it pins, and to expire others. */
interface TableLog extends Pick<RetentionHost, 'lookups'> {
  /** The segments that may be deleted. A position only needs to be exact at their boundaries. */
  readonly segments: readonly SegmentInfo[]
  queueIds(topic: string): Iterable<number>
  /** Resolves to the position of a queue's first message from `offset` on; infinite if none. */
  positionFrom(topic: string, queueId: number, offset: number): Promise<number>
  /** The time of day, ms. */
  readonly nowMs: number
  /** See `Store.firstYounger`. */
  firstYounger(ageMs: number): Promise<number>
  /** Executes a command that hides a topic's messages before `position`, and records the losses. */
  hide(topic: string, position: number, command: Command): Promise<unknown>
}

export class Retention {
  readonly #host: RetentionHost
  readonly #settings: RetentionSettings
  #timer: Timer | null = null
  readonly #passes: PeriodicTask
  #checking: Promise<unknown> = Promise.resolve()
  readonly #cleanupMutex = new Mutex()
  #cleanDueMs: number
  /**
   * Wall-clock time minus log time, and the monotonic time since which that has been constant, ms.
   */
  #clockOffset = { ms: 0, sinceMs: 0 }
  #expireDueMs = 0
  /** Current only on the leader. */
  backlogs = NO_BACKLOGS
  /** Whether the leader's last trim had to wait for a relocation. */
  isPinned = false
  readonly diskUsage: DiskUsage
  /** null in a store without tiered storage, which never opens a log that uses it. */
  readonly tiered: TieredTrims | null
  readonly #tables: readonly Table<Tables, TableLog>[]

  constructor(host: RetentionHost, settings: RetentionSettings) {
    this.#host = host
    this.#settings = settings
    this.#passes = new PeriodicTask(host.clock, () => this.#tryPass())
    this.diskUsage = new DiskUsage(host, settings)
    const features = featuresOf(host.tables)
    this.tiered = features && new features.TieredRetention(host, settings)
    this.#tables = tablesOf(host.tables.isCoreOnly)
    const nowMs = host.clock.monotonicMs()
    this.#cleanDueMs = nowMs + settings.cleanIntervalMs
    this.#clockOffset.sinceMs = nowMs
  }

  async start(): Promise<void> {
    await this.diskUsage.check(false)
    this.#timer = this.#host.clock.every(SPACE_INTERVAL_MS, () => this.#tick())
  }

  /** Starts no more passes. Resolves when the current one has stopped writing files. */
  async stop(): Promise<void> {
    this.#timer?.cancel()
    await Promise.allSettled([this.#checking])
  }

  /**
   * Deletes expired segments now, regardless of the hour. Returns false if there are none, or if
   * this node is not the leader.
   */
  cleanExpired(): Promise<boolean> {
    return this.#clean(true)
  }

  /** Returns whether the operator has protected a group's backlog in a topic. */
  isProtected(topic: string, group: string): boolean {
    return protectionOf(this.#host.tables, this.#settings, topic, group) === 'protected'
  }

  /** Whether the operator prefers rejected sends to some deletions. Visits all groups. */
  get mayRejectSends(): boolean {
    const settings = this.#settings
    return settings.cleanFileForcibly === false || hasProtectedGroups(this.#host.tables, settings)
  }

  /**
   * Resolves to what a full disk may not delete: the log from `position` on, which is infinite
   * unless `cleanFileForcibly` is false, and the protected backlogs from their segments' starts on.
   */
  async undeletable(): Promise<{ position: number; backlogs: Owed[] }> {
    const { node, tables } = this.#host
    const { fileReservedMs, cleanFileForcibly } = this.#settings
    const from = this.#firstOnlyLocal
    const query = { from, before: node().log.committedPosition, byWallClock: false }
    const owed = await owedBacklogs(this.#host, this.#settings, query)
    const segments = node().segments()
    const startOf = (position: number): number =>
      segments.findLast(({ firstPosition }) => firstPosition <= position)?.firstPosition ?? from
    const expiredMs = tables.tiered.isOn ? 0 : node().timeMs() - fileReservedMs
    const unexpired = segments.find(({ lastTimeMs }) => lastTimeMs >= expiredMs) ?? segments.at(-1)
    return {
      position:
        cleanFileForcibly === false
          ? Math.max(from, unexpired?.firstPosition ?? 0)
          : Number.POSITIVE_INFINITY,
      backlogs: owed
        .filter(({ isProtected }) => isProtected)
        .map(backlog => ({ ...backlog, position: startOf(backlog.position) }))
    }
  }

  /** The position from which a trim deletes the last copy of a message. */
  get #firstOnlyLocal(): number {
    const { tiered, trim } = this.#host.tables
    return tiered.isOn ? tiered.storedUntil : trim.position
  }

  #tick(): void {
    this.#watchClocks()
    void this.#passes.run()
  }

  #tryPass(): Promise<void> {
    return this.#pass().catch((error: unknown) => {
      this.#host.logger.warn('LMQ2037: The retention check failed; retrying', { error })
    })
  }

  #watchClocks(): void {
    const { clock, node } = this.#host
    const { ms, sinceMs } = this.#clockOffset
    const nextMs = node().wallMs() - node().timeMs()
    const stepped = Math.abs(nextMs - ms) > STEP_MS
    this.#clockOffset = { ms: nextMs, sinceMs: stepped ? clock.monotonicMs() : sinceMs }
  }

  /**
   * Whether the whole segment is older than fileReservedTime, by log time, which pauses while all
   * machines are off, or by wall-clock time. The latter counts once it has been steady for an hour,
   * or immediately on an operator's request, since space may have to be freed after days of
   * downtime.
   */
  async #isExpired(segment: SegmentInfo, next: SegmentInfo, manual: boolean): Promise<boolean> {
    const { node, lookups, tables } = this.#host
    const { fileReservedMs } = this.#settings
    // With tiered storage, pinned records are read from the bucket.
    if (!tables.tiered.isOn && next.firstPosition > firstPinned(tables, node().timeMs()))
      return false
    if (segment.lastTimeMs + fileReservedMs < node().timeMs()) return true
    if (!manual && !this.#areClocksStable) return false
    const storedMs = await lookups.storeTimeFrom(next.firstIndex)
    return storedMs >= 0 && storedMs + fileReservedMs < node().wallMs()
  }

  get #areClocksStable(): boolean {
    return this.#host.clock.monotonicMs() - this.#clockOffset.sinceMs >= CLOCK_STABLE_MS
  }

  async #pass(): Promise<void> {
    this.#checking = this.diskUsage.check(true)
    await this.#checking
    const nowMs = this.#host.clock.monotonicMs()
    const isRequested = this.diskUsage.requiredStart > this.#host.node().log.startPosition
    const urgent = isRequested || this.diskUsage.isLowOnSpace
    if (nowMs < this.#cleanDueMs && !urgent) return
    this.#cleanDueMs = nowMs + this.#settings.cleanIntervalMs
    this.#host.trimmer.check()
    await this.#clean(false)
  }

  /** The log time for which a group may be away and still count as active, ms. */
  get absenceMs(): number {
    const { fileReservedMs, tieredReservedMs } = this.#settings
    // With tiered storage, `fileReservedTime` only says how long the disks cache the bucket.
    return this.#host.tables.tiered.isOn
      ? Math.max(fileReservedMs, Math.min(tieredReservedMs, TIERED_ABSENCE_MS))
      : fileReservedMs
  }

  /** Runs one deletion at a time, so that no message is counted twice. */
  #clean(manual: boolean): Promise<boolean> {
    return this.#cleanupMutex.run(async () => {
      const { node, tables } = this.#host
      try {
        const isTrimmed = await this.#deleteSegments(manual)
        const isTiered = tables.tiered.isOn && node().ready
        const isExpired = isTiered && (await this.tiered!.expire(manual || this.#areClocksStable))
        if (node().ready) await this.#expire(manual)
        return isTrimmed || isExpired
      } catch (error) {
        if (error instanceof NotLeaderError) return false
        throw error
      }
    })
  }

  async #expire(manual: boolean): Promise<void> {
    const { clock, tables } = this.#host
    if (this.#settings.suspendsTimeToLive) return
    if (!manual && clock.monotonicMs() < this.#expireDueMs) return
    this.#expireDueMs = clock.monotonicMs() + EXPIRE_INTERVAL_MS
    for (const table of this.#tables) await table.expire?.(tables, this.#tableLog([], manual))
  }

  async #deleteSegments(manual: boolean): Promise<boolean> {
    const { node, losses, tables, logger } = this.#host
    if (!node().ready) return false
    const from = tables.trim.position
    // The trimmer may delete the segments of an earlier decision while their age is read.
    const segments = node()
      .segments()
      .filter(({ firstPosition }) => firstPosition >= from)
    const { requiredStart } = this.diskUsage
    const { count, expired } = await this.#countToDrop(segments, manual, requiredStart)
    if (tables.tiered.isOn)
      return await this.tiered!.trim(segments.slice(1, count + 1), requiredStart > from)
    const first = segments[count]
    if (count === 0 || first === undefined) return false
    const { firstIndex: index, firstPosition: position } = first
    const early = segments[expired]!.firstPosition
    const lost = await lossesOfTrim(this.#host, { from, early, to: position })
    logger.info('Deleting old segments of the log', {
      index,
      position,
      forced: early < position,
      percent: this.diskUsage.usedPercent
    })
    await losses.execute({ type: 'trimPrefix', index, position }, lost)
    return true
  }

  /**
   * Returns the position beyond which the disk policy or a backlog forbids a trim, and updates
   * `backlogs`. With tiered storage, that is decided when the last copy is deleted.
   */
  async #allowedStart(
    segments: readonly SegmentInfo[],
    manual: boolean,
    requiredStart: number
  ): Promise<number> {
    const { tables, node } = this.#host
    const settings = this.#settings
    const isTiered = tables.tiered.isOn
    let expired = 0
    for (const next of isTiered ? [] : segments.slice(1)) {
      if (next.firstIndex === 0 || !(await this.#isExpired(segments[expired]!, next, manual))) break
      expired += 1
    }
    const unexpired = segments[expired]?.firstPosition ?? 0
    // The segments before it are deleted to free space, if they may be.
    const fitting = segments.find(each => each.firstPosition >= requiredStart) ?? segments.at(-1)
    // Expired segments also free space for the files of other programs, one in each pass.
    const released = expired > 0 && this.diskUsage.lacksSpace ? segments[1]!.firstPosition : 0
    const forced = Math.max(fitting?.firstPosition ?? 0, released)
    const { logCapacityBytes: capacityBytes, marginBytes } = this.diskUsage
    const endPosition = node().log.committedPosition
    const half = capacityBytes > 0 ? endPosition - capacityBytes * BACKLOG_FRACTION : 0
    const owed = await owedBacklogs(this.#host, settings, {
      from: this.#firstOnlyLocal,
      before: Math.max(unexpired, forced, half),
      byWallClock: manual || this.#areClocksStable
    })
    const held = owed.filter(({ isProtected }) => isProtected || keepsUnfinished(settings))
    const guarded = owed.filter(({ isProtected }) => isProtected)
    const keepsUnexpired = settings.cleanFileForcibly === false
    const atRisk = owed.filter(
      ({ isProtected, position }) => !isProtected && (!keepsUnexpired || position < unexpired)
    )
    const log = { segments, endPosition, nowMs: node().timeMs(), capacityBytes }
    const isMeasured = capacityBytes > 0
    this.backlogs = {
      holding: isTiered ? this.tiered!.keptFor : backlogsText(held),
      atRisk: isMeasured ? forecastText(atRisk, log) : null,
      blocking: forecastText(guarded, { ...log, capacityBytes: capacityBytes + marginBytes }),
      blocker: guarded.find(({ position }) => position < forced) ?? null
    }
    if (isTiered) return Number.POSITIVE_INFINITY
    return Math.min(
      guarded[0]?.position ?? Number.POSITIVE_INFINITY,
      Math.max(forced, held[0]?.position ?? Number.POSITIVE_INFINITY),
      // A segment that expires after this search waits for the next pass.
      keepsUnexpired ? unexpired : Math.max(unexpired, forced)
    )
  }

  /** Returns how many segments are to be deleted, and how many of those have expired. */
  async #countToDrop(
    segments: readonly SegmentInfo[],
    manual: boolean,
    requiredStart: number
  ): Promise<{ count: number; expired: number }> {
    const { node, tables, hasBucket } = this.#host
    const settings = this.#settings
    // Tiered storage that is configured but not yet started holds back as much as an empty bucket.
    const stored = tables.tiered.head?.stored ?? (hasBucket ? 0 : Number.POSITIVE_INFINITY)
    const byTime =
      manual ||
      tables.tiered.isOn ||
      this.diskUsage.lacksSpace ||
      this.diskUsage.usedPercent > settings.diskMaxUsedPercent ||
      node().status().peers.some(isLowOnSpace) ||
      settings.deleteWhenHours.includes(new Date(this.#host.node().wallMs()).getHours())
    const isUrgent = requiredStart > (segments[0]?.firstPosition ?? 0)
    const allowed = await this.#allowedStart(segments, manual, requiredStart)
    if (!byTime && !isUrgent) return { count: 0, expired: 0 }
    const needed = isUrgent ? Number.POSITIVE_INFINITY : this.#firstNeeded()
    const pinned = await this.#firstPinned(segments)
    let count = 0
    let expired = 0
    // Segments of `count` that can be deleted now.
    let free = 0
    const countMax = tables.tiered.isOn ? segments.length : SEGMENTS_PER_PASS
    while (count + 1 < segments.length) {
      const segment = segments[count]!
      const next = segments[count + 1]!
      if (!segment.sealed || next.firstIndex === 0 || next.firstPosition > allowed) break
      // A limit on freeing space would be a limit on the send rate.
      if (count >= countMax && segment.firstPosition >= requiredStart) break
      // Keep what a lagging member still needs, to save it a copy of the whole log.
      if (next.firstIndex > needed || (!isUrgent && next.firstPosition > node().snapshotFloor))
        break
      if (next.firstPosition > stored && segment.firstPosition >= requiredStart) break
      if (await this.#isExpired(segment, next, manual)) expired = count + 1
      else if (segment.firstPosition >= requiredStart) break
      count += 1
      if (next.firstPosition <= pinned) free = count
    }
    this.isPinned = free < count
    if (this.isPinned) this.#reportPinned(segments.slice(free, count + 1))
    return { count: free, expired: Math.min(expired, free) }
  }

  /** `segments`: those that would be deleted, and the one after them. */
  #reportPinned(segments: readonly SegmentInfo[]): void {
    const limit = segments[0]!.firstPosition + PINNED_BYTES
    const last = segments.findLastIndex(({ firstPosition }) => firstPosition <= limit)
    this.#host.pinned(segments[Math.max(1, last)]!.firstPosition)
  }

  /** Returns the lowest entry that a member still has to fetch. */
  #firstNeeded(): number {
    const { node } = this.#host
    let index = Number.POSITIVE_INFINITY
    // A member that does not respond, is paused, or lags behind the log's start gets a snapshot.
    // Waiting for one with a full disk would fill the other disks too.
    const start = node().segments()[0]?.firstIndex ?? 0
    for (const { active, paused, matchIndex } of node().status().peers)
      if (active && !paused && matchIndex + 1 >= start) index = Math.min(index, matchIndex + 1)
    return index
  }

  /**
   * Returns the position of the first message that is needed longer than the log is kept. Even a
   * full disk does not justify its deletion: it was accepted, and no other copy exists.
   */
  async #firstPinned(segments: readonly SegmentInfo[]): Promise<number> {
    const log = this.#tableLog(segments)
    let position = await pinnedByPolicy(this.#host, this.#settings)
    for (const table of this.#tables)
      position = Math.min(position, (await table.pinned?.(this.#host.tables, log)) ?? position)
    return position
  }

  /** See `Store.firstYounger`. */
  async firstYounger(ageMs: number): Promise<number> {
    // A clock may have stepped since the last tick.
    this.#watchClocks()
    if (this.#areClocksStable) return Number.POSITIVE_INFINITY
    const timeMs = this.#host.node().timeMs() - ageMs
    const { log, appliedIndex } = this.#host.node()
    let position = 0
    await partitionPointIn(log.firstIndex, appliedIndex + 1, async index => {
      const [entry] = await log.readEntries(index, 1).catch(ifDamaged([]))
      if (entry === undefined || entry.timeMs > timeMs) return false
      position = entry.position + entry.bytes.length
      return true
    })
    return position
  }

  #tableLog(segments: readonly SegmentInfo[], manual = false): TableLog {
    const { queues, tables, lookups, losses, node } = this.#host
    return {
      nowMs: node().wallMs(),
      firstYounger: async ageMs =>
        manual ? Number.POSITIVE_INFINITY : await this.firstYounger(ageMs),
      hide: async (topic, to, command) => {
        const range = { from: tables.keptFrom(0), early: to, to }
        return await losses.execute(command, await lossesOfTrim(this.#host, range, topic))
      },
      segments,
      lookups,
      queueIds: topic => queues.queueIds(topic),
      async positionFrom(topic, queueId, offset) {
        const queue = queues.find(topic, queueId)
        if (queue === undefined) return Number.POSITIVE_INFINITY
        const next = Math.max(queue.minOffset, offset)
        const unit = next < queue.maxOffset ? await lookups.unitOf(queue, next) : null
        return unit?.physicalOffset ?? Number.POSITIVE_INFINITY
      }
    }
  }
}

/** Any member may trigger the deletion of expired segments outside the hours of `deleteWhen`. */
function isLowOnSpace({ active, trimTo }: RaftStatus['peers'][number]): boolean {
  return active && trimTo > 0
}
