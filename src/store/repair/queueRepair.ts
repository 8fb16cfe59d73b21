/**
 * Rebuilds blocks of consume queues from the log. One pass over a part of the log serves all blocks
 * with messages in it. Each block is written as soon as the pass has moved beyond it, so a problem
 * with one does not block the others.
 */

import { putInt32, putInt64 } from '../../protocol/index.ts'
import type { Checkpoints } from '../checkpoint/checkpoint.ts'
import type { StoreContext } from '../context.ts'
import { salvagedAfter } from '../metadata/salvaged.ts'
import { type ConsumeQueue, UNIT_BYTES, UnitSpan, unitPosition } from '../queues/consumeQueue.ts'
import { checkedCrc } from '../queues/queueChecks.ts'
import { belongsToQueue } from '../storedMessageView.ts'
import { tagsCodeOf } from '../tagsCode.ts'
import { writtenOffBefore } from '../values/writtenOff.ts'
import { type ScanVisitor, scanMessages } from './logScan.ts'

/** Corresponds to 40 MiB of units. */
const BLOCKS_AT_ONCE = 2048

export interface QueueRepairHost extends StoreContext {
  readonly checkpoints: Checkpoints
  appliedPosition(): number
  /** Marks the queue's record as dirty. */
  markDirty(queue: ConsumeQueue): void
  /** Whether the block is known to be damaged and must be rebuilt. */
  isDamaged(queue: ConsumeQueue, first: number): boolean
  /** Called when the block is rebuilt, or not needed any more. */
  done(queue: ConsumeQueue, first: number, rebuilt: boolean): void
  failed(queue: ConsumeQueue, first: number, error: unknown): void
}

/** Rebuild of one block. */
export interface Job {
  readonly queue: ConsumeQueue
  readonly first: number
  readonly units: number
  readonly bytes: Buffer
  readonly found: Uint8Array
  readonly fromPosition: number
  endPosition: number
  /** Number of units not found yet. */
  missing: number
  /** The complete block did not match its current checksum. */
  refuted: boolean
  /**
   * Whether tiered storage was not yet indexed when the job began, so that it may miss existing
   * messages.
   */
  readonly isPartial: boolean
  /** Whether the pass begins at a pending trim, so that the block's first units may precede it. */
  readonly beginsAtTrim: boolean
}

export class QueueRepair {
  readonly #host: QueueRepairHost

  constructor(host: QueueRepairHost) {
    this.#host = host
  }

  /** Returns jobs for these blocks. Blocks that are not needed any more are reported as done. */
  async jobs(blocks: Iterable<readonly [ConsumeQueue, readonly number[]]>): Promise<Job[]> {
    const { files } = this.#host
    const { geometry } = files.checks
    const pendingTrim = await this.#pendingTrim()
    const jobs: Job[] = []
    for (const [queue, firsts] of blocks) {
      const [startPosition, trimPosition] = this.#startOf(queue, pendingTrim)
      for (const first of firsts) {
        const end = Math.min(geometry.blockEnd(first), queue.flushedOffset)
        if (queue.removed || end <= queue.minOffset || end <= first) {
          this.#host.done(queue, first, false)
          continue
        }
        if (jobs.length === BLOCKS_AT_ONCE) return withKnownEnds(jobs)
        const units = end - first
        const before = jobs.at(-1)
        const isPartial = queue.lacksFrom >= 0
        const fromPosition =
          before !== undefined && isNext(before, queue, first)
            ? before.fromPosition
            : await this.#positionBefore(queue, first)
        jobs.push({
          queue,
          first,
          units,
          bytes: Buffer.alloc(units * UNIT_BYTES),
          found: new Uint8Array(units),
          fromPosition: Math.max(fromPosition, startPosition),
          endPosition: await this.#positionAfter(queue, end),
          missing: units - Math.max(0, queue.minOffset - first),
          refuted: false,
          isPartial,
          beginsAtTrim: trimPosition > 0 && fromPosition <= trimPosition
        })
      }
    }
    return withKnownEnds(jobs)
  }

  /**
   * Returns the position before which no unit of the queue needs a message, and that of a trim
   * which its min offset may not have followed yet, or 0.
   */
  #startOf({ topic, queueId }: ConsumeQueue, pendingTrim: number): [start: number, trim: number] {
    const { tables, whole, movedFiles } = this.#host
    const kept = tables.firstKept(topic, queueId)
    const start = Math.max(whole.indexedPosition, pendingTrim)
    if (tables.compacted.has(topic)) return [start, pendingTrim]
    if (kept < tables.keptFrom(0)) return [kept, kept]
    // The queue may have ceased to keep its moved messages, and the trimmer cannot advance it
    // through a damaged block.
    return [start, movedFiles.all.length > 0 ? start : pendingTrim]
  }

  /**
   * Resolves to the position of a trim that is committed, but not done here; else to 0. A rebuild
   * must not need the entries before it: peers cannot repair those, and the trim waits for it.
   */
  async #pendingTrim(): Promise<number> {
    const { tables, log, checkpoints } = this.#host
    const { position } = tables.trim
    if (position <= log().startPosition || !this.#hasNoGapsFrom(position)) return 0
    // Below the new min offsets, pulls find last messages of keys in the state database only.
    if (tables.compacted.unwritten > 0) await checkpoints.sync()
    return position
  }

  /** Returns whether a message that the log lacks from this position on must precede it. */
  #hasNoGapsFrom(position: number): boolean {
    const { tables, appliedPosition } = this.#host
    return !tables.tiered.isOn && (writtenOffBefore(tables, appliedPosition())?.to ?? 0) <= position
  }

  /** Moves the min offset past the block's units that precede the trim, as the trim would. */
  #skipTrimmed({ queue, first, units, found, fromPosition }: Job): void {
    const trimmed = found.includes(1) ? found.indexOf(1) : units
    if (trimmed === 0 || first + trimmed <= queue.minOffset) return
    if (!this.#hasNoGapsFrom(fromPosition)) return
    queue.minOffset = first + trimmed
    this.#host.markDirty(queue)
  }

  /**
   * Ends all jobs with `done` or `failed`, except those after an unreadable position in the log.
   * Ends at least one.
   */
  async rebuild(
    jobs: readonly Job[],
    visit: (message: ScanVisitor['message']) => ScanVisitor
  ): Promise<void> {
    for (const group of groupsOf(jobs)) await this.#rebuildGroup(group, visit)
  }

  async #rebuildGroup(
    group: readonly Job[],
    visit: (message: ScanVisitor['message']) => ScanVisitor
  ): Promise<void> {
    const fromPosition = group[0]!.fromPosition
    const endPosition = Math.max(...group.map(job => job.endPosition))
    let open = group
    let seenPosition = fromPosition
    const take = this.#collector(group)
    const visitor = visit((view, index) => {
      seenPosition = view.physicalOffset + view.size
      take(view, index)
    })
    const chunkDone = async (bytes: number): Promise<boolean> => {
      await visitor.chunkDone(bytes)
      const ready = new Set<Job>()
      for (const job of open) {
        if (job.endPosition <= seenPosition || (await this.#matchesChecksum(job))) ready.add(job)
      }
      if (ready.size === 0) return true
      open = open.filter(job => !ready.has(job))
      await this.#writeAll([...ready])
      return open.length > 0
    }
    try {
      const { log, whole } = this.#host
      await scanMessages(log(), whole, { fromPosition, endPosition }, { ...visitor, chunkDone })
    } catch (error) {
      for (const { queue, first, fromPosition: from } of open) {
        if (from <= seenPosition) this.#host.failed(queue, first, error)
      }
      return
    }
    if (open.length > 0) await this.#writeAll(open)
  }

  /**
   * Whether all units are found and match the checksum. Later messages cannot change such a block.
   */
  async #matchesChecksum(job: Job): Promise<boolean> {
    const { queue, first, units, bytes } = job
    if (job.missing > 0 || job.refuted) return false
    const { checks } = this.#host.files
    const blockEnd = checks.geometry.blockEnd(first)
    if (first + units !== Math.min(blockEnd, queue.flushedOffset)) return false
    const isWhole = first + units === blockEnd
    const expected = isWhole ? await checks.expected(queue, first) : queue.flushedCrc
    job.refuted = checkedCrc(queue, first, bytes) !== expected
    return !job.refuted
  }

  /** Adds the units of messages to their blocks. */
  #collector(jobs: readonly Job[]): ScanVisitor['message'] {
    const { queues, delayLevelsMs, files, tables } = this.#host
    const byQueue = new Map<ConsumeQueue, Map<number, Job>>()
    for (const job of jobs) {
      const blocks = byQueue.get(job.queue) ?? new Map<number, Job>()
      byQueue.set(job.queue, blocks.set(job.first, job))
    }
    return view => {
      if (!belongsToQueue(view.sysFlag)) return
      const queue = queues.findByBytes(view.bytes, view.topicStart, view.topicEnd, view.queueId)
      const blocks = queue === null ? undefined : byQueue.get(queue)
      if (queue === null || blocks === undefined) return
      const number = tables.gaps.of(queue.topic, queue.queueId).unitOf(view.queueOffset)
      const job = blocks.get(files.checks.geometry.blockFirst(number))
      const unit = number - (job?.first ?? 0)
      if (job === undefined || unit >= job.units) return
      if (view.physicalOffset < job.fromPosition || view.physicalOffset >= job.endPosition) return
      if (view.physicalOffset < tables.tiered.topicStartPosition(queue.topic)) return
      view.scanProperties()
      // If a topic was deleted and recreated, the log contains several messages with this offset.
      // The last one wins.
      const at = unit * UNIT_BYTES
      putInt64(job.bytes, at, view.physicalOffset)
      putInt32(job.bytes, at + 8, view.size)
      putInt64(job.bytes, at + 12, tagsCodeOf(view, queue, delayLevelsMs))
      if (job.found[unit] === 0 && number >= queue.minOffset) job.missing -= 1
      job.found[unit] = 1
      job.refuted = false
    }
  }

  async #writeAll(jobs: readonly Job[]): Promise<void> {
    await this.#host.checkpoints.exclusively(async () => {
      for (const job of jobs) {
        const { queue, first } = job
        try {
          await this.#write(job)
        } catch (error) {
          this.#host.failed(queue, first, error)
        }
      }
    })
  }

  /**
   * Returns the position of the nearest valid unit before `first`; the log's start if there is
   * none.
   */
  async #positionBefore(queue: ConsumeQueue, first: number): Promise<number> {
    const { files } = this.#host
    let before = first - 1
    while (before >= queue.minOffset) {
      const block = files.checks.geometry.blockFirst(before)
      const bytes = this.#host.isDamaged(queue, block) ? null : await files.readBlock(queue, block)
      const at = (before - block) * UNIT_BYTES
      if (bytes !== null && at < bytes.length) return unitPosition(bytes, at)
      before = block - 1
    }
    return 0
  }

  /** Returns the position of the unit if it is valid, or else the end of the applied entries. */
  async #positionAfter(queue: ConsumeQueue, unit: number): Promise<number> {
    const { files } = this.#host
    const span = new UnitSpan()
    if (queue.spanInMemory(unit, span)) return unitPosition(span.bytes, span.at)
    const block = files.checks.geometry.blockFirst(unit)
    if (unit < queue.flushedOffset && !this.#host.isDamaged(queue, block)) {
      const bytes = await files.readBlock(queue, block)
      const at = (unit - block) * UNIT_BYTES
      if (bytes !== null && at < bytes.length) return unitPosition(bytes, at)
    }
    return this.#host.appliedPosition()
  }

  async #write(job: Job): Promise<void> {
    const { queue, first, units } = job
    const { files, logger } = this.#host
    if (job.beginsAtTrim && !queue.removed) this.#skipTrimmed(job)
    if (queue.removed || first + units <= queue.minOffset) {
      this.#host.done(queue, first, false)
      return
    }
    this.#fillGaps(job)
    const missing = job.found.findIndex((found, i) => found === 0 && first + i >= queue.minOffset)
    if (missing !== -1) {
      const { topic, queueId } = queue
      logger.error('LMQ2028: The log lacks the message of a consume queue unit', {
        topic,
        queueId,
        unit: first + missing
      })
      throw new Error(
        `queue ${topic}/${queueId} cannot be rebuilt: the log lacks the message of unit ${first + missing}`
      )
    }
    const end = Math.min(files.checks.geometry.blockEnd(first), queue.flushedOffset)
    const appended = await this.#appendedSince(job, end)
    const bytes = Buffer.concat([job.bytes, appended.bytes])
    const isWhole = end === files.checks.geometry.blockEnd(first)
    const crc = checkedCrc(queue, first, bytes)
    const expected = isWhole ? await files.checks.expected(queue, first) : queue.flushedCrc
    const isUnchanged = crc === expected || end <= queue.checkedFrom
    if (!isUnchanged && !appended.isCertain) throw new Error('the block grew concurrently')
    await files.rewrite(queue, first, bytes)
    if (!isUnchanged) await this.#acceptNewChecksum(queue, first, bytes, isWhole)
    this.#host.done(queue, first, true)
  }

  /** Points the units whose messages were written off, or lost in tiered storage, into that gap. */
  #fillGaps({ queue, first, found, bytes, fromPosition, endPosition, isPartial }: Job): void {
    const { tiered } = this.#host.tables
    if (isPartial) return
    let position = fromPosition
    let salvaged = salvagedAfter(this.#host.tables, position)
    for (let unit = Math.max(0, queue.minOffset - first); unit < found.length; unit++) {
      if (found[unit] === 1) {
        position = unitPosition(bytes, unit * UNIT_BYTES)
        if (found[unit + 1] === 0) salvaged = salvagedAfter(this.#host.tables, position)
        continue
      }
      const next = found.indexOf(1, unit)
      const before = next === -1 ? endPosition : unitPosition(bytes, next * UNIT_BYTES)
      const lost = writtenOffBefore(this.#host.tables, before)
      if (lost !== undefined && lost.to > position) position = Math.max(position, lost.from)
      else if (salvaged >= 0 && salvaged <= before) position = Math.max(position, salvaged)
      else position = tiered.isOn ? tiered.gapFrom(position) : -1
      if (position < 0 || position > before) return
      putInt64(bytes, unit * UNIT_BYTES, position)
      found[unit] = 1
    }
  }

  /** Returns the units of the block that were written since the pass started. */
  async #appendedSince(
    { queue, first, units }: Job,
    end: number
  ): Promise<{ bytes: Uint8Array; isCertain: boolean }> {
    const from = first + units
    if (from >= end) return { bytes: new Uint8Array(0), isCertain: true }
    const span = new UnitSpan()
    if (queue.spanInMemory(from, span)) {
      const bytes = span.bytes.slice(span.at, span.at + (end - from) * UNIT_BYTES)
      return { bytes, isCertain: true }
    }
    const block = await this.#host.files.rawBlock(queue, first, end - first)
    if (block === null) throw new Error(`units from ${from} on are unreadable`)
    return { bytes: block.subarray(units * UNIT_BYTES), isCertain: false }
  }

  /**
   * Accepts a block with another checksum: units of trimmed messages are zero now, and due times
   * follow the current delay levels.
   */
  async #acceptNewChecksum(
    queue: ConsumeQueue,
    first: number,
    bytes: Uint8Array,
    isWhole: boolean
  ): Promise<void> {
    const { files, state } = this.#host
    const crc = checkedCrc(queue, first, bytes)
    if (isWhole) await state.write([files.checks.record(queue, first, crc)], { sync: false })
    else queue.flushedCrc = crc
    const synced = queue.syncedOffset - first
    if (synced > 0 && synced * UNIT_BYTES < bytes.length) {
      queue.syncedCrc = checkedCrc(queue, first, bytes.subarray(0, synced * UNIT_BYTES))
    }
    this.#host.markDirty(queue)
  }
}

function isNext(before: Job, queue: ConsumeQueue, first: number): boolean {
  return before.queue === queue && before.first + before.units === first
}

/**
 * The unit after a damaged block may be damaged too. The first valid one after several damaged
 * blocks limits them all.
 */
function withKnownEnds(jobs: Job[]): Job[] {
  for (let at = jobs.length - 2; at >= 0; at--) {
    const job = jobs[at]!
    const next = jobs[at + 1]!
    if (isNext(job, next.queue, next.first)) job.endPosition = next.endPosition
  }
  return jobs
}

/** Groups jobs whose parts of the log overlap, ordered by log position. */
function groupsOf(jobs: readonly Job[]): Job[][] {
  const groups: Job[][] = []
  let endPosition = -1
  for (const job of [...jobs].sort((a, b) => a.fromPosition - b.fromPosition)) {
    if (job.fromPosition < endPosition) groups.at(-1)!.push(job)
    else groups.push([job])
    endPosition = Math.max(endPosition, job.endPosition)
  }
  return groups
}
