/**
 * Handles applied entries that no peer repairs (R-D15). Every member restores them from its memory
 * or the bucket if it can, and replaces them with placeholders once the group has written them off.
 * Files of moved messages that no peer repairs are written off by movedWriteOff.ts.
 */
import { Mutex, PeriodicTask, reasonOf } from '../../platform/index.ts'
import { ifDamaged, type LostRange } from '../../raft/index.ts'
import type { Checkpoints } from '../checkpoint/checkpoint.ts'
import type { SegmentRange } from '../metadata/moved.ts'
import { movedFileName } from '../moved/movedFile.ts'
import { QueueDamagedError } from '../queues/queueFiles.ts'
import { NO_BUCKET } from '../read/wholeLog.ts'
import type { TieredStore } from '../tieredService.ts'
import { putWrittenOff, type WrittenOff, writtenOff, writtenOffAt } from '../values/writtenOff.ts'
import type { Loss, WriteOffPlan } from './losses.ts'
import { type MovedWriteOffHost, UnknownCopyError, writeOffMoved } from './movedWriteOff.ts'
import { type CountingHost, lossesOfTrim } from './unconsumed.ts'

const CHECK_MS = 1_000
/** Pause after a search, which reads whole segments. */
const RETRY_MS = 30_000

export interface WriteOffsHost extends MovedWriteOffHost, CountingHost {
  readonly checkpoints: Checkpoints
  readonly tiered: TieredStore | null
}

export class WriteOffs {
  /** Must be held from `find` until the plan is applied, which replaces the previous one. */
  readonly mutex = new Mutex()
  /** The first damaged entry, if it has outlasted a check; otherwise null. */
  unrepairedIndex: number | null = null
  readonly #host: WriteOffsHost
  readonly #checks: PeriodicTask
  #firstFault: number | undefined
  /** Number of faults after the last search. */
  #searchedFaults = 0
  #searchDueMs = 0
  #replaced: WrittenOff | null = null

  constructor(host: WriteOffsHost) {
    this.#host = host
    this.#checks = new PeriodicTask(host.clock, () =>
      this.#check().then(
        () => CHECK_MS,
        (error: unknown) => {
          if (this.#checks.isScheduled)
            host.logger.warn('LMQ2071: Could not restore or replace lost entries; retrying', {
              reason: reasonOf(error)
            })
          return CHECK_MS
        }
      )
    )
  }

  /** Must be called before the node starts, which must not send placeholders. */
  start(): void {
    this.#mark()
    this.#checks.after(CHECK_MS)
  }

  /** Starts no more checks. A running one fails when the log is closed. */
  stop(): void {
    this.#checks.cancel()
  }

  /** The consequence of unrepaired entries, and the next command; null if there are none. */
  get problem(): string | null {
    const index = this.unrepairedIndex
    if (index === null) return this.#movedProblem
    const { role, peers } = this.#host.node().status()
    const voters = peers.filter(({ voter }) => voter)
    const able = voters.filter(({ active, matchIndex }) => active && matchIndex >= index)
    return role === 'leader' && 2 * able.length < voters.length
      ? `the first is ${index}, and commits wait for members that lack it. Start all members; if this lasts, run mqadmin raftRestore on this one`
      : `the first is ${index}, and their consumers wait. Start all members; if this lasts, run mqadmin raftWriteOff`
  }

  get #movedProblem(): string | null {
    const [first] = this.#host.movedRepair.hasFailed ? this.lackingFiles() : []
    if (first === undefined) return null
    return `the file of moved messages ${first.name} is missing or damaged, and its consumers wait. Start all members; if this lasts, run mqadmin raftWriteOff`
  }

  /** Returns the files of moved messages that are missing or damaged on this member. */
  lackingFiles(): (SegmentRange & { readonly name: string })[] {
    const segments = this.#host.movedRepair.lacking()
    return segments.map(({ first, end }) => ({ first, end, name: movedFileName({ first, end }) }))
  }

  /** As `writeOffMoved`, but resolves to an UnknownCopyError. Leader only. */
  writeOffFile(
    file: SegmentRange,
    commit: ((plan: WriteOffPlan) => Promise<unknown>) | null
  ): Promise<WriteOffPlan | UnknownCopyError> {
    return writeOffMoved(this.#host, file, commit).catch((error: unknown) => {
      if (error instanceof UnknownCopyError) return error
      throw error
    })
  }

  #mark(): void {
    const { node, tables } = this.#host
    node().log.lost.markWrittenOff(writtenOff(tables).ranges.at(-1)?.lastIndex ?? 0)
  }

  async #check(): Promise<void> {
    const { node, tables, clock } = this.#host
    const { lost } = node().log
    const all = lost.faults
    const faults = all.filter(({ position }) => !writtenOffAt(tables, position))
    if (faults.length < all.length) this.#replaced = null
    const first = faults[0]?.index
    this.unrepairedIndex = first === this.#firstFault ? (first ?? null) : null
    this.#firstFault = first
    await this.replace()
    if (this.unrepairedIndex === null) this.#searchedFaults = 0
    else if (faults.length !== this.#searchedFaults && clock.monotonicMs() >= this.#searchDueMs) {
      this.#searchDueMs = clock.monotonicMs() + RETRY_MS
      await this.find()
      this.#searchedFaults = lost.faults.length
    }
  }

  /** Writes the missing placeholders of this member. Rejects with the disk's error. */
  async replace(): Promise<void> {
    const { node, tables, checkpoints } = this.#host
    const current = writtenOff(tables)
    if (current === this.#replaced || current.ranges.length === 0) return
    this.#mark()
    if (node().appliedIndex < current.ranges.at(-1)!.lastIndex) return
    // After a crash, the state must still explain the placeholders.
    await checkpoints.sync()
    for (const range of current.ranges) {
      await node().log.lost.replace(range, range.timeMs)
      // A peer may have the rest of a deleted segment, whose faults are not listed yet.
      await node().verify(range.lastIndex + 1, 1)
    }
    this.#replaced = current
  }

  /**
   * Resolves to the ranges that neither this member nor the bucket has, and that are not written
   * off yet. Rejects if the bucket does not respond.
   */
  async find(): Promise<LostRange[]> {
    const { node, tables, tiered } = this.#host
    const { lost } = node().log
    await this.replace()
    const ranges = await lost.find()
    if (ranges.length === 0 || !tables.tiered.isOn) return ranges
    if (tiered === null) throw new Error(NO_BUCKET)
    for (const range of ranges) await lost.restore(range, tiered.copies(range.from, range.to))
    return await lost.lacking(ranges)
  }

  /** Resolves to the command that writes these ranges off, and to its cost. Leader only. */
  async plan(lost: readonly LostRange[]): Promise<WriteOffPlan> {
    const { node, tables, queues, readable, lookups, storeClock } = this.#host
    const before = writtenOff(tables)
    // A rebuild of queues needs the ranges that explain holes among moved messages.
    const start = Math.min(tables.keptFrom(0), tables.kept.segments[0]?.first ?? Infinity)
    // The key of a compacted topic refers to its lost message until it gets a new one.
    const ranges = before.ranges.filter(({ to }) => to > start || tables.compacted.isUsed)
    const ends = before.ends.filter(([, , , position]) => position >= start)
    const messages = new Map<string, number>()
    const losses: Loss[] = []
    const uncounted = new Set<string>()
    let timeMs = node().timeMs()
    let storeMs = storeClock.storeMs()
    // A range without a readable successor gets the times of the next one.
    for (const range of lost.toReversed()) {
      const { from, to, lastIndex } = range
      const [next] = await node()
        .log.readEntries(lastIndex + 1, 1)
        .catch(ifDamaged([]))
      const nextMs = await lookups.storeTimeFrom(lastIndex + 1)
      if (nextMs >= 0) storeMs = nextMs
      timeMs = next?.timeMs ?? timeMs
      ranges.push({ ...range, timeMs, storeMs })
      for (const queue of [...queues.all()]) {
        const { topic, queueId } = queue
        const [first = 0, end] = await Promise.all(
          [from, to].map(position => lookups.offsetByPosition(topic, queueId, position))
        ).catch(ifQueueDamaged)
        if (end === undefined) {
          uncounted.add(topic)
          if (range === lost.at(-1)) ends.push([topic, queueId, queue.maxOffset, from])
          continue
        }
        if (end <= first) continue
        messages.set(topic, (messages.get(topic) ?? 0) + readable.count(topic, queueId, first, end))
        for (const pop of tables.collect('unacknowledged').flat()) {
          if (pop.topic !== topic || pop.queueId !== queueId) continue
          const { length } = pop
            .remainingOffsets()
            .filter(offset => offset >= first && offset < end)
          if (length > 0)
            losses.push({ cause: 'damaged', topic, groups: [pop.group], messages: length })
        }
        if (end === readable.find(topic, queueId)?.maxOffset)
          ends.push([topic, queueId, queue.maxOffset, from])
      }
      for (const only of uncounted.size === 0 ? [null] : messages.keys()) {
        const some = lossesOfTrim(this.#host, { from, early: to, to }, only)
        for (const loss of await some.catch(ifQueueDamaged))
          losses.push({ ...loss, cause: 'damaged' })
      }
    }
    ranges.sort((a, b) => a.from - b.from)
    return { command: putWrittenOff({ ranges, ends }), messages, losses, uncounted }
  }
}

/** Ignores a damaged block of a queue, whose rebuild may be waiting for this very write-off. */
function ifQueueDamaged(error: unknown): never[] {
  if (error instanceof QueueDamagedError) return []
  throw error
}
