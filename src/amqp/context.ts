import type { Subscription } from '../client/parts.ts'
import type {
  AtomicBatch,
  DedupMode,
  Feed,
  OwnedMemory,
  StoreRejection,
  StoreWaiter
} from '../gateway/index.ts'
import type { Clock, Logger, MemoryShare } from '../platform/index.ts'
import type { GatewayMessage } from '../protocol/index.ts'
import type { FrameSocket } from './frames.ts'
import type { AmqpSettings } from './settings.ts'
import type { FeedMembership, Subscriptions } from './subscriptions.ts'

/** The parts of the gateway that client connections need. */
export interface GatewayContext {
  readonly clock: Clock
  readonly logger: Logger
  readonly settings: AmqpSettings
  readonly subscriptions: Subscriptions
  /** Counts the messages of open transactions. */
  readonly transactionMemory: MemoryShare
  readonly endpointMemory: OwnedMemory
  /** Resolves to the number of a topic's readable queues; an estimate if it has no route. */
  countQueues(topic: string): Promise<number>
  /**
   * Resolves when the topic's broker groups are known, if it has any. Without them, the first
   * messages would be sent to a different group than later ones, or than at other gateways.
   */
  findRoute(topic: string): Promise<void>
  /** Stores a message. Reading from `socket` is paused while the brokers apply backpressure. */
  send(socket: FrameSocket, message: GatewayMessage, waiter: StoreWaiter, identity: DedupMode): void
  /** Stores a transaction when the rates of the socket's account allow it. */
  transact(
    socket: FrameSocket,
    brokerName: string | null,
    together: AtomicBatch
  ): Promise<StoreRejection | null>
  /** Returns the consumer group of a feed; null if it has none. */
  groupOf(feed: Feed): string | null
  /** Returns the feed that all consumers of a queue share. */
  queue(topic: string, user: string): FeedMembership
  browsing(subscription: Subscription, user: string): Feed
  /** Returns a feed of all messages that are sent to a topic from now on. */
  reading(subscription: Subscription, skipsUnmatched: boolean): Feed
  /** Returns an id that is unique across gateways. */
  newId(): string
}
