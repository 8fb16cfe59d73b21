import type { LeaderTerm } from '../core/leaderTerm.ts'
import type { DeliveryModes } from '../features/delivery/modes.ts'
import type { ProduceContext } from '../produce/context.ts'
import type { PullHolds } from './pull/holds.ts'

export interface LightUse {
  /** Number of long-polling pops. */
  readonly waiting: number
  /** Removes all lite topics of a parent. Leader only. */
  clear(term: LeaderTerm, parent: string): Promise<void>
}

/** The services that deliver messages to consumers. */
export interface ConsumeContext extends ProduceContext {
  /** Lite topics and light message queues (LMQ). */
  readonly lite: LightUse
  /** Chooses how a group's messages are delivered. */
  readonly modes: DeliveryModes
  /** Long-polling pulls. */
  readonly holds: PullHolds
}
