/** The interface between features and the drain of their broker group (src/broker/features/drain). */
import {
  type Debt,
  type Discardable,
  decodeStoredMessages,
  encodeProperties,
  type GroupState,
  MessageProperty,
  PROPERTIES_BYTES_MAX,
  type RemotingCommand,
  type StoredMessage,
  SystemTopic,
  type TopicRouteData
} from '../../../protocol/index.ts'
import {
  type Command,
  type MessageInput,
  type QueueRef,
  REPAIR_TIMEOUT_MS,
  type Store,
  type TopicSettings
} from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'

const READ_MESSAGES = 32
/** A batch for another group ends with the message that reaches one of these. */
const BATCH_MESSAGES = 256
const BATCH_BYTES = 1024 * 1024
/** Property of `deferredForDrain`. It has the due time, so it is void in a forwarded message. */
export const DEFERRED_UNTIL = 'DRAIN_DEFERRED_UNTIL'
/** Outlasts a failover between the copy of a timer and its removal, ms. */
const DEFERRAL_MS = 60_000

/** Counts and moves one kind of a group's debts. It keeps its progress in the log. */
export interface DrainStep {
  /** From when `move` is called. Routes stay unchanged until no `writable` step has debts. */
  readonly stage: 'writable' | 'fenced'
  /** Counts without changing anything. Debts with a count of 0 are ignored. */
  owed(drain: Drain): Promise<Debt[]>
  /** Works while `drain.hasTime()`: copies first, and removes after. Calls never overlap. */
  move?(drain: Drain): Promise<void>
  /** Returns whether this step accounts for the messages in the topic's queues. */
  ownsTopic?(topic: TopicSettings): boolean
}

/** One round of a drain, at the leader. If a step rejects, the next round repeats it. */
export interface Drain {
  readonly term: LeaderTerm
  /** With `empty`, writes wait for `owed`, which must then not depend on other servers. */
  readonly state: GroupState
  readonly isFenced: boolean
  /** The cluster's other active groups, sorted. Never empty in `move`. */
  readonly targets: readonly string[]
  hasTime(): boolean
  /** Returns whether the operator gives up these debts. */
  discards(kind: Discardable): boolean
  /** Returns the command that adds to the balance. Apply it before the next one of its kind. */
  moved(kind: string, count: number): Command
  /** Resolves to null for an unknown topic. Rejects if no name server responds. */
  route(topic: string): Promise<TopicRouteData | null>
  /** Resolves to the queue that continues one of this group. Rejects if there is none. */
  destinationOf(queue: QueueRef, shardingKey?: string): Promise<Destination>
  /** Sends a signed request to a group's leader. Rejects unless the response is SUCCESS. */
  request(brokerName: string, command: RemotingCommand): Promise<RemotingCommand>
  /**
   * Appends messages at another group, in order and to the queues that they name. They are one
   * batch, and those that were in the last batch of that kind are skipped.
   */
  copy(brokerName: string, messages: readonly StoredMessage[], kind: string): Promise<void>
}

export interface Destination {
  readonly brokerName: string
  readonly queueId: number
}

/** Groups messages into batches that fit into one request. */
export async function* batchesOf(
  messages: AsyncIterable<StoredMessage> | Iterable<StoredMessage>
): AsyncGenerator<StoredMessage[], undefined> {
  const batch: StoredMessage[] = []
  let bytes = 0
  for await (const message of messages) {
    bytes += message.totalSize
    if (batch.push(message) < BATCH_MESSAGES && bytes < BATCH_BYTES) continue
    yield batch.splice(0)
    bytes = 0
  }
  if (batch.length > 0) yield batch
}

/** Returns the messages of a queue from `first` to before `end`, without cancelled ones. */
export async function* storedMessages(
  { reader }: Store,
  { topic, queueId }: QueueRef,
  first: number,
  end: number
): AsyncGenerator<StoredMessage, undefined> {
  for (let offset = first; offset < end; ) {
    const pull = reader.pull({
      topic,
      queueId,
      offset,
      maxMessages: READ_MESSAGES,
      tagHashes: null,
      repairTimeoutMs: REPAIR_TIMEOUT_MS
    })
    const { chunks, nextBeginOffset, status } = pull instanceof Promise ? await pull : pull
    for (const message of decodeStoredMessages(Buffer.concat(chunks)))
      if (message.queueOffset < end) yield message
    if (nextBeginOffset <= offset) {
      if (status === 'OFFSET_OVERFLOW_ONE') return
      throw new Error(`${topic}/${queueId} cannot be read at offset ${offset}: ${status}`)
    }
    offset = nextBeginOffset
  }
}

/**
 * Returns a new message as a timer, which the drain delivers at another group at once. It becomes
 * due here only if the drain has stopped. Returns the message itself if its properties are full.
 */
export function deferredForDrain(message: MessageInput): MessageInput {
  const dueMs = String(message.bornTimestamp + DEFERRAL_MS)
  const added = new Map<string, string>([
    [MessageProperty.REAL_TOPIC, message.topic],
    [MessageProperty.REAL_QID, String(message.queueId)],
    [DEFERRED_UNTIL, dueMs],
    [MessageProperty.TIMER_DELIVER_MS, dueMs]
  ])
  const properties = Buffer.concat([message.properties, encodeProperties(added)])
  if (properties.length > PROPERTIES_BYTES_MAX) return message
  return { ...message, topic: SystemTopic.TIMER, queueId: 0, properties, lmqNamesAt: -1 }
}
