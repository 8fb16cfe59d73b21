import type { KeyValueChange } from '../database/keyValueStore.ts'
import { RecordKind } from '../database/tablesCodec.ts'
import type { DataVersion } from '../state/types.ts'
import type { StoredAt } from '../storeClock.ts'

/** The only record of kind M. */
export interface MetaRecord {
  /** Version of this format. Of the lower ones, 2 implies `light`, and 3 implies `history`. */
  version: 1 | 2 | 3 | 4
  /** Whether the group uses light message queues; since version 3. */
  light?: boolean
  /** Whether the group uses tiered storage; since version 4. */
  history?: boolean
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
  brokerConfigVersion: DataVersion
  trim: { index: number; position: number }
}

export function encodeMeta(meta: MetaRecord): KeyValueChange {
  return { key: Buffer.from(RecordKind.meta), value: Buffer.from(JSON.stringify(meta)) }
}
