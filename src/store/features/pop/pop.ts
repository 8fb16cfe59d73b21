/**
 * POP messages in flight, that is, popped but not acknowledged. Each batch has one checkpoint,
 * identical on all replicas. The pop's command creates it and advances the group's offset.
 * Acknowledgements, changes of the invisible time and revivals empty it; a revival acknowledges the
 * message in the same entry as its retry message. The messages stay in the log, which is not
 * trimmed past the oldest of them unless the leader has relocated them (relocated.ts).
 *
 * A job that a worker has *returned* unfinished has a checkpoint of its own, in which it waits.
 *
 * All checkpoints are in memory, at about 300 bytes each. The broker's `popCkMaxBufferSize` limits
 * their number, in which one with a long failure text counts several times.
 */

import { pushTo } from '../../../platform/index.ts'
import type { Failure } from '../../../protocol/index.ts'
import type { KeyValueChange } from '../../database/keyValueStore.ts'
import { QuotaUsage, type QuotaUsageView } from '../../state/quotaUsage.ts'
import { decodeCheckpointRecord, encodeCheckpointRecord } from './popCodec.ts'
import type {
  JobDestination,
  PopAck,
  PopChange,
  PopCheckpointRecord,
  PopCheckpointRef,
  PoppedBatch,
  PopQueueRef
} from './popTypes.ts'
import { POP_MESSAGES_MAX } from './popTypes.ts'
import { popQueueName } from './queueName.ts'

/** Maximum number of messages that `PopView.ranges` reports for one queue. */
const RANGE_MESSAGES_MAX = 100_000
/** Length of a failure's texts that takes as much memory as a checkpoint, characters. */
const CHECKPOINT_CHARACTERS = 300
const NO_JOBS: ReadonlyMap<number, PopCheckpoint> = new Map()

/** The worker that has leased a batch, as the leader knows it. */
export interface LeaseHolder {
  /** Empty until the worker has renewed the lease with this leader. */
  readonly clientId: string
  /** End of the lease by the leader's monotonic clock, ms. */
  untilMs: number
  /** Whether `untilMs` is the end of a grace period. */
  isOverdue: boolean
}

/** A popped batch in flight. */
export class PopCheckpoint implements PopCheckpointRef {
  readonly queue: PopQueue
  readonly startOffset: number
  readonly popTime: number
  invisibleMs: number
  /** Log position of the batch's first message. */
  position: number
  /** Offsets relative to the first; null if they are consecutive. */
  #distances: readonly number[] | null
  readonly #first: number
  readonly #count: number
  /** Bit i is set while message i is not acknowledged. */
  #unackedBits: number
  /** Log positions of copies, by offset; null if there are none. */
  #copies: Map<number, number> | null
  /**
   * Attempt of the pop, as in `PoppedBatch`. It is not persisted, so it is undefined after a
   * restart.
   */
  attempt: number | undefined
  /** The gateway that popped the messages, as in `PoppedBatch`. Also undefined after a restart. */
  gateway: number | undefined
  /** Set by the leader, and not replicated. */
  holder: LeaseHolder | undefined
  /** These three are as in `PopChange`. */
  readonly failures: number
  readonly destination: JobDestination | undefined
  readonly failure: Failure | undefined
  /** The state database has a record of the checkpoint, or gets one with the current write. */
  written: boolean = false

  constructor(queue: PopQueue, record: Omit<PopCheckpointRecord, keyof PopQueueRef>) {
    const { offsets } = record
    this.queue = queue
    this.startOffset = record.startOffset
    this.popTime = record.popTime
    this.invisibleMs = record.invisibleMs
    this.position = record.position
    this.#first = offsets[0] ?? 0
    this.#count = offsets.length
    const last = offsets[offsets.length - 1] ?? 0
    const isDense = last - this.#first === offsets.length - 1
    this.#distances = isDense ? null : offsets.map(offset => offset - this.#first)
    this.#unackedBits = record.left
    this.failures = record.failures ?? 1
    this.destination = record.destination
    this.failure = record.failure
    this.#copies = record.copies === undefined ? null : new Map(record.copies)
  }

  get group(): string {
    return this.queue.group
  }

  get topic(): string {
    return this.queue.topic
  }

  get queueId(): number {
    return this.queue.queueId
  }

  /** Log time at which unacknowledged messages are redelivered, ms. */
  get dueMs(): number {
    return this.popTime + this.invisibleMs
  }

  /** Whether no message of the batch was acknowledged or had its invisible time changed. */
  get isUntouched(): boolean {
    return this.remaining === this.#count
  }

  /** Number of unacknowledged messages. At 0 the checkpoint leaves the table. */
  get remaining(): number {
    let bits = this.#unackedBits
    let count = 0
    for (; bits !== 0; bits &= bits - 1) count++
    return count
  }

  /** Offset of the first unacknowledged message. */
  get firstRemaining(): number {
    return this.#offsetAt(31 - Math.clz32(this.#unackedBits & -this.#unackedBits))
  }

  /** Its count in `PopView.usage`. */
  get weight(): number {
    const { failure } = this
    const length = failure === undefined ? 0 : failure.reason.length + failure.stack.length
    return 1 + Math.floor(length / CHECKPOINT_CHARACTERS)
  }

  /** Returns the position of the newest copy of a message; undefined if there is none. */
  copyOf(offset: number): number | undefined {
    return this.#copies?.get(offset)
  }

  /** Called when a copy of one of its messages was applied. */
  relocated(offset: number, copyPosition: number): void {
    this.#copies ??= new Map()
    this.#copies.set(offset, copyPosition)
  }

  /** Lower bound of the log positions of its messages. */
  get oldestPosition(): number {
    if (this.#copies === null) return this.position
    let oldest = Number.POSITIVE_INFINITY
    for (const offset of this.remainingOffsets())
      oldest = Math.min(oldest, this.#copies.get(offset) ?? this.position)
    return oldest
  }

  /** Position of the oldest copy of a message in flight; infinite if there is none. */
  get oldestCopy(): number {
    const none = Number.POSITIVE_INFINITY
    if (this.#copies === null) return none
    return Math.min(...this.remainingOffsets().map(offset => this.#copies!.get(offset) ?? none))
  }

  /** Returns the offsets of all messages of the batch, acknowledged or not. */
  offsets(): number[] {
    const offsets: number[] = []
    for (let i = 0; i < this.#count; i++) offsets.push(this.#offsetAt(i))
    return offsets
  }

  remainingOffsets(): number[] {
    const offsets: number[] = []
    for (let i = 0; i < this.#count; i++)
      if ((this.#unackedBits & (1 << i)) !== 0) offsets.push(this.#offsetAt(i))
    return offsets
  }

  has(offset: number): boolean {
    const i = this.#indexOf(offset)
    return i >= 0 && (this.#unackedBits & (1 << i)) !== 0
  }

  /** Acknowledges a message. Returns false if it was not in flight. */
  take(offset: number): boolean {
    const i = this.#indexOf(offset)
    if (i < 0 || (this.#unackedBits & (1 << i)) === 0) return false
    this.#unackedBits &= ~(1 << i)
    return true
  }

  get record(): PopCheckpointRecord {
    const { group, topic, queueId, startOffset, popTime, invisibleMs, position } = this
    const { destination, failure } = this
    const left = this.#unackedBits >>> 0
    return {
      group,
      topic,
      queueId,
      startOffset,
      popTime,
      invisibleMs,
      position,
      left,
      offsets: this.offsets(),
      ...(this.failures === 1 ? {} : { failures: this.failures }),
      ...((destination ?? failure) === undefined ? {} : { destination, failure }),
      ...(this.#copies && { copies: [...this.#copies].filter(([offset]) => this.has(offset)) })
    }
  }

  #offsetAt(i: number): number {
    return this.#first + (this.#distances === null ? i : this.#distances[i]!)
  }

  #indexOf(offset: number): number {
    const distance = offset - this.#first
    if (this.#distances !== null) return this.#distances.indexOf(distance)
    return distance >= 0 && distance < this.#count && Number.isInteger(distance) ? distance : -1
  }
}

/** Messages in flight of one queue and group. */
export class PopQueue implements PopQueueRef {
  readonly group: string
  readonly topic: string
  readonly queueId: number
  /** In the order of their creation. */
  readonly checkpoints = new Set<PopCheckpoint>()
  /** The same by start offset. Several share one only after a rewind. */
  readonly #byStart = new Map<number, PopCheckpoint[]>()
  /** The checkpoints with a destination, by their start offset. */
  readonly returned = new Map<number, PopCheckpoint>()
  /** Number of messages. */
  inFlight = 0

  constructor({ group, topic, queueId }: PopQueueRef) {
    this.group = group
    this.topic = topic
    this.queueId = queueId
  }

  find(startOffset: number, popTime: number): PopCheckpoint | undefined {
    return this.#byStart.get(startOffset)?.find(each => each.popTime === popTime)
  }

  add(checkpoint: PopCheckpoint): void {
    this.checkpoints.add(checkpoint)
    pushTo(this.#byStart, checkpoint.startOffset, checkpoint)
  }

  delete(checkpoint: PopCheckpoint): void {
    this.checkpoints.delete(checkpoint)
    const same = this.#byStart.get(checkpoint.startOffset)!
    if (same.length === 1) this.#byStart.delete(checkpoint.startOffset)
    else same.splice(same.indexOf(checkpoint), 1)
  }
}

/** Read-only view of `PopTable`. */
export interface PopView {
  /** Number of checkpoints. */
  readonly count: number
  /** Weight of the checkpoints, by group. */
  readonly usage: QuotaUsageView
  find(ref: PopCheckpointRef): PopCheckpoint | undefined
  /**
   * Returns the checkpoint in which this receipt handle's message is in flight: the one that the
   * handle names, or the message's own if its invisible time was extended.
   */
  findByHandle(ref: PopCheckpointRef, offset: number): PopCheckpoint | undefined
  /** Returns the number of the queue's messages that the group has in flight. */
  inFlight(queue: PopQueueRef): number
  /**
   * Returns the queue's offsets that the group has in flight, as ascending ranges of first offset
   * and end.
   */
  ranges(queue: PopQueueRef): [first: number, end: number][]
  /** Returns the queue's first offset that the group has in flight; infinite if there is none. */
  oldestOffset(queue: PopQueueRef): number
  /** Returns the jobs that workers have returned to the queue, by offset. */
  returned(queue: PopQueueRef): ReadonlyMap<number, PopCheckpoint>
  of(queue: PopQueueRef): Iterable<PopCheckpoint>
  all(): Iterable<PopCheckpoint>
}

export class PopTable implements PopView {
  readonly #queues = new Map<string, PopQueue>()
  /** Checkpoints whose records must be written or removed. */
  #dirty = new Set<PopCheckpoint>()
  #added: PopCheckpoint[] = []
  readonly usage = new QuotaUsage()
  count = 0

  /** Number of records that the next checkpoint writes. */
  get changes(): number {
    return this.#dirty.size
  }

  /** Number of pairs of queue and group that have messages in flight. */
  get queues(): number {
    return this.#queues.size
  }

  find(ref: PopCheckpointRef): PopCheckpoint | undefined {
    return this.#queues.get(popQueueName(ref))?.find(ref.startOffset, ref.popTime)
  }

  findByHandle(ref: PopCheckpointRef, offset: number): PopCheckpoint | undefined {
    const queue = this.#queues.get(popQueueName(ref))
    const named = queue?.find(ref.startOffset, ref.popTime)
    if (named?.has(offset) === true) return named
    const own = queue?.find(offset, ref.popTime)
    return own?.has(offset) === true ? own : undefined
  }

  inFlight(queue: PopQueueRef): number {
    return this.#queues.get(popQueueName(queue))?.inFlight ?? 0
  }

  ranges(queue: PopQueueRef): [first: number, end: number][] {
    const offsets: number[] = []
    for (const checkpoint of this.#queues.get(popQueueName(queue))?.checkpoints.values() ?? []) {
      offsets.push(...checkpoint.remainingOffsets())
      if (offsets.length >= RANGE_MESSAGES_MAX) break
    }
    const ranges: [number, number][] = []
    for (const offset of Float64Array.from(offsets).sort()) {
      const last = ranges.at(-1)
      if (last === undefined || offset > last[1]) ranges.push([offset, offset + 1])
      else last[1] = offset + 1
    }
    return ranges
  }

  oldestOffset(queue: PopQueueRef): number {
    let oldest = Number.POSITIVE_INFINITY
    for (const { firstRemaining } of this.of(queue)) oldest = Math.min(oldest, firstRemaining)
    return oldest
  }

  returned(queue: PopQueueRef): ReadonlyMap<number, PopCheckpoint> {
    return this.#queues.get(popQueueName(queue))?.returned ?? NO_JOBS
  }

  of(queue: PopQueueRef): Iterable<PopCheckpoint> {
    return this.#queues.get(popQueueName(queue))?.checkpoints.values() ?? []
  }

  *all(): Iterable<PopCheckpoint> {
    for (const queue of this.#queues.values()) yield* queue.checkpoints.values()
  }

  /** Lower bound of the log positions of all messages in flight; infinite if there are none. */
  get oldestPosition(): number {
    let oldest = Number.POSITIVE_INFINITY
    for (const { checkpoints } of this.#queues.values())
      for (const checkpoint of checkpoints.values())
        oldest = Math.min(oldest, checkpoint.oldestPosition)
    return oldest
  }

  /** Puts the messages of a pop in flight, and returns their checkpoint. */
  add(
    take: Omit<PoppedBatch, 'expectedOffset' | 'nextOffset'> &
      Pick<PopCheckpointRecord, 'copies' | 'failures' | 'destination' | 'failure'>
  ): PopCheckpoint {
    const left = (2 ** take.offsets.length - 1) | 0
    // A literal has one shape for all callers. Spreading `take` cost a tenth of a retry.
    const { group, topic, queueId, startOffset, popTime, invisibleMs, position, offsets } = take
    const { copies, failures, destination, failure } = take
    const checkpoint = this.#put({
      group,
      topic,
      queueId,
      startOffset,
      popTime,
      invisibleMs,
      position,
      offsets,
      left,
      copies,
      failures,
      destination,
      failure
    })
    checkpoint.attempt = take.attempt
    checkpoint.gateway = take.gateway
    this.#added.push(checkpoint)
    return checkpoint
  }

  /** Returns the checkpoints added since the last call. */
  takeAdded(): readonly PopCheckpoint[] {
    const added = this.#added
    if (added.length > 0) this.#added = []
    return added
  }

  /** Returns false if none of the messages was in flight. */
  acknowledge(ack: PopAck): boolean {
    const checkpoint = this.find(ack)
    if (checkpoint === undefined) return false
    let any = false
    for (const offset of ack.offsets) any = this.#acknowledgeOne(checkpoint, offset) || any
    return any
  }

  /** Returns false if the message was not in flight; nothing changes then. */
  change(change: PopChange): boolean {
    const checkpoint = this.find(change)
    if (checkpoint === undefined || !this.#acknowledgeOne(checkpoint, change.offset)) return false
    const { group, topic, queueId, offset } = change
    const copy = checkpoint.copyOf(offset)
    const own = this.add({
      group,
      topic,
      queueId,
      startOffset: offset,
      popTime: change.newPopTime,
      invisibleMs: change.newInvisibleMs,
      offsets: [offset],
      position: checkpoint.position,
      gateway: change.gateway,
      attempt: change.attempt,
      failures: change.failures,
      destination: change.destination,
      failure: change.failure ?? checkpoint.failure,
      copies: copy === undefined ? undefined : [[offset, copy]]
    })
    if (change.destination === undefined) own.holder = checkpoint.holder
    return true
  }

  /**
   * Called when a copy of a message was applied. Ignored if the message is not in flight any more.
   */
  relocated(ref: PopCheckpointRef, offset: number, copyPosition: number): void {
    const checkpoint = this.find(ref)
    if (checkpoint?.has(offset) !== true) return
    checkpoint.relocated(offset, copyPosition)
    this.#dirty.add(checkpoint)
  }

  /** Removes messages in flight of a deleted topic or group. */
  remove(isDeleted: (queue: PopQueueRef) => boolean): void {
    for (const [name, queue] of this.#queues) {
      if (!isDeleted(queue)) continue
      for (const checkpoint of queue.checkpoints.values()) {
        for (const offset of checkpoint.remainingOffsets()) checkpoint.take(offset)
        this.#removed(checkpoint)
      }
      this.#queues.delete(name)
    }
  }

  capture(into: KeyValueChange[], featureLevel: number): void {
    const dirty = this.#dirty
    this.#dirty = new Set()
    for (const checkpoint of dirty) {
      const isRemoved = checkpoint.remaining === 0
      checkpoint.written = !isRemoved
      into.push(encodeCheckpointRecord(checkpoint.record, isRemoved, featureLevel))
    }
  }

  load(key: Buffer, value: Buffer): void {
    const checkpoint = this.#put(decodeCheckpointRecord(key, value))
    checkpoint.written = true
    this.#dirty.delete(checkpoint)
  }

  #put(record: PopCheckpointRecord): PopCheckpoint {
    const name = popQueueName(record)
    let queue = this.#queues.get(name)
    queue ??= new PopQueue(record)
    const checkpoint = new PopCheckpoint(queue, this.#merged(queue, record))
    // The merge may have removed the queue.
    this.#queues.set(name, queue)
    queue.add(checkpoint)
    queue.inFlight += checkpoint.remaining
    if (checkpoint.destination !== undefined) queue.returned.set(checkpoint.startOffset, checkpoint)
    this.usage.add(queue.group, checkpoint.weight)
    this.count += 1
    this.#dirty.add(checkpoint)
    return checkpoint
  }

  /**
   * Merges two batches with the same name, which happens if the offset was rewound and the same
   * messages were popped again in the same millisecond. Messages in flight in either batch stay in
   * flight. Beyond 32 messages the older ones are dropped, because the rewind redelivers them.
   */
  #merged(queue: PopQueue, record: PopCheckpointRecord): PopCheckpointRecord {
    const before = queue.find(record.startOffset, record.popTime)
    if (before === undefined) return record
    const offsets = [...new Set([...record.offsets, ...before.remainingOffsets()])]
      .slice(0, POP_MESSAGES_MAX)
      .sort((a, b) => a - b)
    const unacked = record.offsets.filter((_, i) => (record.left & (1 << i)) !== 0)
    const kept = new Set([...unacked, ...before.remainingOffsets()])
    let left = 0
    for (let i = 0; i < offsets.length; i++) if (kept.has(offsets[i]!)) left |= 1 << i
    const invisibleMs = Math.max(record.invisibleMs, before.invisibleMs)
    const position = Math.min(record.position, before.position)
    const copies = [...(before.record.copies ?? []), ...(record.copies ?? [])]
    for (const offset of before.remainingOffsets()) this.#acknowledgeOne(before, offset)
    const relocated = copies.length === 0 ? {} : { copies }
    return { ...record, offsets, left, invisibleMs, position, ...relocated }
  }

  #acknowledgeOne(checkpoint: PopCheckpoint, offset: number): boolean {
    if (!checkpoint.take(offset)) return false
    const { queue } = checkpoint
    queue.inFlight -= 1
    this.#dirty.add(checkpoint)
    if (checkpoint.remaining > 0) return true
    queue.delete(checkpoint)
    this.#removed(checkpoint)
    if (queue.checkpoints.size === 0) this.#queues.delete(popQueueName(queue))
    return true
  }

  #removed(checkpoint: PopCheckpoint): void {
    const { queue, startOffset } = checkpoint
    if (queue.returned.get(startOffset) === checkpoint) queue.returned.delete(startOffset)
    this.usage.remove(checkpoint.group, checkpoint.weight)
    this.count -= 1
    // A checkpoint that was created and completed between two writes of the state is never written.
    if (checkpoint.written) this.#dirty.add(checkpoint)
    else this.#dirty.delete(checkpoint)
  }
}
