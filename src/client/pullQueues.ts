import type { Clock } from '../platform/index.ts'
import { describeQueue, type MessageQueue, queueKey } from './cluster/queue.ts'
import { asError, badArgument, ClientError } from './errors.ts'
import type { ReceivedMessage } from './message/received.ts'
import { checkOffset } from './read/offsets.ts'
import type { PullResult } from './read/pull.ts'
import { atMost, pause } from './sleeper.ts'

const RETRY_PAUSE_MS = 100

interface Assigned {
  readonly queue: MessageQueue
  /** Next offset to pull; null if unknown. */
  position: number | null
  /** Incremented by every seek, so that older answers are ignored. */
  generation: number
  suggestedBrokerId: number
  pulling: Promise<void> | null
  paused: boolean
  readonly buffered: ReceivedMessage[]
}

export interface PullQueueHooks {
  /** Returns the start position of a queue without a position. */
  startOffset(queue: MessageQueue): Promise<number>
  /** Resolves to null if the queue is no longer subscribed. */
  pull(queue: MessageQueue, offset: number, suggestedBrokerId: number): Promise<PullResult | null>
  /** Reports a failed pull that a new leader may cure. */
  failed(queue: MessageQueue, error: Error): void
}

/**
 * Queues that a pull consumer reads, with messages that were pulled and not returned yet. Queues
 * have their full names.
 */
export class PullQueues {
  readonly #clock: Clock
  readonly #hooks: PullQueueHooks
  readonly #assigned = new Map<string, Assigned>()
  /** Pending calls of `take`; a change of the queues wakes them. */
  readonly #waiting = new Set<() => void>()

  constructor(clock: Clock, hooks: PullQueueHooks) {
    this.#clock = clock
    this.#hooks = hooks
  }

  get queues(): MessageQueue[] {
    return [...this.#assigned.values()].map(assigned => assigned.queue)
  }

  has(queue: MessageQueue): boolean {
    return this.#assigned.has(queueKey(queue))
  }

  add(queue: MessageQueue): void {
    this.#assigned.set(queueKey(queue), {
      queue,
      position: null,
      generation: 0,
      suggestedBrokerId: 0,
      pulling: null,
      paused: false,
      buffered: []
    })
    this.#changed()
  }

  remove(queue: MessageQueue): void {
    this.#assigned.delete(queueKey(queue))
    this.#changed()
  }

  clear(): void {
    this.#assigned.clear()
    this.#changed()
  }

  /**
   * Returns up to `max` messages as soon as there is one, or none after `timeoutMs` or when
   * `isOpen` returns false.
   */
  async take(max: number, timeoutMs: number, isOpen: () => boolean): Promise<ReceivedMessage[]> {
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs
    for (;;) {
      const messages = this.#takeBuffered(max)
      const leftMs = deadlineMs - this.#clock.monotonicMs()
      if (messages.length > 0 || leftMs <= 0 || !isOpen()) return messages
      let wake = (): void => {}
      const changed = new Promise<void>(resolve => {
        wake = resolve
        this.#waiting.add(wake)
      })
      const reading = [...this.#assigned.values()].filter(assigned => !assigned.paused)
      const pulls = reading.map(assigned => this.#fill(assigned))
      await atMost(this.#clock, leftMs, Promise.race([changed, ...pulls])).finally(() =>
        this.#waiting.delete(wake)
      )
    }
  }

  /** Lets pending calls of `take` look at `isOpen` again. */
  wake(): void {
    this.#changed()
  }

  /** Continues at this offset. */
  seek(queue: MessageQueue, offset: number): void {
    checkOffset(offset)
    const assigned = this.#known(queue)
    assigned.position = offset
    assigned.generation++
    assigned.buffered.length = 0
    // The pending pull is for the old position: do not wait for it.
    assigned.pulling = null
    this.#changed()
  }

  /** Returns the offset of the next message; null if it is not known yet. */
  position(queue: MessageQueue): number | null {
    const assigned = this.#known(queue)
    return assigned.buffered[0]?.queueOffset ?? assigned.position
  }

  setPaused(queue: MessageQueue, paused: boolean): void {
    this.#known(queue).paused = paused
    this.#changed()
  }

  #changed(): void {
    for (const wake of this.#waiting) wake()
    this.#waiting.clear()
  }

  #takeBuffered(max: number): ReceivedMessage[] {
    const messages: ReceivedMessage[] = []
    for (const [key, assigned] of [...this.#assigned]) {
      if (assigned.paused) continue
      const taken = assigned.buffered.splice(0, max - messages.length)
      if (taken.length === 0) continue
      messages.push(...taken)
      // Moves to the end, so that a busy queue does not starve the others.
      this.#assigned.delete(key)
      this.#assigned.set(key, assigned)
      if (messages.length >= max) break
    }
    return messages
  }

  /** Pulls; one request in flight for each queue, however many calls wait for it. */
  #fill(assigned: Assigned): Promise<void> {
    if (assigned.pulling !== null) return assigned.pulling
    const pulling = this.#pullInto(assigned).finally(() => {
      if (assigned.pulling === pulling) assigned.pulling = null
    })
    assigned.pulling = pulling
    return pulling
  }

  async #pullInto(assigned: Assigned): Promise<void> {
    const { generation, queue } = assigned
    try {
      const position = assigned.position ?? (await this.#hooks.startOffset(queue))
      if (assigned.generation !== generation) return
      const result = await this.#hooks.pull(queue, position, assigned.suggestedBrokerId)
      if (result === null || assigned.generation !== generation) return
      assigned.suggestedBrokerId = result.suggestedBrokerId
      assigned.position = result.nextOffset
      assigned.buffered.push(...result.messages)
    } catch (error) {
      if (!(error instanceof ClientError) || !error.retryable) throw error
      this.#hooks.failed(queue, asError(error))
      await pause(this.#clock, RETRY_PAUSE_MS)
    }
  }

  #known(queue: MessageQueue): Assigned {
    const assigned = this.#assigned.get(queueKey(queue))
    if (assigned === undefined) throw badArgument(`${describeQueue(queue)} is not assigned`)
    return assigned
  }
}
