import {
  ByteRange,
  findProperty,
  MessageProperty,
  type MessageType,
  messageTypeOf,
  topicTypeOf
} from '../../../protocol/index.ts'
import type { TopicSettings } from '../../../store/index.ts'
import type { PropertyScan } from './propertyScan.ts'

const SHARDING_KEY = Buffer.from(MessageProperty.SHARDING_KEY)
const TRANSACTION = Buffer.from(MessageProperty.TRAN_MSG)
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

/** Returns whether another group may store a send. A transaction is ended where it was sent. */
export function isForwardable(properties: Buffer): boolean {
  if (!findProperty(properties, 0, properties.length, TRANSACTION, range)) return true
  return properties.toString('latin1', range.start, range.end).toLowerCase() !== 'true'
}
