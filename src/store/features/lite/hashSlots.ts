import { NO_RECORD } from './records.ts'

const SLOTS_MIN = 2_048
/** Maximum load factor. */
const LOAD_MAX = 0.75

/**
 * A hash table from 32-bit hashes to records, which leaves the comparison of keys to its caller. A
 * slot stores the hash next to the record, so a random lookup among a million touches no other
 * record's memory, which would cost about 100 ns each.
 */
export class HashSlots {
  /** Pairs of a hash and a record + 1, which is 0 in free slots. Their number is a power of two. */
  #slots: Int32Array
  #mask: number
  #size = 0

  /** Starts with this many slots, a power of two from 4. */
  constructor(slots = SLOTS_MIN) {
    this.#slots = new Int32Array(2 * slots)
    this.#mask = slots - 1
  }

  /**
   * Returns the first slot from `slot` on whose record may have the hash, or -1. Start with the
   * hash itself, and continue with the slot after the last result.
   */
  find(hash: number, slot: number): number {
    const slots = this.#slots
    const mask = this.#mask
    for (let at = slot & mask; slots[2 * at + 1] !== 0; at = (at + 1) & mask)
      if (slots[2 * at] === (hash | 0)) return at
    return -1
  }

  recordAt(slot: number): number {
    return this.#slots[2 * slot + 1]! - 1
  }

  add(hash: number, record: number): void {
    if (this.#size >= LOAD_MAX * (this.#mask + 1)) this.#grow()
    this.#size += 1
    this.#put(hash, record + 1)
  }

  #put(hash: number, value: number): void {
    const slots = this.#slots
    let at = hash & this.#mask
    while (slots[2 * at + 1] !== 0) at = (at + 1) & this.#mask
    slots[2 * at] = hash
    slots[2 * at + 1] = value
  }

  #grow(): void {
    const old = this.#slots
    this.#slots = new Int32Array(2 * old.length)
    this.#mask = old.length - 1
    for (let at = 0; at < old.length; at += 2)
      if (old[at + 1] !== 0) this.#put(old[at]!, old[at + 1]!)
  }

  /** Removes an existing pair. A record may have several hashes. */
  remove(hash: number, record: number): void {
    const slots = this.#slots
    const mask = this.#mask
    let free = hash & mask
    while (this.recordAt(free) !== record || slots[2 * free] !== (hash | 0))
      free = (free + 1) & mask
    // Shifts back the entries that would be unreachable past a free slot.
    for (let at = (free + 1) & mask; this.recordAt(at) !== NO_RECORD; at = (at + 1) & mask) {
      const fromHome = (at - slots[2 * at]!) & mask
      if (fromHome < ((at - free) & mask)) continue
      slots[2 * free] = slots[2 * at]!
      slots[2 * free + 1] = slots[2 * at + 1]!
      free = at
    }
    slots[2 * free + 1] = 0
    this.#size -= 1
  }
}
