import { topicIn } from '../../../protocol/index.ts'
import { type Handlers, wrapped } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { queryConsumerOffset } from './queryConsumerOffset.ts'
import { queueOffsetHandlers } from './queueOffsets.ts'
import { updateConsumerOffset } from './updateConsumerOffset.ts'

export { shownMessage, shownOffset, shownRange, storedOffset } from './aliases.ts'
export { CommitOrder } from './commitOrder.ts'
export { epochName, hasForked, offsetAfter, retainedForkOffset, unitsBefore } from './forks.ts'
export { OffsetService } from './offsetService.ts'
export { PendingResets } from './pendingResets.ts'
export type { PullNumbering } from './pullGaps.ts'
export { PullOffsets } from './pullOffsets.ts'
export { offsetWithoutLeader } from './queryConsumerOffset.ts'

const queueHandlers: Handlers<MetadataContext> = {
  ...queryConsumerOffset,
  ...updateConsumerOffset,
  ...queueOffsetHandlers
}

/** Requests that read or commit an offset. A topic's stage comes first. */
export const offsetHandlers = wrapped(queueHandlers, handle => (request, caller, broker) => {
  const stages = broker.consumeHooks.stagesOf(broker.topics.find(topicIn(request) ?? ''))
  if (stages?.offset === undefined) return handle(request, caller, broker)
  return stages.offset(request, caller, each => handle(each, caller, broker))
})
