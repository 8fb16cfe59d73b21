import {
  decodeStoredMessage,
  JobRequestCode,
  MessageProperty,
  offsetIdOf,
  optionalText,
  parseOffsetMessageId,
  ResponseCode,
  requiredText,
  response,
  type StoredMessage
} from '../../../protocol/index.ts'
import { deletedTopicOf } from '../../core/deletedTopics.ts'
import type { Handler } from '../../core/handler.ts'
import type { ConsumeContext } from '../context.ts'

/** RESEND_MESSAGE: lets the group's delivery mode decide how it receives a message again. */
export const resendMessage: Handler<ConsumeContext> = {
  code: JobRequestCode.RESEND_MESSAGE,
  needsLeader: true,
  async handle({ extFields: fields }, _caller, broker) {
    const topic = requiredText(fields, 'topic')
    const group = requiredText(fields, 'group')
    const messageId = requiredText(fields, 'messageId')
    const originId = optionalText(fields, 'originId') ?? ''
    const original = () => originalOf({ topic, messageId, originId }, broker)
    const mode = broker.modes.forGroup(topic, group)
    const outcome = (await mode.resend?.({ topic, group, original })) ?? false
    if (typeof outcome !== 'boolean') return outcome
    return response(ResponseCode.SUCCESS, null, { resent: String(outcome) })
  }
}

async function originalOf(
  { topic, messageId, originId }: Record<'topic' | 'messageId' | 'originId', string>,
  { store }: ConsumeContext
): Promise<StoredMessage | null> {
  const position = parseOffsetMessageId(originId)?.physicalOffset
  const bytes = position === undefined ? null : await store.lookups.namedMessage(position)
  if (bytes === null || deletedTopicOf(store.tables, bytes) !== null) return null
  const found = decodeStoredMessage(bytes)
  // The id may be that of another broker group, where the position means something else.
  const isSame =
    found.topic === topic &&
    offsetIdOf(found) === originId &&
    (found.properties.get(MessageProperty.UNIQ_KEY) ?? messageId) === messageId
  return isSame ? found : null
}
