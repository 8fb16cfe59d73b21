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
  /** Number of insertions and deletions since `#keys` was dropped. */
  #changes = 0

  constructor(capacity: number) {
    super()
    this.capacity = capacity
  }

  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    this.#changed()
    while (this.size > this.capacity) this.delete(this.#oldestKey())
    return this
  }

  override delete(key: Key): boolean {
    if (!super.delete(key)) return false
    if (this.#oldest !== null && !this.has(this.#oldest.value)) this.#oldest = null
    this.#changed()
    return true
  }

  override clear(): void {
    super.clear()
    this.#dropIterator()
  }

  /** Evicts entries, oldest first, up to the first one that has not expired. */
  evictWhile(isExpired: (value: Value) => boolean): void {
    while (this.size > 0) {
      const key = this.#oldestKey()
      if (!isExpired(this.get(key)!)) return
      this.delete(key)
    }
  }

  /** Requires an entry. */
  #oldestKey(): Key {
    this.#keys ??= this.keys()
    this.#oldest ??= this.#keys.next()
    return this.#oldest.value
  }

  #changed(): void {
    // An iterator that does not advance retains every table that rehashing has replaced.
    if (++this.#changes > this.size) this.#dropIterator()
  }

  #dropIterator(): void {
    this.#keys = null
    this.#oldest = null
    this.#changes = 0
  }
}
