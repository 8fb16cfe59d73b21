/** Messages to append, and their outcomes. */
import type { SendId } from '../../protocol/index.ts'

/** Messages from another log, laid out as an entry's body with space for the header before it. */
export interface Copies {
  readonly bytes: Buffer
  readonly count: number
}

/**
 * Receives the outcome of an append, once. Use one object per message with methods on its class,
 * not closures. The store fills in the numbers before it calls `stored`.
 */
export interface AppendWaiter {
  queueOffset: number
  physicalOffset: number
  storeTimestamp: number
  /** The message is committed and applied: it can be read here now. */
  stored(): void
  failed(reason: AppendFailure): void
  /** The message was stored after all, after `failed('timeout')`. */
  storedLate?(): void
  /** Stored in the same entry, so that `Store.findSend` finds the send on every member. */
  readonly sendId?: SendId | null
  /** Time since its producer's last response, whole ms. Default 0: it will send again at once. */
  readonly thinkTimeMs?: number
}

/** Receives one outcome for several messages in one entry, with the position of each. */
export interface BatchAppendWaiter extends AppendWaiter {
  /** In the order of the messages. `queueOffset` and `physicalOffset` are those of the first. */
  physicalOffsets: number[]
  queueOffsets: number[]
}

/**
 * Outcome of an append that was accepted but not confirmed. Except after `notStarted`, the message
 * may still be committed later. `timeout`: see `WritableStore.appendTimeoutMs`. `notLeader`: this
 * node lost the leadership while the message was pending. `notStarted`: the entry never reached the
 * log, because the leadership was lost or the store stopped.
 */
export type AppendFailure = 'timeout' | 'notLeader' | 'notStarted'

/**
 * The reason why an append was rejected. Nothing is stored, and the waiter is not notified.
 * `notLeader`: this node is not the leader, or not ready yet (R-E9). `busy`: too many bytes or
 * sends are pending, derived state lags, or the `WriteGate` is closed. `diskFull`: above
 * `diskFullPercent`. `tooLarge`: the message or batch exceeds an entry, or a field exceeds its
 * limit. `illegal`: negative queue id, empty topic, a host of the wrong length, or light message
 * queues in a store without them. `topicDeleted`: a deletion of the topic is pending, and it has
 * not been recreated. `stopped`: the store is shutting down.
 */
export type AppendRejection =
  'notLeader' | 'busy' | 'diskFull' | 'tooLarge' | 'illegal' | 'topicDeleted' | 'stopped'

/** Above a batch of the largest messages, and below the limit of an entry (16 MiB). */
export const APPEND_BYTES_MAX = 12 * 1024 * 1024
/** Highest queue id that is stored. The protocol allows more, but no topic has them. */
export const QUEUE_ID_MAX = 65_535
/** Timeout of an append while commits are fast, ms. It ends before a client's default of 3 s. */
export const APPEND_TIMEOUT_MS = 2_500
/** Timeout of an append however slow the recent commits were, ms. */
export const APPEND_TIMEOUT_MS_MAX = 60_000
export const PENDING_SENDS_MAX = 10_000
