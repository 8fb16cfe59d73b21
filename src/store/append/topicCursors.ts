import type { Clock } from '../../platform/index.ts'
import type { TopicCursor } from './topicCursor.ts'

/** A cursor is evicted after one or two of these intervals without use, ms. */
const SWEEP_MS = 60_000
/** Above this number of cursors, the interval is `FULL_SWEEP_MS`. */
const CURSORS_MAX = 20_000
const FULL_SWEEP_MS = 1_000

/** The cursors of the topics that the leader has recently written to. */
export class TopicCursors {
  readonly #clock: Clock
  /** Those used since the last sweep. */
  #recent = new Map<string, TopicCursor>()
  #earlier = new Map<string, TopicCursor>()
  #sweptMs: number

  constructor(clock: Clock) {
    this.#clock = clock
    this.#sweptMs = clock.monotonicMs()
  }

  get size(): number {
    return this.#recent.size + this.#earlier.size
  }

  /** Returns a topic's cursor for a write, which postpones its eviction. */
  use(topic: string): TopicCursor | undefined {
    const recent = this.#recent.get(topic)
    if (recent !== undefined) return recent
    const earlier = this.#earlier.get(topic)
    if (earlier !== undefined) this.add(earlier)
    return earlier
  }

  find(topic: string): TopicCursor | undefined {
    return this.#recent.get(topic) ?? this.#earlier.get(topic)
  }

  add(cursor: TopicCursor): void {
    this.#earlier.delete(cursor.topic)
    this.#recent.set(cursor.topic, cursor)
  }

  clear(): void {
    this.#recent.clear()
    this.#earlier.clear()
  }

  /**
   * Evicts the cursors that were not used since the last sweep, if one is due. `pendingSinceMs` is
   * the monotonic time at which the oldest batch that is not applied was opened. An older one may
   * contain offsets that only their cursor knows.
   */
  sweep(pendingSinceMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    const intervalMs = this.size > CURSORS_MAX ? FULL_SWEEP_MS : SWEEP_MS
    if (nowMs - this.#sweptMs < intervalMs || pendingSinceMs <= this.#sweptMs) return
    this.#earlier = this.#recent
    this.#recent = new Map()
    this.#sweptMs = nowMs
  }
}
