// tier: fast
import t from 'tap'
import { collectedBlocks, fill } from '../../../src/platform/index.ts'
import type { Configuration, Message } from '../../../src/raft/core/index.ts'
import {
  decodeConfiguration,
  decodeMessage,
  encodeConfiguration,
  encodeFrameHead,
  encodeMessage,
  FRAME_BYTES_MAX,
  FRAME_PREFIX_BYTES,
  type Frame,
  FrameType,
  type HelloReply,
  helloCodec,
  helloReplyCodec,
  PeerFrameReader,
  WireError
} from '../../../src/raft/wire/index.ts'
import { generator } from '../../helpers/generator.ts'
import { sized } from '../../helpers/needs.ts'
import { spoiltBlocks } from '../../helpers/poisonedBlocks.ts'

const reply: HelloReply = {
  protocol: 1,
  clusterId: 'c0ffee',
  group: 'RaftNode00',
  nodeId: 'n1',
  nodeUid: '00112233445566778899aabbccddeeff',
  term: 2 ** 40 + 7,
  lastIndex: Number.MAX_SAFE_INTEGER,
  lastTerm: 3,
  logStart: 1,
  empty: false,
  recovering: true,
  capabilities: 0,
  diskBytes: 0,
  stateBytes: 0,
  acknowledged: '',
  internalAddress: '',
  brokerAddress: '127.0.0.1:30911',
  incarnation: 12,
  configurationVersion: 4,
  memberRole: 2,
  raftAddress: '127.0.0.1:40911',
  segmentBytes: 1_073_741_824,
  processId: '0123456789abcdef',
  aliveMs: 1_000,
  nonce: 'abc',
  proof: 'def',
  refuseCode: 3,
  remark: 'wiped – “neu”'
}

function frameBytes(type: number, header: Uint8Array, payload: Buffer): Buffer {
  return Buffer.concat([encodeFrameHead(type, header, payload.length), payload])
}

function drain(reader: PeerFrameReader, chunk: Buffer): Frame[] {
  const frames: Frame[] = []
  fill(reader, chunk)
  for (let frame = reader.next(); frame !== null; frame = reader.next()) frames.push(frame)
  return frames
}

t.test('a header round-trips field by field, also beyond 32 bits', async t => {
  t.strictSame(helloReplyCodec.decode(Buffer.from(helloReplyCodec.encode(reply))), reply)
})

const messages: Message[] = [
  {
    type: 'append',
    term: 7,
    leaderId: 'n0',
    prevIndex: 2 ** 33,
    prevTerm: 6,
    commit: 2 ** 33 - 1,
    count: 2,
    payloadBytes: 5,
    readSeq: 9,
    logStart: 1,
    streamSeq: 11,
    toIncarnation: 12,
    unfit: true,
    toUid: 'ef'
  },
  {
    type: 'appendReply',
    term: 7,
    nodeId: 'n1',
    result: 5,
    match: 1,
    received: 2,
    settled: 2,
    hintIndex: 3,
    hintTerm: 4,
    readSeq: 5,
    lastIndex: 6,
    logStart: 7,
    applied: 8,
    freePermille: 999,
    trimTo: 1_073_741_824,
    syncMs: 12,
    rank: 6,
    streamSeq: 10,
    incarnation: 11,
    nodeUid: 'ab'
  },
  {
    type: 'vote',
    term: 8,
    candidateId: 'n2',
    candidateUid: 'cd',
    lastIndex: 1,
    lastTerm: 2,
    pre: true,
    force: true,
    padded: true
  },
  {
    type: 'voteReply',
    term: 8,
    voterId: 'n1',
    granted: true,
    pre: true,
    reason: 8,
    leaderId: '',
    voterUid: 'ab',
    recovering: true,
    damaged: true,
    intactIndex: 3,
    intactTerm: 4,
    configurationIndex: 7,
    configurationTerm: 3
  },
  { type: 'timeoutNow', term: 8, leaderId: 'n0', lastIndex: 12, degraded: true, congested: true },
  { type: 'repair', index: 4, term: 0, headerCrc: -1 },
  { type: 'repair', index: 4, term: 3, headerCrc: 0 },
  { type: 'repair', index: 4, term: 3, headerCrc: 0xffff_ffff },
  { type: 'repairReply', index: 4, answer: 2, term: 3, prevTerm: 2 },
  { type: 'keepAlive', term: 8, syncMs: 1500 }
]

function asFrame(message: Message, payload = Buffer.alloc(0)): Frame {
  const { type, header } = encodeMessage(message)
  return { type, flags: 0, header: Buffer.from(header), payload }
}

t.test('a padded vote is longer than a jumbo frame', async t => {
  const padded = messages.find(message => message.type === 'vote' && message.padded)!
  t.ok(encodeMessage(padded).header.length > 9_000)
})

for (const message of messages) {
  t.test(`a message of type ${message.type} comes back field by field`, async t => {
    const payload = message.type === 'append' ? Buffer.alloc(5) : Buffer.alloc(0)
    t.strictSame(decodeMessage(asFrame(message, payload)), message)
  })
}

t.test('messages that misstate their payload or contain unknown values are rejected', async t => {
  t.throws(() => decodeMessage(asFrame(messages[0]!, Buffer.alloc(4))), { message: /of 5 bytes/ })
  const [, reply, , voteReply, , , , , repairReply] = messages
  t.throws(() => decodeMessage(asFrame({ ...reply, result: 6 } as never)), WireError)
  t.throws(() => decodeMessage(asFrame({ ...voteReply, reason: 9 } as never)), WireError)
  t.throws(() => decodeMessage(asFrame({ ...repairReply, answer: 3 } as never)), WireError)
  const crc = asFrame({ type: 'repair', index: 1, term: 1, headerCrc: 2 ** 32 })
  t.throws(() => decodeMessage(crc), WireError)
  t.equal(decodeMessage({ ...crc, type: 99 }), null, 'a type of a later version is passed over')
})

t.test('a configuration round-trips, and an invalid one is rejected', async t => {
  const member = { raftAddress: 'h:1', brokerAddress: 'h:2', priority: 1 }
  const configuration: Configuration = {
    version: 3,
    clusterId: 'c1',
    members: [
      { ...member, id: 'n0', uid: 'aa', role: 'voter' },
      { ...member, id: 'n1', uid: 'bb', role: 'learner' }
    ]
  }
  const encoded = (changes: Partial<Configuration>): Buffer =>
    Buffer.from(encodeConfiguration({ ...configuration, ...changes }))
  t.strictSame(decodeConfiguration(encoded({})), configuration)
  const [first] = configuration.members
  t.throws(() => decodeConfiguration(encoded({ members: [] })), WireError)
  t.throws(() => decodeConfiguration(encoded({ members: [first!, first!] })), WireError)
  t.throws(() => decodeConfiguration(encoded({ clusterId: '' })), WireError)
})

t.test('a field that is not there has its zero, one that is not known is ignored', async t => {
  const bare = helloCodec.decode(Buffer.alloc(0))
  t.equal(bare.term, 0)
  t.equal(bare.nodeId, '')
  t.equal(bare.empty, false)
  const asHello = helloCodec.decode(Buffer.from(helloReplyCodec.encode(reply)))
  t.equal(asHello.nodeId, 'n1')
  t.notOk('remark' in asHello)
})

t.test('a number beyond 2^53 and a string without end are rejected', async t => {
  t.throws(() => helloCodec.decode(Buffer.from('30ffffffffffffffffff01', 'hex')), WireError)
  const long = helloCodec.encode({ ...reply, nodeId: 'n'.repeat(5000) })
  t.throws(() => helloCodec.decode(Buffer.from(long)), WireError)
})

t.test('a header of more than 65535 bytes is not written', async t => {
  t.throws(() => encodeFrameHead(FrameType.hello, new Uint8Array(65_536), 0), WireError)
})

const payloads = [0, 1, 7, 300, 70_000].map(length => Buffer.alloc(length, length % 251))
const stream = Buffer.concat(
  payloads.map((payload, at) =>
    frameBytes(at + 1, helloReplyCodec.encode({ ...reply, term: at }), payload)
  )
)

for (const size of [1, 2, 3, 7, 8, 9, 1024, 65_536, stream.length]) {
  t.test(`frames come out whole when the socket delivers ${size} bytes at a time`, async t => {
    const reader = new PeerFrameReader(100_000, collectedBlocks)
    const frames: Frame[] = []
    for (let at = 0; at < stream.length; at += size) {
      frames.push(...drain(reader, stream.subarray(at, at + size)))
    }
    t.equal(frames.length, payloads.length)
    for (const [at, frame] of frames.entries()) {
      t.equal(frame.type, at + 1)
      t.equal(helloReplyCodec.decode(frame.header).term, at)
      t.ok(frame.payload.equals(payloads[at]!), `payload of ${frame.payload.length} bytes`)
    }
  })
}

t.test('a frame is a view of the read buffer, also when it arrived in chunks', async t => {
  const reader = new PeerFrameReader(100_000, collectedBlocks)
  const { buffer } = reader.nextSpace()
  const frames: Frame[] = []
  for (let at = 0; at < 2000; at += 100)
    frames.push(...drain(reader, stream.subarray(at, at + 100)))
  t.equal(frames.length, 4)
  for (const { header, payload } of frames) {
    t.equal(header.buffer, buffer)
    t.equal(payload.buffer, buffer)
  }
})

t.test('a block whose frames nobody holds is read into again; one that is held is not', async t => {
  const blocks = spoiltBlocks()
  const reader = new PeerFrameReader(FRAME_BYTES_MAX, blocks)
  const memories = new Set<ArrayBufferLike>()
  let held: Buffer | null = null
  for (let i = 0; i < 300; i += 1) {
    const payload = Buffer.alloc((i * 7919) % 20_000, i)
    for (const frame of drain(reader, frameBytes(3, Buffer.from([1, 2, 3]), payload))) {
      if (!frame.payload.equals(payload)) t.fail(`frame ${i} is not what was sent`)
      memories.add(frame.payload.buffer)
      if (i !== 100) continue
      held = frame.payload
      blocks.hold(held)
    }
  }
  t.equal(memories.size, 3, 'the one read into, the one before it, and the one that is held')
  t.ok(held!.equals(Buffer.alloc((100 * 7919) % 20_000, 100)))
})

t.test(
  'the heartbeats between entries take no space in the blocks that entries retain',
  async t => {
    const reader = new PeerFrameReader(100_000, collectedBlocks)
    const header = Buffer.alloc(100)
    const payloads: Buffer[] = []
    for (let i = 0; i < 20; i += 1) {
      for (let beat = 0; beat < 200; beat += 1)
        drain(
          reader,
          frameBytes(beat % 10 ? FrameType.append : FrameType.ping, header, Buffer.alloc(0))
        )
      payloads.push(
        drain(reader, frameBytes(FrameType.append, header, Buffer.alloc(200, i)))[0]!.payload
      )
    }
    t.equal(new Set(payloads.map(({ buffer }) => buffer)).size, 1)
    t.ok(payloads.every((payload, i) => payload.equals(Buffer.alloc(200, i))))
  }
)

t.test('a returned frame stays unchanged, however much data follows it', async t => {
  const reader = new PeerFrameReader(100_000, collectedBlocks)
  const frames: Frame[] = []
  const expected: Buffer[] = []
  for (let i = 0; i < 300; i += 1) {
    const payload = Buffer.alloc((i * 7919) % 60_000, i)
    expected.push(payload)
    frames.push(...drain(reader, frameBytes(3, Buffer.from([1, 2, 3]), payload)))
  }
  t.equal(frames.length, 300)
  t.ok(frames.every(({ payload }, i) => payload.equals(expected[i]!)))
})

t.test(
  'a frame above the limit, or shorter than its header states, is rejected at its prefix',
  async t => {
    const large = Buffer.from('000003e9000003 00'.replaceAll(' ', ''), 'hex')
    t.throws(() => drain(new PeerFrameReader(1000, collectedBlocks), large), {
      message: /1001 bytes, limit 1000/
    })
    const rejected = new PeerFrameReader(1000, collectedBlocks)
    const endless = Buffer.from('ffffffff00000300', 'hex')
    t.throws(() => drain(rejected, endless), { message: /4294967295 bytes, limit 1000/ })
    const { buffer } = rejected.nextSpace()
    t.equal(
      rejected.nextSpace().buffer,
      buffer,
      'what comes behind it takes no new memory each time'
    )
    const short = Buffer.from('0000001000090300', 'hex')
    t.throws(() => drain(new PeerFrameReader(1000, collectedBlocks), short), {
      message: /shorter than its header/
    })
    for (let length = 0; length < FRAME_PREFIX_BYTES; length += 1) {
      const tiny = Buffer.from([0, 0, 0, length, 0, 0, 3, 0])
      t.throws(
        () => drain(new PeerFrameReader(1000, collectedBlocks), tiny),
        WireError,
        `length ${length}`
      )
    }
  }
)

t.test(
  'mutated, truncated and random streams yield frames or a WireError, nothing else',
  async t => {
    const seed = Number(process.env['SEED'] ?? 20_261_121)
    const random = generator(seed)
    const small = Buffer.concat(
      payloads
        .slice(0, 4)
        .map((payload, at) => frameBytes(at + 1, helloReplyCodec.encode(reply), payload))
    )
    let frames = 0
    let errors = 0
    const runs = sized(4_000, 20_000)
    for (let run = 0; run < runs; run += 1) {
      const bytes = Buffer.from(
        run % 5 === 0
          ? Buffer.from(Array.from({ length: 64 }, () => Math.floor(random() * 256)))
          : small.subarray(0, Math.floor(random() * (small.length + 1)))
      )
      const flips = Math.floor(random() * 4)
      for (let at = 0; at < flips && bytes.length > 0; at += 1) {
        bytes[Math.floor(random() * bytes.length)] = Math.floor(random() * 256)
      }
      const reader = new PeerFrameReader(4096, collectedBlocks)
      try {
        for (let at = 0; at < bytes.length; ) {
          const size = 1 + Math.floor(random() * 400)
          for (const frame of drain(reader, bytes.subarray(at, at + size))) {
            frames += 1
            if (frame.header.length + frame.payload.length > 4096) t.fail(`too large, seed ${seed}`)
            helloReplyCodec.decode(frame.header)
          }
          at += size
        }
      } catch (error) {
        errors += 1
        if (!(error instanceof WireError)) throw error
      }
    }
    t.ok(frames > runs / 2 && errors > runs / 20, `${frames} frames, ${errors} errors`)
  }
)
