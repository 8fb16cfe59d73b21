/** Maps between MQTT topics and stored messages, for the gateway, brokers and tools. */

import { javaHash, MessageProperty, ORIGIN_MQTT_TOPIC } from '../../messages/properties.ts'
import { GatewayTopic, isForbiddenForSending, isSystemTopic, topicProblem } from '../../names.ts'

const GATEWAY_TOPIC: string = GatewayTopic.MQTT
const LIGHT_QUEUE_PREFIX = '%LMQ%'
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
  const isName =
    topicProblem(first) === null &&
    !/[%|]/.test(first) &&
    !isSystemTopic(first) &&
    !isForbiddenForSending(first)
  return isName ? first : GATEWAY_TOPIC
}

/** Returns the number that chooses the broker group and queue of an MQTT topic; not negative. */
export function spreadOf(topic: string): number {
  return javaHash(topic) & 0x7fff_ffff
}

export function firstLevelOf(topic: string): string {
  const slash = topic.indexOf('/')
  return slash < 0 ? topic : topic.slice(0, slash)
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

/** Whether MQTT allows messages to have this topic (4.7.3). */
export function isTopicName(topic: string): boolean {
  return topic !== '' && !/[+#\0]/.test(topic)
}

export function beginsWithWildcard(filter: string): boolean {
  const first = firstLevelOf(filter)
  return first === '+' || first === '#'
}

/** Whether a topic filter matches a topic. */
export function matches(filter: string, topic: string): boolean {
  if (topic.startsWith('$') && !filter.startsWith('$')) return false
  let at = 0
  for (let from = 0; from <= filter.length; ) {
    const level = filter.slice(from, levelEnd(filter, from))
    if (level === '#') return true
    if (at > topic.length) return false
    const end = levelEnd(topic, at)
    if (level !== '+' && level !== topic.slice(at, end)) return false
    from += level.length + 1
    at = end + 1
  }
  return at > topic.length
}

/** Returns the end of the level that begins at `at`. Splitting names costs more than matching. */
export function levelEnd(name: string, at: number): number {
  const slash = name.indexOf('/', at)
  return slash < 0 ? name.length : slash
}
