import type { LightQueue } from './lightQueue.ts'

/** Subscribes a client to light message queues for its group, and ends subscriptions. */
export interface LightSubscribe {
  readonly group: string
  readonly clientId: string
  readonly add: readonly string[]
  readonly remove: readonly string[]
  /** Whether the added queues are revoked from the group's other clients. */
  readonly exclusive: boolean
  /** Offsets to set for the group in its queues. */
  readonly offsets: readonly (readonly [name: string, offset: number])[]
}

/** Removes a queue. */
export interface LightDrop {
  readonly name: string
  /** Drop the queue only if it has this end and no clients; null drops it unconditionally. */
  readonly maxOffset: number | null
}

/** A client that lost a light message queue to another client of its group. */
export interface TakenOver {
  readonly clientId: string
  readonly group: string
  readonly name: string
}

/** A light message queue that received a message. */
export class LightArrival {
  readonly queue: LightQueue
  readonly arrivedFrom: number
  readonly #tags: number

  constructor(queue: LightQueue, tags: number) {
    this.queue = queue
    this.arrivedFrom = queue.maxOffset - 1
    this.#tags = tags
  }

  get topic(): string {
    return this.queue.name
  }

  get queueId(): number {
    return 0
  }

  get maxOffset(): number {
    return this.arrivedFrom + 1
  }

  arrivedMatches(tagHashes: ReadonlySet<number>): boolean {
    return tagHashes.has(this.#tags)
  }
}
