import type { Handler } from '../../core/handler.ts'
import type { ProduceContext } from '../context.ts'
import type { SendPath } from '../send/index.ts'
import { relayedPush } from './push.ts'
import { replyHandlers } from './replyHandler.ts'

/**
 * Request-reply: stores replies from consumers and pushes them to the client that sent the request,
 * through the member that it is connected to.
 */
export function requestReplyHandlers(path: SendPath): Handler<ProduceContext>[] {
  return [...replyHandlers(path), relayedPush]
}
