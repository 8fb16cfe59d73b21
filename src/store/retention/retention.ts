/**
 * Decides when old messages are deleted. The leader checks the age of whole segments, and how full
 * the disks are. It then surveys the queues (survey.ts), plans what goes (cleanup.ts), and writes
 * that to the log (proposal.ts), from which every replica executes it (trimmer.ts). Each member
 * evaluates its own disk (diskUsage.ts) and reports to the leader. Messages are deleted early only
 * if they do not fit on a majority of the voters, and owed ones (debts.ts) never are. Each deletion
 * goes through losses.ts, which reports the lost messages to the operator. A group with tiered
 * storage follows the rules of tieredRetention.ts.
 */
import { Mutex, PeriodicTask, settlesWithin, type Timer } from '../../platform/index.ts'
import { NotLeaderError, type RaftStatus, type SegmentInfo } from '../../raft/index.ts'
import { type FeatureLookups, featuresOf } from '../features.ts'
import { Listeners } from '../listeners.ts'
import { MOVING_LEVEL } from '../metadata/moved.ts'
import type { QueueTable } from '../queues/queueTable.ts'
import type { WholeLog } from '../read/wholeLog.ts'
import { invariant, type Table } from '../state/table.ts'
import type { Command } from '../tables/commands.ts'
import { tablesOf } from '../tables/tableList.ts'
import type { Tables } from '../tables/tables.ts'
import type { TrimVerifier } from '../tieredService.ts'
import { type AgeSettings, Ages } from './ages.ts'
import {
  BACKLOG_FRACTION,
  type BacklogReport,
  type Extent,
  NO_BACKLOGS,
  reportOfLog,
  reportOfTopics
} from './backlogReport.ts'
import { planCleanup, straysOf } from './cleanup.ts'
import { type Debt, oldestByReader, readersDebts } from './debts.ts'
import { keepsUnfinished, type PolicySettings, protectionOf } from './diskPolicy.ts'
import { DiskUsage, type DiskUsageHost, type DiskUsageSettings } from './diskUsage.ts'
import { type ProposalHost, Proposals } from './proposal.ts'
import { Releases } from './releases.ts'
import { SharedSizes } from './sharedSizes.ts'
import { Survey, type SurveyHost, type TopicFacts } from './survey.ts'
import { type LimitsHost, TrimLimits } from './trimLimits.ts'
import type { Trimmer } from './trimmer.ts'
import { lossesOfTrim } from './unconsumed.ts'

const SPACE_INTERVAL_MS = 1_000
/**
 * A pass also runs whenever the log has grown by this fraction of the capacity. A fast producer
 * would otherwise fill a small disk between two of them, before its topic is rejected.
 */
const GROWTH_FRACTION = 1 / 128
/** A survey is followed by a pause this many times as long, unless space is needed. */
const SURVEY_PAUSE_FACTOR = 10
/** The first measurement of long queues takes minutes. Their sizes are extrapolated meanwhile. */
const MEASURE_MS_MAX = 1_000
/** The default of `fileReservedTime`. */
const TIERED_ABSENCE_MS = 72 * 3_600_000
const EXPIRE_INTERVAL_MS = 60_000

export interface RetentionSettings extends AgeSettings, DiskUsageSettings, PolicySettings {
  /** [objectStoreBucket=none] Whether the operator has turned tiered storage off. Default false. */
  tieredEnds: boolean
  /** [deadLetterReservedTime] 0 or absent for no limit. Set with `configure`. */
  deadLetterReservedMs?: number | undefined
  /** [deleteWhen] Hours of the local day. Default [4]. */
  deleteWhenHours: readonly number[]
  /** [diskMaxUsedSpaceRatio] Percent. Default 75. */
  diskMaxUsedPercent: number
  /** [cleanResourceInterval] Default 10 000. */
  cleanIntervalMs: number
}

export interface RetentionHost
  extends Omit<DiskUsageHost, 'moved' | 'trimmer'>,
    SurveyHost,
    ProposalHost,
    LimitsHost {
  readonly queues: QueueTable
  readonly lookups: FeatureLookups
  readonly whole: WholeLog
  readonly trimmer: Trimmer
  readonly segmentBytes: number
  /** null if this member has no bucket. */
  readonly verifier: TrimVerifier | null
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
  /** See `RetentionSettings`. */
  readonly deadLetterReservedMs: number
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
  #expireDueMs = 0
  /** Monotonic times from which a survey may run, and must although nothing else requires it. */
  #surveyMs = { may: 0, must: 0 }
  readonly #proposals: Proposals
  readonly #sharedSizes: SharedSizes
  readonly #releases: Releases
  /** The log position at which `check` is due. */
  checkPosition = Number.POSITIVE_INFINITY
  #backlogs = NO_BACKLOGS
  readonly #rejections: Listeners<void>
  /** The last term in which this member has searched for the topics to reject. */
  #reportedTerm = 0
  #pinnedSpace: (() => Promise<number>) | null = null
  /** Whether the leader's last trim had to wait for a relocation. */
  isPinned = false
  readonly ages: Ages
  readonly diskUsage: DiskUsage
  /** null in a store without tiered storage, which never opens a log that uses it. */
  readonly tiered: TieredTrims | null
  readonly #tables: readonly Table<Tables, TableLog>[]

  constructor(host: RetentionHost, settings: RetentionSettings) {
    this.#host = host
    this.#settings = settings
    this.#passes = new PeriodicTask(host.clock, () => this.#tryPass())
    this.ages = new Ages(host, settings)
    this.diskUsage = new DiskUsage(host, settings)
    this.#proposals = new Proposals(host)
    this.#sharedSizes = new SharedSizes(host)
    this.#releases = new Releases(host, settings)
    this.#rejections = new Listeners(host.logger)
    const features = featuresOf(host.tables)
    this.tiered = features && new features.TieredRetention(host, settings)
    this.#tables = tablesOf(host.tables.isCoreOnly)
    this.#cleanDueMs = host.clock.monotonicMs() + settings.cleanIntervalMs
  }

  async start(): Promise<void> {
    await this.diskUsage.check(false)
    // The first pass measures the capacity.
    this.checkPosition = this.#host.appliedPosition() + this.#host.segmentBytes
    this.#timer = this.#host.clock.every(SPACE_INTERVAL_MS, () => this.#tick())
  }

  /** Starts no more passes. Resolves when the current one has stopped writing files. */
  async stop(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = null
    await Promise.allSettled([this.#checking])
  }

  /**
   * Deletes expired segments now, regardless of the hour. Returns false if there are none, or if
   * this node is not the leader.
   */
  cleanExpired(): Promise<boolean> {
    return this.#clean(true)
  }

  /** Current only on the leader. */
  get backlogs(): BacklogReport {
    return this.#backlogs
  }

  private set backlogs(report: BacklogReport) {
    const wasRejecting = this.#backlogs.rejected.size > 0
    this.#backlogs = report
    if (wasRejecting || report.rejected.size > 0) this.#rejections.emit()
  }

  /**
   * Calls `listener` with each report while `backlogs.rejected` has topics, and with the first one
   * without. Returns a function that removes it.
   */
  onRejected(listener: () => void): () => void {
    return this.#rejections.add(listener)
  }

  /**
   * Sets the source of the bytes that pinned messages need in the log (see `Store.onPinned`).
   * Returns a function that removes it.
   */
  setPinnedSpace(measure: () => Promise<number>): () => void {
    this.#pinnedSpace = measure
    return () => {
      if (this.#pinnedSpace === measure) this.#pinnedSpace = null
    }
  }

  /** Returns whether the operator has protected a group's backlog in a topic. */
  isProtected(topic: string, group: string): boolean {
    return protectionOf(this.#host.tables, this.#settings, topic, group) === 'protected'
  }

  /** Whether owed messages are moved out of the log, so that they occupy only their own bytes. */
  get canMove(): boolean {
    const { featureLevel, tiered } = this.#host.tables
    return featureLevel >= MOVING_LEVEL && !tiered.isOn && keepsUnfinished(this.#settings)
  }

  /** Whether one debt may keep the whole log after it, until all sends are rejected. */
  get mayRejectSends(): boolean {
    return !this.canMove && keepsUnfinished(this.#settings)
  }

  /**
   * Resolves to what a full disk may not delete while `mayRejectSends`: the log from `position` on,
   * which is infinite unless `cleanFileForcibly` is false or there is a bucket, and the debts from
   * their segments on.
   */
  async undeletable(): Promise<{ position: number; backlogs: Debt[] }> {
    const { node, tables } = this.#host
    const { fileReservedMs, cleanFileForcibly } = this.#settings
    const from = this.#firstOnlyLocal
    const query = { from, before: node().log.committedPosition, byWallClock: false }
    const { all } = await readersDebts(this.#host, this.#settings, query)
    const segments = node().segments()
    const startOf = (position: number): number =>
      segments.findLast(({ firstPosition }) => firstPosition <= position)?.firstPosition ?? from
    const expiredMs = tables.tiered.isOn ? 0 : node().timeMs() - fileReservedMs
    const unexpired = segments.find(({ lastTimeMs }) => lastTimeMs >= expiredMs) ?? segments.at(-1)
    return {
      position:
        cleanFileForcibly === false || tables.tiered.isOn
          ? Math.max(from, unexpired?.firstPosition ?? 0)
          : Number.POSITIVE_INFINITY,
      backlogs: oldestByReader(all.filter(({ hasLeft }) => !hasLeft)).map(debt => ({
        ...debt,
        position: startOf(debt.position)
      }))
    }
  }

  /**
   * Resolves to the parts of each topic that is not compacted or internal. Only the leader knows
   * all readers. Visits all queues, and rejects if the units of one cannot be read.
   */
  async topics(): Promise<readonly TopicFacts[]> {
    const expiredEnd = await this.ages.expiredEnd(new TrimLimits(this.#host, true).segments, false)
    return (await this.#survey(expiredEnd, false, false)).topics
  }

  /** The position from which a trim deletes the last copy of a message. */
  get #firstOnlyLocal(): number {
    const { tiered, trim } = this.#host.tables
    return tiered.isOn ? tiered.storedUntil : trim.position
  }

  /** Runs a pass soon: the log has reached `checkPosition`, or this member has begun to lead. */
  check(): void {
    this.#setCheckPosition()
    if (this.#isFilling) this.#cleanDueMs = 0
    this.#host.clock.atTickEnd(() => this.#timer !== null && this.#tick())
  }

  #setCheckPosition(): void {
    const { logCapacityBytes } = this.diskUsage
    const bytes = logCapacityBytes > 0 ? logCapacityBytes : Number.POSITIVE_INFINITY
    this.checkPosition = this.#host.appliedPosition() + bytes * GROWTH_FRACTION
  }

  /** Whether the messages occupy so much of the disks that their debts must be watched. */
  get #isFilling(): boolean {
    const { storedBytes, logCapacityBytes } = this.diskUsage
    return logCapacityBytes > 0 && storedBytes > logCapacityBytes * BACKLOG_FRACTION
  }

  #tick(): void {
    this.ages.watchClocks()
    void this.#passes.run()
  }

  #tryPass(): Promise<void> {
    return this.#pass().catch((error: unknown) => {
      this.#host.logger.warn('LMQ2037: The retention check failed; retrying', { error })
    })
  }

  async #pass(): Promise<void> {
    const { clock, trimmer, node } = this.#host
    this.#checking = this.diskUsage.check(true)
    await this.#checking
    const { neededBytes, isLowOnSpace } = this.diskUsage
    this.#setCheckPosition()
    const nowMs = clock.monotonicMs()
    // A rejected topic is accepted again as soon as its consumers have made space.
    const isUrgent = neededBytes > 0 || isLowOnSpace || this.backlogs.rejected.size > 0
    // A new leader must find out at once which topics its predecessor has rejected.
    const isNew = node().ready && node().term !== this.#reportedTerm && this.#isFilling
    if (nowMs < this.#cleanDueMs && !isUrgent && !isNew) return
    if (isNew) this.#reportedTerm = node().term
    this.#cleanDueMs = nowMs + this.#settings.cleanIntervalMs
    trimmer.check()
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
        if (!node().ready) this.backlogs = NO_BACKLOGS
        const isTrimmed = node().ready && (await this.#deleteSegments(manual))
        const isTiered = tables.tiered.isOn && node().ready
        const isExpired =
          isTiered && (await this.tiered!.expire(manual || this.ages.areClocksStable))
        if (node().ready) await this.#expire(manual)
        // The operator expects the space of the messages that have just expired.
        const isFreed = manual && node().ready && this.canMove && (await this.#freeExpired())
        return isTrimmed || isExpired || isFreed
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
    for (const command of await this.#releases.review()) await this.#host.execute(command)
  }

  async #freeExpired(): Promise<boolean> {
    return this.#surveyMs.must === 0 && (await this.#deleteSegments(true))
  }

  async #deleteSegments(manual: boolean): Promise<boolean> {
    const { tables, moved } = this.#host
    await this.#proposals.settle()
    // Until the files are measured anew, the last decision's effect would be requested again.
    const neededBytes = moved.needsReview ? 0 : this.diskUsage.neededBytes
    await this.#proposals.unlistEmpty()
    if (!tables.tiered.isOn) return await this.#cleanDisks(manual, neededBytes)
    const isTrimmed = await this.#trimUploaded(manual, neededBytes)
    if (tables.kept.segments.length === 0) return isTrimmed
    // Messages that were moved before tiered storage was turned on are not in the bucket.
    const isStuck = !isTrimmed && this.tiered!.blocker !== null
    return (await this.#cleanDisks(manual, isStuck ? neededBytes : 0)) || isTrimmed
  }

  /** Whether expired messages are deleted now, rather than in the hours of `deleteWhen`. */
  get #isTimeToDelete(): boolean {
    const { node, tables } = this.#host
    const { diskMaxUsedPercent, deleteWhenHours } = this.#settings
    return (
      tables.tiered.isOn ||
      this.diskUsage.lacksSpace ||
      this.diskUsage.usedPercent > diskMaxUsedPercent ||
      node().status().peers.some(isLowOnSpace) ||
      deleteWhenHours.includes(new Date(node().wallMs()).getHours())
    )
  }

  /** Whether there is anything to decide or to report, apart from a shortage. */
  #isSurveyDue(expiredEnd: number): boolean {
    const { clock, tables, readable } = this.#host
    const nowMs = clock.monotonicMs()
    if (nowMs < this.#surveyMs.may) return false
    const { position } = tables.trim
    const { holding, rejected } = this.backlogs
    if (this.#isFilling || expiredEnd > position || holding !== null || rejected.size > 0)
      return true
    if (nowMs < this.#surveyMs.must) return false
    if (tables.kept.starts.size > 0) return true
    return this.canMove && readable.topics().some(t => tables.visibility(t).start > position)
  }

  async #survey(expiredEnd: number, byWallClock: boolean, decides = true): Promise<Survey> {
    const { clock, sizes, node } = this.#host
    if (keepsUnfinished(this.#settings)) await settlesWithin(clock, MEASURE_MS_MAX, sizes.measure())
    const { canMove } = this
    const reservedMs = this.ages.reservedMs
    const sharedSizes = canMove && this.#isFilling ? this.#sharedSizes : null
    const query = {
      sharedSizes,
      reservedMs,
      expiredEnd,
      nowMs: node().timeMs(),
      byWallClock,
      canMove
    }
    const beganMs = clock.monotonicMs()
    const survey = await Survey.take(this.#host, this.#settings, query)
    // An operator's queries must not keep postponing the next decision.
    if (!decides) return survey
    const nowMs = clock.monotonicMs()
    const pauseMs = SURVEY_PAUSE_FACTOR * (nowMs - beganMs)
    this.#surveyMs = { may: nowMs + pauseMs, must: nowMs + EXPIRE_INTERVAL_MS }
    return survey
  }

  /** Deletes expired messages, and others as far as `neededBytes` requires. */
  async #cleanDisks(manual: boolean, neededBytes: number): Promise<boolean> {
    const host = this.#host
    const { node, tables, clock, logger, segmentBytes } = host
    const { term } = node()
    const { canMove, diskUsage } = this
    const isTiered = tables.tiered.isOn
    const limits = new TrimLimits(host, neededBytes > 0, !isTiered)
    const expired = await this.ages.expiredEnd(limits.segments, manual)
    if (!manual && neededBytes === 0 && !this.#isSurveyDue(expired)) {
      if (!this.#isFilling && !isTiered)
        this.backlogs = { ...NO_BACKLOGS, holding: this.backlogs.holding }
      return false
    }
    const expiredEnd = manual || neededBytes > 0 || this.#isTimeToDelete ? expired : 0
    const survey = await this.#survey(expiredEnd, manual || this.ages.areClocksStable)
    const extent = this.#extent(limits, expired, neededBytes)
    const pinnedBytes = canMove && this.#isFilling ? ((await this.#pinnedSpace?.()) ?? 0) : 0
    if (canMove) this.backlogs = reportOfTopics(survey.topics, extent, pinnedBytes, this.backlogs)
    else if (!isTiered) this.backlogs = reportOfLog(survey.debts, extent)
    const logStart = tables.keptFrom(0)
    const strays = straysOf(survey, canMove, host.appliedPosition(), segmentBytes)
    const pinned = await this.#firstPinned(limits.segments, strays)
    const { plan, cut, start, target } = await planCleanup({
      ...{ clock, survey, logStart, expiredEnd, canMove, neededBytes, segmentBytes, pinned },
      limits,
      pinnedBytes,
      moved: [...tables.kept.segments],
      isCrowded: diskUsage.lacksSpace && expiredEnd > 0,
      logBytes: extent.endPosition - tables.trim.position,
      movedBytes: host.moved.keptBytes,
      capacityBytes: extent.capacityBytes
    })
    const position = start?.firstPosition ?? logStart
    if (!isTiered) this.isPinned = position < target
    if (position < target) limits.requestRelocation(pinned, target)
    // A moved message that is still in flight makes all later ones of its queue count as owed.
    else if ((neededBytes > 0 || this.#isFilling) && strays.some(debt => debt.position < logStart))
      host.pinned(logStart)
    const outcome = await plan.outcome(Math.min(cut, position), position)
    invariant(canMove || outcome.movedFrom >= position, 'a group that cannot move keeps its log')
    const segments = limits.segments.filter(each => start && each.firstPosition <= position)
    if (start !== undefined) {
      const forced = cut > 0 && position > expiredEnd
      const fields = { index: start.firstIndex, position, forced, percent: diskUsage.usedPercent }
      logger.info('Deleting old segments of the log', fields)
    }
    return await this.#proposals.propose(outcome, segments, () => {
      // Another leader may have changed the starts meanwhile.
      if (node().term !== term) throw new NotLeaderError(node().leaderId)
    })
  }

  /** Deletes the segments that tiered storage has, or those that a full disk may give up. */
  async #trimUploaded(manual: boolean, neededBytes: number): Promise<boolean> {
    const { tables } = this.#host
    const limits = new TrimLimits(this.#host, neededBytes > 0)
    const { segments, starts, storedUntil } = limits
    const extent = this.#extent(limits, 0, neededBytes)
    // A segment stays until it is uploaded, so no reader is to blame for a full disk.
    this.backlogs = { ...NO_BACKLOGS, holding: this.tiered!.keptFor }
    const expiredEnd = Math.min(storedUntil, await this.ages.expiredInLog(segments, manual))
    const fitting = starts.find(each => each.firstPosition >= extent.requiredStart) ?? starts.at(-1)
    const forced = neededBytes > 0 ? (fitting?.firstPosition ?? 0) : 0
    const target = limits.startBefore(Math.max(expiredEnd, forced))?.firstPosition ?? 0
    const pinned = await this.#firstPinned(segments, [])
    const free = limits.startBefore(Math.min(target, pinned))?.firstPosition ?? tables.trim.position
    this.isPinned = free < target
    if (this.isPinned) limits.requestRelocation(pinned, target)
    const allowed = starts.filter(({ firstPosition }) => firstPosition <= free)
    return await this.tiered!.trim(allowed, neededBytes > 0)
  }

  #extent({ segments }: TrimLimits, expiredEnd: number, neededBytes: number): Extent {
    const { node, tables, segmentBytes } = this.#host
    const inLog = segments.map(({ firstPosition: first, bytes, lastTimeMs }) => {
      return { first, end: first + bytes, lastTimeMs }
    })
    return {
      segments: [...tables.kept.segments, ...inLog],
      endPosition: node().log.committedPosition,
      nowMs: node().timeMs(),
      expiredEnd,
      capacityBytes: this.diskUsage.logCapacityBytes,
      marginBytes: this.diskUsage.marginBytes,
      segmentBytes,
      requiredStart: neededBytes > 0 ? tables.trim.position + neededBytes : 0
    }
  }

  /**
   * Returns the position of the first message that must be relocated before its segment goes. Even
   * a full disk does not justify its deletion: it was accepted, and no other copy exists.
   */
  async #firstPinned(segments: readonly SegmentInfo[], strays: readonly Debt[]): Promise<number> {
    const { tables } = this.#host
    const log = this.#tableLog(segments)
    let position = Number.POSITIVE_INFINITY
    for (const stray of strays)
      if (stray.position >= tables.trim.position) position = Math.min(position, stray.position)
    for (const table of this.#tables)
      position = Math.min(position, (await table.pinned?.(tables, log)) ?? position)
    return position
  }

  #tableLog(segments: readonly SegmentInfo[], manual = false): TableLog {
    const { queues, tables, lookups, losses, node } = this.#host
    return {
      nowMs: node().wallMs(),
      deadLetterReservedMs: this.#settings.deadLetterReservedMs ?? 0,
      firstYounger: async ageMs =>
        manual ? Number.POSITIVE_INFINITY : await this.ages.firstYounger(ageMs),
      hide: async (topic, to, command) => {
        this.#surveyMs.must = 0
        const range = { from: tables.firstKept(topic), early: to, to }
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
