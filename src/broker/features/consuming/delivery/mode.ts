import type {
  Failure,
  MessageCopy,
  PopHandle,
  QueueTable,
  RemotingCommand,
  RequestOf,
  StoredMessage
} from '../../../../protocol/index.ts'
import type { PopAck, PopQueueRef, TimePrecision, TopicSettings } from '../../../../store/index.ts'
import type { Caller, HandlerResult } from '../../../core/caller.ts'
import type { Yielder } from '../../../core/largeResponses.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { PollRequest, PopRequest } from './popRequest.ts'

/**
 * Tracks the progress of groups that consume in one mode. For pulling groups this is all that the
 * broker does: their clients implement the rest of a `DeliveryMode`.
 */
export interface GroupProgress extends Capabilities {
  /**
   * Resets the group's position, even while it runs. Resolves to a rejection, or to null. Leader
   * only.
   */
  reset(reset: Reset): Promise<RemotingCommand | null>
  /** Measures the lag. `times` is `local` by default. */
  lag(topic: string, group: string, yielder: Yielder, times?: LagTimes): Promise<Lag>
  /** Counts the messages that are in a handler, as far as the broker knows. */
  running(topic: string, group: string, lag: Lag, yielder: Yielder): Promise<number>
  /**
   * Resolves to whether the group's handler has begun each message; null where that is unknown.
   * It never waits for a consumer. With `revoke`, the messages are hidden already, and false is
   * final; consumers that may have prefetched them are told to drop them.
   */
  hasBegun(
    topic: string,
    group: string,
    messages: readonly StoredMessage[],
    revoke: boolean
  ): Promise<(boolean | null)[]>
  /**
   * Returns a test of whether the log shows a delivered message as done. It is valid in this tick.
   */
  finishedIn(topic: string, group: string): (at: QueuePosition, position: number) => boolean
  /** Resolves to where the messages are that may wait or run. `stateOf` decides for each. */
  unfinished(topic: string, group: string, yielder: Yielder): Promise<Unfinished>
  /** Resolves to the state of a message for the group. */
  stateOf(message: Tracked, at: QueuePosition): Promise<MessageState>
}

/**
 * One way in which the broker delivers and tracks messages. Request handlers choose the mode once,
 * in `DeliveryModes`, and do not depend on any specific mode.
 *
 * Methods that write run on the leader, and reject like `LeaderTerm.execute`.
 */
export interface DeliveryMode extends GroupProgress {
  /** Returns whether a pop or a notification is for this mode. */
  accepts(pop: PopRequest): boolean
  /** Returns the pop's topic, or a rejection. */
  check(pop: PopRequest): TopicSettings | RemotingCommand
  /** Delivers messages to a checked pop. Resolves to null if the pop is held. */
  take(pop: PopRequest, topic: TopicSettings): Promise<RemotingCommand | null>
  /** Responds whether a pop would find something. Returns null if the request is held. */
  notify(request: PopRequest): RemotingCommand | null
  /**
   * Returns whether a receipt handle of the queue is from this mode. `isOrdered` is the handle's
   * flag.
   */
  owns(queue: PopQueueRef, isOrdered: boolean): boolean
  /** Returns whether a message can still be acknowledged after retention has removed it. */
  outlivesLog(queue: PopQueueRef, offset: number, handle: PopHandle): boolean
  /** Returns those of the offsets that may be in flight. */
  inFlight(ack: PopAck): readonly number[]
  /** Acknowledges, and ignores what is no longer in flight. Resolves to a rejection, or to null. */
  ack(ack: PopAck): Promise<RemotingCommand | null>
  /** Changes the invisible time of a message, and resolves to the response. */
  extend(change: InvisibleChange): Promise<RemotingCommand>
}

/** Capabilities that only some modes have. A mode has all of a capability, or none of it. */
export interface Capabilities {
  readonly blockingRetries?: BlockingRetries
  /** Without it, the client sends a copy to the retry topic. */
  readonly resends?: Resends
  readonly gatewayLeases?: GatewayLeases
  readonly workerLeases?: WorkerLeases
  readonly keyOrder?: KeyOrder
  readonly subQueues?: SubQueues
}

/** A failed message awaits its retry in its own queue, and counts as lag. */
export interface BlockingRetries {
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

/** Workers lease jobs, and may return them to their queue. */
export interface WorkerLeases {
  /** Returns the offset at which pops continue, after those that are not applied yet. */
  nextOffset(queue: PopQueueRef): number
  leasesIn(term: LeaderTerm): TermLeases
  /** Handles a POP_MESSAGE or NOTIFICATION with the fields that the workers of 0.6.0 add. */
  adapt(request: RequestOf<'POP_MESSAGE' | 'NOTIFICATION'>, caller: Caller): HandlerResult
  /** Moves those of the messages that wait in their queues to timers or the retry topic. */
  moveToRetries(group: string, messages: readonly StoredMessage[]): Promise<void>
}

export interface TermLeases {
  /** Returns the acknowledgements that end a lease; none if it has ended, or may be ending. */
  ending(lease: PopAck): PopAck[]
  /** Makes other readers of the leases wait for an entry that ends some of them. */
  track<T>(entry: Promise<T>): Promise<T>
}

/** Messages are tracked by key, across queues. Such a group needs no retry queues. */
export interface KeyOrder {
  /** The queue id under which resent messages are delivered. No queue of a topic has it. */
  readonly resentQueueId: number
  /** Returns whether it delivers from the topic's queues beyond `readQueueNums`. */
  readsClosedQueues(topic: string): boolean
  /** Returns the log position up to which it has read the topic for a group; 0 if it has not. */
  readPosition(topic: string, group: string): number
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
  parse(request: PollRequest, caller: Caller): PopRequest | null
  /** Resolves to the queue that delivered a message, if it isn't the one that the request names. */
  queueOf(
    request: RequestOf<'ACK_MESSAGE' | 'CHANGE_MESSAGE_INVISIBLETIME'>,
    named: PopQueueRef
  ): Promise<PopQueueRef | null>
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

/** The offsets of a queue from `from` to before `end`. */
export interface Span {
  readonly topic: string
  readonly queueId: number
  readonly from: number
  readonly end: number
}

export interface Unfinished {
  /** Messages that a consumer may have, and those that none has. */
  readonly delivered: Span[]
  readonly unread: Span[]
  /** Log positions of further messages that a consumer may have. */
  readonly positions: number[]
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

/** CHANGE_MESSAGE_INVISIBLETIME; changeInvisible.ts explains the fields. */
export interface InvisibleChange {
  readonly queue: PopQueueRef
  readonly offset: number
  readonly handle: PopHandle
  readonly invisibleMs: number
  readonly keepsHandle: boolean
  /** Whether the delivery is exempt from the retry count. */
  readonly suspends: boolean
  readonly failures: number | null
  readonly failure: Failure | null
  readonly gateway: number | undefined
  readonly worker: string | null
}

export interface Reset {
  /** The term in which the offsets were computed. */
  readonly term: LeaderTerm
  readonly topic: TopicSettings
  readonly group: string
  /** Time in ms; -1 for the queue's end. */
  readonly timestamp: number
  /** Whether offsets may also move forward. */
  readonly force: boolean
  /** New offsets of the topic's queues. */
  readonly offsets: QueueTable<number>
  /** Whether the operator named one queue. */
  readonly isOfOneQueue: boolean
  /** `useServerSideResetOffset`: clients learn of it at their next pull. */
  readonly isAtBroker: boolean
  /** Whether the tool sets the offsets of an offline group itself, as those of 4.9 do. */
  readonly toolSetsOffsets: boolean
  /** Whether another mode has already stored the offsets. */
  readonly isStored?: boolean
}

/** The precision of a lag's times. With `none`, only its `messages` are valid. */
export type LagTimes = TimePrecision | 'none'

/** Lag of a group on a topic. Times are wall clock in ms, infinite if no message waits. */
export interface Lag {
  /** Messages not consumed. */
  messages: number
  /** Messages delivered and not consumed. */
  inFlight: number
  /** Number of batches that `inFlight` consists of, where each is processed in order. */
  batches?: number
  /** Store time of the oldest of `messages`. */
  sinceMs: number
  /** Store time of the oldest message that was not delivered. */
  unreadSinceMs: number
}

export function noLag(): Lag {
  const never = Number.POSITIVE_INFINITY
  return { messages: 0, inFlight: 0, sinceMs: never, unreadSinceMs: never }
}

export type Tracked = Pick<StoredMessage, 'physicalOffset' | 'properties' | 'reconsumeTimes'>

/** Where a group reads a message. */
export interface QueuePosition extends PopQueueRef {
  readonly offset: number
}

export type MessageState = Pick<MessageCopy, 'state'> & Partial<MessageCopy>
