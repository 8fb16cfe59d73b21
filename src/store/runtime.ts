/** What a store reports about itself, for metrics and conditions. */
import type { DerivedDamage } from './repair/derivedRepair.ts'
import type { ScrubStatus } from './repair/scrubber.ts'
import type { TieredStatus } from './tieredService.ts'

export interface StoreRuntime {
  diskFull: boolean
  /** Range of the log, in bytes. */
  logStartPosition: number
  logEndPosition: number
  appliedIndex: number
  /** Last entry whose derived state is on the disk. */
  checkpointIndex: number
  queueCount: number
  indexRuns: number
  /** Damaged derived files: being rebuilt, or rebuilt since the start. */
  damage: DerivedDamage
  scrub: ScrubStatus
  /** The errors for which writes are being retried; null where they succeed. */
  writeErrors: { log: unknown; checkpoints: unknown }
}

/** The state of tiered storage on this member. */
export interface TieredRuntime {
  /** null if this member has no bucket. */
  readonly status: TieredStatus | null
  /** Bytes in tiered storage that this member's queues and key index do not cover yet. */
  readonly unindexedBytes: number
  /** The reason why the leader cannot free disk space; null if it can, or does not need to. */
  readonly blocker: string | null
}
