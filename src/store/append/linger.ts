import type { Clock, Timer } from '../../platform/index.ts'
import { EntrySpacing } from './entrySpacing.ts'

/** Below this number of senders a batch never waits: an extra entry costs less than the delay. */
const SENDERS_MIN = 8
const WAIT_MS = 1
/** The same for a batch that has only commands. Many senders take longer to return. */
const COMMANDS_SENDERS_MIN = 32
const COMMANDS_WAIT_MS = 10
/** After commands have waited in vain, none waits that long for this time, ms. */
const COMMANDS_BACKOFF_MS = 1_000

/**
 * Lets a batch linger briefly, because senders that have just received a response usually send
 * again immediately and should share an entry: an entry costs three nodes and their disks the same
 * however small it is. With 32 and 64 sends in flight, throughput is 1.25 and 1.15 times as high,
 * at three quarters of the CPU.
 *
 * Commands, such as those of a pop, would otherwise take turns with the sends and double the number
 * of entries. They wait for the first send, if the senders have returned in time before.
 */
export class Linger {
  /** The delay for the opposite load: many producers that send rarely. */
  readonly spacing: EntrySpacing
  readonly #clock: Clock
  /** Called when the batch need not wait any more. */
  readonly #complete: () => void
  #expected = 0
  /** Monotonic time of the last responses to enough senders, ms. */
  #respondedMs = Number.NEGATIVE_INFINITY
  /** Whether a send has arrived since then, and whether it did within `COMMANDS_WAIT_MS`. */
  #hasReturned = true
  #wasInTime = false
  #backoffUntilMs = 0
  #holdsCommands = false
  #timer: Timer | null = null
  #ended = false

  constructor(clock: Clock, complete: () => void) {
    this.#clock = clock
    this.#complete = complete
    this.spacing = new EntrySpacing(clock, complete)
  }

  /** `open` is the number of sends in flight, including those that get their response now. */
  responding(open: number): void {
    this.#expected = open
    if (open < SENDERS_MIN) return
    this.#respondedMs = this.#clock.monotonicMs()
    this.#hasReturned = false
  }

  /**
   * Whether a batch with `waiting` sends should be delayed. If so, `complete` is called when the
   * delay is over.
   */
  holds(waiting: number): boolean {
    if (this.spacing.holds() || this.#timer !== null) return true
    if (this.#ended || this.#expected < SENDERS_MIN || waiting >= this.#expected) return false
    const nowMs = this.#clock.monotonicMs()
    const mayWaitLong =
      waiting === 0 &&
      this.#expected >= COMMANDS_SENDERS_MIN &&
      this.#wasInTime &&
      nowMs >= this.#backoffUntilMs
    const leftMs = this.#respondedMs + (mayWaitLong ? COMMANDS_WAIT_MS : WAIT_MS) - nowMs
    if (leftMs <= 0) return false
    this.#holdsCommands = mayWaitLong
    this.#timer = this.#clock.after(Math.ceil(leftMs), this.#timedOut)
    return true
  }

  /** Another send has joined the batch. For `lingerMs`, see `AppendWaiter`. */
  joined(waiting: number, lingerMs = 0): void {
    this.spacing.joined(lingerMs)
    if (!this.#hasReturned) {
      this.#hasReturned = true
      this.#wasInTime = this.#clock.monotonicMs() - this.#respondedMs < COMMANDS_WAIT_MS
    }
    if (this.#timer === null) return
    if (waiting >= this.#expected) this.#release()
    else if (this.#holdsCommands) {
      this.#holdsCommands = false
      this.#timer.cancel()
      this.#timer = this.#clock.after(WAIT_MS, this.#release)
    }
  }

  /** Ends the delay, because no more sends will arrive. */
  end(): void {
    this.#ended = true
    this.spacing.joined(0)
    if (this.#timer !== null) this.#release()
  }

  readonly #timedOut = (): void => {
    // The senders may be consumers, which wait for these commands.
    if (this.#holdsCommands) this.#backoffUntilMs = this.#clock.monotonicMs() + COMMANDS_BACKOFF_MS
    this.#release()
  }

  readonly #release = (): void => {
    this.#timer?.cancel()
    this.#timer = null
    this.#expected = 0
    this.#complete()
  }
}
