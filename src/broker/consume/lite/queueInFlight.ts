import {
  decodeStoredMessage,
  lightQueueOf,
  MessageProperty,
  optionalText,
  type RemotingCommand,
  requiredInt,
  requiredText
} from '../../../protocol/index.ts'
import type { PopQueueRef } from '../../../store/index.ts'
import { isLiteParent } from '../../metadata/topics/index.ts'
import type { ConsumeContext } from '../context.ts'

/** Fields of a handle before the message's position in the log, which proxies add. */
const POSITION_FIELD = 8

/**
 * Returns the queue of the message in flight that a request names: that of its lite topic, if it
 * has one. Clients before 5.2 and proxies that renew a message leave out `liteTopic` (RocketMQ
 * 5.5.0 then changes nothing); the message itself tells it.
 */
export async function queueInFlight(
  { extFields }: RemotingCommand,
  broker: Pick<ConsumeContext, 'store' | 'topics'>
): Promise<PopQueueRef> {
  const group = requiredText(extFields, 'consumerGroup')
  const topic = requiredText(extFields, 'topic')
  const queueId = requiredInt(extFields, 'queueId')
  const liteTopic = optionalText(extFields, 'liteTopic') ?? ''
  if (liteTopic !== '') return { group, topic: lightQueueOf(topic, liteTopic), queueId: 0 }
  if (!isLiteParent(broker.topics.find(topic))) return { group, topic, queueId }
  const place = Number(requiredText(extFields, 'extraInfo').split(' ')[POSITION_FIELD])
  const bytes = Number.isSafeInteger(place) ? await broker.store.lookups.messageAt(place) : null
  const message = bytes === null ? null : decodeStoredMessage(bytes)
  // The client chose the position, and refusals name the queue.
  const named =
    message?.topic === topic ? message.properties.get(MessageProperty.LITE_TOPIC) : undefined
  return named === undefined
    ? { group, topic, queueId }
    : { group, topic: lightQueueOf(topic, named), queueId: 0 }
}
