import type { CompactedView } from '../compacted/compactedTable.ts'
import type { StoredAt } from '../dates.ts'
import type { EpochsView } from '../epochs/epochs.ts'
import type { GapsView } from '../epochs/offsetGaps.ts'
import type { TopicEpochsView } from '../epochs/topicEpochs.ts'
import type { HistoryView } from '../history/history.ts'
import type { KeyedView } from '../keyed/keyed.ts'
import type { LightView } from '../light/lightTable.ts'
import type { PopView } from '../pop/pop.ts'
import type { PopOrder } from '../pop/popOrders.ts'
import type { PopQueueRef } from '../pop/popTypes.ts'
import type { TransactionInDoubt } from '../transactions/transactions.ts'
import type { GroupSettings, QueueRef, TopicSettings } from './commands.ts'
import type { Shares, SharesView } from './shares.ts'

/** RocketMQ's `DataVersion`: each change increments the counter and sets the entry's time. */
export interface DataVersion {
  counter: number
  timestamp: number
}

/** Read-only view of the tables. Do not keep its maps over a turn. */
export interface StoreTables {
  readonly topics: ReadonlyMap<string, TopicSettings>
  /** Number of topics that belong to groups: %RETRY% and %DLQ%. */
  readonly groupTopics: number
  readonly topicsVersion: Readonly<DataVersion>
  readonly topicEpochs: TopicEpochsView
  readonly groups: ReadonlyMap<string, GroupSettings>
  readonly groupsVersion: Readonly<DataVersion>
  readonly brokerConfig: ReadonlyMap<string, string>
  readonly brokerConfigVersion: Readonly<DataVersion>
  /** Keyed by `topic@group`, as in consumerOffset.json, then by queue id. */
  readonly offsets: ReadonlyMap<string, ReadonlyMap<number, number>>
  /** Returns -1 if the group has no offset for the queue. */
  consumerOffset(group: string, topic: string, queueId: number): number
  /** Returns groups that have an offset for the topic. */
  groupsOf(topic: string): string[]
  /** Returns topics for which the group has an offset. */
  topicsOf(group: string): string[]
  /** Returns the next queue offset to deliver for the level (from 1); 0 at the start. */
  delayProgress(level: number): number
  /** Returns the client that holds the queue's lock at log time `atMs`, null if there is none. */
  lockOwner(group: string, queue: QueueRef, atMs: number): string | null
  /** Whether the group holds the lock of any queue. */
  hasLocks(group: string, atMs: number): boolean
  /** Returns the values that `putValue` set in this namespace. */
  values(room: string): ReadonlyMap<string, string>
  /**
   * Returns the characters of keys and values in the rooms whose names have `family` up to their
   * last colon, by the rest of the name.
   */
  valueShares(family: string): SharesView & Pick<Shares, 'owners'>
  /** Half messages neither committed nor rolled back, by log position, oldest first. */
  readonly transactions: ReadonlyMap<number, TransactionInDoubt>
  /** The same by producer group. */
  readonly transactionShares: SharesView
  /** The same by the topic to which they were sent. */
  readonly transactionsOfTopics: SharesView
  /** Timed messages that are not due yet. `Lookups.timers` lists them. */
  readonly timers: { readonly count: number }
  readonly epochs: EpochsView
  /** Offsets that queues have skipped. `Store.queues` computes with them. */
  readonly gaps: GapsView
  readonly light: LightView
  readonly compacted: CompactedView
  /** Delayed, timed and transactional values of compacted topics. */
  readonly waitingValues: { readonly counts: SharesView; readonly bytes: number }
  /** Messages that were popped and not acknowledged. */
  readonly pops: PopView
  /** Returns the current batch of the group's ordered pops. */
  popOrder(queue: PopQueueRef): PopOrder | undefined
  /** Progress in topics that are ordered by key. */
  readonly keyed: KeyedView
  /** Returns groups that have an ordered batch for any queue, or a key with open messages. */
  groupsWithOrders(): ReadonlySet<string>
  /** Start of the log as decided by the group: entry index and position. */
  readonly trim: { readonly index: number; readonly position: number }
  /** Segments in the group's bucket. Their messages stay readable before `trim`. */
  readonly history: HistoryView
  /** Returns the first position from this one on that the group has not decided to delete. */
  keptFrom(position: number): number
  /** Log time of the last applied entry, ms. */
  readonly timeMs: number
  readonly stored: StoredAt
}
