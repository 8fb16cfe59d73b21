import type { Failure, RemotingCommand, StoredMessage } from '../../../protocol/index.ts'
import type { PopQueueRef, TopicSettings } from '../../../store/index.ts'
import type { Caller } from '../../core/caller.ts'
import type { Yielder } from '../../core/largeResponses.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { MessageState, QueuePosition, Tracked } from './mode.ts'
import type { PopRequest } from './popRequest.ts'

/** What only some modes do. A mode has all of a capability, or none of it. */
export interface Capabilities {
  readonly inPlaceRetries?: InPlaceRetries
  /** Without it, the client sends a copy to the retry topic. */
  readonly resends?: Resends
  readonly gatewayLeases?: GatewayLeases
  readonly keyOrder?: KeyOrder
  readonly subQueues?: SubQueues
}

/** A failed message awaits its retry in its own queue, and counts as lag. */
export interface InPlaceRetries {
  failed(topic: string, group: string, yielder: Yielder): Promise<BlockingFailure[]>
  /** Delivers a message now. Resolves to false if it does not await a retry. */
  retryNow(topic: string, group: string, message: StoredMessage): Promise<boolean>
}

/** The broker redelivers a message to one group, in the group's order. */
export interface Resends {
  /** Resolves to a rejection, or to null. */
  resend(resend: Resend): Promise<RemotingCommand | null>
  /** Resolves to the state of a message that has moved on from its retry queue, or to null. */
  stateOfResent(message: Tracked, at: QueuePosition): Promise<MessageState | null>
}

/** The log records which gateway has a message in flight. */
export interface GatewayLeases {
  gateways(): Iterable<number>
  /** Immediately redelivers the messages that a dead gateway holds. */
  release(gateway: number): void
}

/** Messages are tracked by key, across queues. Such a group needs no retry queues. */
export interface KeyOrder {
  /** The queue id under which resent messages are delivered. No queue of a topic has it. */
  readonly resentQueueId: number
  /** Returns whether it delivers from the topic's queues beyond `readQueueNums`. */
  readsClosedQueues(topic: string): boolean
  /** Holds the message's key. Resolves to false if the message is to become a dead letter. */
  holdsKey(letter: DeadLetter): Promise<boolean>
  /** Counts the unconsumed messages, which the consumer offsets do not show. */
  backlog(topic: string, group: string, yielder: Yielder): Promise<number>
  /** Counts the pops that it holds itself, outside of `PopPolls`. */
  waitingOf(topic: string, group: string): number
  /** Counts the keys that are held, retried or slow, for all groups. */
  stuckKeys(yielder: Yielder): Promise<StuckKeys[]>
  /** Returns the log positions of messages that block a key which is not in the key index. */
  blockersOf(name: string): number[]
  /** Returns why the topic cannot change to these settings yet, or null. */
  changeProblem(settings: TopicSettings, present: TopicSettings): string | null
}

/** Groups read queues below the topic, and have no offsets in the topic itself. */
export interface SubQueues {
  /** Parses a pop or notification in the mode's own format. Returns null for other requests. */
  parse(request: RemotingCommand, caller: Caller): PopRequest | null
  /** Resolves to the queue that delivered a message, if it isn't the one that the request names. */
  queueOf(request: RemotingCommand, named: PopQueueRef): Promise<PopQueueRef | null>
  /** Returns where the group reads a message. */
  readAt(message: Tracked, at: QueuePosition): QueuePosition
  groupsOf(topic: string): string[]
  topicsOf(group: string): string[]
  /** Copies the progress of `from`. Resolves to a rejection, or to null. */
  clone(
    term: LeaderTerm,
    topic: string,
    from: string,
    group: string
  ): Promise<RemotingCommand | null>
}

export interface BlockingFailure {
  readonly position: number
  /** Next delivery, ms since 1970; null if the message waits for an operator. */
  readonly dueMs: number | null
  readonly failures: number
  readonly reason: string
}

export interface DeadLetter {
  readonly group: string
  readonly message: StoredMessage
  /** The encoded handle of its delivery; null if the request has none. */
  readonly handle: string | null
  readonly failure: Failure | null
}

export interface StuckKeys {
  readonly topic: string
  readonly group: string
  readonly count: number
}

export interface Resend {
  readonly topic: string
  readonly group: string
  readonly properties: ReadonlyMap<string, string>
  /**
   * Stores the copy in the group's POP retry topic, in the queue with the number of the original's.
   * With `lightQueue`, it is also appended to that LMQ. Rejects unless it is stored.
   */
  store(lightQueue?: string): Promise<void>
}
