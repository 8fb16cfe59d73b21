import { BoundedMap, type Clock } from '../platform/index.ts'

/** Maximum number of cached results. The oldest are evicted first. */
const ENTRIES_MAX = 10_000

/**
 * Caches results for `lifeMs`, which may depend on the time that the request took. Concurrent
 * callers share one request. Failures are not cached.
 */
export class TtlCache<T> {
  readonly #clock: Clock
  readonly #ttlMs: (tookMs: number) => number
  readonly #load: (key: string) => Promise<T>
  readonly #entries = new BoundedMap<string, { readonly found: Promise<T>; endMs: number }>(
    ENTRIES_MAX
  )

  constructor(
    clock: Clock,
    lifeMs: number | ((tookMs: number) => number),
    find: (key: string) => Promise<T>
  ) {
    this.#clock = clock
    this.#ttlMs = typeof lifeMs === 'number' ? () => lifeMs : lifeMs
    this.#load = find
  }

  get(key: string): Promise<T> {
    const nowMs = this.#clock.monotonicMs()
    const known = this.#entries.get(key)
    if (known !== undefined && nowMs < known.endMs) return known.found
    const found = this.#load(key)
    const entry = { found, endMs: Number.POSITIVE_INFINITY }
    this.#entries.set(key, entry)
    found.then(
      () => {
        entry.endMs = nowMs + this.#ttlMs(this.#clock.monotonicMs() - nowMs)
      },
      () => {
        if (this.#entries.get(key) === entry) this.#entries.delete(key)
      }
    )
    return found
  }

  evict(key: string): void {
    this.#entries.delete(key)
  }

  clear(): void {
    this.#entries.clear()
  }
}
