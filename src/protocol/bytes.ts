/**
 * Big-endian integers on raw bytes. Buffer's own methods check more and cost several times as much
 * on the hot path.
 */

const TWO_32 = 4_294_967_296
const TWO_48 = 2 ** 48

export function getInt16(bytes: Uint8Array, at: number): number {
  return (((bytes[at]! << 8) | bytes[at + 1]!) << 16) >> 16
}

export function getUint16(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 8) | bytes[at + 1]!
}

export function getInt32(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!
}

export function getUint32(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0
  )
}

/**
 * Reads a signed 64-bit integer as a number, exact within ±2^53. All offsets and times are in that
 * range.
 */
export function getInt64(bytes: Uint8Array, at: number): number {
  const high = (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!
  return high * TWO_32 + getUint32(bytes, at + 4)
}

/** Writes the low 16 bits. A length or a count needs `putUint16`, which does not wrap. */
export function putInt16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 8
  bytes[at + 1] = value
}

/** Writes a length or a count. Throws a RangeError unless it is an integer from 0 to 255. */
export function putUint8(bytes: Uint8Array, at: number, value: number): void {
  if ((value & 0xff) !== value) throw doesNotFit(value, 8)
  bytes[at] = value
}

/** Writes a length or a count. Throws a RangeError unless it is an integer from 0 to 65 535. */
export function putUint16(bytes: Uint8Array, at: number, value: number): void {
  if ((value & 0xffff) !== value) throw doesNotFit(value, 16)
  bytes[at] = value >> 8
  bytes[at + 1] = value
}

function doesNotFit(value: number, bits: number): RangeError {
  return new RangeError(`${value} does not fit into ${bits} bits`)
}

export function putInt32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 24
  bytes[at + 1] = value >> 16
  bytes[at + 2] = value >> 8
  bytes[at + 3] = value
}

/** Writes a number within ±2^53 as a signed 64-bit integer. */
export function putInt64(bytes: Uint8Array, at: number, value: number): void {
  const high = Math.floor(value / TWO_32)
  putInt32(bytes, at, high)
  putInt32(bytes, at + 4, value - high * TWO_32)
}

export function getUint48(bytes: Uint8Array, at: number): number {
  return getUint16(bytes, at) * TWO_32 + getUint32(bytes, at + 2)
}

/** Throws a RangeError from 2^48 on. */
export function putUint48(bytes: Uint8Array, at: number, value: number): void {
  if (value >= TWO_48) throw doesNotFit(value, 48)
  const high = Math.floor(value / TWO_32)
  putInt16(bytes, at, high)
  putInt32(bytes, at + 2, value - high * TWO_32)
}

/**
 * Caches a DataView of the latest buffer. A read by DataView costs a fifth of one by hand, but
 * creating the view costs as much as twenty, so it pays where many numbers of one buffer are read
 * or written.
 */
export class DataViewCache {
  #bytes: Uint8Array = new Uint8Array(0)
  #view = new DataView(this.#bytes.buffer)

  of(bytes: Uint8Array): DataView {
    if (bytes !== this.#bytes) {
      this.#bytes = bytes
      this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    }
    return this.#view
  }
}

/** As `getInt64`. */
export function viewInt64(view: DataView, at: number): number {
  return view.getInt32(at) * TWO_32 + view.getUint32(at + 4)
}

/** As `putInt64`. */
export function setInt64(view: DataView, at: number, value: number): void {
  const high = Math.floor(value / TWO_32)
  view.setInt32(at, high)
  view.setInt32(at + 4, value - high * TWO_32)
}

/**
 * Copies a fragment and returns its end. Fragments are short, so a loop is as cheap as a native
 * call.
 */
export function putBytes(target: Uint8Array, at: number, piece: Uint8Array): number {
  for (let i = 0; i < piece.length; i++) target[at + i] = piece[i]!
  return at + piece.length
}
