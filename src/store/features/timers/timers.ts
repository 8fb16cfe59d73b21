/**
 * The pending messages of the timer topic. The set is derived from the log: a message adds itself,
 * and the command of its delivery removes it. It is ordered by due time and kept in the state
 * database, so a million timers take no memory. Changes since the last checkpoint are in memory and
 * are merged into each read.
 */
import {
  ByteRange,
  findProperty,
  getInt64,
  getUint32,
  MessageProperty,
  putInt32,
  putInt64,
  readLong,
  SystemTopic
} from '../../../protocol/index.ts'
import { type KeyValueChange, type KeyValueStore, NO_VALUE } from '../../database/keyValueStore.ts'
import type { StoredMessageView } from '../../storedMessageView.ts'

export const TIMER_TOPIC: string = SystemTopic.TIMER
/**
 * One record for each pending timer. Startup does not read them, because there may be a million.
 */
export const TIMER_RECORD = 'W'
/** Number of pending timers in a region of the log. */
export const TIMER_REGION_RECORD = 'N'

const KEY_BYTES = 17
const REGION_KEY_BYTES = 9
const TIMER_BYTES = 16
/**
 * Pending timers are counted by region of the log, so that the trimmer finds the oldest without a
 * full scan.
 */
export const TIMER_REGION_BYTES = 1_048_576
/** Limit of changes that no checkpoint has written. Above it sends are rejected as busy. */
const UNWRITTEN_MAX = 500_000
const UNWRITTEN_MIN = 20_000
/** Memory of such a change. */
const CHANGE_BYTES = 100
/**
 * Number of deleted records that triggers a compaction. Readers at the start of the range skip
 * them, at 1 µs each.
 */
const TOMBSTONES_MAX = 50_000
/** Timers collected beyond `max` before they are sorted and truncated. */
const MERGE_SLACK = 256
/** Timers read at once by a full scan. */
const SCAN_TIMERS = 4_096
const dueName = Buffer.from(MessageProperty.TIMER_DELIVER_MS)

/** A pending timer message. */
export interface TimerRef {
  /** ms since 1970. */
  readonly dueMs: number
  /** Log position of the message. */
  readonly position: number
}

/** Due times of changed timers, by position. */
class Changes {
  readonly added = new Map<number, number>()
  readonly removed = new Map<number, number>()

  get size(): number {
    return this.added.size + this.removed.size
  }
}

export class TimerTable {
  #recent = new Changes()
  /** Changes that are being written to the state database. */
  #capturing: Changes | null = null
  readonly #regions = new Map<number, number>()
  readonly #changedRegions = new Set<number>()
  /** Number of pending timers. */
  count = 0
  /**
   * Records deleted from the state database since `takeTombstones`, and the latest of their due
   * times.
   */
  #tombstones = 0
  #tombstonesUntilMs = 0
  /** Number of checkpoints that wrote changes to the state database. */
  flushes = 0
  #earliestMs = Number.POSITIVE_INFINITY
  #unwrittenMax = UNWRITTEN_MAX

  /** Memory of the unwritten changes. */
  get bytes(): number {
    return (this.#recent.size + (this.#capturing?.size ?? 0)) * CHANGE_BYTES
  }

  /** Limits `bytes`. */
  limitTo(bytes: number): void {
    this.#unwrittenMax = Math.min(UNWRITTEN_MAX, Math.max(UNWRITTEN_MIN, bytes / CHANGE_BYTES))
  }

  /** Whether a checkpoint is needed soon, to keep unwritten changes below their limit. */
  get isUrgent(): boolean {
    return this.#recent.size > this.#unwrittenMax / 4
  }

  /** Whether the backlog of unwritten changes exceeds its limit. */
  get isBehind(): boolean {
    return this.#recent.size + (this.#capturing?.size ?? 0) > this.#unwrittenMax
  }

  /**
   * Lower bound of the positions of pending timers; the oldest is at most 1 MiB after it. Infinite
   * if there are none.
   */
  get oldestPosition(): number {
    let oldest = Number.POSITIVE_INFINITY
    for (const region of this.#regions.keys())
      oldest = Math.min(oldest, region * TIMER_REGION_BYTES)
    return oldest
  }

  /**
   * Called when a message of the timer topic was applied. Returns its due time, or -1 if it has
   * none and is not scheduled.
   */
  addMessage(message: StoredMessageView): number {
    const dueMs = dueOf(message)
    if (dueMs >= 0) {
      this.#recent.added.set(message.physicalOffset, dueMs)
      this.#count(message.physicalOffset, 1)
      this.#earliestMs = Math.min(this.#earliestMs, dueMs)
    }
    return dueMs
  }

  /** Returns the earliest due time of the messages added since the last call, if there are any. */
  takeEarliestMs(): number[] {
    const earliestMs = this.#earliestMs
    this.#earliestMs = Number.POSITIVE_INFINITY
    return earliestMs < Number.POSITIVE_INFINITY ? [earliestMs] : []
  }

  /**
   * Removes a timer that was delivered, recalled or lost. It must be pending, which the leader
   * checks before it proposes the command.
   */
  remove({ dueMs, position }: TimerRef): void {
    if (!this.#recent.added.delete(position)) this.#recent.removed.set(position, dueMs)
    this.#count(position, -1)
  }

  /** Loads the record of a region at startup. */
  load(key: Buffer, value: Buffer): void {
    const waiting = getUint32(value, 0)
    this.#regions.set(getInt64(key, 1), waiting)
    this.count += waiting
  }

  /** Whether the message is in memory and may be missing from the state database. */
  isUnflushed(position: number): boolean {
    return this.#recent.added.has(position) || this.#capturing?.added.has(position) === true
  }

  isRemoved(position: number): boolean {
    return this.#recent.removed.has(position) || this.#capturing?.removed.has(position) === true
  }

  /**
   * Adds timers from memory that are due by `untilMs`, from `from` on. Keeps the first `max` of
   * all, in order.
   */
  mergeUnflushed(timers: TimerRef[], from: TimerRef, untilMs: number, max: number): void {
    let last: TimerRef = { dueMs: untilMs, position: Number.POSITIVE_INFINITY }
    for (const changes of [this.#capturing, this.#recent]) {
      if (changes === null) continue
      for (const [position, dueMs] of changes.added) {
        if (dueMs > last.dueMs || dueMs < from.dueMs) continue
        // Otherwise, of many timers with one due time, all would be sorted.
        if (dueMs === last.dueMs && position > last.position) continue
        if (dueMs === from.dueMs && position < from.position) continue
        if (changes !== this.#recent && this.#recent.removed.has(position)) continue
        timers.push({ dueMs, position })
        if (timers.length < 2 * max + MERGE_SLACK) continue
        timers.sort(compareTimers)
        timers.length = max
        last = timers[max - 1]!
      }
    }
    timers.sort(compareTimers)
    timers.length = Math.min(timers.length, max)
  }

  /**
   * Adds records of the changes since the last call to `into`. They count as unwritten until
   * `flushed`.
   */
  capture(into: KeyValueChange[]): void {
    if (this.#recent.size === 0) return
    const { added, removed } = this.#recent
    const keys = Buffer.allocUnsafeSlow((added.size + removed.size) * KEY_BYTES)
    let at = 0
    for (const [position, dueMs] of added) {
      into.push({ key: putTimerKey(keys, at, { dueMs, position }), value: NO_VALUE })
      at += KEY_BYTES
    }
    for (const [position, dueMs] of removed) {
      into.push({ key: putTimerKey(keys, at, { dueMs, position }), value: null })
      at += KEY_BYTES
      this.#tombstonesUntilMs = Math.max(this.#tombstonesUntilMs, dueMs)
    }
    this.#tombstones += removed.size
    for (const region of this.#changedRegions) into.push(this.#regionRecord(region))
    this.#changedRegions.clear()
    this.#capturing = this.#recent
    this.#recent = new Changes()
  }

  /** Called when the last captured changes are in the state database. */
  flushed(): void {
    if (this.#capturing === null) return
    this.#capturing = null
    this.flushes += 1
  }

  /** Returns a range with enough deleted records to be worth a compaction, or null. */
  takeTombstones(): { from: Buffer; to: Buffer } | null {
    if (this.#tombstones < TOMBSTONES_MAX) return null
    const from = timerKey({ dueMs: 0, position: 0 })
    const to = timerKey({ dueMs: this.#tombstonesUntilMs + 1, position: 0 })
    this.#tombstones = 0
    this.#tombstonesUntilMs = 0
    return { from, to }
  }

  #regionRecord(region: number): KeyValueChange {
    const key = Buffer.alloc(REGION_KEY_BYTES)
    key[0] = TIMER_REGION_RECORD.charCodeAt(0)
    putInt64(key, 1, region)
    const waiting = this.#regions.get(region)
    if (waiting === undefined) return { key, value: null }
    const value = Buffer.alloc(4)
    putInt32(value, 0, waiting)
    return { key, value }
  }

  #count(position: number, by: 1 | -1): void {
    this.count += by
    const region = Math.floor(position / TIMER_REGION_BYTES)
    this.#changedRegions.add(region)
    const left = (this.#regions.get(region) ?? 0) + by
    if (left > 0) this.#regions.set(region, left)
    else this.#regions.delete(region)
  }
}

/** Orders by due time, then by position, so that a list can continue after any entry. */
export function compareTimers(a: TimerRef, b: TimerRef): number {
  return a.dueMs - b.dueMs || a.position - b.position
}

/**
 * Returns the first `max` pending timers that are due by `untilMs`, in order, starting at `from`
 * (inclusive). Merges the state database with the changes in memory, and starts again if a
 * checkpoint moved some of them from one to the other meanwhile.
 */
export async function readTimers(
  table: TimerTable,
  state: KeyValueStore,
  from: TimerRef,
  untilMs: number,
  max: number
): Promise<TimerRef[]> {
  const end = timerKey({ dueMs: untilMs + 1, position: 0 })
  for (;;) {
    const { flushes } = table
    const found = await readWritten(table, state, timerKey(from), end, max)
    if (flushes !== table.flushes) continue
    const isFull = found.length >= max
    const timers = found.filter(({ position }) => !table.isRemoved(position))
    // Some were removed during the read: more may follow.
    if (isFull && timers.length < max) continue
    // No other timer can precede an exact match.
    if (max === 1 && timers.length === 1 && compareTimers(timers[0]!, from) === 0) return timers
    table.mergeUnflushed(timers, from, untilMs, max)
    return timers
  }
}

/** Returns those of the timers that are pending. It reads only those that memory does not know. */
export async function pendingTimers(
  table: TimerTable,
  state: KeyValueStore,
  timers: readonly TimerRef[]
): Promise<TimerRef[]> {
  for (;;) {
    const { flushes } = table
    const unknown = timers.filter(
      ({ dueMs, position }) =>
        dueMs >= 0 && !table.isRemoved(position) && !table.isUnflushed(position)
    )
    const values = unknown.length === 0 ? [] : await state.getMany(unknown.map(timerKey))
    if (flushes !== table.flushes) continue
    const written = new Set(unknown.filter((_, at) => values[at] !== undefined))
    return timers.filter(
      timer =>
        !table.isRemoved(timer.position) &&
        (table.isUnflushed(timer.position) || written.has(timer))
    )
  }
}

/** Returns the first `max` pending timers before a log position, by due time. */
export async function readTimersBefore(
  table: TimerTable,
  state: KeyValueStore,
  position: number,
  max: number
): Promise<TimerRef[]> {
  const found: TimerRef[] = []
  if (table.oldestPosition >= position) return found
  for (let from: TimerRef = { dueMs: 0, position: 0 }; ; ) {
    const timers = await readTimers(table, state, from, Number.MAX_SAFE_INTEGER - 1, SCAN_TIMERS)
    for (const timer of timers) if (timer.position < position) found.push(timer)
    if (timers.length < SCAN_TIMERS || found.length >= max) return found.slice(0, max)
    const last = timers[timers.length - 1]!
    from = { dueMs: last.dueMs, position: last.position + 1 }
  }
}

async function readWritten(
  table: TimerTable,
  state: KeyValueStore,
  start: Buffer,
  end: Buffer,
  max: number
): Promise<TimerRef[]> {
  const found: TimerRef[] = []
  if (start.compare(end) >= 0) return found
  for await (const block of state.entries(start, end, max)) {
    for (const [key] of block) {
      const timer = { dueMs: getInt64(key, 1), position: getInt64(key, 9) }
      if (table.isUnflushed(timer.position) || table.isRemoved(timer.position)) continue
      found.push(timer)
      if (found.length === max) return found
    }
  }
  return found
}

function timerKey(timer: TimerRef): Buffer {
  return putTimerKey(Buffer.allocUnsafe(KEY_BYTES), 0, timer)
}

/** Key of a record: i64 due time · i64 position. Its value is ignored. */
function putTimerKey(target: Buffer, at: number, { dueMs, position }: TimerRef): Buffer {
  target[at] = TIMER_RECORD.charCodeAt(0)
  putInt64(target, at + 1, dueMs)
  putInt64(target, at + 9, position)
  return target.subarray(at, at + KEY_BYTES)
}

/**
 * Returns the due time. The broker that accepted the message appended it to the client's
 * properties, so the last one wins.
 */
function dueOf(message: StoredMessageView): number {
  const value = new ByteRange()
  const { bytes, propertiesStart, propertiesEnd } = message
  if (!findProperty(bytes, propertiesStart, propertiesEnd, dueName, value)) return -1
  const dueMs = readLong(bytes, value.start, value.end - value.start)
  return dueMs >= 0 ? dueMs : -1
}

/** Encodes the command's body: (i64 due time · i64 position) … */
export function encodeTimers(timers: readonly TimerRef[]): Buffer {
  const bytes = Buffer.allocUnsafe(timers.length * TIMER_BYTES)
  let at = 0
  for (const { dueMs, position } of timers) {
    putInt64(bytes, at, dueMs)
    putInt64(bytes, at + 8, position)
    at += TIMER_BYTES
  }
  return bytes
}

export function decodeTimers(bytes: Buffer): TimerRef[] {
  const timers: TimerRef[] = []
  for (let at = 0; at + TIMER_BYTES <= bytes.length; at += TIMER_BYTES)
    timers.push({ dueMs: getInt64(bytes, at), position: getInt64(bytes, at + 8) })
  return timers
}
