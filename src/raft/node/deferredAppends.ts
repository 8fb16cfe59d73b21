import type { Clock, Timer } from '../../platform/index.ts'
import type { AppendMessage } from '../core/index.ts'

/** Longest delay of an append, ms. */
const WAIT_MS = 20
/** Time without a commit after which the other followers get their entries too, ms. */
const HEDGE_MS = 4
/** Size above which the fixed cost of an entry or an append is negligible. */
export const ENTRY_BYTES_ENOUGH = 64 * 1024
const EXPEDITE_MS = 1_000

interface Deferred {
  message: AppendMessage
  readonly sinceMs: number
}

/**
 * R-R3: delays and merges the appends that no commit waits for: commit notices, and entries for
 * voters without which the last commit succeeded. Each append that is saved is a frame, a sync, a
 * reply and three wake-ups. To the core, this is a slower link.
 */
export class DeferredAppends {
  readonly #clock: Clock
  readonly #send: (to: string, message: AppendMessage) => void
  readonly #flush: () => void
  readonly #waiting = new Map<string, Deferred>()
  /** The voters outside the last commit's majority. */
  #unneeded: readonly string[] = []
  /** Monotonic time at which each follower was last sent entries, ms. */
  readonly #sentMs = new Map<string, number>()
  /** Last entry that was deferred. */
  #lastIndex = 0
  /** Monotonic time by which a commit is expected, ms; infinite if none is outstanding. */
  #hedgeMs = Number.POSITIVE_INFINITY
  #timer: Timer | null = null
  #timerMs = Number.POSITIVE_INFINITY
  #expediteUntilMs = 0

  /** `send` buffers an append, and `flush` writes those that a timer has sent. */
  constructor(clock: Clock, send: (to: string, message: AppendMessage) => void, flush: () => void) {
    this.#clock = clock
    this.#send = send
    this.#flush = flush
  }

  /** Sends an append now or later, in order. `isNotice`: it only announces a commit. */
  submit(to: string, message: AppendMessage, isNotice: boolean): void {
    let earlier = this.#waiting.get(to)
    if (earlier !== undefined && !continues(message, earlier.message)) {
      this.release(to)
      earlier = undefined
    }
    const merged = earlier === undefined ? message : merge(earlier.message, message)
    const nowMs = this.#clock.monotonicMs()
    const sinceMs = earlier?.sinceMs ?? nowMs
    // An unneeded voter still gets an entry at once now and then, so that the faster one is found.
    const mayWait =
      isNotice ||
      (message.count > 0 &&
        this.#unneeded.includes(to) &&
        nowMs - (this.#sentMs.get(to) ?? Number.NEGATIVE_INFINITY) < WAIT_MS)
    this.#waiting.set(to, { message: merged, sinceMs })
    if (!mayWait || merged.payloadBytes >= ENTRY_BYTES_ENOUGH || nowMs < this.#expediteUntilMs) {
      this.release(to)
      return
    }
    if (message.count > 0 && message.prevIndex + message.count > message.commit) {
      this.#lastIndex = message.prevIndex + message.count
      this.#hedgeMs = Math.min(this.#hedgeMs, nowMs + HEDGE_MS)
    }
    this.#wakeAt(Math.min(this.#hedgeMs, sinceMs + WAIT_MS), nowMs)
  }

  /** Records a commit, and the voters that it did not need. */
  committed(index: number, unneeded: readonly string[]): void {
    this.#unneeded = unneeded
    this.#hedgeMs =
      index >= this.#lastIndex ? Number.POSITIVE_INFINITY : this.#clock.monotonicMs() + HEDGE_MS
  }

  /** Sends the append that waits for a follower, if any. */
  release(to: string): void {
    const deferred = this.#waiting.get(to)
    if (deferred === undefined) return
    this.#waiting.delete(to)
    if (deferred.message.count > 0) this.#sentMs.set(to, this.#clock.monotonicMs())
    this.#send(to, deferred.message)
  }

  /** Sends everything, and defers no entry before the next commit. */
  releaseAll(): void {
    this.#unneeded = []
    this.#hedgeMs = Number.POSITIVE_INFINITY
    for (const to of this.#waiting.keys()) this.release(to)
  }

  /** Defers nothing for a while, because clients read from followers. */
  expedite(): void {
    this.#expediteUntilMs = this.#clock.monotonicMs() + EXPEDITE_MS
  }

  stop(): void {
    this.#timer?.cancel()
    this.#waiting.clear()
  }

  #wakeAt(atMs: number, nowMs: number): void {
    if (atMs >= this.#timerMs) return
    this.#timer?.cancel()
    this.#timerMs = atMs
    this.#timer = this.#clock.after(Math.max(1, Math.ceil(atMs - nowMs)), this.#woken)
  }

  /** Timers run before sockets are read, and the reply may have arrived. */
  readonly #woken = (): void => this.#clock.atTickEnd(this.#sendDue)

  readonly #sendDue = (): void => {
    this.#timerMs = Number.POSITIVE_INFINITY
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#hedgeMs) this.releaseAll()
    for (const [to, { sinceMs }] of this.#waiting) {
      if (nowMs >= sinceMs + WAIT_MS) this.release(to)
      else this.#wakeAt(Math.min(this.#hedgeMs, sinceMs + WAIT_MS), nowMs)
    }
    this.#flush()
  }
}

/** Returns whether one append can replace both. A large entry may fill a frame by itself. */
function continues(next: AppendMessage, first: AppendMessage): boolean {
  return (
    next.term === first.term &&
    next.streamSeq === first.streamSeq + 1 &&
    next.prevIndex === first.prevIndex + first.count &&
    (first.count === 0 || next.payloadBytes < ENTRY_BYTES_ENOUGH)
  )
}

function merge(first: AppendMessage, next: AppendMessage): AppendMessage {
  if (first.count === 0) return next
  return {
    ...next,
    prevIndex: first.prevIndex,
    prevTerm: first.prevTerm,
    count: first.count + next.count,
    payloadBytes: first.payloadBytes + next.payloadBytes
  }
}
