/**
 * A map that evicts the entry which was set longest ago when it exceeds its capacity. Setting a key
 * again makes it the newest; reading does not, so a lookup costs what it costs in a `Map`.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  /** Maximum number of entries, at least 1. A lower value takes effect at the next `set`. */
  capacity: number
  /**
   * Continues after the oldest key. A new iterator would first skip the slots of all evicted
   * entries, which V8 keeps until it rehashes the map.
   */
  #keys: Iterator<Key> | null = null
  /** The last result of `#keys`; null if that key was deleted since. */
  #oldest: IteratorResult<Key> | null = null
  /** Number of `set` calls since `#keys` was dropped. */
  #sets = 0

  constructor(capacity: number) {
    super()
    this.capacity = capacity
  }

  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    // An iterator that does not advance retains every table that rehashing has replaced.
    if (++this.#sets > this.size) this.#dropIterator()
    while (this.size > this.capacity) this.delete(this.#oldestKey())
    return this
  }

  override delete(key: Key): boolean {
    const isDeleted = super.delete(key)
    if (isDeleted && this.#oldest !== null && !this.has(this.#oldest.value)) this.#oldest = null
    return isDeleted
  }

  override clear(): void {
    super.clear()
    this.#dropIterator()
  }

  /** Evicts entries, oldest first, up to the first one that has not expired. */
  evictWhile(isExpired: (value: Value) => boolean): void {
    while (this.size > 0 && isExpired(this.get(this.#oldestKey())!)) this.delete(this.#oldestKey())
  }

  /** Requires an entry. */
  #oldestKey(): Key {
    this.#keys ??= this.keys()
    this.#oldest ??= this.#keys.next()
    return this.#oldest.value
  }

  #dropIterator(): void {
    this.#keys = null
    this.#oldest = null
    this.#sets = 0
  }
}
