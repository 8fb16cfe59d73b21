/**
 * Retention for a group with tiered storage (docs/operating/tiered-storage.md). Segments are
 * deleted locally without data loss once they are uploaded. Messages are lost permanently when they
 * expire in the bucket, or in a gap.
 */

import type { Logger } from '../../platform/index.ts'
import type { RaftNode, SegmentInfo } from '../../raft/index.ts'
import type { WholeLog } from '../read/wholeLog.ts'
import type { Tables } from '../tables/tables.ts'
import type { StoredSegment } from '../tiered/tiered.ts'
import { oldestReadable } from '../tiered/trims.ts'
import { diskPolicy, keepsUnfinished, type PolicySettings } from './diskPolicy.ts'
import { firstHeld } from './holds.ts'
import type { Loss, Losses } from './losses.ts'
import { firstOwed, firstUnresolved, lossesOfTrim, type OwedHost } from './unconsumed.ts'

export interface TieredSettings extends PolicySettings {
  /** Infinite for no limit. */
  tieredReservedMs: number
  /** Whether the operator has turned tiered storage off. */
  tieredEnds: boolean
}

export interface TrimVerdict {
  /** Position up to which the objects were just read back and found intact. */
  readonly intactUntil: number
  /** Position of the first segment with a missing or damaged object; infinite if none is known. */
  readonly lostFrom: number
  /** Whether the bucket fails, or is too slow to wait for. */
  readonly isStalled: boolean
}

/** Reads uploaded segments back before they are deleted locally (R-H2). */
export interface TrimVerifier {
  /** Resolves within seconds. Longer work continues, and counts for the next call. */
  verify(from: number, until: number): Promise<TrimVerdict>
}

export interface TieredRetentionHost extends OwedHost {
  /** null if this member has no bucket. */
  readonly verifier: TrimVerifier | null
  readonly logger: Logger
  readonly tables: Tables
  readonly losses: Losses
  readonly whole: WholeLog
  node(): RaftNode
  /** See `Store.onPinned`. */
  pinned(position: number): void
}

export class TieredRetention {
  /** The reason why the last pass could not free disk space; null if it did, or did not need to. */
  blocker: string | null = null
  /** The topic and group for which expired segments stay in the bucket; null if none do. */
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
    const keeps = keepsUnfinished(this.#settings) && !this.#settings.tieredEnds
    const owed = keeps ? await firstOwed(this.#host, { from, before: to, byWallClock }) : null
    if (owed !== null && owed.position < to) {
      this.keptFor = owed.text
      to = tables.tiered.segmentAt(owed.position)?.firstPosition ?? from
    }
    if (to <= from) return false
    if (!(await this.#isUnpinned(from, to, keeps))) return false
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
    const held = firstHeld(this.#host.tables, node.timeMs())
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
    if (!isStalled || diskPolicy(this.#settings) !== 'DELETE_ANY') {
      this.blocker = `the bucket has lost objects of the segment at ${from}`
      return from
    }
    logger.error('LMQ2035: Deleting a segment whose objects the bucket has lost', {
      position: from
    })
    return tables.tiered.endOf(tables.tiered.segmentAt(from)!)
  }

  /** Deletes segments that are not uploaded, as far as the operator's policy allows. */
  async #makeGap(starts: readonly SegmentInfo[], stored: number): Promise<boolean> {
    const { tables, losses, logger } = this.#host
    const rule = diskPolicy(this.#settings)
    let blocker = `the policy for full disks is ${rule}`
    const from = tables.tiered.gapLosesAll ? tables.keptFrom(0) : stored
    const keeps = rule === 'DELETE_CONSUMED' && starts.length > 0
    const before = starts.at(-1)?.firstPosition ?? from
    const query = {
      from,
      before,
      includesUntracked: true,
      includesUnread: true,
      byWallClock: false
    }
    const owed = keeps ? await firstOwed(this.#host, query) : null
    for (let count = rule === 'REJECT_SENDS' ? 0 : starts.length; count > 0; count >>= 1) {
      const { firstIndex: index, firstPosition: position } = starts[count - 1]!
      if (owed !== null && owed.position < position)
        blocker = `they have unconsumed messages of ${owed.text}`
      else if (!(await this.#isUnpinned(from, position, keeps)))
        blocker = 'POP messages are in flight, or dead letters are unresolved'
      else {
        const lost = await lossesOfTrim(this.#host, { from, early: from, to: position })
        this.blocker = null
        logger.warn('LMQ2036: Deleting segments that are not uploaded', {
          from,
          to: position,
          rule
        })
        const command = { type: 'trimPrefix', index, position, makesGap: true } as const
        await losses.execute(command, lost.map(inGap))
        return true
      }
    }
    this.blocker = starts.length === 0 ? null : blocker
    return false
  }

  /**
   * Requests the relocation of pinned messages before the position. Returns whether there are none.
   */
  async #isUnpinned(from: number, position: number, keepsUnresolved: boolean): Promise<boolean> {
    const unresolved = keepsUnresolved ? await firstUnresolved(this.#host, from) : position
    if (Math.min(unresolved, oldestReadable(this.#host.tables)) >= position) return true
    this.#host.pinned(position)
    return false
  }
}

function inGap(loss: Loss): Loss {
  return loss.cause === 'early' ? { ...loss, cause: 'gap' } : loss
}
