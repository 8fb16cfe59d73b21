/**
 * Returns the content of a file from `from` to `to`: no byte is zero, and each encodes its
 * position.
 */
export function appended(from: number, to: number): Buffer {
  const bytes = Buffer.allocUnsafe(to - from)
  for (let i = 0; i < bytes.length; i++) bytes[i] = 1 + ((from + i) % 251)
  return bytes
}
