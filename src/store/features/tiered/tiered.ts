/**
 * The group's record of the segments in its bucket (docs/operating/tiered-storage.md).
 *
 *      start                  trim                stored
 *        ├─────────┤ gap ├──────┼───────────────────┼──────────────▶ log
 *          in the bucket only     in both             on the disks only
 *
 * A gap is a range that was deleted from the disks before it was uploaded. The record is saved as
 * `putValue` entries, so checkpoints and snapshots include it.
 */

import { partitionPoint } from '../../../platform/index.ts'
import { isLightQueue, isSystemTopic } from '../../../protocol/index.ts'
import type { CopiedSegment } from '../../../raft/index.ts'
import type { TopicRecords } from '../../epochs/topicEpochs.ts'
import { TieredRanges } from '../../metadata/optional.ts'
import { jsonValues, NUMBER_VALUES, ValueMap } from '../../values/valueMap.ts'

export const HEAD_NAMESPACE = 'history'
const HEAD = new ValueMap(HEAD_NAMESPACE, jsonValues<TieredHead>())
const HEAD_KEY = 'head'
/** Position of the latest deletion whose record was evicted. */
const EVICTED = new ValueMap(HEAD_NAMESPACE, NUMBER_VALUES)
const EVICTED_KEY = 'forgotten'
/** By first position. */
const SEGMENTS = new ValueMap('historySegments', jsonValues<StoredSegment>())
/** Positions of deletions, by topic. */
const DELETED = new ValueMap('historyDeleted', NUMBER_VALUES)
/** Maximum number of records of deleted topics, not counting those whose names are in use again. */
export const DELETED_NAMES_MAX = 10_000

/** A sealed segment whose parts are all in the bucket. */
export interface StoredSegment extends CopiedSegment {
  /** Folder of its parts. A restored group reads older segments from its predecessor's. */
  readonly folder: string
  /** Log time of its last entry, ms. */
  readonly lastTimeMs: number
  /**
   * Store times of its first and last message, ms. If it has none, that of the last earlier
   * message.
   */
  readonly firstStoreMs: number
  readonly lastStoreMs: number
  /** Attempt number in the object names of each part (R-H9). Absent if all are 0. */
  readonly attempts?: readonly number[]
  /** Order of the bytes in its parts (R-H14). Absent for the log's own. Needs feature level 4. */
  readonly layout?: 'sorted'
}

/** A restore point: a moment to which the group can be restored from the bucket. */
export interface TieredPoint {
  /** Last entry, and its end. */
  readonly index: number
  readonly position: number
  /** First byte of the log that a restore needs. */
  readonly start: number
  /** Log time at which it was created, ms. */
  readonly timeMs: number
}

export interface TieredHead {
  /** The only folder that this group writes to, or deletes from. */
  readonly folder: string
  /** Cluster id of the group that chose the folder. */
  readonly logId: string
  readonly segmentBytes: number
  /** Position of the first `begin`, and the first entry of the log at that time. */
  readonly beganAt: number
  readonly firstIndex: number
  /** Next position to upload. Everything before it is in the bucket, in a gap, or expired. */
  readonly stored: number
  readonly point: TieredPoint | null
}

export type TieredChange =
  /**
   * Continues in a new folder. The local log is uploaded again, so that restore points need only
   * one folder; until then, the old records remain valid. `after` is the previous folder.
   */
  | {
      kind: 'begin'
      folder: string
      after: string | null
      logId: string
      segmentBytes: number
    }
  /** `deleted`: topics that the segment deletes before `beganAt`, with the entries' positions. */
  | { kind: 'stored'; segment: StoredSegment; deleted: readonly (readonly [string, number])[] }
  /** Parts of a stored segment were lost in the bucket, and uploaded again. */
  | { kind: 'repaired'; folder: string; firstPosition: number; attempts: readonly number[] }
  | { kind: 'point'; folder: string; point: TieredPoint }
  /** Expires the segments before a position. */
  | { kind: 'expire'; position: number }
  /** Has no effect until everything before the local log has expired. */
  | { kind: 'end' }

/** Read-only view of `TieredTable`. */
export type TieredView = Readonly<
  Pick<
    TieredTable,
    | 'isOn'
    | 'head'
    | 'segments'
    | 'segmentAt'
    | 'storedFrom'
    | 'storedUntil'
    | 'endOf'
    | 'topicStartPosition'
    | 'gapFrom'
  >
>

export class TieredTable extends TieredRanges {
  override head: TieredHead | null = null
  /** By position. */
  segments: StoredSegment[] = []
  readonly #values: TopicRecords

  constructor(values: TopicRecords) {
    super()
    this.#values = values
  }

  /** Called when the values were read from the state database. */
  loaded(): void {
    this.head = HEAD.get(this.#values, HEAD_KEY) ?? null
    this.isOn = this.head !== null
    this.segments = Array.from(SEGMENTS.entries(this.#values), ([, segment]) => segment).sort(
      (a, b) => a.firstPosition - b.firstPosition
    )
  }

  endOf(segment: StoredSegment): number {
    return segment.firstPosition + (this.head?.segmentBytes ?? 0)
  }

  /** It is beyond `stored` after a change of folders. */
  override get storedUntil(): number {
    const last = this.segments.at(-1)
    return Math.max(this.head?.stored ?? 0, last === undefined ? 0 : this.endOf(last))
  }

  /** Returns the segment that contains the position; undefined if the bucket has none. */
  segmentAt(position: number): StoredSegment | undefined {
    const segment = this.segments[this.#indexFrom(position)]
    return segment !== undefined && segment.firstPosition <= position ? segment : undefined
  }

  override storedFrom(position: number): number {
    const next = this.segments[this.#indexFrom(position)]
    return Math.max(position, next?.firstPosition ?? Number.POSITIVE_INFINITY)
  }

  /** Returns the first position from this one on that is in a gap; -1 if there is none. */
  gapFrom(position: number): number {
    let end = position
    for (let at = this.#indexFrom(position); at < this.segments.length; at++) {
      if (this.segments[at]!.firstPosition > end) return end
      end = this.endOf(this.segments[at]!)
    }
    return end < (this.head?.stored ?? 0) ? end : -1
  }

  override topicStartPosition(topic: string): number {
    const recorded = DELETED.get(this.#values, topic)
    if (recorded !== undefined) return recorded
    // Any name that is not in use may have had its record evicted. These two kinds need no
    // settings.
    const isInUse = this.#values.hasTopic(topic) || isSystemTopic(topic) || isLightQueue(topic)
    return isInUse ? 0 : this.#evicted
  }

  /**
   * Returns the log range [from, to) in which `timeMs` falls. Messages before it were stored before
   * `timeMs` or have been deleted; messages after it were not. `localPosition` is the start of the
   * local log.
   */
  rangeOfTime(localPosition: number, timeMs: number): [from: number, to: number] {
    const segment = this.segments.find(({ lastStoreMs }) => lastStoreMs >= timeMs)
    if (segment === undefined || segment.firstPosition >= localPosition)
      return [localPosition, Number.POSITIVE_INFINITY]
    const { firstPosition, firstStoreMs } = segment
    return [firstPosition, firstStoreMs >= timeMs ? firstPosition : this.endOf(segment)]
  }

  /** Estimates the store time at a position, or at the next one that is stored; -1 if none is. */
  estimateStoreTime(position: number): number {
    const segment = this.segmentAt(position)
    if (segment === undefined || segment.lastStoreMs === 0) {
      const next = this.segments.find(
        ({ firstPosition, lastStoreMs }) => firstPosition > position && lastStoreMs > 0
      )
      return next?.firstStoreMs ?? -1
    }
    const { firstPosition, bytes, firstStoreMs, lastStoreMs } = segment
    const fraction = Math.min(1, (position - firstPosition) / bytes)
    return Math.round(firstStoreMs + fraction * (lastStoreMs - firstStoreMs))
  }

  get #evicted(): number {
    return EVICTED.get(this.#values, EVICTED_KEY) ?? 0
  }

  /**
   * Called before a topic's settings are stored. A new topic must not inherit the messages of an
   * evicted one.
   */
  topicPut(topic: string): void {
    const position = this.topicStartPosition(topic)
    if (position > 0) this.#values.apply(DELETED.put(topic, position))
  }

  /**
   * Called after the topic's settings were removed, unless the deletion predates tiered storage.
   */
  topicDeleted(topic: string, position: number): void {
    if (!this.isOn || position <= this.topicStartPosition(topic)) return
    this.#values.apply(DELETED.put(topic, position))
    this.#evictOldest()
  }

  /** Evicts the oldest records above the limit, because tiered storage may never expire. */
  #evictOldest(): void {
    if (DELETED.size(this.#values) <= DELETED_NAMES_MAX) return
    const unused = [...DELETED.entries(this.#values)].filter(
      ([topic]) => !this.#values.hasTopic(topic)
    )
    if (unused.length <= DELETED_NAMES_MAX) return
    // By position: the order of the map differs between members.
    const oldest = unused.reduce((min, [, at]) => Math.min(min, at), Infinity)
    for (const [topic, at] of unused)
      if (at === oldest) this.#values.apply(DELETED.put(topic, null))
    this.#values.apply(EVICTED.put(EVICTED_KEY, Math.max(oldest, this.#evicted)))
  }

  /** Returns whether anything changed. `position` is that of the command's entry. */
  apply(
    change: TieredChange,
    trim: { readonly index: number; readonly position: number },
    position: number
  ): boolean {
    const { head } = this
    switch (change.kind) {
      case 'begin': {
        if (change.after !== (head?.folder ?? null)) return false
        const { folder, logId, segmentBytes } = change
        const { beganAt = position, firstIndex = trim.index } = head ?? {}
        const stored = trim.position
        this.#setHead({ folder, logId, segmentBytes, beganAt, firstIndex, stored, point: null })
        return true
      }
      case 'stored': {
        const { segment } = change
        if (segment.folder !== head?.folder || segment.firstPosition !== head.stored) return false
        this.#putSegment(segment)
        for (const [topic, at] of change.deleted) this.topicDeleted(topic, at)
        this.#setHead({ ...head, stored: this.endOf(segment) })
        return true
      }
      case 'repaired': {
        const segment = this.segmentAt(change.firstPosition)
        if (segment?.folder !== change.folder) return false
        this.#putSegment({ ...segment, attempts: change.attempts })
        return true
      }
      case 'point': {
        const { folder, point } = change
        if (folder !== head?.folder || point.index <= (head.point?.index ?? 0)) return false
        if (point.start < Math.min(this.storedFrom(0), trim.position)) return false
        this.#setHead({ ...head, point })
        return true
      }
      case 'expire':
        return change.position <= trim.position && this.#expire(change.position)
      case 'end':
        if (head === null || this.storedFrom(0) < trim.position) return false
        this.#expire(Number.POSITIVE_INFINITY)
        this.#setHead(null)
        return true
    }
  }

  /**
   * Whether a gap would now also lose the older segments. Topic deletions before `beganAt` are
   * known only from uploads, and without them a topic could be confused with an earlier one.
   */
  get gapLosesAll(): boolean {
    return this.head !== null && this.storedUntil < this.head.beganAt
  }

  override skipTo(position: number): void {
    if (this.head === null || position <= this.head.stored) return
    const gapLosesAll = this.gapLosesAll && position > this.storedUntil
    if (gapLosesAll) this.#expire(position)
    this.#setHead({ ...this.head, stored: position, point: gapLosesAll ? null : this.head.point })
  }

  #expire(position: number): boolean {
    for (const [topic, at] of [...DELETED.entries(this.#values)])
      if (at < position) this.#values.apply(DELETED.put(topic, null))
    if (this.#evicted < position) this.#values.apply(EVICTED.put(EVICTED_KEY, null))
    const expired = this.segments.slice(0, this.#indexFrom(position))
    for (const { firstPosition } of expired)
      this.#values.apply(SEGMENTS.put(String(firstPosition), null))
    this.segments = this.segments.slice(expired.length)
    return expired.length > 0
  }

  #putSegment(segment: StoredSegment): void {
    this.segments[this.#indexFrom(segment.firstPosition)] = segment
    this.#values.apply(SEGMENTS.put(String(segment.firstPosition), segment))
  }

  #setHead(head: TieredHead | null): void {
    this.head = head
    this.isOn = head !== null
    this.#values.apply(HEAD.put(HEAD_KEY, head))
  }

  /** Returns the index of the first segment that ends after the position. */
  #indexFrom(position: number): number {
    return partitionPoint(this.segments.length, i => this.endOf(this.segments[i]!) <= position)
  }
}
