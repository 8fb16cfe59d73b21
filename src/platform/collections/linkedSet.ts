/** Base class of the items of a `LinkedSet`. An item is in at most one set at a time. */
export class Link {
  declare previous: Link | null
  declare next: Link | null

  constructor() {
    // With many subclasses, field initializers are several times slower than assignments.
    this.previous = null
    this.next = null
  }
}

/**
 * A set in insertion order for short-lived items, such as requests in flight. A `Set` with that
 * much turnover is rebuilt all the time, and V8 links each old table to the next. Once one of them
 * is in the old generation, it keeps the items of all later ones alive until a full collection.
 */
export class LinkedSet<Item extends Link> {
  size = 0
  readonly #head = new Link()

  constructor() {
    this.#head.previous = this.#head
    this.#head.next = this.#head
  }

  /** Valid only for items that are in no other set. */
  has(item: Item): boolean {
    return item.next !== null
  }

  add(item: Item): void {
    if (this.has(item)) return
    const last = this.#head.previous!
    item.previous = last
    item.next = this.#head
    last.next = item
    this.#head.previous = item
    this.size++
  }

  /** Returns false if the item was not in the set. */
  delete(item: Item): boolean {
    const { previous, next } = item
    if (previous === null || next === null) return false
    previous.next = next
    next.previous = previous
    item.previous = null
    item.next = null
    this.size--
    return true
  }

  clear(): void {
    for (const item of this) this.delete(item)
  }

  /** Skips items that are deleted or added meanwhile. */
  *[Symbol.iterator](): Iterator<Item> {
    const items: Item[] = []
    for (let link = this.#head.next!; link !== this.#head; link = link.next!)
      items.push(link as Item)
    for (const item of items) if (this.has(item)) yield item
  }
}
