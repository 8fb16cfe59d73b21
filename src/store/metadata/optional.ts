/**
 * What the core asks about queues and messages that optional features keep. Each class answers for
 * a store without its feature, and the feature's table replaces it.
 */
import { isLightQueue } from '../../protocol/index.ts'
import type { KeyValueStore } from '../database/keyValueStore.ts'
import type { MessageInput } from '../messageInput.ts'
import type { ReadableQueue } from '../queues/readableQueue.ts'
import { QuotaUsage } from '../state/quotaUsage.ts'

export interface LightQueueState {
  readonly name: string
  readonly minOffset: number
  readonly maxOffset: number
  readonly readers: LightReaders | null
}

interface LightReaders {
  readonly group: string
  readonly offset: number
  readonly next: LightReaders | null
}

/** Assigns messages their offsets in light message queues as this leader appends them. */
export interface LightAppends {
  /** Called when this node's role has changed. */
  begin(): void
  /**
   * Returns the property to append to the message's own, or an empty array. It is valid until the
   * next call. The messages of an append must be followed by `accepted` or `rejected`.
   */
  assign(message: MessageInput): Uint8Array
  /** Adds the queues of the messages to those of their entry. */
  accepted(queues: LightQueueState[]): void
  rejected(): void
  /** Called before each entry is applied, with its queues if this node has appended it. */
  applying(queues: readonly LightQueueState[]): void
}

/** Light message queues, which have their units and consumer offsets in a table. */
export class LightQueues {
  /**
   * Whether the group uses light message queues. Until it does, INNER_MULTI_DISPATCH is ignored, as
   * in earlier versions.
   */
  isOn = false

  /** Returns whether the queue and the offsets of this topic are kept here. */
  has(topic: string): boolean {
    return this.isOn && isLightQueue(topic)
  }

  find(_name: string): LightQueueState | undefined {
    return undefined
  }

  readable(_name: string, _state: KeyValueStore): ReadableQueue | undefined {
    return undefined
  }

  all(): Iterable<LightQueueState> {
    return []
  }

  /** Frees the units of the queue's trimmed messages. */
  advanceStart(_queue: LightQueueState): void {}

  groupsOf(_name: string): string[] {
    return []
  }

  /** Returns -1 if the group has no offset. */
  offset(_group: string, _name: string): number {
    return -1
  }

  /** Returns false if there is no such queue, and for -1 if the group has no offset in it. */
  putOffset(_group: string, _name: string, _offset: number): boolean {
    return false
  }

  deleteOffsets(_group: string): void {}
}

/** Topics in which the last message of each key outlives retention. */
export class CompactedTopics {
  /** Bytes that last messages occupy in the log, by topic. */
  readonly usage = new QuotaUsage()
  readonly #topics: ReadonlyMap<string, unknown>

  constructor(topics: ReadonlyMap<string, unknown> = new Map()) {
    this.#topics = topics
  }

  get isUsed(): boolean {
    return this.#topics.size > 0
  }

  has(topic: string): boolean {
    return this.#topics.size > 0 && this.#topics.has(topic)
  }

  /** Size of the last values, in bytes. */
  get keptBytes(): number {
    return 0
  }

  /** Number of changes that are not in the state database yet. */
  get unwritten(): number {
    return 0
  }
}

/** The part of the log that tiered storage keeps. The core asks for more only while `isOn`. */
export class TieredRanges {
  isOn = false
  /** `stored`: the next position to upload. `firstIndex`: the log's first entry when it began. */
  head: { readonly stored: number; readonly firstIndex: number } | null = null

  /** Returns the first position from this one on that the bucket has; infinite if there is none. */
  storedFrom(_position: number): number {
    return Number.POSITIVE_INFINITY
  }

  /** Position up to which a trim leaves no gap. */
  get storedUntil(): number {
    return 0
  }

  /**
   * Returns the position before which the topic's messages belong to a deleted topic of the same
   * name.
   */
  topicStartPosition(_topic: string): number {
    return 0
  }

  /** Called when the log was trimmed. */
  skipTo(_position: number): void {}
}
