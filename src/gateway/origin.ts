import type { ReceivedMessage } from '../client/index.ts'

/** A message on its way to a consumer. */
export interface Item {
  readonly message: ReceivedMessage
  readonly priority: number
  /** Number of the message group; null for none. */
  readonly group: number | null
  /** Time and log position at which it was stored first. */
  readonly storedMs: number
  readonly position: number
  /** Number of deliveries that failed. */
  failures: number
  /** Number of this arrival or return, see `Consumer.seen`. */
  stamp: number
}

/** Source of a feed's messages, in parts that are read side by side. */
export interface Origin {
  /** Whether all parts have an end, as for a browser. */
  readonly ends?: boolean
  /** Whether the brokers order by key: they give out one message of a message group at a time. */
  readonly byKey?: boolean
  /** Calls `add` for each part, also for those that appear later. */
  open(add: (part: OriginPart) => void): Promise<void>
  close?(): void
  accepted?(item: Item): void
  /** Takes back a message that no consumer here will get. */
  givenBack?(item: Item): void
  /** Takes a message that failed too often, or that its consumer rejected. */
  dead?(item: Item): void
  /** Leaves a message to another gateway. */
  passedOn?(item: Item): void
  /** Takes over messages that another gateway has passed on. */
  taken?(messages: readonly ReceivedMessage[]): void
}

export interface Wish {
  /** Whether most of the messages will be unwanted. */
  readonly isSearching: boolean
  /** Missing if the feed reads ahead. */
  readonly countMax?: number | undefined
  /** The part calls it when it has found nothing, before it waits for new messages. */
  readonly waits?: () => void
}

export interface OriginPart {
  /**
   * Resolves to new messages, after a while also to none; null at the end of a part that has one.
   * Without an end, fewer than `READ_FULL` of `PartReads` mean that no others were there.
   * Rejects if the part cannot be read now.
   */
  read(wish: Wish): Promise<readonly ReceivedMessage[] | null>
}
