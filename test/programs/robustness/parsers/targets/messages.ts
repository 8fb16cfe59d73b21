/** Messages, their properties and their bodies. */
import avro from 'avsc'
import { BATCH_MESSAGES_MAX } from '../../../../../src/broker/produce/send/batch.ts'
import { PropertyScan } from '../../../../../src/broker/produce/validation/propertyScan.ts'
import { readMessages } from '../../../../../src/client/message/received.ts'
import { readTraces } from '../../../../../src/client/trace/traceRecords.ts'
import { countAvro } from '../../../../../src/dashboard/schemas/avroCount.ts'
import { WorkBudget } from '../../../../../src/dashboard/schemas/decode.ts'
import { mqttTopicOf } from '../../../../../src/protocol/bodies/extensions/mqttTopics.ts'
import {
  BatchReader,
  ByteRange,
  codecOf,
  decodeProperties,
  encodeBatch,
  FRAME_BYTES_MAX,
  findProperty,
  MessageProperty,
  MessageSysFlag,
  PROPERTIES_BYTES_MAX,
  PropertyFinder,
  ProtocolError,
  unpackBody
} from '../../../../../src/protocol/index.ts'
import { zstdFrames } from '../../../../../src/protocol/messages/zstdFrames.ts'
import { addKeys, StoredMessageView } from '../../../../../src/store/parts.ts'
import type { SeededRandom } from '../../../../helpers/seededRandom.ts'
import { malformedBatch } from '../../hostile.ts'
import { MIB, type Parser, repeated, runOf } from '../parser.ts'
import { PROPERTY_WORDS, sampleMessage, sampleProperties } from '../samples.ts'

/** The default of `maxMessageSize`, which also limits a batch. */
const MESSAGE_BYTES_MAX = 4 * MIB
/** The most that a broker decompresses. Clients allow 64 MiB, which take longer than a stall. */
const CONVERTED_BYTES_MAX = 15 * MIB
const LZ4_FLAG = MessageSysFlag.compressed | (1 << 8)
/** Magic and descriptor. */
const LZ4_FRAME_HEAD = Buffer.from('04224d18607073', 'hex')
/** The limits of the console's `BodyReader`. */
const AVRO = { bytesMax: MIB, steps: 500_000 }

const view = new StoredMessageView()
const scan = new PropertyScan()
const finder = new PropertyFinder([MessageProperty.TAGS, MessageProperty.KEYS])
const avroType = avro.Type.forSchema({
  type: 'record',
  name: 'Node',
  fields: [
    { name: 'children', type: { type: 'array', items: ['null', 'Node'] } },
    { name: 'labels', type: { type: 'map', values: 'string' } },
    { name: 'weight', type: 'double' }
  ]
})

/** Returns an LZ4 block of about `bytes`, and its plain size. We have no encoder for it. */
function lz4Block(random: SeededRandom, bytes: number): [block: Buffer, plainBytes: number] {
  // A literal, and a match that repeats it: of 4 bytes, of 18, or with a length of several bytes.
  const more = random.pick([0, 1, bytes >> 6, bytes >> 4])
  const [sequence, plainBytes] = random.pick<[Buffer, number]>([
    [Buffer.from('10610100', 'hex'), 5],
    [Buffer.from('1e610100', 'hex'), 19],
    [Buffer.from(`1f610100${'ff'.repeat(more)}00`, 'hex'), 20 + 255 * more]
  ])
  const sequences = repeated(sequence, bytes)
  const block = Buffer.concat([sequences, Buffer.from('1062', 'hex')])
  return [block, (sequences.length / sequence.length) * plainBytes + 1]
}

function littleEndian(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32LE(value)
  return bytes
}

function lz4Body(random: SeededRandom, bytes: number): Buffer {
  const [block, plainBytes] = lz4Block(random, random.pick([bytes, 1]))
  if (random.chance(1 / 3)) return Buffer.concat([littleEndian(plainBytes), block])
  const sized = Buffer.concat([littleEndian(block.length + random.pick([0, 0, 2 ** 31])), block])
  const blocks = repeated(sized, random.pick([bytes, 1]))
  return repeated(Buffer.concat([LZ4_FRAME_HEAD, blocks, littleEndian(0)]), bytes)
}

export const parsers: readonly Parser[] = [
  {
    name: 'pulled-messages',
    // Twice the default of `maxTransferBytesOnMessageInMemory`, which only a single message exceeds.
    bytesMax: MIB / 2,
    sample: (random, bytes) => repeated(sampleMessage(random), bytes),
    parse: bytes => readMessages(bytes, 'broker-a'),
    handled: [ProtocolError]
  },
  {
    name: 'logged-messages',
    bytesMax: FRAME_BYTES_MAX,
    words: PROPERTY_WORDS,
    sample: (random, bytes) => repeated(sampleMessage(random), bytes),
    parse(bytes) {
      for (let at = 0; at < bytes.length; at += view.size) {
        if (view.read(bytes, at, bytes.length) !== null) return false
        view.scanProperties()
        addKeys({ add: () => {} }, view, 0, 0)
      }
      return true
    },
    handled: []
  },
  {
    name: 'batch',
    bytesMax: MESSAGE_BYTES_MAX,
    sample(random, bytes) {
      if (random.chance(1 / 10)) return malformedBatch(random)
      const body = random.bytes(random.below(20))
      return repeated(encodeBatch([{ flag: 0, body, properties: sampleProperties(random) }]), bytes)
    },
    parse(bytes) {
      const batch = new BatchReader(bytes)
      for (let n = 0; n <= BATCH_MESSAGES_MAX && batch.next(); n++)
        scan.scan(bytes, batch.propertiesStart, batch.propertiesEnd - batch.propertiesStart)
    },
    handled: [ProtocolError]
  },
  {
    name: 'properties',
    bytesMax: 2 * PROPERTIES_BYTES_MAX,
    words: PROPERTY_WORDS,
    sample: (random, bytes) => repeated(sampleProperties(random), bytes),
    parse(bytes) {
      if (!scan.scan(bytes, 0, bytes.length)) return false
      finder.scan(bytes, 0, bytes.length)
      findProperty(bytes, 0, bytes.length, Buffer.from(MessageProperty.KEYS), new ByteRange())
      return mqttTopicOf('T', decodeProperties(bytes))
    },
    handled: []
  },
  {
    name: 'lz4',
    bytesMax: MESSAGE_BYTES_MAX,
    sample: lz4Body,
    parse(bytes) {
      codecOf(bytes, LZ4_FLAG)
      return unpackBody(bytes, LZ4_FLAG, CONVERTED_BYTES_MAX).undecoded === null
    },
    handled: []
  },
  {
    name: 'zstd-frames',
    bytesMax: MESSAGE_BYTES_MAX,
    words: ['\x00\x00\x00', '\x02\x00\x00a', '\x50\x2a\x4d\x18\x00\x00\x00\x00'],
    // A frame with one raw block of one byte.
    sample: (_, bytes) => repeated(Buffer.from('28b52ffd200109000061', 'hex'), bytes),
    parse(bytes) {
      let frames = 0
      // `unpackBody` stops there. Its decoder is that of Node.js, and missing in version 20.
      for (const _ of zstdFrames(bytes)) if (++frames > 256) return false
      return true
    },
    handled: [RangeError]
  },
  {
    name: 'traces',
    bytesMax: MESSAGE_BYTES_MAX,
    words: ['\x01', '\x02', 'Pub\x01', 'SubAfter\x01\x01ID\x02'],
    sample: (_, bytes) =>
      runOf(
        `${'Pub 17 region group T ID tag key host 5 3 0 id true'.replaceAll(' ', '\x01')}\x02`,
        bytes
      ),
    parse: bytes => readTraces(bytes.toString(), 'ID', '192.0.2.1:5000'),
    handled: []
  },
  {
    name: 'avro',
    bytesMax: AVRO.bytesMax,
    words: ['\x02\x02', '\x00', '\xff'],
    sample(random) {
      const leaf = { children: [null], labels: { a: 'b' }, weight: 1 }
      return avroType.toBuffer({ ...leaf, children: random.list(0, 4, () => leaf) })
    },
    parse: bytes => countAvro(avroType, bytes, new WorkBudget(AVRO.steps)),
    // The console shows the reason beside the body.
    handled: [Error]
  }
]
