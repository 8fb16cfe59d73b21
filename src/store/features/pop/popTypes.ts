/** Types of pops that commands and records share. */

import type { Failure } from '../../../protocol/index.ts'
import type { PopCheckpointRef, GroupQueue as PopQueueRef } from '../../state/types.ts'

/**
 * Maximum number of messages that one pop takes from one queue. A checkpoint has 32 bits for them.
 */
export const POP_MESSAGES_MAX = 32

export type { PopCheckpointRef, PopQueueRef }

/** Messages that a pop took from one queue. */
export interface PoppedBatch extends PopCheckpointRef {
  /**
   * The messages become visible at log time `popTime` + `invisibleMs`. This can be negative,
   * because the pop time is wall-clock time and the log has its own clock (`store.raft.timeMs()`,
   * `store.storeClock`).
   */
  readonly invisibleMs: number
  /**
   * The group's offset as the leader knew it, -1 if it had none. The offset moves to `nextOffset`
   * only if it still has this value.
   */
  readonly expectedOffset: number
  readonly nextOffset: number
  /** Offsets of the messages, ascending. If empty, only the group's offset moves. */
  readonly offsets: readonly number[]
  /** Log position of the first message. */
  readonly position: number
  /** CRC-32 of the client's id for the attempt. Missing if it has none. */
  readonly attempt?: number | undefined
  /** CRC-32 of the name of the gateway that popped for its clients. Missing for other clients. */
  readonly gateway?: number | undefined
}

export interface PopAck extends PopCheckpointRef {
  readonly offsets: readonly number[]
}

/**
 * Where a job goes whose lease has ended unfinished. With `queue` it stays in its checkpoint until
 * a worker leases it again. With the others, the leader stores a copy next: a retry, a deferred job
 * or a dead letter. Append only.
 */
export const JOB_DESTINATIONS = ['queue', 'retry', 'deferral', 'deadLetter'] as const
export type JobDestination = (typeof JOB_DESTINATIONS)[number]

export interface ReturnedJob {
  /** Missing while the message is leased. */
  readonly destination?: JobDestination | undefined
  /** Its last failure. A change without one keeps the previous one. */
  readonly failure?: Failure | undefined
}

/**
 * Moves one message to a checkpoint of its own, which starts at `offset`. If the pop time stays the
 * same, `PopView.findByHandle` still finds the message by its earlier receipt handle.
 */
export interface PopChange extends PopCheckpointRef, ReturnedJob {
  readonly offset: number
  readonly newPopTime: number
  /** As in `PoppedBatch`. */
  readonly newInvisibleMs: number
  /** The message's count of failed deliveries when it is redelivered; 1 if missing. */
  readonly failures?: number | undefined
  /** Gateway that keeps the message, as in `PoppedBatch`. */
  readonly gateway?: number | undefined
  /** Attempt of the pop that leases a returned job, as in `PoppedBatch`. */
  readonly attempt?: number | undefined
}

/** Record of a checkpoint in the state database. */
export interface PopCheckpointRecord extends PopCheckpointRef, ReturnedJob {
  readonly invisibleMs: number
  readonly position: number
  readonly offsets: readonly number[]
  /** Bit i is set while message i is not acknowledged. */
  readonly left: number
  /** As in `PopChange`. */
  readonly failures?: number | undefined
  /** Log positions of copies. */
  readonly copies?: readonly (readonly [offset: number, position: number])[] | undefined
}
