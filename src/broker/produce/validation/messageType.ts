import {
  ByteRange,
  findProperty,
  MessageProperty,
  type MessageType,
  messageTypeOf,
  RETRY_PREFIX,
  type SendHeader,
  topicTypeOf
} from '../../../protocol/index.ts'
import type { TopicSettings } from '../../../store/index.ts'
import type { PropertyScan } from './propertyScan.ts'

const SHARDING_KEY = Buffer.from(MessageProperty.SHARDING_KEY)
const range = new ByteRange()

/**
 * Returns the message type of the scanned properties, as `TopicMessageType` of 5.5 determines it.
 */
export function typeOf(properties: PropertyScan): MessageType {
  const { stored } = properties
  return messageTypeOf({
    TRANSACTION: properties.isTransaction,
    DELAY: properties.delayLevel > 0 || properties.isTimer,
    FIFO: findProperty(stored, 0, stored.length, SHARDING_KEY, range),
    PRIORITY: properties.priority >= 0,
    LITE: properties.isLite
  })
}

/**
 * Returns why the topic's attribute `message.type` forbids the scanned message
 * (enableTopicMessageTypeCheck), or null. A topic without the attribute accepts all types. In
 * RocketMQ only proxies check it. `isPriorityExplicit` is whether the client set the priority
 * deliberately, unlike JMS, where every message has one.
 */
export function typeProblem(
  properties: PropertyScan,
  topic: TopicSettings,
  isPriorityExplicit: boolean
): string | null {
  const expected = topicTypeOf(topic)
  if (expected === undefined || expected === 'MIXED' || expected === 'UNSPECIFIED') return null
  const actual = typeOf(properties)
  if (actual === expected) return null
  if (actual === 'PRIORITY' && expected === 'NORMAL' && !isPriorityExplicit) return null
  return `TopicMessageType validate failed, the expected type is ${expected}, but actual type is ${actual}`
}

/**
 * Returns whether TRAN_MSG = true makes this a half message. A message that a consumer sends back
 * is not one, although a committed message keeps the property.
 */
export function isHalf(header: SendHeader, properties: PropertyScan): boolean {
  if (!properties.isTransaction) return false
  const isRetry = properties.delayLevel > 0 || header.topic.startsWith(RETRY_PREFIX)
  return !(header.reconsumeTimes > 0 && isRetry)
}
