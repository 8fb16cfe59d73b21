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
import type { Failure } from '../../protocol/index.ts'
import type { KeyValueChange } from '../database/keyValueStore.ts'
import { QuotaUsage, type QuotaUsageView } from '../state/quotaUsage.ts'

export const KEYED_RECORD = 'K'

export interface KeyMessage {
  /** Position in the log. */
  readonly position: number
  readonly queueId: number
  readonly offset: number
  deliveries: number
  /** The attempt number that the last delivery counts as, once it was released. */
  failures?: number | undefined
  /** Its last failure, if its consumer reported one. */
  failure?: Failure | undefined
}

/** The messages of a key that were delivered but not acknowledged. */
export interface KeyOut {
  /** At least one. In log order, except for resent dead letters, which are appended. */
  readonly messages: KeyMessage[]
  /** Number of leading messages that are still in flight in the last delivery. */
  given: number
  /**
   * `given`: in flight. `paused`: the consumer released them. `held`: the key waits for an
   * operator.
   */
  state: 'given' | 'paused' | 'held'
  /** Wall-clock time of the last delivery, ms. Identifies it in receipt handles. */
  popTime: number
  /** Log time of the last delivery, ms. */
  sinceMs: number
  /** Log time at which its invisible time ends, ms. */
  visibleMs: number
  worker: string
  /** The client's id for the pop, until the client shows that it received the response. */
  attempt?: string | undefined
  /** As in `PopTake`. */
  gateway?: number | undefined
  /**
   * The key was rewound: these messages only block it until their delivery ends. Resent ones are
   * then delivered again.
   */
  isVoid?: true | undefined
}

export interface KeyState {
  /** The key's messages from this position on are awaiting delivery. */
  readonly next: number
  /** Number of those before the cursor. It may be too high after a trim. */
  readonly waiting: number
  /** `waiting` may be too low: the key was rewound, and its messages are not counted yet. */
  readonly isRewound?: true | undefined
  readonly out?: KeyOut | undefined
}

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
  readonly keys: ReadonlyMap<string, KeyState>
}

/** Read-only view of `KeyedTable`. */
export interface KeyedView {
  /** Records of keys by group. */
  readonly usage: QuotaUsageView
  /** `failureBytes` of those records, by group. */
  readonly failureUsage: QuotaUsageView
  find(topic: string, group: string): KeyedProgress | undefined
  all(): Iterable<KeyedProgress>
}

interface Progress extends KeyedProgress {
  serial: number
  cursor: number
  timeMs: number
  readonly keys: Map<string, KeyState>
}

/** Changed records by key, null for the group's own, and whether the state database has them. */
type Dirty = Map<string | null, { value: object | null; isStored: boolean }>

export class KeyedTable implements KeyedView {
  readonly #all = new Map<string, Progress>()
  /** Changed records by `topic@group`. */
  #dirty = new Map<string, Dirty>()
  readonly usage = new QuotaUsage()
  readonly failureUsage = new QuotaUsage()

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
    markDirty(dirty, null, serial > 1, { serial, cursor, timeMs })
    for (const [key, state] of keys) this.#put(progress, dirty, key, state)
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
    for (const key of progress.keys.keys()) this.#put(progress, dirty, key, null)
    this.#all.delete(`${topic}@${group}`)
    markDirty(dirty, null, true, null)
    return true
  }

  /** Like `clear`; undefined stands for all groups, or all topics. */
  remove(group: string | undefined, topic: string | undefined): void {
    for (const each of this.#all.values())
      if ((group ?? each.group) === each.group && (topic ?? each.topic) === each.topic)
        this.clear(each.topic, each.group)
  }

  capture(into: KeyValueChange[]): void {
    for (const [name, dirty] of this.#dirty)
      for (const [key, { value }] of dirty)
        into.push({
          key: Buffer.from(KEYED_RECORD + (key === null ? name : `${name}@${key}`)),
          value: value === null ? null : Buffer.from(JSON.stringify(value))
        })
    this.#dirty = new Map()
  }

  load(name: string, value: Buffer): void {
    const [topic, group, ...rest] = name.split('@') as [string, string, ...string[]]
    const progress = this.#obtain(topic, group)
    const record = JSON.parse(value.toString('utf8'))
    if (rest.length === 0) Object.assign(progress, record)
    else {
      progress.keys.set(rest.join('@'), record as KeyState)
      this.usage.add(group)
      this.#countFailures(group, record as KeyState, 1)
    }
  }

  #obtain(topic: string, group: string): Progress {
    const name = `${topic}@${group}`
    const progress = this.#all.get(name) ?? {
      topic,
      group,
      serial: 0,
      cursor: 0,
      timeMs: 0,
      keys: new Map()
    }
    this.#all.set(name, progress)
    return progress
  }

  #put({ group, keys }: Progress, dirty: Dirty, key: string, state: KeyState | null): void {
    const before = keys.get(key)
    const existed = before !== undefined
    this.#countFailures(group, before, -1)
    this.#countFailures(group, state, 1)
    if (state === null) keys.delete(key)
    else keys.set(key, state)
    if (existed && state === null) this.usage.remove(group)
    else if (!existed && state !== null) this.usage.add(group)
    markDirty(dirty, key, existed, state)
  }

  #countFailures(group: string, state: KeyState | null | undefined, sign: 1 | -1): void {
    if (state?.out === undefined) return
    for (const { failure } of state.out.messages) {
      if (failure === undefined) continue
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

/**
 * Marks a record as changed. One that was created and deleted between two captures is never
 * written.
 */
function markDirty(dirty: Dirty, key: string | null, existed: boolean, value: object | null): void {
  const isStored = dirty.get(key)?.isStored ?? existed
  if (value === null && !isStored) dirty.delete(key)
  else dirty.set(key, { value, isStored })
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
