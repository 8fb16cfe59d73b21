/**
 * The interface that a feature implements to keep replicated state in the store. tableList.ts lists
 * all tables, and locks/table.ts is a small example.
 *
 * A table is a constant without state. `create` adds its state to the object that all tables share,
 * and every function receives that object. Its type `T` lists the members that the table uses.
 */
import type { KeyValueChange, KeyValueStore } from '../database/keyValueStore.ts'
import type { StoredMessageView } from '../storedMessageView.ts'
import type { CommandResult, GroupQueue, QueueRef, TopicSettings } from './types.ts'
import type { HidingRule } from './visibility.ts'

/** The log entry of a command. Its effect may depend on this time, never on a clock (R-A4). */
export interface EntryInfo {
  readonly timeMs: number
  /** Log positions of the entry's first byte, and of its end. */
  readonly position: number
  readonly end: number
}

/** What the commands of one apply have changed. */
export interface TablesChange {
  topics: boolean
  /** Names of deleted topics. Some may have been recreated since. */
  deletedTopics: string[]
  /** Names of changed topics that are static. */
  staticTopics: string[]
  groups: boolean
  /** Names of deleted consumer groups. Some may have been recreated since. */
  deletedGroups: string[]
  /** Values of `putValue`. */
  values: boolean
  /** The start of the log or of tiered storage. */
  logStart: boolean
}

/** Changes of consume queues, which are not a table. */
export interface QueueChanges {
  removeQueues(topic: string): void
  /** Starts a queue at an offset, unless it has messages. */
  beginQueue(queue: QueueRef & { offset: number }): void
}

export interface CommandType<T, Body> {
  /** Type number in the log. Never reused, because old logs contain it. */
  readonly number: number
  /** Binary format of a frequent command. Default: JSON. */
  readonly codec?: {
    encode(body: Body): Buffer
    /** Returns a whole command if the bytes are an old format of that one (migrations). */
    decode(bytes: Buffer): NoInfer<Body> | { readonly type: string }
  }
  /**
   * Applies the command, identically on every member. A boolean result indicates whether it had an
   * effect.
   */
  apply(tables: T, body: Body, entry: EntryInfo): boolean | CommandResult
  /** The flag of `Applied.tables` that the command sets if it had an effect. */
  readonly sets?: Exclude<keyof TablesChange, `${string}Topics` | 'deletedGroups'>
  /** Adds to the lists of `Applied.tables` when it sets its flag. */
  report?(change: TablesChange, body: NoInfer<Body>): void
  /** Applies its effect on queues. A rebuild of the queues repeats it, without `apply`. */
  changeQueues?(queues: QueueChanges, body: NoInfer<Body>): void
}

/** Infers the fields of a command from the second parameter of `apply`. */
export function command<T, Body>(type: CommandType<T, Body>): CommandType<T, Body> {
  return type
}

/** Records of the state database whose keys begin with the same letter. */
export interface RecordType<T> {
  /** Loads one record. Omit it if there may be millions; startup then skips their range. */
  load?(tables: T, key: Buffer, value: Buffer): void
  /** Replaying the log would add to these records instead of overwriting them. */
  readonly isCumulative?: true
  /**
   * Returns what members compare of a value, if its bytes depend on a member's checkpoints or
   * version; null to skip the record. `skipped` lasts for one pass over all records, in key order.
   */
  compared?(value: Buffer, key: Buffer, skipped: Set<number>): Buffer | string | null
}

/** Messages that a group has not consumed, although it has read past them. */
export interface Backlog {
  readonly topic: string
  readonly group: string
  /** Upper bound of their number. */
  readonly messages: number
  /** Lower bound of their log positions. */
  readonly firstPosition: number
}

/** Messages that were delivered to a group, which has not acknowledged them. */
export interface Unacknowledged extends GroupQueue {
  /** Log position of the first of them in their queue. */
  readonly position: number
  /** Lower bound of the positions at which they are read. It is higher after a relocation. */
  readonly oldestPosition: number
  remainingOffsets(): number[]
}

/** What a table's unwritten changes require. The values are bits. */
export const Pressure = {
  none: 0,
  /** The next checkpoint does not wait for the end of its pause. */
  checkpointNow: 1,
  /** Checkpoints follow each other with a short pause. */
  shortPauses: 2,
  /** Sends are rejected as busy. */
  rejectSends: 4,
  /** Applying entries waits. */
  pauseApply: 8,
  /** A checkpoint has something to write, even if no entry was applied. */
  unfinished: 16
} as const

/** Changes that become records only when they are merged with the state database. */
export interface MergedChanges {
  /** Resolves to lists of records to write. Call it once: it reads what the write then changes. */
  records(state: KeyValueStore, yieldTick: () => Promise<void>): Promise<Iterable<KeyValueChange>[]>
  /** Called when they are in the state database. */
  flushed(): void
}

/**
 * Declares that a table belongs to an optional feature, and what puts that in use, besides the
 * table's commands and records. Until then its frequent hooks are not called (tables.ts). A store
 * that was opened without the feature stops instead.
 */
export interface TableFeature {
  /** For errors. Tables with the same name are put in use together. */
  readonly name: string
  /** The messages of this system topic. */
  readonly topic?: string
  /** The messages in which this field is positive, because they have a property. */
  readonly field?: Extract<keyof StoredMessageView, `${string}End`>
  /** The values of this namespace. */
  readonly namespace?: string
  /** The topics for which this returns true. */
  isNeededBy?(settings: TopicSettings): boolean
}

/**
 * Notifications and queries that tables receive. Except for the last group, these run within
 * `apply`.
 */
export interface TableHooks {
  /** Returns true to leave the topic's settings as they are. */
  rejectsTopic(settings: TopicSettings): boolean
  /** Called before a topic's settings are set. */
  topicPut(settings: TopicSettings): void
  /** Called while the topic and its offsets still exist. `ends`: as in `deleteTopic`. */
  deletingTopic(topic: string, ends: readonly number[] | null, entry: EntryInfo): void
  topicDeleted(topic: string, entry: EntryInfo): void
  groupDeleted(group: string): void
  /** undefined stands for all groups, or all topics. */
  offsetsDeleted(group: string | undefined, topic: string | undefined): void
  /** Called when an offset is overwritten with another. Returns whether that ended a batch. */
  offsetReset(queue: GroupQueue): boolean
  /**
   * Called when a group consumes a topic by its offsets or under locks, or is reset. A table that
   * tracks the group's progress by itself drops it, and returns whether there was any.
   */
  progressReplaced(topic: string, group: string): boolean
  /** Returns whether the table has delivered messages of the topic to the group since `sinceMs`. */
  isDelivering(topic: string, group: string, sinceMs: number): boolean
  /** Returns whether the table decides the order in which the topic's messages are delivered. */
  ordersTopic(topic: string): boolean
  /** Called when the start of the log or of tiered storage has moved, and after a load. */
  trimmed(): void
  /** Called for each copy of a relocated message (relocated.ts), whichever table it belongs to. */
  copyApplied(copy: StoredMessageView): void
  /** Returns a lower bound of the positions that must stay on disk; infinite if there are none. */
  oldestOnDisk(): number
  /** The same for positions that must stay readable, possibly from tiered storage. */
  oldestReadable(): number

  /**
   * Returns its rule for what a group may not get of a topic; undefined if it hides nothing there.
   * Called for each read. `group` and `isPending`: as in `Subject`.
   */
  hides(topic: string, group: string, isPending: boolean): HidingRule | undefined
  /** Returns the number of records that `save` would add. Called for each apply. */
  unsaved(): number
  /** Returns the sum of the `Pressure`s that apply. Called for each send. */
  pressure(): number
  /** Adds the records that changed since the last call. */
  save(into: KeyValueChange[]): void
  /** Like `save`, for changes whose records depend on the stored ones. */
  capture(): MergedChanges | undefined
  /** Called when those records are in the state database. */
  saved(): void
  /** Returns a range of keys with so many deleted records that the database should compact it. */
  tombstones(): { from: Buffer; to: Buffer } | undefined
  /** Called when all records are loaded. */
  loaded(): void
  /** Returns the position of the newest copy of the message that clients refer to by `position`. */
  copyOf(position: number): number | undefined
  /**
   * Returns the log position up to which the group has read, if its offsets do not reflect that.
   */
  cursorOf(topic: string, group: string): number | undefined
  /**
   * Returns the messages before their cursors that groups lose if these log positions are deleted.
   */
  backlogsIn(from: number, to: number): Backlog[]
  /** Returns the messages before the consumer offsets that may be delivered again. */
  unacknowledged(): Unacknowledged[]
}

type Hook<Name extends keyof TableHooks> = TableHooks[Name]

/** Calls a hook of all tables that have it, in the order of their list. */
export interface Dispatcher {
  /** Returns whether any of them returned true. */
  notify<Name extends keyof TableHooks>(name: Name, ...args: Parameters<Hook<Name>>): boolean
  /** Returns their results, except for undefined. */
  collect<Name extends keyof TableHooks>(
    name: Name,
    ...args: Parameters<Hook<Name>>
  ): NonNullable<ReturnType<Hook<Name>>>[]
}

type Hooks<T> = {
  readonly [Name in keyof TableHooks]?: (
    tables: T,
    ...args: Parameters<Hook<Name>>
  ) => ReturnType<Hook<Name>>
}

/** `Log` is the part of `TableLog` (retention.ts) that `pinned` and `expire` need. */
export interface Table<T, Log = unknown> extends Hooks<T> {
  /** Absent for the tables of the core. */
  readonly feature?: TableFeature
  /**
   * Returns its members of `Tables`. Only members of earlier tables exist yet. `secret` differs
   * between members, and seeds hash tables whose keys clients choose.
   */
  create?(tables: T, secret: string): object
  /** Returns its members of `StoreTables`, through which the broker reads. Called once. */
  view?(tables: T): object
  /** Its commands, by their `type`. */
  readonly commands?: Readonly<Record<string, CommandType<T, object>>>
  /** Its records, by the first letter of their keys. */
  readonly records?: Readonly<Record<string, RecordType<T>>>
  /**
   * Called when a message that `feature.topic` or `feature.field` selects is added to a queue, with
   * its properties scanned. Without those, every message pays for it while the feature is in use.
   * `timeMs`: log time.
   */
  messageApplied?(tables: T, message: StoredMessageView, topic: string, timeMs: number): void
  /** Its members of `Applied`. Each returns what was added since its last call. */
  readonly changes?: Readonly<Record<string, (tables: T) => readonly unknown[]>>
  /**
   * The invariants that hold after each of its commands, by description. Each check takes constant
   * time.
   */
  readonly invariants?: Readonly<Record<string, (tables: T) => boolean>>
  /**
   * Returns the position of its first local message that retention must not delete; infinite if
   * there is none. Only the leader calls this, and its broker relocates the messages that block a
   * trim.
   */
  pinned?(tables: T, log: Log): number | Promise<number>
  /** Proposes what has expired by now. The leader's retention calls this once a minute. */
  expire?(tables: T, log: Log): Promise<void>
}

/** Throws if the state is inconsistent, so that the member halts rather than diverges. */
export function invariant(holds: boolean, description: string): asserts holds {
  if (!holds) throw new Error(`invariant violated: ${description}`)
}
