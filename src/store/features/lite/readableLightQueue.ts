import type { KeyValueStore } from '../../database/keyValueStore.ts'
import type { UnitSpan } from '../../queues/consumeQueue.ts'
import type { ReadableQueue } from '../../queues/readableQueue.ts'
import type { LightQueue } from './lightQueue.ts'

interface Units {
  spanInMemory(queue: LightQueue, offset: number, into: UnitSpan): boolean
  loadSpan(
    state: KeyValueStore,
    queue: LightQueue,
    offset: number,
    into: UnitSpan
  ): Promise<boolean>
}

/** A light message queue as reads see it. */
export class ReadableLightQueue implements ReadableQueue {
  readonly queue: LightQueue
  readonly queueId = 0
  /** If the queue is recreated, it continues its offsets. */
  readonly removed = false
  readonly #table: Units
  readonly #state: KeyValueStore

  constructor(queue: LightQueue, table: Units, state: KeyValueStore) {
    this.queue = queue
    this.#table = table
    this.#state = state
  }

  get topic(): string {
    return this.queue.name
  }

  get minOffset(): number {
    return this.queue.minOffset
  }

  get maxOffset(): number {
    return this.queue.maxOffset
  }

  spanInMemory(offset: number, into: UnitSpan): boolean {
    return this.#table.spanInMemory(this.queue, offset, into)
  }

  loadSpan(offset: number, into: UnitSpan): Promise<boolean> {
    return this.#table.loadSpan(this.#state, this.queue, offset, into)
  }
}
