import { GatewayTopic } from '../protocol/index.ts'

export {
  firstLevelOf,
  isTopicName,
  mqttTopicOf,
  type Properties,
  rocketTopicOf,
  spreadOf,
  TOPIC_PROPERTIES
} from '../client/parts.ts'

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
/** MQTT allows 65 535 bytes, but RocketMQ limits properties to 32 767 bytes. */
const NAME_BYTES_MAX = 4_096
/** Limits recursion and the work for one message. */
const LEVELS_MAX = 128

/** Returns the tag of an MQTT topic's messages: the levels below the RocketMQ topic. */
export function tagOf(topic: string, rocketTopic: string): string {
  return rocketTopic === GATEWAY_TOPIC ? topic : topic.slice(rocketTopic.length + 1)
}

/** MQTT topic of messages between gateways. */
export const NOTICE_TOPIC = '$gateways'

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
