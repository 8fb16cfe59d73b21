import type { Clock } from '../../platform/index.ts'
import { APPEND_TIMEOUT_MS } from './append.ts'

/**
 * Fences a leader's writes while another log may have replaced its own. Every entry of messages or
 * commands passes through here before it reaches the Raft node, regardless of who appended it or
 * when.
 *
 * Entries wait at a closed gate as they do for a missing quorum, so their writers need no special
 * case. After the append timeout, new ones are rejected, which bounds the backlog.
 */
export class WriteGate {
  /** Returns whether this node may write. */
  isOpen: () => boolean = () => true
  readonly #clock: Clock
  /** Monotonic time at which the gate was found closed, ms; null while it is open. */
  #closedMs: number | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns whether an entry may be appended to the log now. */
  tryPass(): boolean {
    if (this.isOpen()) return true
    this.#closedMs ??= this.#clock.monotonicMs()
    return false
  }

  /** Whether appends are rejected instead of held. */
  get rejects(): boolean {
    if (this.#closedMs === null || this.isOpen()) return false
    return this.#clock.monotonicMs() - this.#closedMs > APPEND_TIMEOUT_MS
  }

  /** Records that no entry is waiting, so that the first ones of a new term are accepted. */
  emptied(): void {
    this.#closedMs = null
  }

  /** Returns true once when the gate is open again after it has held entries. */
  hasReopened(): boolean {
    if (this.#closedMs === null || !this.isOpen()) return false
    this.#closedMs = null
    return true
  }
}
