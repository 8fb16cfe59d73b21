import type { Clock } from '../../../platform/index.ts'
import type { Pull } from './pull.ts'

/**
 * Time budget of an event loop tick for consumers that are up to date, in ms. Their work follows
 * from the sends, so it comes before further sends: overload then slows down the producers. The
 * limit only matters for a client that pulls in a busy loop.
 */
export const TAIL_BUDGET_MS = 8
/** The same for consumers that read a backlog, and would take all the time there is. */
export const BACKLOG_BUDGET_MS = 0.5
/** Pause after a budget is used up, and the number of pauses that one `yieldCpu` causes. */
const PAUSE_MS = 1
const PAUSES_PER_YIELD = 4
/** Fraction of the budget below which its renewal is not worth a callback at the tick's end. */
const NEGLIGIBLE_SHARE = 1 / 8
/**
 * Maximum number of queued pulls, and of characters in their names and expressions. Beyond that a
 * pull is evaluated immediately.
 */
const WAITING_MAX = 16_384
const WAITING_CHARACTERS_MAX = 16_777_216

/** Evaluates a pull and must not throw. `first` means that it has not been held yet, and may be. */
export type RunPull = (pull: Pull, first: boolean) => void

interface WaitingPull {
  readonly pull: Pull
  readonly first: boolean
  next: WaitingPull | null
}

/** The waiting pulls of one account. */
interface AccountQueue {
  head: WaitingPull
  tail: WaitingPull
}

/**
 * Gives one class of pulls a time budget in each event loop tick, in order of arrival. The rest
 * wait for the next tick, which follows immediately if there is no other work.
 * Accounts are served round robin, so that a flood from one does not delay the others.
 */
export class PullScheduler {
  readonly #clock: Clock
  readonly #run: RunPull
  readonly #budgetMs: number
  /** By account, in round-robin order. */
  readonly #accountQueues = new Map<string, AccountQueue>()
  #waiting = 0
  #waitingCharacters = 0
  /** Time used in this tick, in ms. */
  #usedMs = 0
  #isTickEndScheduled = false
  #pausesLeft = 0
  #ended = false

  constructor(clock: Clock, budgetMs: number, run: RunPull) {
    this.#budgetMs = budgetMs
    this.#clock = clock
    this.#run = run
  }

  submit(pull: Pull, first: boolean): void {
    if (this.#mustWait() && this.#hasCapacity()) {
      const waiting = { pull, first, next: null }
      const line = this.#accountQueues.get(pull.account)
      if (line === undefined)
        this.#accountQueues.set(pull.account, { head: waiting, tail: waiting })
      else {
        line.tail.next = waiting
        line.tail = waiting
      }
      this.#waiting += 1
      this.#waitingCharacters += charactersOf(pull)
    } else this.#runNow(pull, first)
  }

  /**
   * Pauses after each of the next few budgets, because more urgent work is going on. The operating
   * system preempts a thread that never sleeps for whole time slices, which delays that work too.
   */
  yieldCpu(): void {
    this.#pausesLeft = PAUSES_PER_YIELD
  }

  /** Evaluates all pulls immediately from now on, because the broker is stopping. */
  end(): void {
    this.#ended = true
    this.#runWaiting()
  }

  #mustWait(): boolean {
    return !this.#ended && (this.#waiting > 0 || this.#usedMs >= this.#budgetMs)
  }

  #hasCapacity(): boolean {
    return this.#waiting < WAITING_MAX && this.#waitingCharacters < WAITING_CHARACTERS_MAX
  }

  #scheduleTickEnd(): void {
    if (this.#isTickEndScheduled) return
    this.#isTickEndScheduled = true
    this.#clock.atTickEnd(this.#tickEnded)
  }

  readonly #tickEnded = (): void => {
    if (this.#pausesLeft === 0) this.#renewBudget()
    else if (this.#usedMs < this.#budgetMs) this.#isTickEndScheduled = false
    else {
      this.#pausesLeft--
      this.#clock.after(PAUSE_MS, this.#renewBudget)
    }
  }

  readonly #renewBudget = (): void => {
    this.#isTickEndScheduled = false
    this.#usedMs = 0
    this.#runWaiting()
  }

  #runWaiting(): void {
    // An account that is added again comes last, in this loop too.
    for (const [account, line] of this.#accountQueues) {
      const { pull, first, next } = line.head
      if (this.#usedMs >= this.#budgetMs && !this.#ended) return
      this.#accountQueues.delete(account)
      if (next !== null) {
        line.head = next
        this.#accountQueues.set(account, line)
      }
      this.#waiting -= 1
      this.#waitingCharacters -= charactersOf(pull)
      this.#runNow(pull, first)
    }
  }

  #runNow(pull: Pull, first: boolean): void {
    const beganMs = this.#clock.monotonicMs()
    this.#run(pull, first)
    this.#usedMs += this.#clock.monotonicMs() - beganMs
    if (this.#usedMs > this.#budgetMs * NEGLIGIBLE_SHARE) this.#scheduleTickEnd()
  }
}

function charactersOf(pull: Pull): number {
  const { group, topic, subscription, expressionType } = pull
  return group.length + topic.length + expressionType.length + (subscription?.length ?? 0)
}
