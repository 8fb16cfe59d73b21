import type { Clock } from '../../../platform/index.ts'
import { GATEWAY_GROUP } from '../../../protocol/index.ts'
import type { Pull } from './pull.ts'

/**
 * Time that pulls may take in one turn of the event loop, before the sockets are read again, ms.
 */
const SHARE_MS = 0.05
/**
 * The same for a gateway's pulls. One entry wakes those of all its queues: answered in one turn,
 * they take one socket write here, and one for each subscriber there.
 */
const GATEWAY_SHARE_MS = 0.5
/**
 * Pulls that may wait, and the characters of their names and expressions. Beyond it a pull is
 * evaluated at once.
 */
const WAITING_MAX = 16_384
const WAITING_CHARACTERS_MAX = 16_777_216

/** Evaluates a pull and must not throw. `first`: it was not held yet, and may be. */
export type RunPull = (pull: Pull, first: boolean) => void

interface WaitingPull {
  readonly pull: Pull
  readonly first: boolean
}

/**
 * Gives sends precedence over pulls: messages in the log can be read later, but a sender has
 * nowhere else to store its own. Pulls get a share of each turn of the event loop, in order of
 * arrival; the rest waits for the next turn, which follows at once if there is nothing else to do.
 */
export class PullTurns {
  readonly #clock: Clock
  readonly #run: RunPull
  readonly #waiting: WaitingPull[] = []
  #waitingCharacters = 0
  /** Time used in this turn, ms. */
  #usedMs = 0
  #turnEndAsked = false
  #ended = false

  constructor(clock: Clock, run: RunPull) {
    this.#clock = clock
    this.#run = run
  }

  take(pull: Pull, first: boolean): void {
    this.#askTurnEnd()
    if (this.#mustWait(pull) && this.#hasRoom()) {
      this.#waiting.push({ pull, first })
      this.#waitingCharacters += charactersOf(pull)
    } else this.#runNow(pull, first)
  }

  /** Evaluates all pulls at once from now on: the broker stops. */
  end(): void {
    this.#ended = true
    this.#runWaiting()
  }

  #mustWait(pull: Pull): boolean {
    return !this.#ended && (this.#waiting.length > 0 || this.#usedMs >= shareOf(pull))
  }

  #hasRoom(): boolean {
    return this.#waiting.length < WAITING_MAX && this.#waitingCharacters < WAITING_CHARACTERS_MAX
  }

  #askTurnEnd(): void {
    if (this.#turnEndAsked) return
    this.#turnEndAsked = true
    this.#clock.turnEnd(this.#turnEnded)
  }

  readonly #turnEnded = (): void => {
    this.#turnEndAsked = false
    this.#usedMs = 0
    this.#runWaiting()
    // Time used just now counts until the next turn has ended, even if no pull arrives.
    if (this.#usedMs > 0 || this.#waiting.length > 0) this.#askTurnEnd()
  }

  #runWaiting(): void {
    let done = 0
    while (done < this.#waiting.length) {
      const { pull, first } = this.#waiting[done]!
      if (this.#usedMs >= shareOf(pull) && !this.#ended) break
      done += 1
      this.#waitingCharacters -= charactersOf(pull)
      this.#runNow(pull, first)
    }
    this.#waiting.splice(0, done)
  }

  #runNow(pull: Pull, first: boolean): void {
    const beganMs = this.#clock.monotonicMs()
    this.#run(pull, first)
    this.#usedMs += this.#clock.monotonicMs() - beganMs
  }
}

function shareOf({ group }: Pull): number {
  return group === GATEWAY_GROUP ? GATEWAY_SHARE_MS : SHARE_MS
}

function charactersOf(pull: Pull): number {
  const { group, topic, subscription, expressionType } = pull
  return group.length + topic.length + expressionType.length + (subscription?.length ?? 0)
}
