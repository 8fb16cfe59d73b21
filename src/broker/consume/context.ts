import type { ProduceContext } from '../produce/context.ts'
import type { PullHolds } from './pull/holds.ts'

/** The services that deliver messages to consumers. */
export interface ConsumeContext extends ProduceContext {
  /** Long-polling pulls. */
  readonly holds: PullHolds
}
