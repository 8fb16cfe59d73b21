/**
 * A map that evicts the entry which was set longest ago when it exceeds its capacity. Setting a key
 * again makes it the newest; reading does not, so a lookup costs what it costs in a `Map`.
 */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  /** Maximum number of entries, at least 1. A lower value takes effect at the next `set`. */
  capacity: number

  constructor(capacity: number) {
    super()
    this.capacity = capacity
  }

  override set(key: Key, value: Value): this {
    this.delete(key)
    super.set(key, value)
    while (this.size > this.capacity) this.delete(this.keys().next().value!)
    return this
  }

  /** Evicts entries, oldest first, up to the first one that has not expired. */
  evictWhile(isExpired: (value: Value) => boolean): void {
    for (const [key, value] of this) {
      if (!isExpired(value)) return
      this.delete(key)
    }
  }
}
