/** Reads values of a backup without restoring it, so that a dry run can check their keys. */
import {
  decodeEntry,
  ENTRY_HEADER_BYTES,
  entrySize,
  isHeaderValid,
  STATE_NAME
} from '../../raft/index.ts'
import type { MetaRecord } from '../checkpoint/metaRecord.ts'
import { valueNameOf, valuesIn } from '../checkpoint/redaction.ts'
import { recordsOf } from '../checkpoint/stateDump.ts'
import { RecordKind } from '../database/tablesCodec.ts'
import type { BackupTarget } from './backupTarget.ts'
import type { BackupPlan } from './restoreBackup.ts'
import { StoredBytes } from './storedBytes.ts'

/** Stored values by namespace and key. */
export type BackupValues = ReadonlyMap<string, Map<string, string>>

/**
 * Resolves to the values that these namespaces will have after the restore. Rejects if the backup
 * lacks a part that it reads.
 */
export async function readBackupValues(
  target: BackupTarget,
  plan: BackupPlan,
  namespaces: readonly string[]
): Promise<BackupValues> {
  const values: BackupValues = new Map(namespaces.map(name => [name, new Map()]))
  const applied = await readState(target, plan, values)
  const log = await StoredBytes.ofLog(target, plan.manifest, plan.points)
  const marks = namespaces.map(name => Buffer.from(`"${name}"`))
  for (const { firstIndex, lastIndex, firstPosition } of plan.manifest.segments) {
    let index = Math.max(firstIndex, applied.appliedIndex + 1)
    let position = index === firstIndex ? firstPosition : applied.appliedPosition
    for (; index <= lastIndex; index++) {
      const header = await log.readAll(position, ENTRY_HEADER_BYTES, isHeaderValid)
      const entry = decodeEntry(await log.readAll(position, entrySize(header)))
      for (const { room, key, value } of valuesIn(entry, marks))
        if (value === null) values.get(room)?.delete(key)
        else values.get(room)?.set(key, value)
      position += entry.bytes.length
    }
  }
  return values
}

/** Adds the values of the plan's state, and resolves to the last entry that it includes. */
async function readState(
  target: BackupTarget,
  { base, manifest: { stateBytes } }: BackupPlan,
  values: BackupValues
): Promise<Pick<MetaRecord, 'appliedIndex' | 'appliedPosition'>> {
  let applied = { appliedIndex: 0, appliedPosition: 0 }
  if (base === null) return applied
  const state = await StoredBytes.ofState(target, base, stateBytes)
  const read = async (into: Buffer, at: number, length: number, from: number): Promise<number> =>
    (await state.readAll(from, Math.max(0, Math.min(length, stateBytes - from)))).copy(into, at)
  for await (const { key, value } of recordsOf({ path: STATE_NAME, read })) {
    if (String(key) === RecordKind.meta) applied = JSON.parse(String(value)) as MetaRecord
    const name = valueNameOf(key)
    if (name !== null) values.get(name.room)?.set(name.key, String(value))
  }
  return applied
}
