import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { queryConsumerOffset } from './queryConsumerOffset.ts'
import { getEarliestStoreTime, getMaxOffset, getMinOffset, searchOffset } from './queueOffsets.ts'
import { updateConsumerOffset } from './updateConsumerOffset.ts'

export { aliasGaps, hiddenGaps, renumbered, shownMessage } from './aliases.ts'
export { CommitOrder } from './commitOrder.ts'
export { gatewayGaps } from './gatewayGaps.ts'
export { OffsetService } from './offsetService.ts'
export { PendingResets } from './pendingResets.ts'
export { SPARK_PREFIX } from './sparkQueries.ts'

export const offsetHandlers: Handlers<MetadataContext> = {
  ...queryConsumerOffset,
  ...updateConsumerOffset,
  ...searchOffset,
  ...getMaxOffset,
  ...getMinOffset,
  ...getEarliestStoreTime
}
export { offsetWithoutLeader } from './queryConsumerOffset.ts'
