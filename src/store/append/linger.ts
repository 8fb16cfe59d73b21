import type { Clock, Timer } from '../../platform/index.ts'
import { ENTRY_BYTES_ENOUGH } from '../../raft/index.ts'

/** Time that an entry of any size takes on the leader's thread, ms. */
const ENTRY_COST_MS = 0.45
/** Time within which a waiting thread follows a response with its next send, ms. */
const RETURN_MS = 1
const SMOOTHING = 0.1

interface Batch {
  readonly bytesHeld: number
  promptSends: number
}

/**
 * Decides when the open batch becomes an entry: at once, unless it would only queue. The time by
 * which commits exceed the fastest ones is spent in the queue of some resource, whichever it is.
 * See "Batching" in docs/internals/raft-design.md.
 */
export class Linger {
  readonly #clock: Clock
  readonly #wake: () => void
  /** Smoothed time from the taking of an entry to its responses, ms. */
  #commitMs = 0
  /** The same without queueing: it falls at once, and rises slowly. */
  #fastestMs = Number.POSITIVE_INFINITY
  /** Monotonic time at which the last entry was taken, ms. */
  #takenMs = 0
  /** Prompt sends in all pending batches. */
  #promptSends = 0
  /** Number of prompt sends that should share the next entry. */
  #awaited = 0
  /** Monotonic time by which those that have their responses should be back, ms. */
  #returnMs = 0
  #timer: Timer | null = null
  #isHolding = false

  /** `wake` makes the Raft node ask for the batch again. */
  constructor(clock: Clock, wake: () => void) {
    this.#clock = clock
    this.#wake = wake
  }

  /**
   * Returns whether the batch should wait while `entries` are in flight. If so, `wake` is called
   * when that may have changed.
   */
  holds(batch: Batch, entries: number): boolean {
    if (batch.bytesHeld >= ENTRY_BYTES_ENOUGH) return false
    const nowMs = this.#clock.monotonicMs()
    if (entries === 0 && nowMs >= this.#returnMs) this.#awaited = 0
    let dueMs = this.#promptSends < this.#awaited ? this.#returnMs : 0
    if (entries > 0) {
      // A commit that hardly outlasts a thread's return leaves nothing to overlap.
      this.#isHolding = batch.promptSends < this.#awaited && this.#fastestMs < 2 * RETURN_MS
      if (this.#isHolding) return true
      dueMs = Math.max(dueMs, this.#takenMs + this.#commitMs - this.#fastestMs - ENTRY_COST_MS)
    }
    this.#isHolding = dueMs > nowMs
    if (this.#isHolding) this.#timer ??= this.#clock.after(Math.ceil(dueMs - nowMs), this.#timedOut)
    return this.#isHolding
  }

  /** Records a send in the open batch. For `thinkTimeMs`, see `AppendWaiter`. */
  joined(batch: Batch, thinkTimeMs: number): void {
    if (thinkTimeMs <= RETURN_MS) {
      batch.promptSends += 1
      this.#promptSends += 1
    }
    this.changed()
  }

  /** Records that the sends of a batch have their outcome. */
  released(batch: Batch): void {
    this.#promptSends -= batch.promptSends
    batch.promptSends = 0
  }

  /** Records that an entry leaves. Returns the monotonic time, ms. */
  taken(): number {
    this.stop()
    this.#takenMs = this.#clock.monotonicMs()
    return this.#takenMs
  }

  /** Records the responses to the entry that left at `takenMs`. `sends` still includes them. */
  responding(takenMs: number, sends: number): void {
    const nowMs = this.#clock.monotonicMs()
    const tookMs = nowMs - takenMs
    this.#commitMs += (tookMs - this.#commitMs) * SMOOTHING
    if (tookMs <= this.#fastestMs) this.#fastestMs = tookMs
    else this.#fastestMs += (tookMs - this.#fastestMs) * SMOOTHING ** 2
    if (nowMs >= this.#returnMs) this.#awaited = 0
    // With an entry for each send, the thread would be busy for longer than a commit takes.
    if (sends * ENTRY_COST_MS >= this.#fastestMs && this.#promptSends >= this.#awaited) {
      this.#awaited = this.#promptSends
      this.#returnMs = nowMs + RETURN_MS
    }
    this.#cancelTimer()
    this.changed()
  }

  /** Has a held batch considered again, because a write has joined it or an entry is done. */
  changed(): void {
    if (!this.#isHolding) return
    this.#isHolding = false
    this.#wake()
  }

  readonly #timedOut = (): void => {
    this.#timer = null
    // A timer may fire a fraction of a millisecond early.
    this.#returnMs = 0
    this.changed()
  }

  /** Forgets the held batch. */
  stop(): void {
    this.#cancelTimer()
    this.#isHolding = false
  }

  #cancelTimer(): void {
    this.#timer?.cancel()
    this.#timer = null
  }
}
