/**
 * A fast path for PUBLISH and PUBACK without properties, which are nearly all packets of a busy
 * server. Anything unusual is left to the codec, which also reports errors.
 */
import type { IPubackPacket, IPublishPacket, Packet, QoS } from 'mqtt-packet'

const PUBLISH = 0x30
const PUBACK = 0x40
const DUP = 0x08
const QOS = 0x06
const RETAIN = 0x01
/** Packets with a longer length field are left to the codec. */
const LENGTH_MAX = 0x3fff
const TOPIC_BYTES_MAX = 0xffff

/** Reads packets from the beginning of `bytes`. Returns the number of bytes that it has read. */
export function readFastPath(
  bytes: Buffer,
  isVersion5: boolean,
  packetBytesMax: number,
  receive: (packet: Packet) => void
): number {
  for (let at = 0; ; ) {
    const first = bytes[at] ?? 0
    const low = bytes[at + 1] ?? 0
    const high = low > 127 ? (bytes[at + 2] ?? 0) : 0
    const from = low > 127 ? at + 3 : at + 2
    const length = low > 127 ? (low & 127) + high * 128 : low
    const end = from + length
    const isUnusual = low > 127 && (high === 0 || high > 127)
    if (isUnusual || length > packetBytesMax || end > bytes.length) return at
    const packet =
      (first & 0xf0) === PUBLISH
        ? readPublish(bytes, from, end, first, isVersion5)
        : first === PUBACK && length === 2
          ? readPuback(bytes, from)
          : null
    if (packet === null) return at
    receive(packet)
    at = end
  }
}

function readPuback(bytes: Buffer, from: number): IPubackPacket | null {
  const messageId = bytes.readUInt16BE(from)
  return messageId === 0 ? null : { cmd: 'puback', messageId, reasonCode: 0, length: 2 }
}

function readPublish(
  bytes: Buffer,
  from: number,
  end: number,
  first: number,
  isVersion5: boolean
): IPublishPacket | null {
  const qos = (first & QOS) >> 1
  if (qos > 2 || from + 2 > end) return null
  const topicEnd = from + 2 + bytes.readUInt16BE(from)
  const idEnd = qos === 0 ? topicEnd : topicEnd + 2
  const payloadAt = isVersion5 ? idEnd + 1 : idEnd
  if (payloadAt > end || (isVersion5 && bytes[idEnd] !== 0)) return null
  const packet: IPublishPacket = {
    cmd: 'publish',
    topic: bytes.toString('utf8', from + 2, topicEnd),
    payload: bytes.subarray(payloadAt, end),
    qos: qos as QoS,
    dup: (first & DUP) !== 0,
    retain: (first & RETAIN) !== 0,
    length: end - from
  }
  if (qos > 0) packet.messageId = bytes.readUInt16BE(topicEnd)
  return packet.messageId === 0 ? null : packet
}

/** Returns null for a packet that the codec has to encode. */
export function encodeFastPath(packet: Packet, isVersion5: boolean): Buffer | null {
  if (packet.cmd === 'publish') return encodePublish(packet, isVersion5)
  if (packet.cmd !== 'puback' || (packet.reasonCode ?? 0) !== 0) return null
  const { messageId = 0 } = packet
  const bytes = Buffer.allocUnsafe(4)
  bytes[0] = PUBACK
  bytes[1] = 2
  bytes.writeUInt16BE(messageId, 2)
  return bytes
}

function encodePublish(packet: IPublishPacket, isVersion5: boolean): Buffer | null {
  const { topic, payload, qos, messageId = 0, properties = {} } = packet
  if (typeof payload === 'string') return null
  for (const _ in properties) return null
  const topicBytes = Buffer.byteLength(topic)
  const length = 2 + topicBytes + (qos > 0 ? 2 : 0) + (isVersion5 ? 1 : 0) + payload.length
  if (topicBytes === 0 || topicBytes > TOPIC_BYTES_MAX || length > LENGTH_MAX) return null
  const bytes = Buffer.allocUnsafe((length > 127 ? 3 : 2) + length)
  bytes[0] = PUBLISH | (packet.dup ? DUP : 0) | (qos << 1) | (packet.retain ? RETAIN : 0)
  let at = 1
  if (length > 127) bytes[at++] = (length & 127) | 128
  bytes[at++] = length > 127 ? length >> 7 : length
  bytes.writeUInt16BE(topicBytes, at)
  at += 2 + bytes.write(topic, at + 2)
  if (qos > 0) at = bytes.writeUInt16BE(messageId, at)
  if (isVersion5) bytes[at++] = 0
  bytes.set(payload, at)
  return bytes
}
