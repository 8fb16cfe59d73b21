/** The interface between a drain and its steps. */
import type {
  Discardable,
  GroupState,
  PendingItem,
  RemotingCommand,
  StoredMessage,
  TopicRouteData
} from '../../../protocol/index.ts'
import type { Command, QueueRef, TopicSettings } from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'

/** A batch for another group ends with the message that reaches one of these. */
const BATCH_MESSAGES = 256
const BATCH_BYTES = 1024 * 1024

/** Counts and moves one kind of a group's pending items. It keeps its progress in the log. */
export interface DrainStep {
  /** From when `move` is called. Routes stay unchanged until no `writable` step has items. */
  readonly stage: 'writable' | 'draining'
  /** Counts without changing anything. Items with a count of 0 are ignored. */
  pending(drain: Drain): Promise<PendingItem[]>
  /** Works while `drain.hasTime()`: copies first, and removes after. Calls never overlap. */
  move?(drain: Drain): Promise<void>
  /** Returns whether this step accounts for the messages in the topic's queues. */
  ownsTopic?(topic: TopicSettings): boolean
}

/** One round of a drain, at the leader. If a step rejects, the next round repeats it. */
export interface Drain {
  readonly term: LeaderTerm
  /** With `drained`, writes wait for `pending`, which must then not depend on other servers. */
  readonly state: GroupState
  readonly isFenced: boolean
  /** The cluster's other active groups, sorted. Never empty in `move`. */
  readonly targets: readonly string[]
  hasTime(): boolean
  /** Returns whether the operator gives up these items. */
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
