import type {
  Failure,
  MessageCopy,
  PopHandle,
  QueueTable,
  RemotingCommand,
  StoredMessage
} from '../../../protocol/index.ts'
import type { PopAck, PopQueueRef, TopicSettings } from '../../../store/index.ts'
import type { Yielder } from '../../core/largeResponses.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { Capabilities } from './capabilities.ts'
import type { PopRequest } from './popRequest.ts'

/**
 * Tracks the progress of groups that consume in one mode. For pulling groups this is all that the
 * broker does: their clients implement the rest of a `DeliveryMode`.
 */
export interface GroupProgress extends Capabilities {
  /** Whether `Lag.inFlight` comes from the log, and so also holds without connected members. */
  readonly recordsDeliveries: boolean
  /** Returns whether the group reads the topic in this mode. */
  serves(topic: string, group: string): boolean
  /**
   * Resets the group's position, even while it runs. Resolves to a rejection, or to null. Leader
   * only.
   */
  reset(reset: Reset): Promise<RemotingCommand | null>
  lag(topic: string, group: string, yielder: Yielder): Promise<Lag>
  /**
   * Resolves to whether the group's handler has begun each message; null where that is unknown.
   * With `revoke`, the messages are hidden already, and false is final: consumers that have
   * prefetched them drop them.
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

/** Lag of a group on a topic. Times are wall clock in ms, infinite if no message waits. */
export interface Lag {
  /** Messages not consumed. */
  messages: number
  /** Messages delivered and not consumed. */
  inFlight: number
  /** Store time of the oldest of `messages`. */
  sinceMs: number
  /** Store time of the oldest message that was not delivered. */
  unreadSinceMs: number
}

export function noLag(): Lag {
  const never = Number.POSITIVE_INFINITY
  return { messages: 0, inFlight: 0, sinceMs: never, unreadSinceMs: never }
}

export type Tracked = Pick<StoredMessage, 'physicalOffset' | 'properties'>

/** Where a group reads a message. */
export interface QueuePosition extends PopQueueRef {
  readonly offset: number
}

export type MessageState = Pick<MessageCopy, 'state'> & Partial<MessageCopy>
