import type { MetadataContext } from '../metadata/context.ts'
import type { BodyConverter } from './pull/bodyConverter.ts'
import type { PullHolds } from './pull/holds.ts'

/** The services that deliver messages to consumers. */
export interface ConsumeContext extends MetadataContext {
  /** Long-polling pulls. */
  readonly holds: PullHolds
  readonly bodies: BodyConverter
}
