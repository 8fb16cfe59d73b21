import type { CoreContext } from '../core/context.ts'
import type { ConsumerTable } from './clients/consumers.ts'
import type { ProducerTable } from './clients/producers.ts'
import type { ForbiddenReads, GroupService } from './groups/index.ts'
import type { OffsetService } from './offsets/offsetService.ts'
import type { PendingResets } from './offsets/pendingResets.ts'
import type { TopicService } from './topics/index.ts'
// Imported from their files: the index.ts of these folders exports handlers, which need this type.

/** Topics, groups, clients and consumer offsets. */
export interface MetadataContext extends CoreContext {
  readonly topics: TopicService
  readonly groups: GroupService
  /** Topics that groups may not read. */
  readonly forbidden: ForbiddenReads
  readonly producers: ProducerTable
  readonly consumers: ConsumerTable
  readonly offsets: OffsetService
  /** Offset resets of which consumers have not been notified. */
  readonly resets: PendingResets
  /**
   * Returns whether all consumers have had time to send a heartbeat since this member started.
   * Until then, the other members have more complete lists.
   */
  knowsConsumers(): boolean
}
