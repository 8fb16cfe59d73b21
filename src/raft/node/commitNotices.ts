import type { Clock, Timer } from '../../platform/index.ts'
import type { AppendMessage } from '../core/index.ts'

/** Under continuous load, the next entry arrives sooner than this. */
const WAIT_MS = 2
const EXPEDITE_MS = 1_000

interface Notice {
  readonly message: AppendMessage
  readonly sinceMs: number
}

/**
 * Delays commit notices to otherwise idle followers, because the next append contains the same
 * commit index. With one send at a time, this saves leader and followers a fifth of their CPU per
 * send: a frame, its reply and two wake-ups.
 */
export class CommitNotices {
  readonly #clock: Clock
  readonly #send: (to: string, message: AppendMessage) => void
  readonly #waiting = new Map<string, Notice>()
  #timer: Timer | null = null
  #expediteUntilMs = 0

  /** `send` is called for notices that no append has replaced in time. */
  constructor(clock: Clock, send: (to: string, message: AppendMessage) => void) {
    this.#clock = clock
    this.#send = send
  }

  /** Returns false if the notice must be sent now. */
  defers(to: string, message: AppendMessage): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < this.#expediteUntilMs) return false
    this.#waiting.set(to, { message, sinceMs: nowMs })
    this.#timer ??= this.#clock.after(WAIT_MS, this.#sendDue)
    return true
  }

  /** Sends all notices without delay for a while. */
  expedite(): void {
    this.#expediteUntilMs = this.#clock.monotonicMs() + EXPEDITE_MS
  }

  /** Drops the notice, because an append has superseded it. */
  supersede(to: string): void {
    this.#waiting.delete(to)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#waiting.clear()
  }

  readonly #sendDue = (): void => {
    this.#timer = null
    const nowMs = this.#clock.monotonicMs()
    for (const [to, { message, sinceMs }] of this.#waiting) {
      if (nowMs - sinceMs < WAIT_MS) continue
      this.#waiting.delete(to)
      this.#send(to, message)
    }
    if (this.#waiting.size > 0) this.#timer = this.#clock.after(WAIT_MS, this.#sendDue)
  }
}
