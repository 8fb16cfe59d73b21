import type { Clock, Timer } from '../../platform/index.ts'
import { ENTRY_BYTES_ENOUGH } from '../../raft/index.ts'

/** Time that an entry of any size takes on the leader's thread, ms. */
const ENTRY_COST_MS = 0.4
/** Time within which a waiting thread follows a response with its next send, ms. */
export const RETURN_MS = 1
const SMOOTHING = 0.1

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
  holds(batch: { bytesHeld: number; promptSends: number }, entries: number): boolean {
    if (batch.bytesHeld >= ENTRY_BYTES_ENOUGH) return false
    const nowMs = this.#clock.monotonicMs()
    if (entries === 0 && nowMs >= this.#returnMs) this.#awaited = 0
    const awaitsSends = batch.promptSends < this.#awaited
    let waitMs = 0
    if (entries === 0) waitMs = awaitsSends ? this.#returnMs - nowMs : 0
    else if (!awaitsSends)
      waitMs = this.#takenMs + this.#commitMs - this.#fastestMs - ENTRY_COST_MS - nowMs
    if (waitMs > 0) this.#timer ??= this.#clock.after(Math.ceil(waitMs), this.#timedOut)
    this.#isHolding = awaitsSends || waitMs > 0
    return this.#isHolding
  }

  /** Records that an entry leaves. Returns the monotonic time, ms. */
  taken(): number {
    this.stop()
    this.#takenMs = this.#clock.monotonicMs()
    return this.#takenMs
  }

  /** Records the responses to the entry that left at `takenMs`. `sends` still includes them. */
  responding(takenMs: number, sends: number, promptSends: number): void {
    const nowMs = this.#clock.monotonicMs()
    const tookMs = nowMs - takenMs
    this.#commitMs += (tookMs - this.#commitMs) * SMOOTHING
    if (tookMs <= this.#fastestMs) this.#fastestMs = tookMs
    else this.#fastestMs += (tookMs - this.#fastestMs) * SMOOTHING ** 2
    if (nowMs >= this.#returnMs) this.#awaited = 0
    // With an entry for each send, the thread would be busy for longer than a commit takes.
    if (sends * ENTRY_COST_MS >= this.#fastestMs && promptSends >= this.#awaited) {
      this.#awaited = promptSends
      this.#returnMs = nowMs + RETURN_MS
    }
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
    this.#timer?.cancel()
    this.#timer = null
    this.#isHolding = false
  }
}
