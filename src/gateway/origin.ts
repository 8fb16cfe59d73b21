import type { ReceivedMessage } from '../client/index.ts'

/** A message on its way to a consumer. */
export interface Item {
  /**
   * Its body may be compressed (see `plainBody`), and is only certain to be there in
   * `Consumer.take`.
   */
  message: ReceivedMessage
  readonly priority: number
  /** Bucket of the message group; null for none. */
  readonly group: number | null
  /** Time and log position at which it was stored first. */
  readonly storedMs: number
  readonly position: number
  /** Number of deliveries that failed. */
  failures: number
  /** Sequence number of this arrival or requeue; see `Consumer.seen`. */
  stamp: number
}

/** The source of a feed's messages. It has parts that are read concurrently. */
export interface Origin {
  /** Whether all parts are finite, as for a queue browser. */
  readonly ends?: boolean
  /** Whether the brokers order by key, delivering one message of a message group at a time. */
  readonly byKey?: boolean
  /** Calls `add` for each part, also for those that appear later. */
  open(add: (part: OriginPart) => void): Promise<void>
  /** Reads a message again. Resolves to null if it is gone, and rejects if a retry may help. */
  reread(message: ReceivedMessage): Promise<ReceivedMessage | null>
  close?(): void
  accepted?(item: Item): void
  /** Releases a message that no consumer here will receive. */
  released?(item: Item): void
  /** Dead-letters a message that failed too often, or that its consumer rejected. */
  dead?(item: Item): void
  /** Hands a message over to another gateway. */
  forwarded?(item: Item): void
  /** Takes over messages that another gateway has forwarded. */
  taken?(messages: readonly ReceivedMessage[]): void
}

export interface Demand {
  /** Whether most of the messages will match no selector. */
  readonly isSearching: boolean
  /** Undefined if the feed prefetches. */
  readonly countMax?: number | undefined
  /** Called by the part when it has found nothing, before it waits for new messages. */
  readonly waits?: () => void
  /** Reserves memory for a read. Returns the number of messages that it may have, at least 1. */
  readonly reserve?: (batchMax?: number) => number
  /**
   * Takes messages that would wait for further responses, to count their memory. They are delivered
   * with the result of the read. Returns whether there is memory for more.
   */
  readonly stage?: (messages: readonly ReceivedMessage[]) => boolean
}

export interface OriginPart {
  /**
   * Resolves to new messages, or to none after a timeout. Resolves to null at the end of a finite
   * part. For other parts, fewer than `FULL_BATCH_SIZE` (see `PartReads`) means that no more were
   * available. Rejects if the part cannot be read now.
   */
  read(demand: Demand): Promise<readonly ReceivedMessage[] | null>
}
