import type { Clock } from '../../../platform/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { Store } from '../../../store/index.ts'

/**
 * How long a new connection gets to show a lite pull, ms. Java clients time out after 3 s. The
 * consumer starts pulling when it is assigned a queue, in another thread than the one that seeks.
 */
const FIRST_PULL_MS = 1_500
/** How long the bounds of a seek wait for a fork's offsets, ms. It is also below that timeout. */
const DUE_FORK_MS = 2_000

/**
 * Recognizes the connections of Java's `DefaultLitePullConsumer` (R-F9). Its `seek` rejects an
 * offset outside GET_MIN_OFFSET and GET_MAX_OFFSET, and those requests do not name their sender.
 */
export class Seekers {
  readonly #store: Store
  readonly #clock: Clock
  /** The group of each connection's latest lite pull. */
  readonly #groups = new WeakMap<Connection, string>()
  readonly #waits = new WeakMap<Connection, { over: Promise<void>; end(): void }>()
  /** The wait for each due fork. */
  readonly #forks = new WeakMap<object, Promise<void>>()

  constructor(store: Store, clock: Clock) {
    this.#store = store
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
      const over = new Promise<void>(resolve => {
        const timer = this.#clock.after(FIRST_PULL_MS, resolve)
        end = () => {
          timer.cancel()
          resolve()
        }
      })
      this.#waits.set(connection, { over, end })
    }
    await this.#waits.get(connection)?.over
    return this.groupOf(connection)
  }

  /**
   * Resolves when this member knows how offsets continue after a fork. A new leader serves reads
   * before it has committed that, for instance while it waits for its witness. Each fork is awaited
   * only once, because older members can defer its epoch indefinitely.
   */
  async awaitDueFork(): Promise<void> {
    const { epochs } = this.#store.tables
    const { due } = epochs
    if (due === null) return
    if (!this.#forks.has(due)) {
      const over = new Promise<void>(resolve => {
        const end = (): void => {
          timer.cancel()
          removeListener()
          resolve()
        }
        const timer = this.#clock.after(DUE_FORK_MS, end)
        const removeListener = this.#store.onApplied(() => {
          if (epochs.due === null) end()
        })
      })
      this.#forks.set(due, over)
    }
    await this.#forks.get(due)
  }
}
