/** Recognizes the backups whose state has a partial checksum: see `mayHavePartialCrc`. */
import { crc32 } from 'node:zlib'
import type { Manifest } from '../../raft/index.ts'
import { HEADER_BYTES, LENGTHS_BYTES, recordsOf } from '../checkpoint/stateDump.ts'
import { mayHavePartialCrc } from '../migrations/snapshotVersions.ts'
import { PART_BYTES } from './backupFiles.ts'
import type { StoredBytes } from './storedBytes.ts'

/**
 * Resolves to the CRC of the whole state if the manifest has the partial one, and otherwise to
 * null. Rejects if the records of such a state are incomplete or cannot be parsed.
 */
export async function completeCrc(
  state: StoredBytes,
  { stateBytes, stateCrc }: Manifest
): Promise<number | null> {
  if (!mayHavePartialCrc((await state.readAll(0, HEADER_BYTES)).readUInt32BE(4))) return null
  const crcFrom = async (first: number): Promise<number> => {
    let crc = 0
    for (let at = first; at < stateBytes; at += PART_BYTES)
      crc = crc32(await state.readAll(at, Math.min(PART_BYTES, stateBytes - at)), crc)
    return crc
  }
  const whole = await crcFrom(0)
  if (whole === stateCrc) return null
  const read = async (into: Uint8Array, at: number, length: number, position: number) =>
    (await state.readAll(position, Math.min(length, stateBytes - position))).copy(into, at)
  let position = HEADER_BYTES
  let coveredFrom = 0
  for await (const { key, value } of recordsOf({ path: "the backup's state", read })) {
    position += LENGTHS_BYTES + key.length + value.length
    if (value.length === 0) coveredFrom = position
  }
  return (await crcFrom(coveredFrom)) === stateCrc ? whole : null
}
