import type { IPublishPacket, QoS, UserProperties } from 'mqtt-packet'
import type { ReceivedMessage } from '../../client/parts.ts'
import {
  DRAINED_FROM,
  FIRST_POSITION,
  MessageProperty,
  ORIGIN_MQTT_TOPIC,
  propertiesText,
  SENT_BY,
  SENT_FOR
} from '../../protocol/index.ts'
import { mqttTopicOf, type Properties, TOPIC_PROPERTIES, tagOf } from '../names.ts'

/** Properties of a message in MQTT 5. */
export type PublishProperties = NonNullable<IPublishPacket['properties']>

/** A message for subscribers. */
export interface MqttMessage {
  readonly topic: string
  readonly payload: Buffer
  /** QoS of the publisher; 2 for messages of RocketMQ's producers. */
  readonly qos: QoS
  /** Whether it was published as a retained message. */
  readonly retain: boolean
  /** Client id of the publisher; null for RocketMQ's producers. */
  readonly publisher: string | null
  /** Time at which it was published, ms since 1970. */
  readonly bornMs: number
  /** Expiry time, ms since 1970; null if it does not expire. */
  readonly expiresMs: number | null
  /** Properties except for expiry, topic alias and subscription identifiers. */
  readonly properties: PublishProperties | null
  /** Size in the log, where its payload may be compressed; undefined if it is unknown. */
  readonly storeSizeBytes?: number
  /** Copies its bytes, so that keeping it does not retain the whole pull response. */
  detach?(): void
}

/**
 * Names of a message's properties in RocketMQ. The first two are those of apache/rocketmq-mqtt
 * (`Constants`).
 */
export const Name = {
  qos: 'qosLevel',
  publisher: 'clientId',
  retain: 'mqttRetain',
  /** RocketMQ topics with earlier messages of the publisher, separated by commas; see `Merge`. */
  after: 'mqttAfter',
  expirySeconds: 'mqttExpirySeconds',
  payloadFormat: 'mqttPayloadFormat',
  contentType: 'mqttContentType',
  responseTopic: 'mqttResponseTopic',
  /** Base64. */
  correlationData: 'mqttCorrelationData',
  /** JSON; only if the user properties cannot be RocketMQ properties. */
  userProperties: 'mqttUserProperties'
} as const

/** Properties of stored messages that are not user properties. */
const RESERVED_PROPERTIES: ReadonlySet<string> = new Set([
  ...Object.values(Name),
  ...Object.values(MessageProperty),
  ORIGIN_MQTT_TOPIC,
  FIRST_POSITION,
  DRAINED_FROM,
  '__BORNHOST',
  'BORN_TIMESTAMP',
  'TRACE_CONTEXT'
])

/** Brokers add these. A publisher cannot set them, and its message is delivered without them. */
const SENDER_PROPERTIES: ReadonlySet<string> = new Set([SENT_BY, SENT_FOR])

// biome-ignore lint/suspicious/noControlCharactersInRegex: they separate stored properties
const SEPARATOR = /[\u0001\u0002]/

/** Whether RocketMQ can store the text in a property. */
export function isStorable(text: string): boolean {
  return !SEPARATOR.test(text)
}

/** Whether a client's message may have these properties. Strict subscribers reject wildcards. */
export function areStorable(properties: PublishProperties | undefined): boolean {
  if (properties === undefined) return true
  const { contentType = '', responseTopic = '' } = properties
  return isStorable(contentType) && isStorable(responseTopic) && !/[+#]/.test(responseTopic)
}

/** Returns the stored properties of a message, encoded. `topic` is the full MQTT topic. */
export function storedProperties(
  topic: string,
  rocketTopic: string,
  { clientId: publisher, after = '' }: { readonly clientId: string; readonly after?: string },
  { qos, retain, properties }: Pick<IPublishPacket, 'qos' | 'retain' | 'properties'>
): Buffer {
  const tag = tagOf(topic, rocketTopic)
  let text = `${ORIGIN_MQTT_TOPIC}\u0001${topic}\u0002${Name.qos}\u0001${qos}\u0002`
  if (tag !== '') text += `${MessageProperty.TAGS}\u0001${tag}\u0002`
  if (publisher !== '') text += `${Name.publisher}\u0001${publisher}\u0002`
  if (after !== '') text += `${Name.after}\u0001${after}\u0002`
  if (retain) text += `${Name.retain}\u0001true\u0002`
  if (properties !== undefined) text += propertiesText(pairsOf(properties))
  return Buffer.from(text)
}

function* pairsOf(properties: PublishProperties): Iterable<readonly [string, string]> {
  const { messageExpiryInterval, payloadFormatIndicator, contentType } = properties
  const { responseTopic, correlationData, userProperties } = properties
  if (messageExpiryInterval !== undefined) yield [Name.expirySeconds, String(messageExpiryInterval)]
  if (payloadFormatIndicator !== undefined)
    yield [Name.payloadFormat, payloadFormatIndicator ? '1' : '0']
  if (contentType !== undefined) yield [Name.contentType, contentType]
  if (responseTopic !== undefined) yield [Name.responseTopic, responseTopic]
  if (correlationData !== undefined)
    yield [Name.correlationData, correlationData.toString('base64')]
  if (userProperties === undefined) return
  const pairs = Object.entries(userProperties).filter(([name]) => !SENDER_PROPERTIES.has(name))
  if (pairs.every(isPlain)) yield* pairs as [string, string][]
  else yield [Name.userProperties, JSON.stringify(Object.fromEntries(pairs))]
}

/** Whether RocketMQ can store the pair as it is. */
function isPlain([name, value]: [string, string | string[]]): boolean {
  if (typeof value !== 'string' || value === '' || name === '' || RESERVED_PROPERTIES.has(name))
    return false
  return isStorable(name) && isStorable(value)
}

/** A message as brokers return it. */
type StoredMqttMessage = Pick<ReceivedMessage, 'topic' | 'body' | 'bornTimestamp' | 'properties'>

/** Properties that the constructor of `ReadMessage` reads. */
export const EAGER_PROPERTIES = [Name.qos, Name.retain, Name.expirySeconds, ...TOPIC_PROPERTIES]

/** A stored message. Fields that few subscribers need are read when the first one does. */
export abstract class ReadMessage implements MqttMessage {
  readonly topic: string
  readonly qos: QoS
  readonly retain: boolean
  readonly bornMs: number
  readonly expiresMs: number | null
  #properties: PublishProperties | null | undefined = undefined

  constructor(rocketTopic: string, bornMs: number, properties: Properties) {
    const seconds = properties.get(Name.expirySeconds)
    this.topic = mqttTopicOf(rocketTopic, properties)
    this.qos = qosOf(properties.get(Name.qos))
    this.retain = properties.get(Name.retain) !== undefined
    this.bornMs = bornMs
    this.expiresMs = seconds === undefined ? null : bornMs + Number(seconds) * 1_000
  }

  abstract readonly payload: Buffer
  /** All properties in RocketMQ. */
  protected abstract readonly stored: ReadonlyMap<string, string>

  get publisher(): string | null {
    return this.stored.get(Name.publisher) ?? null
  }

  /** Parsed once for all MQTT 5 subscribers. Older versions have no properties. */
  get properties(): PublishProperties | null {
    if (this.#properties === undefined) this.#properties = publishProperties(this.stored)
    return this.#properties
  }

  protected evictProperties(): void {
    this.#properties = undefined
  }
}

/** A stored message as subscribers get it. */
export class DecodedMessage extends ReadMessage {
  readonly payload: Buffer
  protected readonly stored: ReadonlyMap<string, string>

  constructor({ topic, body, bornTimestamp, properties }: StoredMqttMessage) {
    super(topic, bornTimestamp, properties)
    this.payload = body
    this.stored = properties
  }
}

function qosOf(text: string | undefined): QoS {
  return text === '0' ? 0 : text === '1' ? 1 : 2
}

function publishProperties(stored: ReadonlyMap<string, string>): PublishProperties | null {
  const properties: PublishProperties = {}
  const format = stored.get(Name.payloadFormat)
  const contentType = stored.get(Name.contentType)
  const responseTopic = stored.get(Name.responseTopic)
  const correlationData = stored.get(Name.correlationData)
  const listed = stored.get(Name.userProperties)
  if (format !== undefined) properties.payloadFormatIndicator = format === '1'
  if (contentType !== undefined) properties.contentType = contentType
  if (responseTopic !== undefined) properties.responseTopic = responseTopic
  if (correlationData !== undefined)
    properties.correlationData = Buffer.from(correlationData, 'base64')
  let userProperties: UserProperties | undefined
  if (listed !== undefined) userProperties = readUserProperties(listed)
  else
    for (const [name, value] of stored) {
      if (RESERVED_PROPERTIES.has(name) || (SENDER_PROPERTIES.has(name) && stored.has(Name.qos)))
        continue
      userProperties ??= Object.create(null) as UserProperties
      userProperties[name] = value
    }
  if (userProperties !== undefined) properties.userProperties = userProperties
  return Object.keys(properties).length === 0 ? null : properties
}

/** A producer may have written anything. */
function readUserProperties(text: string): UserProperties {
  const read: UserProperties = Object.create(null)
  try {
    for (const [name, value] of Object.entries(JSON.parse(text) as object))
      read[name] = Array.isArray(value) ? value.map(String) : String(value)
  } catch {
    read[Name.userProperties] = text
  }
  return read
}
