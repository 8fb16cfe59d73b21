/** What the members of a group exchange: frames, entries, commands and manifests. */

import type { Blocks } from '../../../../../src/platform/index.ts'
import type { Configuration } from '../../../../../src/raft/core/index.ts'
import {
  decodeEntry,
  ENTRY_BYTES_MAX,
  ENTRY_HEADER_BYTES,
  findHeader,
  isEntryValid
} from '../../../../../src/raft/log/entry.ts'
import { decodeManifest, encodeManifest } from '../../../../../src/raft/log/snapshots/manifest.ts'
import {
  decodeConfiguration,
  decodeMessage,
  encodeConfiguration,
  encodeFrameHead,
  encodeMessage,
  FRAME_BYTES_MAX,
  FrameType,
  fileRangeCodec,
  fileRangeReplyCodec,
  helloCodec,
  helloReplyCodec,
  PeerFrameReader,
  pongCodec,
  WireError
} from '../../../../../src/raft/wire/index.ts'
import type { Command } from '../../../../../src/store/index.ts'
import {
  BATCH_BYTES_TARGET,
  decodeCommands,
  encodeCommand
} from '../../../../../src/store/parts.ts'
import { COMMAND_TYPES } from '../../../../../src/store/tables/commands.ts'
import type { SeededRandom } from '../../../../helpers/seededRandom.ts'
import { chain } from '../../../../raft/log/chain.ts'
import { inChunks, KIB, MIB, type Parser, repeated, type Turn } from '../parser.ts'
import { JSON_WORDS, leadingCrc, variedJson, withUint32 } from '../samples.ts'

const EMPTY = Buffer.alloc(0)
const COMMAND_HEAD_BYTES = 6
const PROTOBUF_WORDS = ['\x80', '\x08\x01', '\x12\x00', '\x7b', '\x7c']
const CODECS = new Map<
  number,
  { decode(header: Buffer): object; encode(fields: never): Uint8Array }
>([
  [FrameType.hello, helloCodec],
  [FrameType.helloReply, helloReplyCodec],
  [FrameType.pong, pongCodec],
  [FrameType.fileRange, fileRangeCodec],
  [FrameType.fileRangeReply, fileRangeReplyCodec]
])
const blocks = {
  blockBytes: 256 * KIB,
  take: (bytes: number) => Buffer.allocUnsafeSlow(bytes),
  release: () => {}
} as unknown as Blocks

/** Returns a frame of any type. Decoding an empty header yields the fields that it has. */
function sampleFrame(random: SeededRandom): Buffer {
  const type = random.pick(Object.values(FrameType))
  const codec = CODECS.get(type)
  const empty =
    codec?.decode(EMPTY) ?? decodeMessage({ type, flags: 0, header: EMPTY, payload: EMPTY })
  if (empty === null) return encodeFrameHead(type, EMPTY, 0)
  const values: Record<string, unknown[]> = {
    number: [0, 1, 1, 2 ** 40],
    string: ['', 'n0', 'größe'],
    boolean: [true, false]
  }
  const fields = Object.entries(empty).map(([name, value]) => [
    name,
    name === 'type' || name === 'payloadBytes' ? value : random.pick(values[typeof value]!)
  ])
  const message = Object.fromEntries(fields) as never
  return encodeFrameHead(type, codec?.encode(message) ?? encodeMessage(message).header, 0)
}

function readFrames(bytes: Buffer, turn: Turn): boolean {
  const reader = new PeerFrameReader(FRAME_BYTES_MAX, blocks)
  inChunks(bytes, turn, chunk => {
    for (let at = 0; at < chunk.length; ) {
      const copied = chunk.copy(reader.nextSpace(), 0, at)
      reader.received(copied)
      at += copied
      for (let frame = reader.next(); frame !== null; frame = reader.next())
        CODECS.get(frame.type)?.decode(frame.header) ?? decodeMessage(frame)
    }
  })
  return !reader.hasPartialFrame
}

const configuration: Configuration = {
  version: 3,
  clusterId: 'cluster',
  members: ['n0', 'n1'].map(id => ({
    id,
    uid: id,
    role: 'voter',
    raftAddress: 'a:1',
    brokerAddress: 'a:2',
    priority: 0
  }))
}
const manifest = encodeManifest({
  version: 1,
  snapshotId: 'id',
  index: 9,
  indexTerm: 2,
  headerCrc: 7,
  segmentBytes: MIB,
  start: { index: 0, term: 0, headerCrc: 0, position: 0 },
  endPosition: 900,
  segments: [{ firstPosition: 0, firstIndex: 1, lastIndex: 9, lastHeaderCrc: 7, bytes: 900 }],
  stateBytes: 100,
  stateCrc: 1,
  configurationIndex: 1,
  configuration
})

const popped = { group: 'G', topic: 'T', queueId: 0, startOffset: 7, popTime: 17 }
const COMMANDS = (
  [
    { type: 'putValue', room: 'r', key: 'k', value: 'v' },
    { type: 'commitOffsets', offsets: [{ group: 'G', topic: 'T', queueId: 0, offset: 7 }] },
    {
      type: 'popTake',
      take: {
        ...popped,
        invisibleMs: 1,
        expectedOffset: 7,
        nextOffset: 9,
        position: 0,
        offsets: [7, 8]
      }
    },
    { type: 'popAcks', acks: [{ ...popped, offsets: [7, 8] }] },
    { type: 'popChange', change: { ...popped, offset: 7, newPopTime: 18, newInvisibleMs: 1 } },
    { type: 'delayProgress', level: 1, offset: 7 }
  ] satisfies Command[]
).map(encodeCommand)
const COMMAND_NUMBERS = Array.from(COMMAND_TYPES.values(), ({ number }) => number)
const KEYED_CHANGE = Buffer.from(
  '{"change":{"keys":[["a",1,0],["b",1,0,0,9,0,7,1]]},"deliveries":[{}]}'
)

export const parsers: readonly Parser[] = [
  {
    name: 'frames',
    bytesMax: FRAME_BYTES_MAX,
    sample: (random, bytes) => repeated(sampleFrame(random), bytes),
    parse: readFrames,
    handled: [WireError]
  },
  {
    name: 'headers',
    bytesMax: 64 * KIB,
    words: PROTOBUF_WORDS,
    sample: sampleFrame,
    seal: bytes =>
      bytes.length < 8 ? bytes : Buffer.from(encodeFrameHead(bytes[6]!, bytes.subarray(8), 0)),
    parse: readFrames,
    handled: [WireError]
  },
  {
    name: 'configuration',
    bytesMax: ENTRY_BYTES_MAX - ENTRY_HEADER_BYTES,
    words: PROTOBUF_WORDS,
    sample: () => Buffer.from(encodeConfiguration(configuration)),
    parse: decodeConfiguration,
    handled: [WireError]
  },
  {
    name: 'entry',
    bytesMax: ENTRY_BYTES_MAX,
    words: ['LDMQ', 'LDMB', '\x00'],
    sample: random => random.pick(chain(4)).bytes,
    parse: bytes =>
      isEntryValid(bytes) ? decodeEntry(bytes) : findHeader(bytes.subarray(0, MIB), 4_096) >= 0,
    handled: []
  },
  {
    name: 'manifest',
    // A log of 4 TB. The format allows 8 MiB, whose JSON takes longer than a stall.
    bytesMax: MIB / 2,
    words: JSON_WORDS,
    sample: (random, bytes) =>
      Buffer.concat([manifest.subarray(0, 4), variedJson(random, manifest.subarray(4), bytes)]),
    seal: leadingCrc(),
    parse: decodeManifest,
    handled: []
  },
  {
    name: 'commands',
    // A leader closes an entry at this size. The time to decode a larger one grows in proportion.
    bytesMax: BATCH_BYTES_TARGET,
    words: JSON_WORDS,
    sample(random, bytes) {
      const command = random.pick(COMMANDS)
      const body = random.pick([command.subarray(COMMAND_HEAD_BYTES), KEYED_CHANGE])
      const head = Buffer.from(command.subarray(0, COMMAND_HEAD_BYTES))
      // This reaches the decoders of the commands that have no sample.
      if (random.chance(1 / 2)) head.writeUInt16BE(random.pick(COMMAND_NUMBERS))
      return Buffer.concat([head, repeated(body, bytes)])
    },
    seal: bytes => withUint32(bytes, 2, bytes.length - COMMAND_HEAD_BYTES),
    parse: bytes => decodeCommands(bytes, 0, bytes.length),
    // A member stops with the reason, because skipping an entry would make its state diverge.
    handled: [Error]
  }
]
