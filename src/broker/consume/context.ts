import type { ProduceContext } from '../produce/context.ts'
import type { DeliveryModes } from './delivery/modes.ts'
import type { PullHolds } from './pull/holds.ts'

export interface LightUse {
  /** Number of pops that wait for a message. */
  readonly waiting: number
  /** Removes all lite topics of a parent. Leader only. */
  clear(parent: string): Promise<void>
}

/** What delivers messages to consumers. */
export interface ConsumeContext extends ProduceContext {
  /** Lite topics and light queues. */
  readonly lite: LightUse
  /** Chooses how a group's messages are delivered. */
  readonly modes: DeliveryModes
  /** Pulls that wait for messages. */
  readonly holds: PullHolds
}
