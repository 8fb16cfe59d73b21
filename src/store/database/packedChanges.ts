import type { KeyValueChange } from './keyValueStore.ts'

const BLOCK_BITS = 16
const BLOCK_MASK = (1 << BLOCK_BITS) - 1
/** Blocks begin small and double: thousands of short lists may exist at once. */
const FIRST_BLOCK_BITS = 9
const HEADER_BYTES = 2
const DELETED = 255
/** Comparisons of a sort per event loop tick, about a millisecond. */
const COMPARISONS_PER_TICK = 16_384

/**
 * A list of small changes, outside V8's heap. As objects they take ten times the memory, and stay
 * until a full collection. Keys and values have at most 254 bytes.
 *
 *   u8 length of the key · u8 length of the value, 255 for null · key · value
 */
export class PackedChanges implements Iterable<KeyValueChange> {
  readonly #blocks: Buffer[] = []
  #end = 0
  /** For each change: the number of its block, and its offset there in the lower bits. */
  #starts: number[] = []

  /** Copies the change. */
  push(key: Uint8Array, value: Uint8Array | null): void {
    const valueBytes = value?.length ?? 0
    if (Math.max(key.length, valueBytes) >= DELETED) throw new RangeError('the change is too long')
    const bytes = HEADER_BYTES + key.length + valueBytes
    let block = this.#blocks.at(-1)
    if (block === undefined || this.#end + bytes > block.length) {
      const bits = Math.min(FIRST_BLOCK_BITS + this.#blocks.length, BLOCK_BITS)
      block = Buffer.allocUnsafe(1 << bits)
      this.#blocks.push(block)
      this.#end = 0
    }
    const at = this.#end
    block[at] = key.length
    block[at + 1] = value === null ? DELETED : valueBytes
    block.set(key, at + HEADER_BYTES)
    if (value !== null) block.set(value, at + HEADER_BYTES + key.length)
    this.#starts.push(((this.#blocks.length - 1) << BLOCK_BITS) | at)
    this.#end += bytes
  }

  *[Symbol.iterator](): Generator<KeyValueChange> {
    for (const start of this.#starts) {
      const block = this.#blocks[start >> BLOCK_BITS]!
      const at = start & BLOCK_MASK
      const keyEnd = at + HEADER_BYTES + block[at]!
      const valueBytes = block[at + 1]!
      yield {
        key: block.subarray(at + HEADER_BYTES, keyEnd),
        value: valueBytes === DELETED ? null : block.subarray(keyEnd, keyEnd + valueBytes)
      }
    }
  }

  /** Sorts by key, keeping the order of each key's changes. Awaits `yieldTick` periodically. */
  async sort(yieldTick: () => Promise<void>): Promise<void> {
    let from = this.#starts
    let to = from.slice()
    let compared = 0
    for (let width = 1; width < from.length; width *= 2) {
      for (let at = 0; at < from.length; ) {
        const middle = Math.min(at + width, from.length)
        const end = Math.min(middle + width, from.length)
        for (let left = at, right = middle; at < end; at++) {
          const isLeft =
            right === end || (left < middle && this.#compare(from[left]!, from[right]!) <= 0)
          to[at] = from[isLeft ? left++ : right++]!
          if (++compared % COMPARISONS_PER_TICK === 0) await yieldTick()
        }
      }
      this.#starts = to
      to = from
      from = this.#starts
    }
  }

  #compare(one: number, other: number): number {
    const a = this.#blocks[one >> BLOCK_BITS]!
    const b = this.#blocks[other >> BLOCK_BITS]!
    const aAt = one & BLOCK_MASK
    const bAt = other & BLOCK_MASK
    const end = HEADER_BYTES + Math.min(a[aAt]!, b[bAt]!)
    for (let i = HEADER_BYTES; i < end; i++)
      if (a[aAt + i] !== b[bAt + i]) return a[aAt + i]! - b[bAt + i]!
    return a[aAt]! - b[bAt]!
  }
}
