import type { KeyValueChange } from '../database/keyValueStore.ts'
import { RecordKind } from '../database/tablesCodec.ts'
import { migrateMeta } from '../migrations/stateVersions.ts'
import type { DataVersion } from '../state/types.ts'
import type { StoredAt } from '../storeClock.ts'

/** The only record of kind M. */
export interface MetaRecord {
  version: number
  /** Whether the group uses light message queues. */
  light: boolean
  /** Whether the group uses tiered storage. */
  history: boolean
  /** Last entry that tables and queues contain. */
  appliedIndex: number
  /** End of that entry in the log, in bytes. */
  appliedPosition: number
  /**
   * Last entry that the queues contain while they are being rebuilt after a snapshot install.
   * Absent otherwise.
   */
  queuesIndex?: number
  /** Last entry whose queue units are fdatasynced. After a power loss, startup resumes from it. */
  syncedIndex: number
  /** Last entry up to which the key index is complete. */
  indexedIndex: number
  bootId: string
  /** Set by a clean shutdown: everything is fdatasynced. */
  clean: boolean
  /** Size of the queues' files in units, fixed for their lifetime. Absent: as configured. */
  queueFileUnits?: number
  /** For offline tools, which rebuild queues without the broker's configuration. */
  delayLevelsMs?: readonly number[]
  timeMs: number
  stored: StoredAt
  topicsVersion: DataVersion
  groupsVersion: DataVersion
  trim: { index: number; position: number }
}

export function encodeMeta(meta: MetaRecord): KeyValueChange {
  return { key: Buffer.from(RecordKind.meta), value: Buffer.from(JSON.stringify(meta)) }
}

/**
 * Returns the record in the current format, whichever release wrote it.
 * @throws StateOpenError if a newer version wrote it.
 */
export function decodeMeta(value: Buffer): MetaRecord {
  return migrateMeta(JSON.parse(value.toString('utf8'))) as MetaRecord
}
