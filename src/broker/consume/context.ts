import type { RemotingCommand } from '../../protocol/index.ts'
import type { Caller } from '../core/caller.ts'
import type { LightSwitch, ProduceContext } from '../produce/context.ts'
import type { PullHolds } from './pull/holds.ts'

export interface LightUse extends LightSwitch {
  /** Number of pops that wait for a message. */
  readonly waiting: number
  /** Removes all lite topics of a parent. Leader only. */
  clear(parent: string): Promise<void>
  /** Responds to the NOTIFICATION of a lite consumer; null if it is held. Leader only. */
  notify(request: RemotingCommand, caller: Caller): Promise<RemotingCommand | null>
}

/** What delivers messages to consumers. */
export interface ConsumeContext extends ProduceContext {
  /** Lite topics and light queues. */
  readonly lite: LightUse
  /** Pulls that wait for messages. */
  readonly holds: PullHolds
}
