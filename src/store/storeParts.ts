import type { WriteGate } from './append/writeGate.ts'
import type { Restored } from './checkpoint/restore.ts'
import type { StoreResources } from './context.ts'
import type { StoreEvents } from './listeners.ts'
import type { PullLimits } from './read/pull.ts'
import type { ScrubSettings } from './repair/scrubber.ts'
import type { StateIntegrityHost } from './repair/stateIntegrity.ts'
import type { RetentionSettings } from './retention/retention.ts'
import type { SendThrottle } from './retention/sendThrottle.ts'
import type { StoreLock } from './storeLock.ts'
import type { OpenTieredStore } from './tieredService.ts'

/** Everything that one opening of the store consists of (openStore.ts). */
export interface StoreParts extends StoreResources {
  readonly events: StoreEvents
  readonly gate: WriteGate
  readonly throttle: SendThrottle
  readonly stateRepair: StateIntegrityHost['stateRepair']
  readonly restored: Restored
  /** null if no other process can reach the store. */
  readonly lock: StoreLock | null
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
