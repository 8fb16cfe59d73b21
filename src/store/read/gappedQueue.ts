import type { QueueGaps } from '../../protocol/index.ts'
import type { UnitSpan } from '../queues/consumeQueue.ts'
import type { ReadableQueue } from '../queues/readableQueue.ts'

/**
 * Presents a queue with gaps by its offsets. A read in a gap finds the first unit after it, and a
 * span ends before the next gap, so its offsets are consecutive.
 */
export class GappedQueue implements ReadableQueue {
  /** The same queue by unit numbers. */
  readonly units: ReadableQueue
  readonly gaps: QueueGaps

  constructor(units: ReadableQueue, gaps: QueueGaps) {
    this.units = units
    this.gaps = gaps
  }

  get topic(): string {
    return this.units.topic
  }

  get queueId(): number {
    return this.units.queueId
  }

  get minOffset(): number {
    return this.gaps.offsetOf(this.units.minOffset)
  }

  get maxOffset(): number {
    return this.gaps.offsetOf(this.units.maxOffset)
  }

  get builtOffset(): number {
    return this.gaps.offsetOf(this.units.builtOffset ?? this.units.minOffset)
  }

  get deliveredOffset(): number {
    return this.units.deliveredOffset ?? 0
  }

  set deliveredOffset(offset: number) {
    if (this.units.deliveredOffset !== undefined) this.units.deliveredOffset = offset
  }

  get removed(): boolean {
    return this.units.removed
  }

  spanInMemory(offset: number, into: UnitSpan): boolean {
    return this.units.spanInMemory(this.gaps.unitOf(offset), into) && this.clip(offset, into)
  }

  /** Ends a span that was read at `offset` before the next gap. Returns true, for chaining. */
  clip(offset: number, span: UnitSpan): true {
    const first = this.gaps.resolve(offset)
    span.units = Math.min(span.units, this.gaps.nextGap(first) - first)
    return true
  }
}
