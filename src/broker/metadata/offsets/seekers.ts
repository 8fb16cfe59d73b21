import { type Clock, settlesWithin } from '../../../platform/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { QueueRef } from '../../../store/index.ts'

/**
 * How long a new connection gets to show what it is, ms. Java clients send their first heartbeat
 * after 1 s, and time out after 3 s. A lite pull consumer starts pulling when it is assigned a
 * queue, in another thread than the one that seeks.
 */
const FIRST_PULL_MS = 1_500

/**
 * Recognizes the connections of Java's `DefaultLitePullConsumer` (R-F9). Its `seek` rejects an
 * offset outside GET_MIN_OFFSET and GET_MAX_OFFSET, and those requests do not name their sender.
 */
export class Seekers {
  readonly #clock: Clock
  /** The group of each connection's latest lite pull. */
  readonly #groups = new WeakMap<Connection, string>()
  readonly #waits = new WeakMap<Connection, { over: Promise<unknown>; end(): void }>()
  /** The queue of each connection's last GET_MIN_OFFSET, until a GET_MAX_OFFSET follows. */
  readonly #lastMin = new WeakMap<Connection, QueueRef>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  pulled(connection: Connection, group: string): void {
    if (this.#groups.get(connection) === group) return
    this.#groups.set(connection, group)
    this.#waits.get(connection)?.end()
  }

  /** Returns the group of the connection's lite pull consumer; null if it has shown none. */
  groupOf(connection: Connection): string | null {
    return this.#groups.get(connection) ?? null
  }

  /** Like `groupOf`, but waits for a lite pull, once for each connection. */
  async awaitGroupOf(connection: Connection): Promise<string | null> {
    if (!this.#groups.has(connection) && !this.#waits.has(connection)) {
      let end = (): void => {}
      const pulled = new Promise<void>(resolve => {
        end = resolve
      })
      this.#waits.set(connection, { over: settlesWithin(this.#clock, FIRST_PULL_MS, pulled), end })
    }
    await this.#waits.get(connection)?.over
    return this.groupOf(connection)
  }

  /** Records a request for the queue's first offset, with which a seek begins. */
  beginSeek(connection: Connection, queue: QueueRef): void {
    this.#lastMin.set(connection, queue)
  }

  /** Returns whether a request for the queue's end continues a seek. */
  endSeek(connection: Connection, { topic, queueId }: QueueRef): boolean {
    const begun = this.#lastMin.get(connection)
    return begun?.topic === topic && begun.queueId === queueId && this.#lastMin.delete(connection)
  }
}
