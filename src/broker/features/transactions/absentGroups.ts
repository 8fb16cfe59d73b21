import type { Clock, Timer } from '../../../platform/index.ts'
import { DueQueue } from '../due/index.ts'
import type { CheckTarget } from './checkProducers.ts'

/** Interval for polling whether producers have reconnected, in ms. */
const POLL_INTERVAL_MS = 500

/**
 * Transactions whose group has no producer for their topic connected to this node. They are not
 * checked and no check is counted, so a producer that connects gets the next one. Each is released
 * when a producer connects, or at its deadline.
 */
export class OfflineProducerGroups {
  readonly #clock: Pick<Clock, 'every'>
  readonly #timeMs: () => number
  readonly #hasProducer: (target: CheckTarget) => boolean
  readonly #release: (physicalOffset: number) => void
  readonly #released: () => void
  readonly #groups = new Map<string, { target: CheckTarget; waiting: DueQueue }>()
  #timer: Timer | null = null

  constructor(
    clock: Pick<Clock, 'every'>,
    callbacks: {
      /** Returns the log time, ms. */
      timeMs: () => number
      hasProducer: (target: CheckTarget) => boolean
      /** Called for each transaction that is due again. */
      release: (physicalOffset: number) => void
      /** Called after some were released. */
      released: () => void
    }
  ) {
    this.#clock = clock
    this.#timeMs = callbacks.timeMs
    this.#hasProducer = callbacks.hasProducer
    this.#release = callbacks.release
    this.#released = callbacks.released
  }

  has(target: CheckTarget): boolean {
    return this.#groups.has(keyOf(target))
  }

  /** Adds a transaction. It is released at `untilMs`, in log time, at the latest. */
  add(half: CheckTarget, physicalOffset: number, untilMs: number): void {
    const { group, realTopic, sentBy, sentFor } = half
    const target = { group, realTopic, sentBy, sentFor }
    let waiting = this.#groups.get(keyOf(target))?.waiting
    if (waiting === undefined) {
      waiting = new DueQueue()
      this.#groups.set(keyOf(target), { target, waiting })
    }
    waiting.add(untilMs, physicalOffset)
    this.#timer ??= this.#clock.every(POLL_INTERVAL_MS, () => this.#poll())
  }

  clear(): void {
    this.#groups.clear()
    this.#timer?.cancel()
    this.#timer = null
  }

  #poll(): void {
    const nowMs = this.#timeMs()
    let any = false
    for (const [key, { target, waiting }] of this.#groups) {
      const untilMs = this.#hasProducer(target) ? Number.POSITIVE_INFINITY : nowMs
      while (waiting.size > 0 && waiting.nextDueMs <= untilMs) {
        this.#release(waiting.take()!)
        any = true
      }
      if (waiting.size === 0) this.#groups.delete(key)
    }
    if (this.#groups.size === 0) {
      this.#timer?.cancel()
      this.#timer = null
    }
    if (any) this.#released()
  }
}

function keyOf({ group, realTopic, sentBy, sentFor }: CheckTarget): string {
  return JSON.stringify([realTopic, group, sentBy, sentFor])
}
