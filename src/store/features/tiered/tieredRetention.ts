/**
 * Retention for a group with tiered storage (docs/operating/tiered-storage.md). Segments are
 * deleted locally without data loss once they are uploaded. Messages are lost permanently when they
 * expire in the bucket, or in a gap. A gap needs the operator's consent: sends resume after an
 * outage of the bucket, but nothing can fill a gap.
 */

import type { SegmentInfo } from '../../../raft/index.ts'
import type { StoreContext } from '../../context.ts'
import { oldestReadable } from '../../metadata/trims.ts'
import { backlogsText } from '../../retention/backlogReport.ts'
import { type Debt, type DebtQuery, oldestByReader, readersDebts } from '../../retention/debts.ts'
import type { PolicySettings } from '../../retention/diskPolicy.ts'
import { firstPinned } from '../../retention/logPins.ts'
import type { Loss, Losses } from '../../retention/losses.ts'
import { type CountingHost, lossesOfTrim } from '../../retention/unconsumed.ts'
import type { TrimVerifier } from '../../tieredService.ts'
import type { StoredSegment } from './tiered.ts'

/** These are meant to outlive the bucket's retention, so the operator is not warned of them. */
const EXPECTED_DEBTS: readonly Debt['kind'][] = ['deadLetters', 'reserveTime']

export interface TieredSettings extends PolicySettings {
  /** Infinite for no limit. */
  tieredReservedMs: number
  /** Whether the operator has turned tiered storage off. */
  tieredEnds: boolean
}

export interface TieredRetentionHost
  extends CountingHost,
    Pick<StoreContext, 'logger' | 'whole' | 'node'> {
  /** null if this member has no bucket. */
  readonly verifier: TrimVerifier | null
  readonly losses: Losses
  /** See `Store.onPinned`. */
  pinned(position: number): void
}

export class TieredRetention {
  /** The reason why the last pass could not free disk space; null if it did, or did not need to. */
  blocker: string | null = null
  /** The topics and groups for which expired segments stay in the bucket; null if none do. */
  keptFor: string | null = null
  readonly #host: TieredRetentionHost
  readonly #settings: TieredSettings

  constructor(host: TieredRetentionHost, settings: TieredSettings) {
    this.#host = host
    this.#settings = settings
  }

  /**
   * Expires the oldest segments in tiered storage. `byWallClock` means that the wall clock can be
   * trusted. Returns whether there were any.
   */
  async expire(byWallClock: boolean): Promise<boolean> {
    const { tables, losses, logger, whole } = this.#host
    const from = tables.keptFrom(0)
    if (this.#settings.tieredEnds && from === tables.trim.position) {
      const { changed } = await losses.execute({ type: 'tiered', change: { kind: 'end' } }, [])
      if (changed)
        logger.warn('LMQ2034: Tiered storage is turned off. Its objects remain in the bucket')
      return changed
    }
    this.keptFor = null
    let to = this.#expiredUntil(from, byWallClock)
    // Losses are counted in the queues. With `tieredEnds`, those are no longer built.
    if (to === from || (to < whole.indexedPosition && !this.#settings.tieredEnds)) return false
    const query = { from, before: this.#settings.tieredEnds ? from : to, byWallClock }
    const held = await this.#debts(query)
    this.keptFor = backlogsText(held.filter(({ kind }) => !EXPECTED_DEBTS.includes(kind)))
    if (held[0] !== undefined) to = tables.tiered.segmentAt(held[0].position)?.firstPosition ?? from
    if (to <= from) return false
    if (!this.#isUnpinned(to)) return false
    const lost = await lossesOfTrim(this.#host, { from, early: to, to })
    logger.info('Deleting expired segments from tiered storage', { position: to })
    await losses.execute({ type: 'tiered', change: { kind: 'expire', position: to } }, lost)
    return true
  }

  /** Ends at a gap, whose messages were counted when they were lost. */
  #expiredUntil(from: number, byWallClock: boolean): number {
    const { tiered, trim } = this.#host.tables
    const { tieredEnds, tieredReservedMs: reservedMs } = this.#settings
    const node = this.#host.node()
    const isExpired = ({ lastTimeMs, lastStoreMs }: StoredSegment): boolean =>
      lastTimeMs + reservedMs < node.timeMs() ||
      (byWallClock && lastStoreMs + reservedMs < node.wallMs())
    // R-H5: the latest point stays restorable.
    const needed = tieredEnds ? undefined : tiered.head?.point?.start
    const limit = Math.min(trim.position, needed ?? trim.position)
    const held = firstPinned(this.#host.tables, node.timeMs())
    let to = from
    for (const segment of tiered.segments) {
      if (segment.firstPosition !== to || to >= limit) break
      if (!tieredEnds && (!isExpired(segment) || tiered.endOf(segment) > held)) break
      to = tiered.endOf(segment)
    }
    return to
  }

  /**
   * Deletes segments locally, at most up to the last of `starts`, which are the segments that the
   * log could begin with. `isUrgent` means that the disks are full. Returns whether it deleted any.
   */
  async trim(starts: readonly SegmentInfo[], isUrgent: boolean): Promise<boolean> {
    const { tables, losses, logger } = this.#host
    const stored = tables.tiered.storedUntil
    const target = starts.findLast(({ firstPosition }) => firstPosition <= stored)
    if (target === undefined) return await this.#makeGap(starts, stored)
    const safe = await this.#safeUntil(target.firstPosition, isUrgent)
    const first = starts.findLast(({ firstPosition }) => firstPosition <= safe)
    if (first === undefined) return false
    const { firstIndex: index, firstPosition: position } = first
    if (position <= tables.trim.position) return false
    logger.info('Deleting uploaded segments from the disk', { index, position })
    await losses.execute({ type: 'trimPrefix', index, position }, [])
    return true
  }

  /** Returns the position up to which uploaded segments may be deleted locally now. */
  async #safeUntil(target: number, isUrgent: boolean): Promise<number> {
    const { verifier, tables, logger } = this.#host
    const from = tables.trim.position
    // A member without a bucket cannot verify anything.
    const { intactUntil, lostFrom, isStalled } = (await verifier?.verify(from, target)) ?? {
      intactUntil: from,
      lostFrom: Number.POSITIVE_INFINITY,
      isStalled: true
    }
    this.blocker = null
    if (!isUrgent || intactUntil > from) return intactUntil
    // They were verified after their upload, and the alternative is to reject sends.
    if (lostFrom > from) return isStalled ? Math.min(target, lostFrom) : from
    const end = tables.tiered.endOf(tables.tiered.segmentAt(from)!)
    // Its losses cannot be counted, so only the operator may give it up.
    const isForced = isStalled && this.#settings.cleanFileForcibly === true
    if (!isForced || !this.#isUnpinned(end)) {
      this.blocker = `the bucket has lost objects of the segment at ${from}; cleanFileForciblyEnable=true gives it up`
      return from
    }
    logger.error('LMQ2035: Deleting a segment whose objects the bucket has lost', {
      position: from
    })
    return end
  }

  /** Deletes segments that are not uploaded, if the operator allows it or they have expired. */
  async #makeGap(starts: readonly SegmentInfo[], stored: number): Promise<boolean> {
    const { tables, losses, logger } = this.#host
    const from = tables.tiered.gapLosesAll ? tables.keptFrom(0) : stored
    const isForced = this.#settings.cleanFileForcibly === true
    let blocker: string | null = null
    for (let count = starts.length; count > 0; count >>= 1) {
      const { firstIndex: index, firstPosition: position } = starts[count - 1]!
      blocker = isForced ? null : await this.#obstacle(from, position)
      if (blocker === null && !this.#isUnpinned(position)) blocker = 'POP messages are in flight'
      if (blocker !== null) continue
      const lost = await lossesOfTrim(this.#host, { from, early: from, to: position })
      this.blocker = null
      logger.warn('LMQ2036: Deleting segments that are not uploaded', { from, to: position })
      const command = { type: 'trimPrefix', index, position, makesGap: true } as const
      await losses.execute(command, lost.map(inGap))
      return true
    }
    this.blocker = blocker
    return false
  }

  /**
   * Resolves to why a full disk may not delete a range that is not uploaded; null if it may. That
   * is so only if the bucket's retention would delete the range right after its upload.
   */
  async #obstacle(from: number, before: number): Promise<string | null> {
    const { tables, node } = this.#host
    const nowMs = node().timeMs()
    const last = node()
      .segments()
      .findLast(({ firstPosition }) => firstPosition < before)
    const isExpired =
      last !== undefined && last.lastTimeMs + this.#settings.tieredReservedMs < nowMs
    if (!isExpired || firstPinned(tables, nowMs) < before)
      return 'they are the only copy: repair the uploads, add disk space, or allow a gap with cleanFileForciblyEnable=true'
    const debts = await this.#debts({ from, before, byWallClock: false })
    const owed = backlogsText(debts.filter(({ hasLeft }) => !hasLeft))
    return owed === null ? null : `they have the backlog of ${owed}`
  }

  /** Resolves to the oldest debt of each reader, and of each long `reserve.time`, oldest first. */
  async #debts(query: DebtQuery): Promise<Debt[]> {
    const reservedMs = this.#settings.tieredReservedMs
    const { all } = await readersDebts(this.#host, this.#settings, { ...query, reservedMs })
    return oldestByReader(all)
  }

  /**
   * Requests the relocation of pinned messages before the position. Returns whether there are none.
   */
  #isUnpinned(position: number): boolean {
    if (oldestReadable(this.#host.tables) >= position) return true
    this.#host.pinned(position)
    return false
  }
}

function inGap(loss: Loss): Loss {
  return loss.cause === 'early' ? { ...loss, cause: 'gap' } : loss
}
