import type { Clock } from '../../../platform/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { Store } from '../../../store/index.ts'

type Sender = Pick<Connection, 'id' | 'mute'>

/** Size from which a send counts as large. */
export const LARGE_BYTES_MIN = 128 * 1024
/** Uncommitted bytes that keep the disks and links of a LAN busy. */
const WINDOW_BYTES = 2 * 1024 * 1024
/** Rate that a connection keeps however slow commits are: 50 MiB a second. */
const BYTES_PER_MS_MIN = 52_429
/** Time for which a small send counts as a sign of other producers, ms. */
const SHARED_MS = 1_000

/**
 * Makes large sends queue in their sockets instead of the log, where the small sends of other
 * connections would wait behind them. Without such sends, nothing is delayed.
 */
export class LargeSends {
  readonly #clock: Clock
  readonly #store: Pick<Store, 'pendingBytes'>
  /** Connection of the last small send since the last large one. */
  #smallSenderId: number | null = null
  #sharedUntilMs = 0

  constructor(clock: Clock, store: Pick<Store, 'pendingBytes'>) {
    this.#clock = clock
    this.#store = store
  }

  /** Records a send that is about to be appended, and mutes its connection if necessary. */
  arrived(connection: Sender, bytes: number): void {
    if (bytes < LARGE_BYTES_MIN) {
      this.#smallSenderId = connection.id
      return
    }
    const nowMs = this.#clock.monotonicMs()
    if ((this.#smallSenderId ?? connection.id) !== connection.id)
      this.#sharedUntilMs = nowMs + SHARED_MS
    this.#smallSenderId = null
    if (nowMs < this.#sharedUntilMs && this.#store.pendingBytes + bytes > WINDOW_BYTES)
      connection.mute(bytes / BYTES_PER_MS_MIN, this.#hasCapacity)
  }

  readonly #hasCapacity = (): boolean => this.#store.pendingBytes <= WINDOW_BYTES
}
