import { WireError } from './frame.ts'

const VARINT = 0
const FIXED64 = 1
const LENGTH = 2
const FIXED32 = 5
/** 64 bits with 7 in each byte. */
const VARINT_BYTES_MAX = 10
/** Strings up to this length have a length of one byte. */
const SHORT_CHARS_MAX = 127
/** Maximum length of ids, addresses and texts. */
export const STRING_CHARS_MAX = 4096

/**
 * Writes protobuf fields one after another. Zero values are omitted, because they are protobuf's
 * defaults.
 */
export class FieldWriter {
  readonly #bytes: Buffer
  #at = 0

  /** `bytes` must be large enough for all fields; 11 for each number below 2^53 suffice. */
  constructor(bytes: number) {
    this.#bytes = Buffer.allocUnsafe(bytes)
  }

  /** Throws RangeError for a number below 0 or beyond 2^53, which would be read as another one. */
  uint(field: number, value: number): void {
    if (value === 0) return
    if (value < 0 || value > Number.MAX_SAFE_INTEGER)
      throw new RangeError(`field ${field} is ${value}`)
    this.#varint((field << 3) | VARINT)
    this.#varint(value)
  }

  bool(field: number, value: boolean): void {
    this.uint(field, value ? 1 : 0)
  }

  string(field: number, value: string): void {
    if (value === '') return
    this.#varint((field << 3) | LENGTH)
    if (this.#shortAscii(value)) return
    const bytes = Buffer.byteLength(value)
    this.#varint(bytes)
    this.#bytes.write(value, this.#at)
    this.#at += bytes
  }

  /**
   * Writes a short ASCII string, as most ids are: calling the runtime would cost more than the few
   * characters. Returns false for any other string.
   */
  #shortAscii(value: string): boolean {
    const { length } = value
    if (length > SHORT_CHARS_MAX) return false
    const start = this.#at + 1
    for (let i = 0; i < length; i++) {
      const unit = value.charCodeAt(i)
      if (unit > 0x7f) return false
      this.#bytes[start + i] = unit
    }
    this.#bytes[this.#at] = length
    this.#at = start + length
    return true
  }

  /** Throws RangeError if the fields did not fit. */
  finish(): Buffer {
    if (this.#at > this.#bytes.length)
      throw new RangeError(`fields of ${this.#at} bytes, limit ${this.#bytes.length}`)
    return this.#bytes.subarray(0, this.#at)
  }

  #varint(value: number): void {
    const bytes = this.#bytes
    let rest = value
    let at = this.#at
    // `&` and `>>>` work on 32 bits only.
    while (rest > 0xffff_ffff) {
      bytes[at++] = (rest % 0x80) | 0x80
      rest = Math.floor(rest / 0x80)
    }
    while (rest >= 0x80) {
      bytes[at++] = (rest & 0x7f) | 0x80
      rest >>>= 7
    }
    bytes[at++] = rest
    this.#at = at
  }
}

/**
 * Reads protobuf fields one after another. Each method throws WireError if the bytes are invalid.
 */
export class FieldReader {
  readonly #bytes: Buffer
  #at = 0
  #type = VARINT

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  /**
   * Returns the number of the next field, whose value must then be read or skipped; 0 at the end.
   */
  next(): number {
    if (this.#at >= this.#bytes.length) return 0
    const tag = this.#varint()
    this.#type = tag % 8
    const field = Math.floor(tag / 8)
    if (field === 0) throw new WireError('a field has the number 0')
    return field
  }

  uint(): number {
    this.#expect(VARINT)
    const value = this.#varint()
    if (value > Number.MAX_SAFE_INTEGER) throw new WireError('a number is beyond 2^53')
    return value
  }

  bool(): boolean {
    this.#expect(VARINT)
    return this.#varint() !== 0
  }

  string(): string {
    this.#expect(LENGTH)
    const start = this.#skipLengthDelimited()
    const value = this.#bytes.toString('utf8', start, this.#at)
    if (value.length > STRING_CHARS_MAX) throw new WireError('a string is too long')
    return value
  }

  /** Skips a field of a later version. */
  skip(): void {
    if (this.#type === VARINT) this.#varint()
    else if (this.#type === FIXED64) this.#advance(8)
    else if (this.#type === LENGTH) this.#skipLengthDelimited()
    else if (this.#type === FIXED32) this.#advance(4)
    else throw new WireError(`a field has the type ${this.#type}`)
  }

  /** Skips a value with a length. Returns its start. */
  #skipLengthDelimited(): number {
    const length = this.#varint()
    const start = this.#at
    this.#advance(length)
    return start
  }

  #advance(bytes: number): void {
    this.#at += bytes
    if (this.#at > this.#bytes.length) throw new WireError('the header ends in a field')
  }

  #expect(type: number): void {
    if (this.#type !== type) throw new WireError(`a field has the type ${this.#type}, not ${type}`)
  }

  #varint(): number {
    const bytes = this.#bytes
    let value = 0
    let factor = 1
    for (let count = 0; count < VARINT_BYTES_MAX; count++) {
      if (this.#at >= bytes.length) throw new WireError('the header ends in a number')
      const byte = bytes[this.#at++]!
      if (byte < 0x80) return value + byte * factor
      value += (byte - 0x80) * factor
      factor *= 0x80
    }
    throw new WireError('a number has no end')
  }
}
