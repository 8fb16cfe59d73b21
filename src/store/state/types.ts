/** Types that all tables share. */
import type { QueueMapping, TopicConfig } from '../../protocol/index.ts'

/** A topic's settings in the log: those of the protocol, with attributes that are plain JSON. */
export interface TopicSettings extends Omit<TopicConfig, 'attributes'> {
  attributes?: Record<string, string>
  /** Logical queues of a static topic. */
  mapping?: QueueMapping
  /** Set if a compacted topic has got the keys of a drained group: they may have values there. */
  keepsTombstones?: true
  /** The value of `ROUTE_REPEATS`. */
  repeats?: string | undefined
  /** Set once a drain has moved this ordered topic. Its queues here accept no more messages. */
  successor?: {
    readonly brokerName: string
    /** The topic's permission before the move. */
    readonly perm: number
    /** The end of the successor's log, and the time in ms, at the move. */
    readonly position: number
    readonly atMs: number
    /** Whether the route is switched, and the last values are copied. */
    readonly isFinished: boolean
  }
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
  attributes?: Readonly<Record<string, string>>
  [more: string]: unknown
}

export interface QueueRef {
  topic: string
  queueId: number
}

/** A queue as read by a group. For retried messages, `topic` is the retry topic. */
export interface GroupQueue {
  readonly group: string
  readonly topic: string
  readonly queueId: number
}

/** Identifies a batch in flight. It is part of the clients' receipt handles. */
export interface PopCheckpointRef extends GroupQueue {
  /** The group's offset at the pop. */
  readonly startOffset: number
  /** Wall-clock time of the pop, ms. Clients compare it with their own clocks. */
  readonly popTime: number
}

export interface ConsumerOffset {
  group: string
  topic: string
  queueId: number
  offset: number
}

/** RocketMQ's `DataVersion`: each change increments the counter and sets the entry's time. */
export interface DataVersion {
  counter: number
  timestamp: number
}

/**
 * `granted`: result of lockQueues. `changed`: false if the command had no effect (ifAbsent, unknown
 * name, older offset).
 */
export interface CommandResult {
  changed: boolean
  granted: readonly QueueRef[]
}
