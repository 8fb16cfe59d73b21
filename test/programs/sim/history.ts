import type { MessageQueue } from '../../../src/client/index.ts'
import type { Acknowledged, CommittedSample, Seen } from '../chaos/history.ts'
import type { SimGroup } from './group.ts'
import type { Operation, QueueCall, RegisterCall } from './linear.ts'

/** An acknowledged send, in simulated time. */
export interface TimedAcknowledged extends Acknowledged {
  readonly callMs: number
  readonly returnMs: number
}

/** The clients' observations of one broker group. */
export class History {
  readonly group: SimGroup
  /** The group's queues of the senders' topic. */
  queues: readonly MessageQueue[] = []
  readonly acknowledged: TimedAcknowledged[] = []
  /** When a message was first tried. */
  readonly triedMs = new Map<string, number>()
  readonly delivered: Seen[] = []
  /** Highest offset in `delivered`, by queue. */
  readonly highestDelivered = new Map<number, number>()
  /** Results of reads at old offsets. */
  readonly reread: Seen[] = []
  readonly committed: CommittedSample[] = []
  readonly delayedAcknowledged: string[] = []
  readonly transactionsAcknowledged: string[] = []
  /** A consumer group's stored offset, by queue. */
  readonly registers = new Map<number, Operation<RegisterCall>[]>()
  readonly ends = new Map<number, Operation<QueueCall>[]>()
  /** A client sends one message after the other to this group. */
  sends: boolean = false

  constructor(group: SimGroup) {
    this.group = group
  }
}
