import { putBytes, putInt32 } from '../bytes.ts'
import { decimalBytes, writeDecimal } from './decimal.ts'

/**
 * Constant fragments of response frames, encoded once, so that writing a response takes only a few
 * copies and some digits.
 */

/** Encodes an entry of a binary header whose value never changes. */
export function binaryEntry(key: string, value: string): Buffer {
  const head = binaryKey(key)
  const bytes = Buffer.from(value)
  putInt32(head, head.length - 4, bytes.length)
  return Buffer.concat([head, bytes])
}

/** Encodes a key and the length word of a value that is written later. */
export function binaryKey(key: string): Buffer {
  const bytes = Buffer.from(key)
  const head = Buffer.alloc(2 + bytes.length + 4)
  head.writeInt16BE(bytes.length)
  bytes.copy(head, 2)
  return head
}

/** Writes a binary header entry with a decimal value after a `binaryKey`, and returns its end. */
export function numberEntry(
  target: Uint8Array,
  from: number,
  key: Uint8Array,
  value: number
): number {
  const at = putBytes(target, from, key)
  putInt32(target, at - 4, decimalBytes(value))
  return writeDecimal(target, at, value)
}
