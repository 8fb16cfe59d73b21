/**
 * LedgerMQ's own requests of gateways for other protocols, such as MQTT. A gateway keeps its state
 * as values in the replicated log, and stores messages together with values that belong to them.
 */
import { getInt32, getInt64, getUint16, getUint32, putInt16, putInt32, putInt64 } from '../bytes.ts'
import { ProtocolError } from '../errors.ts'
import { bean } from '../json/bean.ts'
import { boolean, integer, list, type Of, optional, text } from '../json/schema.ts'
import { BatchAck } from './pop.ts'

/**
 * Stores messages and values. Repeating a request with the same `sequence` stores nothing twice.
 * Answered with `GatewayStored`. Sent with JSON headers only.
 */
export const GATEWAY_STORE = 710_020
/** Reads values. Answered with `GatewayValues`. */
export const GATEWAY_READ = 710_021

/** Beginning of the namespaces that gateways may read and change. */
export const GATEWAY_SPACE = 'gateway:'
/** Beginning of the namespaces with retained messages. */
export const RETAINED_SPACES = `${GATEWAY_SPACE}retained:`
/** Namespace with the time at which each shared subscription of MQTT began, by consumer group. */
export const SHARES_SPACE = `${GATEWAY_SPACE}shares`
/**
 * Returns the namespace of the retained messages that MQTT clients published to a RocketMQ topic.
 */
export function retainedSpace(rocketTopic: string): string {
  return `${RETAINED_SPACES}${rocketTopic}`
}

/**
 * Property of a message that a gateway had popped and that comes again: the store time and the log
 * position that it had first, separated by a blank. They are its place in the order.
 */
export const FIRST_PLACE = 'GATEWAY_FIRST_PLACE'

/** Most changes in one request. */
export const GATEWAY_CHANGES_MAX = 1_000

/** Change of a value. A value is text: its version, a blank, and whatever the gateway likes. */
export const GatewayChange = bean('GatewayChange', {
  /** Namespace; begins with `GATEWAY_SPACE`. */
  space: text(),
  key: text(),
  /** Missing to remove the value. */
  value: optional(text()),
  /**
   * Version that the present value must have, empty if there must be none; missing for any. Only
   * in requests without messages.
   */
  version: optional(text()),
  /** Position of a message without which the change is not made. */
  message: optional(integer())
})
export type GatewayChange = Of<typeof GatewayChange>

/** First part of the body of GATEWAY_STORE. */
export const GatewayHead = bean('GatewayHead', {
  gateway: text(),
  /** Counts the gateway's requests with messages. */
  sequence: integer(),
  changes: list(GatewayChange),
  /** Popped messages that are acknowledged in the same entry. */
  acks: list(BatchAck),
  /**
   * Positions of messages that another gateway may have stored. Each has an id of its own as first
   * key, and is not stored again if its topic has that id.
   */
  repeated: list(integer()),
  /**
   * Whether all is stored or nothing: a rejected message rejects the others, and so does an
   * acknowledged one that was given out again.
   */
  isTransaction: boolean(),
  /** Whether the gateway is about to give back all that it has popped. */
  isStopping: boolean()
})
export type GatewayHead = Of<typeof GatewayHead>

/** Body of the answer to GATEWAY_STORE. */
export const GatewayStored = bean('GatewayStored', {
  /** Reason why nothing of a transaction was stored; missing if all was. */
  rolledBack: optional(text()),
  /**
   * Messages that were not stored, by their position in the request; all others were. In a request
   * without messages: changes that are too large.
   */
  refused: list(bean('GatewayRefusal', { at: integer(), code: integer(), reason: text() })),
  /** Changes that did not apply, by their position, with the present value. */
  conflicts: list(bean('GatewayConflict', { at: integer(), value: optional(text()) })),
  /** Number of changes at the end that have to be sent again: the answer had no room for more. */
  left: integer(),
  /** Whether sessions take so much memory that gateways should add no more. */
  full: boolean(),
  /** Free room for sessions, characters; missing from older brokers. */
  free: optional(integer())
})
export type GatewayStored = Of<typeof GatewayStored>

/** Body of GATEWAY_READ. */
export const GatewayQuestion = bean('GatewayQuestion', {
  space: text(),
  /** Keys to read; if there are none, all values are read, in parts. */
  keys: list(text()),
  /** Last key of the part before; missing for the first. */
  after: optional(text()),
  /** Names of gateways, as in `GatewayHead`, of which the answer lists the dead ones. */
  gateways: list(text())
})
export type GatewayQuestion = Of<typeof GatewayQuestion>

/**
 * Body of the answer to GATEWAY_READ, in the order of the keys. Values that do not exist are
 * missing.
 */
export const GatewayValues = bean('GatewayValues', {
  values: list(bean('GatewayValue', { key: text(), value: text() })),
  /** Whether there was no room for the values behind the last one. */
  more: boolean(),
  /** Term of the leader that answers: each has an order of its own. */
  term: integer(),
  /** Those of the question's gateways that this leader has not heard for ten seconds. */
  dead: list(text())
})
export type GatewayValues = Of<typeof GatewayValues>

/** A message of a gateway's client. */
export interface GatewayMessage {
  /** RocketMQ topic, which the first message creates if the brokers allow it. */
  readonly topic: string
  /** Chooses the queue, at least 0: messages with the same number stay in order. */
  readonly spread: number
  /** ms since 1970. */
  readonly bornTimestamp: number
  /** Address of the client, see `encodeHost`. */
  readonly bornHost: Buffer
  /** Encoded properties. */
  readonly properties: Buffer
  readonly body: Buffer
}

/** Bytes of a message without its variable parts. */
const MESSAGE_BYTES = 2 + 4 + 8 + 1 + 2 + 4

/** Returns the number of bytes that `putGatewayMessage` writes. */
export function gatewayMessageBytes(message: GatewayMessage, topicBytes: number): number {
  const { bornHost, properties, body } = message
  return MESSAGE_BYTES + topicBytes + bornHost.length + properties.length + body.length
}

/**
 * Encodes the body of GATEWAY_STORE:
 *
 *   u32 length, head in JSON · for each message:
 *   u16 length, topic · u32 spread · i64 born time · u8 length, born host ·
 *   u16 length, properties · u32 length, body
 */
export function encodeGatewayStore(head: GatewayHead, messages: readonly GatewayMessage[]): Buffer {
  const headBytes = GatewayHead.encode(head)
  const topics: Buffer[] = []
  for (let at = 0; at < messages.length; at++) {
    const { topic } = messages[at]!
    topics.push(at > 0 && topic === messages[at - 1]!.topic ? topics[at - 1]! : Buffer.from(topic))
  }
  let size = 4 + headBytes.length
  for (const [at, message] of messages.entries())
    size += gatewayMessageBytes(message, topics[at]!.length)
  const bytes = Buffer.allocUnsafe(size)
  putInt32(bytes, 0, headBytes.length)
  bytes.set(headBytes, 4)
  let at = 4 + headBytes.length
  for (const [i, message] of messages.entries()) {
    const topic = topics[i]!
    const { bornHost, properties, body } = message
    putInt16(bytes, at, topic.length)
    bytes.set(topic, at + 2)
    at += 2 + topic.length
    putInt32(bytes, at, message.spread)
    putInt64(bytes, at + 4, message.bornTimestamp)
    bytes[at + 12] = bornHost.length
    bytes.set(bornHost, at + 13)
    at += 13 + bornHost.length
    putInt16(bytes, at, properties.length)
    bytes.set(properties, at + 2)
    at += 2 + properties.length
    putInt32(bytes, at, body.length)
    bytes.set(body, at + 4)
    at += 4 + body.length
  }
  return bytes
}

/** Decodes it; messages are views of `bytes`. Throws ProtocolError LMQ_BAD_BODY. */
export function decodeGatewayStore(bytes: Buffer | null): {
  head: GatewayHead
  messages: GatewayMessage[]
} {
  if (bytes === null || bytes.length < 4) throw tooShort()
  const end = bytes.length
  let at = 0
  const take = (length: number): number => {
    const start = at
    if (length < 0 || length > end - at) throw tooShort()
    at += length
    return start
  }
  const part = (length: number): Buffer => {
    const start = take(length)
    return bytes.subarray(start, start + length)
  }
  /** Returns `last` if the next bytes equal it: messages in a row mostly share topic and host. */
  const partOr = (last: Buffer, length: number): Buffer => {
    let same = 0
    if (length === last.length) while (same < length && bytes[at + same] === last[same]) same++
    if (same === 0 || same < length) return part(length)
    take(length)
    return last
  }
  const head = GatewayHead.decode(part(getUint32(bytes, take(4))))
  const messages: GatewayMessage[] = []
  let topicBytes = part(0)
  let bornHost = topicBytes
  let topic = ''
  while (at < end) {
    const before = topicBytes
    topicBytes = partOr(before, getUint16(bytes, take(2)))
    if (topicBytes !== before) topic = topicBytes.toString('utf8')
    const numbersAt = take(13)
    const spread = getInt32(bytes, numbersAt)
    if (spread < 0) throw new ProtocolError('LMQ_BAD_BODY', 'the spread of a message is negative')
    bornHost = partOr(bornHost, bytes[numbersAt + 12]!)
    messages.push({
      topic,
      spread,
      bornTimestamp: getInt64(bytes, numbersAt + 4),
      bornHost,
      properties: part(getUint16(bytes, take(2))),
      body: part(getUint32(bytes, take(4)))
    })
  }
  return { head, messages }
}

function tooShort(): ProtocolError {
  return new ProtocolError('LMQ_BAD_BODY', 'the body of a gateway ends too early')
}
