/**
 * Unresolved transactions: half messages that are neither committed nor rolled back. Each has a
 * record, identical on all replicas. Applying the half message creates it, and commands count its
 * checks and remove it. The message stays in the log, which is not trimmed past the oldest of them
 * unless the leader has relocated them (relocated.ts).
 */
import {
  getInt64,
  getUint32,
  internedProperty,
  MessageProperty,
  putInt32,
  putInt64
} from '../../../protocol/index.ts'
import { QuotaUsage } from '../../state/quotaUsage.ts'
import { propertyOf, type StoredMessageView } from '../../storedMessageView.ts'

const RECORD_BYTES = 28
/** Size of a copy's position, with its marker. */
const COPY_POSITION_BYTES = 9
const CHECK_BYTES = 12
/** RocketMQ's limit for group names. A longer name counts as no group. */
const GROUP_CHARACTERS_MAX = 255
const IMMUNITY_SECONDS_MAX = 9_000_000_000
const groupName = Buffer.from(MessageProperty.PGROUP)
const topicName = Buffer.from(MessageProperty.REAL_TOPIC)
/** Precedes the topic in a record. It ends a property, so no group name contains it. */
const TOPIC_MARK = '\u0002'
const immunityName = Buffer.from(MessageProperty.CHECK_IMMUNITY_TIME_IN_SECONDS)

/** An unresolved transaction. Times are log times of entries, ms. */
export interface UnresolvedTransaction {
  /**
   * Log position of the half message, which producers call commitLogOffset. Identifies the
   * transaction.
   */
  readonly physicalOffset: number
  readonly storedMs: number
  /** The message's CHECK_IMMUNITY_TIME_IN_SECONDS in ms; -1 if it has none. */
  readonly immunityMs: number
  /** Number of checks sent to its producers. */
  readonly checks: number
  /** Time of the last check; 0 if there was none. */
  readonly checkedMs: number
  /** The message's PGROUP; '' if it has none, or if the record is older than this field. */
  readonly group: string
  /** The message's REAL_TOPIC; '' in the same cases. */
  readonly topic: string
  /** Log position of the newest copy; absent if there is none. */
  readonly copyPosition?: number
}

/** Check number `times` of a transaction. */
export interface TransactionCheck {
  physicalOffset: number
  /** From 1. Counts only if it follows the last one counted. */
  times: number
}

type Mutable = { -readonly [K in keyof UnresolvedTransaction]: UnresolvedTransaction[K] }

export class TransactionTable {
  /**
   * Keyed by physical offset, oldest first: half messages are applied, and restored, in log order.
   */
  readonly #byOffset = new Map<number, Mutable>()
  /** Transactions by producer group. */
  readonly usage = new QuotaUsage()
  readonly topicUsage = new QuotaUsage()
  /** Physical offsets of the records that the next checkpoint writes. */
  #dirty = new Set<number>()
  /** Transactions from this position on were opened since the last checkpoint. */
  #unwrittenFrom = Number.POSITIVE_INFINITY
  #opened: UnresolvedTransaction[] = []

  /** Number of records that the next checkpoint writes. */
  get changes(): number {
    return this.#dirty.size
  }

  get byOffset(): ReadonlyMap<number, UnresolvedTransaction> {
    return this.#byOffset
  }

  open(message: StoredMessageView, storedMs: number): void {
    const transaction = this.put({
      physicalOffset: message.physicalOffset,
      storedMs,
      immunityMs: immunityOf(message),
      checks: 0,
      checkedMs: 0,
      group: groupOf(message),
      topic: nameIn(message, topicName) ?? ''
    })
    this.#unwrittenFrom = Math.min(this.#unwrittenFrom, transaction.physicalOffset)
    this.#dirty.add(transaction.physicalOffset)
    this.#opened.push(transaction)
  }

  /** Returns the transactions opened since the last call. */
  takeOpened(): readonly UnresolvedTransaction[] {
    const opened = this.#opened
    if (opened.length > 0) this.#opened = []
    return opened
  }

  /** Returns the physical offsets of the transactions that changed since the last call. */
  takeDirty(): ReadonlySet<number> {
    const dirty = this.#dirty
    this.#dirty = new Set()
    this.#unwrittenFrom = Number.POSITIVE_INFINITY
    return dirty
  }

  /** Adds a transaction that was applied, or comes from the state database. Keeps the object. */
  put(transaction: Mutable): UnresolvedTransaction {
    this.close(transaction.physicalOffset)
    transaction.group = this.usage.add(transaction.group)
    transaction.topic = this.topicUsage.add(transaction.topic)
    this.#byOffset.set(transaction.physicalOffset, transaction)
    return transaction
  }

  /** Returns false if the transaction is already resolved. */
  close(physicalOffset: number): boolean {
    const transaction = this.#byOffset.get(physicalOffset)
    if (transaction === undefined) return false
    this.usage.remove(transaction.group)
    this.topicUsage.remove(transaction.topic)
    // Most transactions end before the next checkpoint, and never have a record to delete.
    if (physicalOffset >= this.#unwrittenFrom) this.#dirty.delete(physicalOffset)
    else this.#dirty.add(physicalOffset)
    return this.#byOffset.delete(physicalOffset)
  }

  /** Returns false if the transaction is already resolved, or if this is not its next check. */
  check(check: TransactionCheck, timeMs: number): boolean {
    const transaction = this.#byOffset.get(check.physicalOffset)
    if (transaction === undefined || transaction.checks !== check.times - 1) return false
    transaction.checks = check.times
    transaction.checkedMs = timeMs
    this.#dirty.add(check.physicalOffset)
    return true
  }

  /**
   * Called when a copy of the half message was applied. Ignored if the transaction is already
   * resolved.
   */
  relocated(physicalOffset: number, copyPosition: number): void {
    const transaction = this.#byOffset.get(physicalOffset)
    if (transaction === undefined) return
    transaction.copyPosition = copyPosition
    this.#dirty.add(physicalOffset)
  }

  /** Lower bound of the log positions of unresolved half messages; infinite if there are none. */
  get oldestPosition(): number {
    let oldest = Number.POSITIVE_INFINITY
    for (const { physicalOffset, copyPosition } of this.#byOffset.values())
      oldest = Math.min(oldest, copyPosition ?? physicalOffset)
    return oldest
  }
}

function nameIn(message: StoredMessageView, name: Buffer): string | null {
  return internedProperty(message.bytes, message.propertiesStart, message.propertiesEnd, name)
}

function groupOf(message: StoredMessageView): string {
  const group = nameIn(message, groupName) ?? ''
  return group.length <= GROUP_CHARACTERS_MAX ? group : ''
}

/** Parses the immunity time as RocketMQ does: an invalid or negative number counts as none. */
function immunityOf(message: StoredMessageView): number {
  const text = propertyOf(message, immunityName, 'latin1')
  if (text === null || !/^\d{1,19}$/.test(text)) return -1
  return Math.min(Number(text), IMMUNITY_SECONDS_MAX) * 1_000
}

/**
 * Record in the state database: i64 time · i64 immunity · u32 checks · i64 time of the last check ·
 * group · 02 · topic as UTF-8 (absent in older records), then 00 · i64 position if there is a copy.
 */
export function encodeTransaction(transaction: UnresolvedTransaction): Buffer {
  const names = Buffer.from(transaction.group + TOPIC_MARK + transaction.topic)
  // A group name may contain a 00, which must not be mistaken for the marker.
  const { physicalOffset, copyPosition = names.includes(0) ? physicalOffset : undefined } =
    transaction
  const copyPositionAt = RECORD_BYTES + names.length
  const bytes = Buffer.alloc(
    copyPosition === undefined ? copyPositionAt : copyPositionAt + COPY_POSITION_BYTES
  )
  putInt64(bytes, 0, transaction.storedMs)
  putInt64(bytes, 8, transaction.immunityMs)
  putInt32(bytes, 16, transaction.checks)
  putInt64(bytes, 20, transaction.checkedMs)
  bytes.set(names, RECORD_BYTES)
  if (copyPosition !== undefined) putInt64(bytes, copyPositionAt + 1, copyPosition)
  return bytes
}

export function decodeTransaction(physicalOffset: number, bytes: Buffer): UnresolvedTransaction {
  const copyPositionAt = bytes.length - COPY_POSITION_BYTES
  const hasCopy = copyPositionAt >= RECORD_BYTES && bytes[copyPositionAt] === 0
  const names = bytes.toString('utf8', RECORD_BYTES, hasCopy ? copyPositionAt : bytes.length)
  const [group = '', topic = ''] = names.split(TOPIC_MARK)
  return {
    physicalOffset,
    storedMs: getInt64(bytes, 0),
    immunityMs: getInt64(bytes, 8),
    checks: getUint32(bytes, 16),
    checkedMs: getInt64(bytes, 20),
    group,
    topic,
    ...(hasCopy ? { copyPosition: getInt64(bytes, copyPositionAt + 1) } : {})
  }
}

/** Encodes the command's body: (i64 physical offset · u32 times) … */
export function encodeChecks(checks: readonly TransactionCheck[]): Buffer {
  const bytes = Buffer.allocUnsafe(checks.length * CHECK_BYTES)
  let at = 0
  for (const { physicalOffset, times } of checks) {
    putInt64(bytes, at, physicalOffset)
    putInt32(bytes, at + 8, times)
    at += CHECK_BYTES
  }
  return bytes
}

export function decodeChecks(bytes: Buffer): TransactionCheck[] {
  const checks: TransactionCheck[] = []
  for (let at = 0; at + CHECK_BYTES <= bytes.length; at += CHECK_BYTES) {
    checks.push({ physicalOffset: getInt64(bytes, at), times: getUint32(bytes, at + 8) })
  }
  return checks
}
