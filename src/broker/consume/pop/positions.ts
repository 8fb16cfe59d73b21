import { type Clock, KeyedMutex, pause } from '../../../platform/index.ts'
import { NotLeaderError } from '../../../raft/index.ts'
import { type Command, type PopQueueRef, type Store, StoreError } from '../../../store/index.ts'

/** Retry interval for resolving an entry whose outcome is unknown, in ms. */
const RESOLVE_RETRY_MS = 100

interface Position {
  next: number
  /** Number of pending commands that move the group's offset. */
  pending: number
}

/**
 * The offsets at which groups continue to read while the commands that move them are pending, so
 * that the next pop need not wait for the commit. All other offsets are in the log's tables. Valid
 * for one leader term.
 */
export class PopPositions {
  readonly #store: Store
  readonly #clock: Clock
  readonly #positions = new Map<string, Position>()
  /** Queues that are being read from the disk: one pop at a time. */
  readonly #reading = new KeyedMutex()
  #ended: boolean = false

  constructor(store: Store, clock: Clock) {
    this.#store = store
    this.#clock = clock
  }

  /** Ends the term: pending commands are no longer tracked. */
  end(): void {
    this.#ended = true
    this.#positions.clear()
  }

  get ended(): boolean {
    return this.#ended
  }

  /** Returns the offset at which the group continues; -1 if it has none. */
  next(queue: PopQueueRef): number {
    return this.#positions.get(nameOf(queue))?.next ?? this.committed(queue)
  }

  committed({ group, topic, queueId }: PopQueueRef): number {
    return this.#store.tables.consumerOffset(group, topic, queueId)
  }

  /** Returns whether a pending command determines the next offset. */
  isPending(queue: PopQueueRef): boolean {
    return this.#positions.has(nameOf(queue))
  }

  /** Runs `read` while no other pop of the group reads the queue. */
  exclusively(queue: PopQueueRef, read: () => Promise<void>): Promise<void> {
    return this.#reading.run(nameOf(queue), read)
  }

  /**
   * Proposes a command that moves the group's offset to `next`. Resolves to whether it applied as
   * proposed. Rejects like `Store.execute`; until its outcome is known, pops continue from `next`.
   */
  async move(queue: PopQueueRef, next: number, command: Command): Promise<boolean> {
    const name = nameOf(queue)
    const position = this.#positions.get(name) ?? { next, pending: 0 }
    position.next = next
    position.pending += 1
    this.#positions.set(name, position)
    try {
      const { changed } = await this.#store.execute(command)
      this.#completed(name, position)
      return changed
    } catch (error) {
      if (error instanceof StoreError && error.reason === 'timeout')
        void this.#resolveUnknown(name, position)
      else this.#completed(name, position)
      throw error
    }
  }

  #completed(name: string, position: Position): void {
    position.pending -= 1
    if (position.pending === 0 && this.#positions.get(name) === position)
      this.#positions.delete(name)
  }

  /**
   * Waits until the outcome of a command that timed out is known, by committing a later command.
   */
  async #resolveUnknown(name: string, position: Position): Promise<void> {
    while (!this.#ended) {
      try {
        await this.#store.execute({ type: 'popAcks', acks: [] })
        break
      } catch (error) {
        if (error instanceof NotLeaderError) break
        if (error instanceof StoreError && error.reason === 'stopped') break
      }
      await pause(this.#clock, RESOLVE_RETRY_MS)
    }
    this.#completed(name, position)
  }
}

function nameOf({ topic, group, queueId }: PopQueueRef): string {
  return `${topic}@${group}@${queueId}`
}
