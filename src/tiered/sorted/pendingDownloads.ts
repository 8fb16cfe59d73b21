/** Lets cache misses wait for the read-ahead in flight, which may save them a page of rows. */
import { type Clock, settlesWithin } from '../../platform/index.ts'

/** Nobody waits for an older download, ms. It may hang, and belong to another queue. */
const WAIT_MS = 1000

interface PendingWindow {
  /** Ids of the downloads, ascending. */
  readonly ids: Set<number>
  readonly waiters: Set<{ readonly lastId: number; isDone(): boolean; resolve(): void }>
}

export class PendingDownloads {
  readonly #clock: Clock
  /** By the position of the window. */
  readonly #windows = new Map<number, PendingWindow>()
  #lastId = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Adds a download. If it fails, the read that needs its blocks tries again and reports that. */
  add(first: number, download: Promise<void>): void {
    const window: PendingWindow = this.#windows.get(first) ?? { ids: new Set(), waiters: new Set() }
    this.#windows.set(first, window)
    const { ids, waiters } = window
    const id = ++this.#lastId
    ids.add(id)
    void settlesWithin(this.#clock, WAIT_MS, download).then(() => {
      ids.delete(id)
      if (ids.size === 0) this.#windows.delete(first)
      const [oldest = Number.POSITIVE_INFINITY] = ids
      for (const waiter of waiters) {
        if (oldest <= waiter.lastId && !waiter.isDone()) continue
        waiters.delete(waiter)
        waiter.resolve()
      }
    })
  }

  /** Resolves when the window's current downloads have ended, or one has made `isDone` true. */
  wait(first: number, isDone: () => boolean): Promise<void> {
    return new Promise<void>(resolve => {
      const window = this.#windows.get(first)
      if (window === undefined || isDone()) resolve()
      else window.waiters.add({ lastId: this.#lastId, isDone, resolve })
    })
  }
}
