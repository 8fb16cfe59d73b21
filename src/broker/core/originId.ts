import {
  isGroupTopic,
  MessageProperty,
  offsetIdOf,
  type StoredMessage
} from '../../protocol/index.ts'

/**
 * Returns the offset id that a message shares with its retries and its dead letter. Outside a
 * group's topics, ORIGIN_MESSAGE_ID names another message: a consumer has sent a retry on.
 */
export function originIdOf(message: StoredMessage): string {
  const named = isGroupTopic(message.topic)
    ? message.properties.get(MessageProperty.ORIGIN_MESSAGE_ID)
    : undefined
  return named ?? offsetIdOf(message)
}
