/**
 * Progress of groups in topics that are ordered by key. A group has a cursor in the log, and a
 * record for each key that has unacknowledged messages before the cursor. A message before the
 * cursor is done unless its key's record indicates otherwise:
 *
 *   log     a1  b1  a2  c1  a3  b2  a4 │ c2  a5 …
 *           └ out   └ next             └ cursor        a: out [a1], next a2, waiting 3
 *
 * A record therefore has the same size however large its key's backlog is. The leader decides every
 * change (broker/keyed). This table only checks that the leader knew the state that it changes.
 *
 *   K topic@group       {serial, cursor, timeMs}
 *   K topic@group@key   KeyState
 */
import type { Failure } from '../../../protocol/index.ts'
import type { KeyValueChange } from '../../database/keyValueStore.ts'
import { topicSeed } from '../../keyHash.ts'
import { QuotaUsage } from '../../state/quotaUsage.ts'
import { KeyRecords, type KeyRecordsView } from './keyRecords.ts'
import type { KeyState } from './keyState.ts'

export const KEYED_RECORD = 'K'
/** Memory of a key besides its record: spare bytes, and the indexes of the table and the leader. */
const INDEX_BYTES = 130
/** Number of a group's keys for which the leader may always have objects, and the size of one. */
export const CACHED_KEYS_MIN = 256
export const CACHED_KEY_BYTES = 800

type Offsets = readonly (readonly [queueId: number, offset: number])[]

export interface KeyedChange {
  readonly topic: string
  readonly group: string
  /**
   * Sequence number of the change, from 1. A change that does not follow the last one has no
   * effect.
   */
  readonly serial: number
  /** For the first change: the consumer offsets that the leader began with, -1 for none. */
  readonly expected: Offsets
  readonly cursor: number
  /** New consumer offsets. All messages before them are done. */
  readonly offsets: Offsets
  /** null removes the record. */
  readonly keys: readonly (readonly [key: string, state: KeyState | null])[]
}

/** Progress of one group in one topic. */
export interface KeyedProgress {
  readonly topic: string
  readonly group: string
  readonly serial: number
  readonly cursor: number
  /** Log time of the last change, ms. */
  readonly timeMs: number
  readonly keys: KeyRecordsView
}

/** Read-only view of `KeyedTable`. */
export type KeyedView = Readonly<
  Pick<KeyedTable, 'usage' | 'failureUsage' | 'bytes' | 'find' | 'all'>
>

interface Progress extends KeyedProgress {
  serial: number
  cursor: number
  timeMs: number
  readonly keys: KeyRecords
}

/** Changed records by key, null for the group's own, and whether the state database has them. */
type Dirty = Map<string | null, boolean>

export class KeyedTable {
  readonly #all = new Map<string, Progress>()
  /** Changed records by `topic@group`. */
  #dirty = new Map<string, Dirty>()
  /** Records of keys by group. */
  readonly usage = new QuotaUsage()
  /** `failureBytes` of those records, by group. */
  readonly failureUsage = new QuotaUsage()
  /** Memory that the keys take on a leader. */
  bytes = 0
  readonly #seed: number
  /** Number of entries in `#dirty`. It differs between members, so it is no public field. */
  #changes = 0

  /** Takes the `secret` of `Table.create`. */
  constructor(secret = '') {
    this.#seed = topicSeed(Buffer.from(secret))
  }

  /** Number of records that the next checkpoint writes. */
  get changes(): number {
    return this.#changes
  }

  find(topic: string, group: string): KeyedProgress | undefined {
    return this.#all.size === 0 ? undefined : this.#all.get(`${topic}@${group}`)
  }

  all(): Iterable<KeyedProgress> {
    return this.#all.values()
  }

  /** Returns false if the change does not follow the last one. */
  change({ topic, group, serial, cursor, keys }: KeyedChange, timeMs: number): boolean {
    if (serial !== (this.find(topic, group)?.serial ?? 0) + 1) return false
    const progress = this.#obtain(topic, group)
    progress.serial = serial
    progress.cursor = cursor
    progress.timeMs = timeMs
    const dirty = this.#dirtyOf(progress)
    this.#markDirty(dirty, null, serial > 1, true)
    this.#put(progress, keys, dirty)
    return true
  }

  /**
   * Removes a group's progress, so that it resumes from its consumer offsets. Returns false if it
   * had none.
   */
  clear(topic: string, group: string): boolean {
    const progress = this.#all.size === 0 ? undefined : this.#all.get(`${topic}@${group}`)
    if (progress === undefined) return false
    const dirty = this.#dirtyOf(progress)
    // The records stay intact, because a round of the leader may still read them.
    for (const [key, state] of progress.keys) {
      this.#countFailures(group, state, -1)
      this.#markDirty(dirty, key, true, false)
    }
    this.usage.remove(group, progress.keys.size)
    this.bytes -= bytesOf(progress.keys)
    this.#all.delete(`${topic}@${group}`)
    this.#markDirty(dirty, null, true, false)
    return true
  }

  /** Like `clear`; undefined stands for all groups, or all topics. */
  remove(group: string | undefined, topic: string | undefined): void {
    for (const each of this.#all.values())
      if ((group ?? each.group) === each.group && (topic ?? each.topic) === each.topic)
        this.clear(each.topic, each.group)
  }

  capture(into: KeyValueChange[]): void {
    for (const [name, dirty] of this.#dirty) {
      const progress = this.#all.get(name)
      const own = progress && {
        serial: progress.serial,
        cursor: progress.cursor,
        timeMs: progress.timeMs
      }
      for (const key of dirty.keys()) {
        const value = key === null ? own : progress?.keys.get(key)
        into.push({
          key: Buffer.from(KEYED_RECORD + (key === null ? name : `${name}@${key}`)),
          value: value === undefined ? null : Buffer.from(JSON.stringify(value))
        })
      }
    }
    this.#changes = 0
    this.#dirty = new Map()
  }

  load(name: string, value: Buffer): void {
    const [topic, group, ...rest] = name.split('@') as [string, string, ...string[]]
    const progress = this.#obtain(topic, group)
    const record = JSON.parse(value.toString('utf8'))
    if (rest.length === 0) Object.assign(progress, record)
    else this.#put(progress, [[rest.join('@'), record as KeyState]], null)
  }

  #obtain(topic: string, group: string): Progress {
    const name = `${topic}@${group}`
    const progress = this.#all.get(name) ?? {
      topic,
      group,
      serial: 0,
      cursor: 0,
      timeMs: 0,
      keys: new KeyRecords(this.#seed)
    }
    this.#all.set(name, progress)
    return progress
  }

  /** Changes records and their usage. `dirty` is null if they come from the state database. */
  #put({ group, keys }: Progress, changes: KeyedChange['keys'], dirty: Dirty | null): void {
    const { size } = keys
    let hasFailures = this.failureUsage.of(group) > 0
    this.bytes -= bytesOf(keys)
    for (const [key, state] of changes) {
      if (hasFailures) this.#countFailures(group, keys.get(key), -1)
      const existed = state === null ? keys.delete(key) : keys.set(key, state)
      if (dirty !== null) this.#markDirty(dirty, key, existed, state !== null)
      if (!state?.out?.messages.some(({ failure }) => failure !== undefined)) continue
      // Counts the texts as they are stored: UTF-8 changes one that was cut within a character.
      this.#countFailures(group, keys.get(key), 1)
      hasFailures = this.failureUsage.of(group) > 0
    }
    this.bytes += bytesOf(keys)
    const added = keys.size - size
    if (added < 0) this.usage.remove(group, -added)
    else if (added > 0) this.usage.add(group, added)
  }

  /** Marks a record as changed. One that lives only between two captures is never written. */
  #markDirty(dirty: Dirty, key: string | null, existed: boolean, exists: boolean): void {
    const isStored = dirty.get(key) ?? existed
    this.#changes -= dirty.size
    if (exists || isStored) dirty.set(key, isStored)
    else dirty.delete(key)
    this.#changes += dirty.size
  }

  #countFailures(group: string, state: KeyState | null | undefined, sign: 1 | -1): void {
    if (state?.out === undefined) return
    for (const { failure } of state.out.messages) {
      if (failure === undefined || failureBytes(failure) === 0) continue
      if (sign > 0) this.failureUsage.add(group, failureBytes(failure))
      else this.failureUsage.remove(group, failureBytes(failure))
    }
  }

  #dirtyOf({ topic, group }: Progress): Dirty {
    const name = `${topic}@${group}`
    const dirty = this.#dirty.get(name) ?? new Map()
    this.#dirty.set(name, dirty)
    return dirty
  }
}

function bytesOf({ bytes, size }: KeyRecords): number {
  return bytes + size * INDEX_BYTES + Math.min(size, CACHED_KEYS_MIN) * CACHED_KEY_BYTES
}

/** Length of a reason that every key may keep, characters. */
export const SHORT_REASON = 100

/** Returns the size of a failure in a record; 0 for a short reason, which no limit counts. */
export function failureBytes(failure: Failure): number {
  if (failure.stack === '' && failure.reason.length <= SHORT_REASON) return 0
  return Buffer.byteLength(JSON.stringify(failure))
}

/** Returns the position of a key's first unacknowledged message, or a lower bound for it. */
export function firstUnackedPosition({ next, waiting, isRewound, out }: KeyState): number {
  if (out === undefined || out.isVoid === true) return next
  // A resent message is newer than the waiting ones, and precedes them.
  const { position } = out.messages[0]!
  return waiting > 0 || isRewound === true ? Math.min(position, next) : position
}

/** Returns the number of a key's unacknowledged messages before the cursor. */
export function unackedCount({ waiting, out }: KeyState): number {
  return waiting + (out === undefined || out.isVoid === true ? 0 : out.messages.length)
}

/** The queue id under which messages of retry topics are delivered. No topic has such a queue. */
export const RETRY_QUEUE_ID = 65_535
