import type { Logger, Platform } from '../../platform/index.ts'
import type { VerifyDepth } from '../../protocol/index.ts'
import type { LogScan } from './logScan.ts'
import type { QueueStarts } from './servedQueues.ts'
import type { SourceSettings } from './sourceSettings.ts'

export type ImportPart = 'reading' | 'writing' | 'queues' | 'verifying'

export interface ImportSource {
  readonly platform: Platform
  /** [storePathRootDir] of the RocketMQ broker. */
  readonly root: string
  /** See `paths` of `SourceLog.open`. */
  readonly logDirectory?: string | undefined
  /** Reports progress of a part, 0 to 100. */
  progress(part: ImportPart, percent: number): void
}

export interface ImportPlan {
  readonly settings: SourceSettings
  readonly scan: LogScan
  readonly queueStarts: QueueStarts
  /** Bytes beyond the end of the log that the queues refer to. */
  readonly missingBytes: number
}

export interface ImportOptions extends ImportSource {
  readonly logger: Logger
  /** [storePathRootDir] of the new broker. */
  readonly directory: string
  readonly segmentBytes: number
  /** [dLegerSelfId] */
  readonly selfId: string
  /** host:port for traffic within the group, as in dLegerPeers. */
  readonly raftAddress: string
  /** The plan that the operator has confirmed. */
  readonly plan: ImportPlan
  /** How many messages are compared at the end. Default: a sample. */
  readonly depth?: VerifyDepth
}
