import type { Logger, Platform } from '../../platform/index.ts'
import type { VerifyDepth } from '../../protocol/index.ts'
import type { LogScan } from './logScan.ts'
import type { SavedUsers } from './savedUsers.ts'
import type { QueueStarts } from './servedQueues.ts'
import type { SourceSettings } from './sourceSettings.ts'

export type ImportPart = 'reading' | 'writing' | 'queues' | 'verifying'

export interface ImportSource {
  readonly platform: Platform
  /** [storePathRootDir] of the RocketMQ broker. */
  readonly root: string
  /** See `paths` of `SourceLog.open`. */
  readonly logDirectory?: string | undefined
  /** [rocketmqHome] and [authenticationEnabled] of the new broker. */
  readonly access?: { readonly home: string; readonly needsUsers: boolean }
  /** Reports progress of a part, 0 to 100. */
  progress(part: ImportPart, percent: number): void
}

export interface ImportPlan {
  readonly settings: SourceSettings
  readonly scan: LogScan
  readonly queueStarts: QueueStarts
  /** Bytes beyond the end of the log that the queues refer to. */
  readonly missingBytes: number
  readonly users: SavedUsers | null
  /** Why the store's users are not imported; null if they are, or if it has none. */
  readonly usersProblem: string | null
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
