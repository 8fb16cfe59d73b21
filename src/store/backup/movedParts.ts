/** Copies a member's files of moved messages to a backup target, and finds them there. */
import { crc32 } from 'node:zlib'
import type { CopiedFile } from '../../raft/index.ts'
import { movedFileName } from '../moved/movedFile.ts'
import {
  MOVED_FOLDER,
  movedPart,
  numbersIn,
  PART_BYTES,
  type StoredFile,
  type StoredPart
} from './backupFiles.ts'
import type { BackupTarget } from './backupTarget.ts'

export interface MovedCopier {
  /** Returns at least one byte of the member's file from `offset` on. */
  read(offset: number, length: number): Promise<Buffer>
  /** Stores the file's bytes from `first` on, and resolves to their verified part. */
  store(bytes: Buffer, first: number, crc: number): Promise<StoredPart>
  /** Makes the member verify its file, so that it is repaired. */
  reportDamage(): Promise<unknown>
}

/** Rejects if the bytes do not match the file's checksum. It has one part in memory at a time. */
export async function copyMovedFile(file: CopiedFile, copier: MovedCopier): Promise<StoredFile> {
  const parts: StoredPart[] = []
  let fileCrc = 0
  for (let first = 0; first < file.bytes; first += PART_BYTES) {
    const bytes = Buffer.allocUnsafeSlow(Math.min(PART_BYTES, file.bytes - first))
    let crc = 0
    for (let at = 0; at < bytes.length; ) {
      const chunk = await copier.read(first + at, bytes.length - at)
      if (chunk.length === 0)
        throw new Error(`the broker's file ${file.name} ends at byte ${first + at}`)
      // By chunk, because the checksums of a whole part would stall a broker's event loop.
      crc = crc32(chunk, crc)
      fileCrc = crc32(chunk, fileCrc)
      at += chunk.copy(bytes, at)
    }
    parts.push(await copier.store(bytes, first, crc))
  }
  // The file ends with the checksum of all bytes before it.
  const ending = Buffer.alloc(4)
  ending.writeUInt32BE(file.crc)
  if (fileCrc === crc32(ending, file.crc)) return { ...file, parts }
  await copier.reportDamage().catch(() => {})
  throw new Error(
    `the broker's file of moved messages ${file.name} is damaged: copy from another member, or try again after its repair`
  )
}

/** Returns the part that a name in `MOVED_FOLDER` denotes, with its file; null if there is none. */
function parseMovedPart(numbers: readonly number[]): { file: CopiedFile; part: StoredPart } | null {
  if (numbers.length < 5) return null
  const [first = 0, end = 0, bytes = 0, crc = 0, offset = 0, attempt = 0] = numbers
  const file = { name: movedFileName({ first, end }), bytes, crc }
  const partEnd = Math.min(bytes, offset + PART_BYTES)
  return { file, part: movedPart(file, offset, partEnd, attempt, null) }
}

/** Returns the listed parts of all files, by position. */
export async function readMovedParts(
  target: BackupTarget
): Promise<{ file: CopiedFile; part: StoredPart }[]> {
  return (await numbersIn(target, MOVED_FOLDER)).flatMap(numbers => parseMovedPart(numbers) ?? [])
}
