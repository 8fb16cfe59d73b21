import { parseOffsetMessageId, ResponseCode, response } from '../../../protocol/index.ts'
import { clientOf } from '../../core/caller.ts'
import { deletedTopicOf } from '../../core/deletedTopics.ts'
import type { Handlers } from '../../core/handler.ts'
import { quotaResponse } from '../../core/metering.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { resolveRejection } from '../accounts/auth/index.ts'
import { resumedMessage } from './halfMessage.ts'

const FAILED = 'Put message back to RMQ_SYS_TRANS_HALF_TOPIC FAILED.'
const IMPOSSIBLE = 'Exception was thrown when putting message back to RMQ_SYS_TRANS_HALF_TOPIC.'

/**
 * RESUME_CHECK_HALF_MESSAGE (323): an operator turns an abandoned message into a new half message.
 * `resolve` then removes it from the unresolved ones.
 */
export const resumeCheck = (
  resolve: (stored: Buffer) => Promise<void>
): Handlers<MetadataContext> => ({
  async RESUME_CHECK_HALF_MESSAGE(request, caller, broker) {
    const { store } = broker
    const id = parseOffsetMessageId(request.header.msgId)
    const bytes = id === null ? null : await store.lookups.messageAt(id.physicalOffset)
    if (bytes === null) return response(ResponseCode.SYSTEM_ERROR, IMPOSSIBLE)
    const rejection = await resolveRejection(bytes, clientOf(request, caller), broker)
    if (rejection !== null) return rejection
    const deleted = deletedTopicOf(store.tables, bytes)
    if (deleted !== null)
      return response(ResponseCode.TOPIC_NOT_EXIST, `topic[${deleted}] of this message was deleted`)
    const message = resumedMessage(bytes, broker.storeHost)
    if (message === null) return response(ResponseCode.SYSTEM_ERROR, IMPOSSIBLE)
    // One abandoned message can be resumed any number of times.
    const usage = broker.quotas.of(caller.account)
    const overQuota = usage && broker.quotas.storage?.rejection(usage, bytes.length, false)
    if (overQuota) return quotaResponse(overQuota)
    const outcome = await broker.term.append([{ ...message, account: caller.account }], {
      payer: caller
    })
    if (!outcome.stored) return response(ResponseCode.SYSTEM_ERROR, FAILED)
    await resolve(bytes)
    return response(ResponseCode.SUCCESS)
  }
})
