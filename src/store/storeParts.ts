import type { Logger, Platform } from '../platform/index.ts'
import type { WriteGate } from './append/writeGate.ts'
import type { Restored } from './checkpoint/restore.ts'
import type { StoreCounters } from './counters.ts'
import type { KeyValueStore } from './database/keyValueStore.ts'
import type { KeyIndex } from './keys/keyIndex.ts'
import type { StoreEvents } from './listeners.ts'
import type { QueueFiles } from './queues/queueFiles.ts'
import type { QueueTable } from './queues/queueTable.ts'
import type { PullLimits } from './read/pull.ts'
import type { ScrubSettings } from './repair/scrubber.ts'
import type { StateIntegrityHost } from './repair/stateIntegrity.ts'
import type { RetentionSettings } from './retention/retention.ts'
import type { StoreLock } from './storeLock.ts'
import type { Tables } from './tables/tables.ts'
import type { OpenTieredStore } from './tieredService.ts'

/** Everything that one opening of the store consists of (openStore.ts). */
export interface StoreParts {
  readonly platform: Platform
  readonly logger: Logger
  readonly directory: string
  readonly state: KeyValueStore
  readonly tables: Tables
  readonly queues: QueueTable
  readonly files: QueueFiles
  readonly index: KeyIndex
  readonly counters: StoreCounters
  readonly events: StoreEvents
  readonly gate: WriteGate
  readonly stateRepair: StateIntegrityHost['stateRepair']
  readonly restored: Restored
  /** null if no other process can reach the store. */
  readonly lock: StoreLock | null
  readonly bootId: string
  readonly delayLevelsMs: readonly number[]
  readonly segmentBytes: number
  /** null if this member has no bucket. */
  readonly openTieredStore: OpenTieredStore | null
  readonly uniqueQueueOffsets: boolean
  readonly entryBytesMax: number
  readonly pullLimits: PullLimits
  readonly retention: RetentionSettings
  readonly scrub: ScrubSettings
  readonly checkpointIntervalMs: number
  readonly offsetCommitIntervalMs: number
}
