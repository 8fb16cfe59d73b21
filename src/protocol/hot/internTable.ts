/** Longer names are decoded each time. */
const NAME_BYTES_MAX = 255

/**
 * Caches the strings of names that repeatedly arrive as bytes, so that a topic costs no allocation
 * per message. It is direct-mapped: each slot holds the latest name with its hash. It holds at most
 * `slots` names of 255 bytes. Names with other characters than ASCII are decoded each time.
 */
export class InternTable {
  readonly #mask: number
  readonly #texts: string[]

  /** `slots`: a power of two. */
  constructor(slots: number) {
    this.#mask = slots - 1
    this.#texts = new Array(slots).fill('')
  }

  text(bytes: Uint8Array, at: number, length: number): string {
    if (length > NAME_BYTES_MAX) return decode(bytes, at, length)
    // Hashes sixteen bytes of a long name. Names that differ elsewhere only share a slot: slower,
    // not wrong.
    const step = length <= 16 ? 1 : length >> 4
    let hash = length
    for (let i = length - 1; i >= 0; i -= step) hash = (Math.imul(hash, 31) + bytes[at + i]!) | 0
    const slot = (hash ^ (hash >>> 15)) & this.#mask
    const known = this.#texts[slot]!
    if (known.length === length) {
      let same = 0
      while (same < length && known.charCodeAt(same) === bytes[at + same]) same++
      if (same === length) return known
    }
    const text = decode(bytes, at, length)
    // The character codes of other strings could equal the bytes of a different name.
    if (text.length === length) this.#texts[slot] = text
    return text
  }
}

function decode({ buffer, byteOffset }: Uint8Array, at: number, length: number): string {
  return Buffer.from(buffer, byteOffset + at, length).toString()
}
