import type { MemoryBudget } from '../../../platform/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { FairLimits } from '../../core/limits/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import type { SendPath } from '../../produce/send/index.ts'
import { relayedPush } from './push.ts'
import { replyHandlers } from './replyHandler.ts'

/**
 * Request-reply: stores replies from consumers and pushes them to the client that sent the request,
 * through the member that it is connected to.
 */
export function requestReplyHandlers(
  path: SendPath,
  limits: FairLimits,
  memory: MemoryBudget
): Handlers<MetadataContext> {
  return { ...replyHandlers(path, limits, memory), ...relayedPush }
}
