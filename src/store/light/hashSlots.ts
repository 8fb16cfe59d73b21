import { NO_RECORD } from './records.ts'

const SLOTS_MIN = 2_048
/** Share of the slots that may be taken. */
const LOAD_MAX = 0.75

/**
 * Hash table from 32-bit hashes to records, which leaves the comparison of keys to its caller. A
 * slot has the hash beside the record: a look-up of a random one among a million touches no memory
 * of other records, at some 100 ns each.
 */
export class HashSlots {
  /** Pairs of a hash and a record + 1, which is 0 in free slots. Their number is a power of two. */
  #slots = new Int32Array(2 * SLOTS_MIN)
  #mask = SLOTS_MIN - 1
  #taken = 0

  /**
   * Returns the first slot from `slot` on whose record may have the hash, or -1. Begin with the
   * hash itself, and continue one behind the last slot.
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
    if (this.#taken >= LOAD_MAX * (this.#mask + 1)) this.#grow()
    this.#taken += 1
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

  /** Removes a record that is there. */
  remove(hash: number, record: number): void {
    const slots = this.#slots
    const mask = this.#mask
    let free = hash & mask
    while (this.recordAt(free) !== record) free = (free + 1) & mask
    // Moves back what would not be found behind a free slot.
    for (let at = (free + 1) & mask; this.recordAt(at) !== NO_RECORD; at = (at + 1) & mask) {
      const fromHome = (at - slots[2 * at]!) & mask
      if (fromHome < ((at - free) & mask)) continue
      slots[2 * free] = slots[2 * at]!
      slots[2 * free + 1] = slots[2 * at + 1]!
      free = at
    }
    slots[2 * free + 1] = 0
    this.#taken -= 1
  }
}
