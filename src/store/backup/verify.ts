/** Reads back the files of a backup target or a bucket. A confirmed write proves nothing (R-H1). */
import type { BackupTarget } from './backupTarget.ts'

/** Size of one read. A multiple of tiered storage's block size. */
const READ_BYTES = 4 * 1024 * 1024

/** Returns whether a read failed because the file or object does not exist. */
export function isMissing(error: unknown): boolean {
  const { status, code } = (error ?? {}) as { status?: unknown; code?: unknown }
  return status === 404 || code === 'ENOENT'
}

/** Resolves to null if the file is missing. */
export function readIfExists(
  target: Pick<BackupTarget, 'read'>,
  name: string
): Promise<Buffer | null> {
  return target.read(name).catch((error: unknown) => {
    if (isMissing(error)) return null
    throw error
  })
}

/**
 * Resolves to a description of the file's damage, or to null. `isValid` receives its bytes in
 * consecutive chunks; without it, only the last byte is read. Rejects if the target fails.
 */
export async function damageOf(
  target: Pick<BackupTarget, 'readInto'>,
  name: string,
  size: number,
  isValid?: (chunk: Buffer, at: number) => boolean
): Promise<string | null> {
  const from = isValid === undefined ? size - 1 : 0
  const buffer = Buffer.allocUnsafeSlow(Math.min(size - from, READ_BYTES) + 1)
  try {
    for (let at = from; at < size; at += READ_BYTES) {
      const length = Math.min(size - at, READ_BYTES)
      // The extra byte reveals a file that is too long.
      const requested = buffer.subarray(0, at + length === size ? length + 1 : length)
      if ((await target.readInto(name, at, [requested])) !== length)
        return `${name} has another size`
      if (isValid?.(buffer.subarray(0, length), at) === false) return `${name} has other bytes`
    }
    return null
  } catch (error) {
    if (isMissing(error)) return `${name} is missing`
    if ((error as { code?: unknown }).code === 'InvalidObjectState')
      return `${name} is in an archive class`
    throw error
  }
}

/** As `damageOf`, for a file that must hold exactly these bytes. */
export function differenceFrom(
  target: Pick<BackupTarget, 'readInto'>,
  name: string,
  bytes: Buffer
): Promise<string | null> {
  return damageOf(target, name, bytes.length, (chunk, at) =>
    chunk.equals(bytes.subarray(at, at + chunk.length))
  )
}

/** Writes a file and reads it back. Rejects if it differs. */
export async function writeVerified(
  target: Pick<BackupTarget, 'write' | 'readInto'>,
  name: string,
  bytes: Buffer
): Promise<void> {
  await target.write(name, bytes)
  const damage = await differenceFrom(target, name, bytes)
  if (damage !== null) throw new Error(`the store confirmed a write, but ${damage}`)
}
