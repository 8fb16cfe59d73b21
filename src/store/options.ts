import type { Logger, Platform } from '../platform/index.ts'
import type { ProposalSource, RaftNode, RaftOptions, StateMachine } from '../raft/index.ts'
import type { KeyValueStore } from './database/keyValueStore.ts'
import type { PullLimits } from './read/pull.ts'
import type { RetentionSettings } from './retention/retention.ts'
import type { OpenTieredStore } from './tieredService.ts'

/**
 * Times in ms, sizes in bytes. Brackets name RocketMQ's configuration keys (`MessageStoreConfig`,
 * `BrokerConfig`).
 */
export interface StoreOptions
  extends Partial<Omit<RetentionSettings, 'suspendsTimeToLive' | 'deadLetterReservedMs'>> {
  platform: Platform
  logger: Logger
  /** [storePathRootDir] Contains `raft`, `consumequeue`, `index`, `pages` and `state`. */
  directory: string
  /** Options of the Raft node. The store adds directory, appliedIndex, platform and logger. */
  raft: Omit<RaftOptions, 'platform' | 'logger' | 'directory' | 'appliedIndex'>
  /** [mappedFileSizeConsumeQueue] Rounded up to a multiple of 20. Default 6 000 000. */
  consumeQueueFileBytes?: number
  /** [messageDelayLevel] Parsed; index 0 is level 1. Default: RocketMQ's 18 levels. */
  delayLevelsMs?: readonly number[]
  /** [objectStoreBucket] Default: this member has no bucket. */
  openTieredStore?: OpenTieredStore | undefined
  /**
   * [scrubBytesPerSecond] Rate of the background verification of the disk; 0 disables it. Default 8
   * MiB/s.
   */
  scrubBytesPerSecond?: number
  /**
   * Time from the start of one verification to the start of the next. Default
   * one week.
   */
  scrubIntervalMs?: number
  /** [uniqueQueueOffsets] A log without messages begins an epoch (R-F6). Default false. */
  uniqueQueueOffsets?: boolean
  /** [flushIntervalConsumeQueue] Interval between checkpoints. Default 1000. */
  checkpointIntervalMs?: number
  /**
   * [maxTransferBytesOnMessageInMemory, maxTransferCountOnMessageInMemory, …InDisk;
   * maxFilterMessageSize / 20]
   */
  pullLimits?: Partial<PullLimits>
  /** How long consumer offsets are collected before they are proposed (R-A2). Default 100. */
  offsetCommitIntervalMs?: number
  /**
   * Opens only the tables and parts of the core; the features' members of `Store.tables` and
   * `Store.lookups` are undefined. If the state or the log needs a feature, opening or applying
   * fails with MissingFeatureError. Default false.
   */
  coreOnly?: boolean
  /** Opens the state database. Default: LevelDB in `state`. */
  openState?: ((directory: string) => Promise<KeyValueStore>) | undefined
  /** Opens the Raft node. Default: `openRaft`. */
  openNode?: (
    options: RaftOptions,
    source: ProposalSource,
    machine: StateMachine
  ) => Promise<RaftNode>
}

/** Settings that can change while the store is open. */
export type StoreSettings = Partial<RetentionSettings> & Pick<StoreOptions, 'pullLimits'>
