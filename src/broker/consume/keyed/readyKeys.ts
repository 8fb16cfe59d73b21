import { BoundedMap } from '../../../platform/index.ts'
import { type Key, Worker } from './key.ts'

/** Time for which a key waits for its last worker, which may be about to ask again, ms. */
export const GRACE_MS = 20
/** A worker prefers its own keys to others that have waited up to so much longer, ms. */
const AFFINITY_MS = 1_000
/** Workers that are remembered. Keys of a forgotten one go to any other. */
const WORKERS_MAX = 4_096

/**
 * Keys that can be given out. Each waits in the list of the worker that had it last, so that it
 * tends to stay there. Any worker takes it if that one is busy or gone.
 */
export class ReadyKeys {
  size = 0
  readonly #workers = new BoundedMap<string, Worker>(WORKERS_MAX)
  /** Has the keys without a worker. */
  readonly #nobody = new Worker('')
  readonly #withKeys = new Set<Worker>()

  worker(id: string): Worker {
    const worker = this.#workers.get(id) ?? new Worker(id)
    this.#workers.set(id, worker)
    return worker
  }

  add(key: Key, nowMs: number): void {
    const owner = key.worker ?? this.#nobody
    key.readyMs = nowMs
    owner.push(key)
    this.#withKeys.add(owner)
    this.size += 1
  }

  /**
   * Removes and returns the next key for a worker; null if there is none. It takes from a worker
   * that waits too only if it `isEmpty` handed, and from others what was ready by `beforeMs`.
   */
  take(worker: Worker, isEmpty: boolean, beforeMs: number): Key | null {
    let from = worker.readyMs <= this.#nobody.readyMs ? worker : this.#nobody
    let fromMs = from.readyMs - AFFINITY_MS
    for (const other of this.#withKeys) {
      const { readyMs } = other
      if (readyMs >= fromMs || !(other.pops > 0 ? isEmpty : readyMs <= beforeMs)) continue
      from = other
      fromMs = readyMs
    }
    if (!from.hasReady) return null
    const key = from.shift()
    if (!from.hasReady) this.#withKeys.delete(from)
    key.readyMs = -1
    this.size -= 1
    return key
  }
}
