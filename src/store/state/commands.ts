/**
 * Commands: changes of the replicated tables in the log. A command is a plain value.
 * commandCodec.ts encodes it, tables.ts applies it. Its effect may depend on the time of its entry
 * (R-A4), never on a node's own clock.
 */

import type { QueueMapping, TopicConfig } from '../../protocol/index.ts'
import type { LastRef } from '../compacted/compactedTable.ts'
import type { Epoch } from '../epochs/epochs.ts'
import type { HistoryChange } from '../history/history.ts'
import type { KeyedChange } from '../keyed/keyed.ts'
import type { LightDrop, LightSubscribe } from '../light/lightChanges.ts'
import type { PopOrderAck, PopOrderChange, PopOrderTake } from '../pop/popOrders.ts'
import type { PopAck, PopChange, PopTake } from '../pop/popTypes.ts'
import type { TimerRef } from '../timers/timers.ts'
import type { TransactionCheck } from '../transactions/transactions.ts'

/** A topic's settings in the log: those of the protocol, with attributes that are plain JSON. */
export interface TopicSettings extends Omit<TopicConfig, 'attributes'> {
  attributes?: Record<string, string>
  /** Logical queues of a static topic. */
  mapping?: QueueMapping
}

/** RocketMQ's `SubscriptionGroupConfig`. Unknown fields of newer clients are kept as they are. */
export interface GroupSettings {
  groupName: string
  consumeEnable: boolean
  consumeFromMinEnable: boolean
  consumeBroadcastEnable: boolean
  retryQueueNums: number
  retryMaxTimes: number
  brokerId: number
  whichBrokerWhenConsumeSlowly: number
  notifyConsumerIdsChangedEnable: boolean
  [more: string]: unknown
}

export interface QueueRef {
  topic: string
  queueId: number
}

export interface ConsumerOffset {
  group: string
  topic: string
  queueId: number
  offset: number
}

export type Command =
  /** `ifAbsent`: keeps an existing topic, because two senders may create it at the same time. */
  | { type: 'putTopic'; topic: TopicSettings; ifAbsent?: boolean }
  /**
   * Starts empty queues at these offsets: they were imported and their earlier messages are gone,
   * or they continue those of a deleted topic.
   */
  | { type: 'beginQueues'; queues: readonly (QueueRef & { offset: number })[] }
  /** Begins an epoch after a fork (R-F2). Members that do not know epochs stop here. */
  | ({ type: 'beginEpoch' } & Epoch)
  /**
   * Removes the settings, the queues and all consumer offsets of the topic, and begins its next
   * epoch at `endOffset`, which the leader fills in. null, and absent in old logs: no new epoch.
   */
  | { type: 'deleteTopic'; topic: string; endOffset?: number | null }
  | { type: 'putGroup'; group: GroupSettings; ifAbsent?: boolean }
  /**
   * Removes the settings, and with `cleanOffsets` the group's offsets (RocketMQ's deleteSubGroup).
   */
  | { type: 'deleteGroup'; group: string; cleanOffsets?: boolean }
  /**
   * Commits consumed offsets. They only move forward: one below the stored offset changes nothing.
   */
  | { type: 'commitOffsets'; offsets: readonly ConsumerOffset[] }
  /** Overwrites offsets, also backwards: for resets, clones, and explicit commits of clients. */
  | { type: 'setOffsets'; offsets: readonly ConsumerOffset[] }
  /**
   * Without `topic`, deletes all offsets of the group. Without `group`, those of all groups for the
   * topic.
   */
  | { type: 'deleteOffsets'; group?: string; topic?: string }
  /** Sets the next queue offset of SCHEDULE_TOPIC_XXXX to deliver for a level, from 1. */
  | { type: 'delayProgress'; level: number; offset: number }
  /**
   * Locks queues that are free, already the client's, or expired. The result lists the queues that
   * the client owns.
   */
  | { type: 'lockQueues'; group: string; clientId: string; queues: readonly QueueRef[] }
  /** Unlocks the queues that the client owns. */
  | { type: 'unlockQueues'; group: string; clientId: string; queues: readonly QueueRef[] }
  /** Sets broker configuration that all members share. null removes a key. */
  | { type: 'putBrokerConfig'; entries: Readonly<Record<string, string | null>> }
  /**
   * Sets a value in the broker's free key-value space. `room` names its table, and keeps
   * that name because it is a field of the log's format. null removes the value.
   */
  | { type: 'putValue'; room: string; key: string; value: string | null }
  /** Counts checks of transactions, before their producers are asked. Each check counts once. */
  | { type: 'checkTransactions'; checks: readonly TransactionCheck[] }
  /** Ends a transaction: committed, rolled back or given up. */
  | { type: 'closeTransaction'; physicalOffset: number }
  /**
   * Ends the wait of timed messages: delivered in the same entry, recalled or lost. Once for each.
   */
  | { type: 'timersDone'; timers: readonly TimerRef[] }
  /** Puts messages of a queue in flight for a pop, and moves the group's offset past them. */
  | { type: 'popTake'; take: PopTake }
  /**
   * Ends messages in flight: consumed, or stored again in the same entry. Unknown ones are ignored.
   */
  | { type: 'popAcks'; acks: readonly PopAck[] }
  /** Gives a message in flight a new invisible time, and so a new handle. */
  | { type: 'popChange'; change: PopChange }
  /** The same commands for ordered pops. */
  | { type: 'popOrderTake'; take: PopOrderTake }
  | { type: 'popOrderAck'; ack: PopOrderAck }
  | { type: 'popOrderChange'; change: PopOrderChange }
  /** Changes a group's progress in a topic that is ordered by key, and its consumer offsets. */
  | { type: 'keyedChange'; change: KeyedChange }
  /**
   * From here on, messages reach the light queues that they name. Members that do not know light
   * queues stop here, rather than lose them.
   */
  | { type: 'beginLight' }
  | { type: 'lightSubscribe'; subscribe: LightSubscribe }
  | { type: 'lightDrop'; drops: readonly LightDrop[] }
  /** Forgets keys of a compacted topic whose last messages, tombstones, are still these. */
  | { type: 'forgetKeys'; topic: string; lasts: readonly LastRef[] }
  /**
   * Moves the log's start to entry `index` at byte `position`. Proposed by the store itself.
   * `makesGap`: also beyond what the history's bucket has.
   */
  | { type: 'trimPrefix'; index: number; position: number; makesGap?: true }
  /** Changes the record of the group's bucket. Members that do not know histories stop here. */
  | { type: 'history'; change: HistoryChange }

/**
 * `granted`: result of lockQueues. `changed`: false if the command had no effect (ifAbsent, unknown
 * name, older offset).
 */
export interface CommandResult {
  changed: boolean
  granted: readonly QueueRef[]
}
