import type { Producer, ReceivedMessage, SendOptions, SendResult } from '../../client/index.ts'
import { keptProperties, MessageProperty } from '../../protocol/index.ts'

/**
 * Sends a stored message as a new one that behaves like the original. `options` do not apply to a
 * message of a lite topic, whose name determines its queue.
 */
export function sendCopy(
  producer: Producer,
  { topic, body, flag, properties }: ReceivedMessage,
  options: SendOptions = {}
): Promise<SendResult> {
  const kept = keptProperties(properties, 'copy')
  const liteTopic = kept.get(MessageProperty.LITE_TOPIC)
  const message = { topic, body, flag, ...(liteTopic === undefined ? {} : { liteTopic }) }
  const marks = { sysFlag: 0, properties: Object.fromEntries(kept) }
  return producer.parts.sendMarked(message, liteTopic === undefined ? options : {}, marks)
}
