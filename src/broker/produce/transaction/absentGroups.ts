import type { Clock, Timer } from '../../../platform/index.ts'
import { DueQueue } from '../../core/due/index.ts'
import type { Asked } from './checkProducers.ts'

/** Interval for polling whether producers have reconnected, in ms. */
const POLL_INTERVAL_MS = 500

/**
 * Transactions whose group has no producer for their topic connected to this node. They are not
 * checked and no check is counted, so a producer that connects gets the next one. Each is released
 * when a producer connects, or at its deadline.
 */
export class AbsentGroups {
  readonly #clock: Pick<Clock, 'every'>
  readonly #timeMs: () => number
  readonly #isThere: (asked: Asked) => boolean
  readonly #release: (physicalOffset: number) => void
  readonly #released: () => void
  readonly #groups = new Map<string, { asked: Asked; waiting: DueQueue }>()
  #timer: Timer | null = null

  constructor(
    clock: Pick<Clock, 'every'>,
    callbacks: {
      /** Returns the log's time, ms. */
      timeMs: () => number
      isThere: (asked: Asked) => boolean
      /** Called for each transaction that is due again. */
      release: (physicalOffset: number) => void
      /** Called after some were released. */
      released: () => void
    }
  ) {
    this.#clock = clock
    this.#timeMs = callbacks.timeMs
    this.#isThere = callbacks.isThere
    this.#release = callbacks.release
    this.#released = callbacks.released
  }

  has(asked: Asked): boolean {
    return this.#groups.has(keyOf(asked))
  }

  /** Adds a transaction. It is released at `untilMs`, a time of the log, at the latest. */
  add({ group, realTopic }: Asked, physicalOffset: number, untilMs: number): void {
    const asked = { group, realTopic }
    let waiting = this.#groups.get(keyOf(asked))?.waiting
    if (waiting === undefined) {
      waiting = new DueQueue()
      this.#groups.set(keyOf(asked), { asked, waiting })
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
    for (const [key, { asked, waiting }] of this.#groups) {
      const untilMs = this.#isThere(asked) ? Number.POSITIVE_INFINITY : nowMs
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

function keyOf({ group, realTopic }: Asked): string {
  return `${realTopic} ${group}`
}
