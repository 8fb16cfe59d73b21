import { BoundedMap } from '../platform/index.ts'
import {
  GatewayTopic,
  isForbiddenForSending,
  isSystemTopic,
  javaHash,
  MessageProperty,
  ORIGIN_MQTT_TOPIC,
  topicProblem
} from '../protocol/index.ts'

/**
 * RocketMQ topic for MQTT topics whose first level cannot be a RocketMQ topic, and for messages
 * between gateways. Its broker group keeps the sessions.
 */
export const GATEWAY_TOPIC: string = GatewayTopic.MQTT

// biome-ignore lint/suspicious/noControlCharactersInRegex: MQTT 1.5.4 lets servers reject them
const CONTROL = /[\u0000-\u001f\u007f-\u009f]/
/**
 * The replacement character for invalid UTF-8. If it were allowed, different names could become
 * equal.
 */
export const NOT_UTF8 = '\ufffd'
const LIGHT_QUEUE_PREFIX = '%LMQ%'
/** MQTT allows 65 535 bytes, but RocketMQ limits properties to 32 767 bytes. */
const NAME_BYTES_MAX = 4_096
/** Limits recursion and the work for one message. */
const LEVELS_MAX = 128

const KNOWN_MAX = 10_000
/** RocketMQ topics by first level. */
const known = new BoundedMap<string, string>(KNOWN_MAX)
/** The last lookup: messages in a row mostly share their first level. */
let lastFirst = GATEWAY_TOPIC
let lastRocketTopic = GATEWAY_TOPIC

/** Returns the RocketMQ topic that holds the messages of an MQTT topic or filter. */
export function rocketTopicOf(topic: string): string {
  const { length } = lastFirst
  if (!topic.startsWith(lastFirst) || (topic.length > length && topic[length] !== '/')) {
    lastFirst = firstLevelOf(topic)
    lastRocketTopic = rocketTopicOfLevel(lastFirst)
  }
  return lastRocketTopic
}

function rocketTopicOfLevel(first: string): string {
  const found = known.get(first)
  if (found !== undefined) return found
  const isName =
    topicProblem(first) === null &&
    !/[%|]/.test(first) &&
    !isSystemTopic(first) &&
    !isForbiddenForSending(first)
  const rocketTopic = isName ? first : GATEWAY_TOPIC
  known.set(first, rocketTopic)
  return rocketTopic
}

/** Returns the number that chooses the broker group and queue of an MQTT topic; not negative. */
export function spreadOf(topic: string): number {
  return javaHash(topic) & 0x7fff_ffff
}

export function firstLevelOf(topic: string): string {
  const slash = topic.indexOf('/')
  return slash < 0 ? topic : topic.slice(0, slash)
}

/** Returns the tag of an MQTT topic's messages: the levels below the RocketMQ topic. */
export function tagOf(topic: string, rocketTopic: string): string {
  return rocketTopic === GATEWAY_TOPIC ? topic : topic.slice(rocketTopic.length + 1)
}

/** Properties of a stored message, by name. */
export type Properties = Pick<ReadonlyMap<string, string>, 'get'>

/** Properties that `mqttTopicOf` reads. */
export const TOPIC_PROPERTIES: readonly string[] = [
  ORIGIN_MQTT_TOPIC,
  MessageProperty.INNER_MULTI_DISPATCH,
  MessageProperty.TAGS
]

/**
 * Returns the MQTT topic of a stored message. For a message from a RocketMQ producer, it comes from
 * `originMqttTopic`, from its light message queue (`%LMQ%Topic%a%b`, as in apache/rocketmq-mqtt),
 * or from its tag: tag `a/b` of `Topic` is `Topic/a/b`. A tag that MQTT does not allow is ignored,
 * because strict clients would disconnect and receive the message again.
 */
export function mqttTopicOf(rocketTopic: string, properties: Properties): string {
  const named = properties.get(ORIGIN_MQTT_TOPIC)
  // Permissions are those of the RocketMQ topic.
  if (named !== undefined && isTopicName(named) && rocketTopicOf(named) === rocketTopic)
    return named
  const queues = properties.get(MessageProperty.INNER_MULTI_DISPATCH) ?? ''
  for (const queue of queues.split(',')) {
    if (!queue.startsWith(LIGHT_QUEUE_PREFIX) || !isTopicName(queue)) continue
    const topic = queue.slice(LIGHT_QUEUE_PREFIX.length).replaceAll('%', '/').replace(/\/$/, '')
    if (firstLevelOf(topic) === rocketTopic) return topic
  }
  const tag = properties.get(MessageProperty.TAGS) ?? ''
  return !isTopicName(tag) ? rocketTopic : `${rocketTopic}/${tag}`
}

/** MQTT topic of messages between gateways. */
export const NOTICE_TOPIC = '$gateways'

/** Whether MQTT allows messages to have this topic (4.7.3). */
export function isTopicName(topic: string): boolean {
  return topic !== '' && !/[+#\0]/.test(topic)
}

/** Whether MQTT allows the filter, which may have a share (4.7.1, 4.8.2). */
export function isTopicFilter(text: string): boolean {
  const filter = splitShare(text)?.filter ?? ''
  const levels = filter.split('/')
  return (
    filter !== '' &&
    levels.every(
      (level, at) =>
        level === '+' || (level === '#' && at === levels.length - 1) || !/[+#]/.test(level)
    )
  )
}

/** Characters of a rejected name that a log line shows. */
export const LOGGED_LENGTH = 200

/** Whether clients may publish to this topic, or subscribe to this filter. */
export function isSupported(text: string): boolean {
  return unsupportedReason(text) === null
}

/** Returns why clients may not use this topic or filter; null if they may. */
export function unsupportedReason(text: string): string | null {
  if (text === NOTICE_TOPIC) return 'the topic is reserved for gateways'
  if (CONTROL.test(text) || text.includes(NOT_UTF8))
    return 'the topic has a control character or is not UTF-8'
  // A character takes three bytes at most, and only slashes add levels.
  if (text.length < LEVELS_MAX) return null
  if (Buffer.byteLength(text) > NAME_BYTES_MAX)
    return `the topic has more than ${NAME_BYTES_MAX} bytes`
  let levels = 1
  for (let at = text.indexOf('/'); at >= 0; at = text.indexOf('/', at + 1)) levels += 1
  return levels <= LEVELS_MAX ? null : `the topic has more than ${LEVELS_MAX} levels`
}

/** A subscription's filter, without the name of its share. */
export interface SharedFilter {
  readonly share: string | null
  readonly filter: string
}

export function isShared(filter: string): boolean {
  return filter.startsWith('$share/')
}

/** Splits `$share/NAME/FILTER`; null if it is malformed. */
export function splitShare(text: string): SharedFilter | null {
  if (!isShared(text)) return { share: null, filter: text }
  const end = text.indexOf('/', 7)
  const share = text.slice(7, end)
  const filter = text.slice(end + 1)
  return end < 0 || share === '' || filter === '' || /[+#]/.test(share) ? null : { share, filter }
}
