/** What MQTT and AMQP clients send. */
import type { Packet } from 'mqtt-packet'
import rhea from 'rhea'
import { addressOf } from '../../../../../src/amqp/addresses.ts'
import { FRAME_BYTES_MAX, FrameSocket, protocolHeader } from '../../../../../src/amqp/frames.ts'
import { lookupOf, parseSentMessage, storedProperties } from '../../../../../src/amqp/message.ts'
import { parseSelector, SelectorError } from '../../../../../src/amqp/selector.ts'
import { LevelTree } from '../../../../../src/client/message/levelTree.ts'
import { readMessages } from '../../../../../src/client/message/received.ts'
import {
  isSupported,
  isTopicFilter,
  rocketTopicOf,
  splitShare
} from '../../../../../src/mqtt/names.ts'
import {
  encodePacket,
  PacketReader,
  type PacketReceiver
} from '../../../../../src/mqtt/packets/codec.ts'
import type { Socket } from '../../../../../src/platform/index.ts'
import { matches } from '../../../../../src/protocol/bodies/extensions/mqttTopics.ts'
import { FakeClock } from '../../../../helpers/fakeClock.ts'
import { SeededRandom } from '../../../../helpers/seededRandom.ts'
import {
  inChunks,
  KIB,
  MIB,
  type Parser,
  repeated,
  runOf,
  spliced,
  type Turn,
  textParser
} from '../parser.ts'
import { sampleMessage, withUint32 } from '../samples.ts'

/** The default of `packetBytesMax` and of `messageBytesMax`. */
const MESSAGE_BYTES_MAX = 4 * MIB
const NOW_MS = 1_700_000_000_000
const payload = Buffer.from('payload')
const publish = { cmd: 'publish', topic: 'T/a', payload, dup: false, retain: false } as const
const userProperties = { name: 'value' }
const PACKETS: readonly Packet[] = [
  { ...publish, qos: 0 },
  { ...publish, qos: 1, messageId: 1 },
  { ...publish, qos: 2, messageId: 2, properties: { userProperties, contentType: 'a' } },
  { cmd: 'puback', messageId: 1 },
  { cmd: 'subscribe', messageId: 3, subscriptions: [{ topic: 'T/+/#', qos: 1 }] },
  { cmd: 'unsubscribe', messageId: 4, unsubscriptions: ['T/#'] },
  { cmd: 'connect', clientId: 'a', protocolVersion: 5, will: { topic: 'T', payload } },
  { cmd: 'pingreq' }
]
const USER_PROPERTY = '\x26\x00\x05§\x00\x00'

function varint(value: number): Buffer {
  const bytes = [value % 128]
  for (let rest = value >> 7; rest > 0; rest >>= 7) bytes.push(rest % 128)
  return Buffer.from(bytes.map((byte, at) => (at < bytes.length - 1 ? byte | 128 : byte)))
}

/** Returns a packet of MQTT 5 with a list of about `bytes`: of filters, or of user properties. */
function longPacket(random: SeededRandom, bytes: number): Buffer {
  const list = (word: string): Buffer => runOf(word, bytes)
  const properties = list(random.pick([USER_PROPERTY, '\x26\x00\x01a\x00\x01b', '\x01\x01']))
  const [type, ...fields] = random.pick<[number, ...Buffer[]]>([
    [0x82, Buffer.of(0, 1, 0), list('\x00\x01a\x00')],
    [0xa2, Buffer.of(0, 1, 0), list('\x00\x01a')],
    [0x30, Buffer.of(0, 1, 0x54), varint(properties.length), properties]
  ])
  const rest = Buffer.concat(fields)
  return Buffer.concat([Buffer.of(type), varint(rest.length), rest])
}

function readPackets(bytes: Buffer, turn: Turn, version: 4 | 5): boolean {
  const reader = new PacketReader(MESSAGE_BYTES_MAX)
  let isOpen = true
  const receiver: PacketReceiver = {
    version,
    partial: null,
    packet: () => {},
    malformed() {
      isOpen = false
    }
  }
  inChunks(bytes, turn, chunk => {
    if (isOpen) reader.read(chunk, receiver)
  })
  return isOpen
}

function readFrames(bytes: Buffer, turn: Turn): boolean {
  let isOpen = true
  const ignore = (): void => {}
  const destroy = (): void => {
    isOpen = false
  }
  const socket = { onData: ignore, onDrain: ignore, onClose: ignore, destroy }
  const memory = { inputs: { set: ignore } } as unknown as ConstructorParameters<
    typeof FrameSocket
  >[2]
  const frames = new FrameSocket(socket as unknown as Socket, new FakeClock(), memory)
  frames.on('foreign', destroy)
  inChunks(bytes, turn, chunk => {
    if (isOpen) frames.received(chunk.copy(frames.nextSpace()))
  })
  return isOpen
}

/** Returns an AMQP message in which one section, or the number of sections, fills `bytes`. */
function amqpMessage(random: SeededRandom, bytes: number): Buffer {
  const message = rhea.message.encode({
    durable: true,
    ttl: 1_000,
    message_id: 'id',
    subject: 'tag',
    message_annotations: { 'x-opt-delivery-time': NOW_MS + 1 },
    application_properties: { a: 5, b: 'text' },
    body: random.pick(['text', [1, { a: [2] }], rhea.message.data_section(payload)])
  })
  if (random.chance(1 / 3)) return message
  if (random.chance(1 / 3))
    return repeated(
      Buffer.from(random.pick(['005375a000', '005374c10100', '00537345']), 'hex'),
      bytes
    )
  const [item, values] = random.pick([
    ['\xa1\x05§\x41', 2],
    ['\x40', 1],
    ['\x45', 1]
  ] as const)
  const items = runOf(item, bytes)
  const head = Buffer.of(
    0,
    0x53,
    random.int(0x70, 0x77),
    random.pick([0xd0, 0xd1]),
    ...Buffer.alloc(8)
  )
  head.writeUInt32BE(items.length + 4, 4)
  head.writeUInt32BE((items.length / runOf(item, 0).length) * values, 8)
  return spliced(message, 0, 0, Buffer.concat([head, items]))
}

const filters = new LevelTree<string>()
const [stored] = readMessages(
  sampleMessage(new SeededRandom(1), {
    properties: storedProperties(
      [
        ['a', '5'],
        ['b', 'x'.repeat(30_000)]
      ],
      'tag'
    )
  }),
  'broker-a'
)

export const parsers: readonly Parser[] = [
  ...([4, 5] as const).map(
    (version): Parser => ({
      name: `mqtt-${version}-packets`,
      bytesMax: MESSAGE_BYTES_MAX,
      words: [USER_PROPERTY, '\x00', '\xff', '\xc0\x00'],
      sample: (random, bytes) =>
        random.chance(1 / 3)
          ? longPacket(random, bytes)
          : repeated(encodePacket(random.pick(PACKETS), version), bytes),
      parse: (bytes, turn) => readPackets(bytes, turn, version),
      handled: []
    })
  ),
  textParser({
    name: 'mqtt-filter',
    bytesMax: 64 * KIB,
    texts: ['T/a/b', 'T/+/#', '$share/team/T/+', '#', '$SYS/größe'],
    words: [...'/+#$', '+/', 'a/', '$share/'],
    parse(text) {
      if (!isTopicFilter(text) || !isSupported(text)) return false
      const { filter } = splitShare(text)!
      const topic = filter.replaceAll(/[+#]/g, 'a')
      filters.set(filter, filter)
      filters.matchTopic(topic, () => {})
      filters.delete(filter)
      return [rocketTopicOf(filter), matches(filter, topic)]
    },
    handled: []
  }),
  {
    name: 'amqp-frames',
    bytesMax: 2 * FRAME_BYTES_MAX,
    words: ['AMQP', '\x00', '\x00\x00\x00\x08\x02\x00\x00\x00'],
    sample(random, bytes) {
      const size = 8 + random.pick([0, 20, bytes >> 1])
      const frames = repeated(withUint32(Buffer.alloc(size), 0, size), bytes)
      return Buffer.concat([protocolHeader(random.chance(1 / 2)), frames])
    },
    parse: readFrames,
    handled: []
  },
  {
    name: 'amqp-message',
    bytesMax: MESSAGE_BYTES_MAX,
    words: ['\x00', '\x40', '\x00\x40', '\xc0\xff\x01', '\xe0\xff\x01', '\x00\x53\x75\xa0\x00'],
    sample: amqpMessage,
    parse: bytes => parseSentMessage(bytes, NOW_MS),
    // The link rejects the delivery with the reason.
    handled: [Error]
  },
  {
    // A RocketMQ producer can store any bytes as the sections of a message.
    name: 'amqp-stored-sections',
    bytesMax: MESSAGE_BYTES_MAX,
    words: ['\x00', '\x40', '\xa1\x08toString'],
    sample: amqpMessage,
    parse(body) {
      const lookup = lookupOf({ ...stored!, body, properties: new Map([['amqpBody', 'whole']]) })
      return ['a', 'JMSMessageID', 'JMSTimestamp'].map(lookup)
    },
    handled: []
  },
  textParser({
    name: 'amqp-address',
    bytesMax: FRAME_BYTES_MAX,
    texts: ['orders', 'orders.größe', 'temporary-queue:a-1'],
    words: [...'. *%', 'a.'],
    parse: text => typeof addressOf(text, 'topic') === 'object',
    handled: []
  }),
  textParser({
    name: 'jms-selector',
    bytesMax: 16 * KIB,
    texts: [
      "a BETWEEN 1 AND 0x10 AND JMSType IN ('tag', 'it''s')",
      "b LIKE '%x_!%' ESCAPE '!' OR NOT (-a * 2.5e1 / 3 <> 07)",
      "b NOT LIKE '%xy'",
      'JMSPriority >= 4 AND c IS NOT NULL'
    ],
    words: [...`()-+'%_x1 `, 'NOT ', '+1', "''", ' OR a>9', " OR b LIKE '%y'", "'§',"],
    parse: text => [parseSelector(text)(lookupOf(stored!))],
    handled: [SelectorError]
  })
]
