// tier: fast
import fc from 'fast-check'
import { collectedBlocks } from '../../src/platform/index.ts'
import type { Message } from '../../src/raft/core/types.ts'
import { ENTRY_HEADER_BYTES, EntryKind, sealEntry } from '../../src/raft/log/entry.ts'
import { HardStateFile } from '../../src/raft/log/metadata/hardState.ts'
import {
  decodeManifest,
  encodeManifest,
  type Manifest
} from '../../src/raft/log/snapshots/manifest.ts'
import { FieldReader, FieldWriter } from '../../src/raft/wire/fields.ts'
import {
  decodeConfiguration,
  decodeMessage,
  encodeConfiguration,
  encodeFrameHead,
  encodeMessage,
  FRAME_BYTES_MAX,
  type Frame,
  fileRangeReplyCodec,
  PeerFrameReader,
  pongCodec,
  STRING_CHARS_MAX,
  WireError
} from '../../src/raft/wire/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { MemoryDisk } from '../helpers/memoryDisk.ts'
import {
  buffers,
  few,
  int32,
  lengths,
  name,
  testFormat,
  texts,
  uint32,
  uint53,
  upTo,
  within
} from '../helpers/roundTrips.ts'
import { DIRECTORY, Process } from './log/harness.ts'

const text = texts(127, STRING_CHARS_MAX)
const bool = fc.boolean()

function hasShortTexts(message: object): boolean {
  return Object.values(message).every(
    each => typeof each !== 'string' || each.length <= STRING_CHARS_MAX
  )
}

function reread(type: number, header: Uint8Array, payload: Buffer): Frame {
  const bytes = Buffer.concat([encodeFrameHead(type, header, payload.length), payload])
  const reader = new PeerFrameReader(FRAME_BYTES_MAX, collectedBlocks)
  for (let at = 0; at < bytes.length; ) {
    const copied = bytes.copy(reader.nextSpace(), 0, at)
    reader.received(copied)
    at += copied
  }
  return reader.next()!
}

testFormat('a frame between members', {
  values: fc.record({ type: upTo(255), header: buffers(65_535), payload: buffers(65_535) }),
  fits: ({ header }) => within(65_535, header),
  error: WireError,
  expected: frame => ({ ...frame, flags: 0 }),
  roundTrip: ({ type, header, payload }) => reread(type, header, payload)
})

const CAPACITY = 200

testFormat('fields in a buffer of a fixed size', {
  values: fc.record({
    number: fc.oneof(uint53, fc.constantFrom(-1, 2 ** 53, Infinity)).filter(Boolean),
    text: texts(127, CAPACITY + 1)
  }),
  fits: ({ number, text }) =>
    number > 0 && Number.isSafeInteger(number) && within(CAPACITY - 12, text),
  roundTrip({ number, text }) {
    const writer = new FieldWriter(CAPACITY)
    writer.uint(1, number)
    writer.string(2, text)
    const reader = new FieldReader(writer.finish())
    return { number: reader.next() && reader.uint(), text: reader.next() && reader.string() }
  }
})

/** Returns the arbitraries of numeric fields. */
function numbers(names: string): Record<string, fc.Arbitrary<number>> {
  return Object.fromEntries(names.split(' ').map(each => [each, uint53]))
}

const MESSAGES: Record<Message['type'], Record<string, fc.Arbitrary<unknown>>> = {
  append: {
    ...numbers('term prevIndex prevTerm commit count readSeq logStart streamSeq toIncarnation'),
    payloadBytes: fc.constant(0),
    leaderId: text,
    toUid: text,
    unfit: bool
  },
  appendReply: {
    ...numbers('term match received settled hintIndex hintTerm readSeq lastIndex logStart applied'),
    ...numbers('freePermille trimTo syncMs streamSeq incarnation'),
    result: upTo(5),
    rank: upTo(1),
    nodeId: text,
    nodeUid: text
  },
  keepAlive: numbers('term syncMs'),
  vote: {
    ...numbers('term lastIndex lastTerm'),
    candidateId: text,
    candidateUid: text,
    pre: bool,
    force: bool,
    padded: bool
  },
  voteReply: {
    ...numbers('term intactIndex intactTerm configurationIndex configurationTerm'),
    ...{ voterId: text, voterUid: text, leaderId: text, reason: upTo(8) },
    ...{ granted: bool, pre: bool, recovering: bool, damaged: bool }
  },
  timeoutNow: { ...numbers('term lastIndex'), leaderId: text, degraded: bool, congested: bool },
  repair: { ...numbers('index term'), headerCrc: fc.oneof(uint32, fc.constant(-1)) },
  repairReply: { ...numbers('index term prevTerm'), answer: upTo(2) },
  snapshotOffer: {
    ...numbers('term index indexTerm'),
    headerCrc: uint32,
    leaderId: text,
    snapshotId: text
  },
  snapshotDone: { snapshotId: text, ok: bool, remark: text }
}

for (const [type, fields] of Object.entries(MESSAGES))
  testFormat(`the message ${type}`, {
    values: fc.record({ ...fields, type: fc.constant(type) }),
    ...(Object.values(fields).includes(text) && { fits: hasShortTexts }),
    error: WireError,
    roundTrip(message) {
      const encoded = encodeMessage(message as Message)
      return decodeMessage(reread(encoded.type, encoded.header, Buffer.alloc(0)))
    }
  })

testFormat('a pong', {
  values: fc.record({
    wallMs: uint53,
    diskBytes: uint53,
    settings: text,
    brokerAddress: text,
    internalAddress: name
  }),
  fits: hasShortTexts,
  error: WireError,
  roundTrip: pong => pongCodec.decode(Buffer.from(pongCodec.encode(pong)))
})

testFormat("a range of a snapshot's file", {
  values: fc.record({
    offset: uint53,
    crc: uint32,
    snapshotId: text,
    name: text,
    gone: bool,
    fileBytes: uint53
  }),
  fits: hasShortTexts,
  error: WireError,
  roundTrip: reply => fileRangeReplyCodec.decode(Buffer.from(fileRangeReplyCodec.encode(reply)))
})

testFormat('a configuration', {
  values: fc
    .record({
      version: uint53,
      clusterId: name,
      count: lengths(64),
      address: texts(127),
      priority: int32
    })
    .map(({ count, address, priority, ...rest }) => ({
      ...rest,
      members: Array.from({ length: count }, (_, at) => ({
        id: `n${at}`,
        uid: `u${at}`,
        role: at % 2 === 0 ? ('voter' as const) : ('learner' as const),
        raftAddress: address,
        brokerAddress: address,
        priority
      }))
    })),
  fits: ({ members }) => members.length <= 64,
  error: WireError,
  roundTrip: configuration => decodeConfiguration(Buffer.from(encodeConfiguration(configuration)))
})

testFormat('an entry of the log', {
  values: fc.record({
    index: uint53,
    term: uint53,
    position: uint53,
    kind: fc.constantFrom(...Object.values(EntryKind)),
    flags: upTo(2 ** 16),
    count: upTo(2 ** 32),
    timeMs: uint53
  }),
  fits: ({ position, flags, count }) =>
    position + ENTRY_HEADER_BYTES <= Number.MAX_SAFE_INTEGER && flags < 2 ** 16 && count < 2 ** 32,
  roundTrip: header => ({
    ...sealEntry(Buffer.alloc(ENTRY_HEADER_BYTES), { ...header, prevCrc: 0 }),
    bytes: undefined
  })
})

testFormat('the hard state', {
  values: fc.record({
    term: uint53,
    commit: uint53,
    vote: texts(3_000, 65_535).filter(vote => within(3_001, vote) || !within(4_000, vote))
  }),
  fits: ({ vote }) => within(3_001, vote),
  async roundTrip(patch) {
    const disk = new MemoryDisk()
    await (await Process.start(disk)).stop()
    const open = (): Promise<HardStateFile> =>
      HardStateFile.open(disk.mount(), new FakeClock(), DIRECTORY)
    await (await open()).update(patch)
    const { term, commit, vote } = (await open()).state!
    return { term, commit, vote }
  }
})

const MANIFEST_BYTES_MAX = 8 * 1024 * 1024

/** Manifests of a few segments. Some are padded to the size limit, by the name of the snapshot. */
const manifests = fc
  .record({
    segmentBytes: fc.constantFrom(4_096, 2 ** 30),
    firstPosition: upTo(2 ** 53 - 2 ** 33),
    firstIndex: upTo(2 ** 52),
    term: uint53,
    crcs: few(upTo(2 ** 32 - 1), 1),
    stateBytes: uint53,
    clusterId: texts(255),
    size: fc.oneof(
      { weight: 15, arbitrary: fc.constant(0) },
      { weight: 1, arbitrary: fc.constantFrom(MANIFEST_BYTES_MAX, MANIFEST_BYTES_MAX + 1) }
    )
  })
  .map(({ segmentBytes, firstPosition, firstIndex, term, crcs, stateBytes, clusterId, size }) => {
    const position = firstPosition - (firstPosition % segmentBytes)
    const manifest: Manifest = {
      version: 1,
      snapshotId: '',
      index: firstIndex + crcs.length,
      indexTerm: term,
      headerCrc: crcs.at(-1)!,
      segmentBytes,
      start: { index: firstIndex, term, headerCrc: 0, position },
      endPosition: position + crcs.length * segmentBytes,
      segments: crcs.map((lastHeaderCrc, at) => ({
        firstPosition: position + at * segmentBytes,
        firstIndex: firstIndex + at + 1,
        lastIndex: firstIndex + at + 1,
        lastHeaderCrc,
        bytes: segmentBytes
      })),
      stateBytes,
      stateCrc: crcs[0]!,
      configurationIndex: firstIndex,
      configuration: { version: 1, clusterId, members: [] }
    }
    const padding = Math.max(0, size - encodeManifest(manifest).length)
    return { manifest: { ...manifest, snapshotId: 's'.repeat(padding) }, size }
  })

testFormat('the manifest of a snapshot', {
  values: manifests,
  fits: ({ size }) => size <= MANIFEST_BYTES_MAX,
  expected: ({ manifest }) => manifest,
  roundTrip: ({ manifest }) => decodeManifest(encodeManifest(manifest))
})
