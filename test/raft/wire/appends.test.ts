// tier: fast
import t from 'tap'
import type { AppendMessage, AppendReplyMessage, Message } from '../../../src/raft/core/index.ts'
import { codec } from '../../../src/raft/wire/codec.ts'
import {
  decodeMessage,
  encodeMessage,
  type Frame,
  FrameType,
  WireError
} from '../../../src/raft/wire/index.ts'
import { generator } from '../../helpers/generator.ts'

/** The same headers by protobufjs' general way, which writes zeros too. */
const tables = {
  append: codec('Append', {
    term: ['uint64', 1],
    leaderId: ['string', 2],
    prevIndex: ['uint64', 3],
    prevTerm: ['uint64', 4],
    commit: ['uint64', 5],
    count: ['uint64', 6],
    payloadBytes: ['uint64', 7],
    readSeq: ['uint64', 8],
    logStart: ['uint64', 9],
    streamSeq: ['uint64', 10],
    toIncarnation: ['uint64', 11],
    toUid: ['string', 12],
    unfit: ['bool', 13]
  }),
  appendReply: codec('AppendReply', {
    term: ['uint64', 1],
    nodeId: ['string', 2],
    result: ['uint64', 3],
    match: ['uint64', 4],
    received: ['uint64', 5],
    hintIndex: ['uint64', 6],
    hintTerm: ['uint64', 7],
    readSeq: ['uint64', 8],
    lastIndex: ['uint64', 9],
    logStart: ['uint64', 10],
    applied: ['uint64', 11],
    freePermille: ['uint64', 12],
    syncMs: ['uint64', 21],
    streamSeq: ['uint64', 14],
    incarnation: ['uint64', 15],
    nodeUid: ['string', 16],
    settled: ['uint64', 17],
    trimTo: ['uint64', 18],
    fitness: ['uint64', 19],
    limited: ['bool', 20]
  })
}

const NUMBERS = [
  0,
  1,
  127,
  128,
  16_383,
  16_384,
  2 ** 31 - 1,
  2 ** 31,
  2 ** 32 - 1,
  2 ** 32,
  2 ** 35 + 5,
  Number.MAX_SAFE_INTEGER
]
const IDS = ['', 'n0', 'n'.repeat(127), 'n'.repeat(128), 'Knoten-ü', '節'.repeat(60)]

const append = (number: number, id: string): AppendMessage => ({
  type: 'append',
  term: number,
  leaderId: id,
  prevIndex: number,
  prevTerm: number,
  commit: number,
  count: number,
  payloadBytes: 0,
  readSeq: number,
  logStart: number,
  streamSeq: number,
  toIncarnation: number,
  unfit: number % 2 === 1,
  toUid: id
})

const appendReply = (number: number, id: string): AppendReplyMessage => ({
  type: 'appendReply',
  term: number,
  nodeId: id,
  result: 3,
  match: number,
  received: number,
  settled: number,
  hintIndex: number,
  hintTerm: number,
  readSeq: number,
  lastIndex: number,
  logStart: number,
  applied: number,
  freePermille: number,
  trimTo: number,
  syncMs: number,
  rank: (number % 3) + 4 * (number % 2),
  streamSeq: number,
  incarnation: number,
  nodeUid: id
})

const frameOf = (type: number, header: Uint8Array): Frame => ({
  type,
  flags: 0,
  header: Buffer.from(header),
  payload: Buffer.alloc(0)
})

t.test('appends and their replies are protobuf, whatever number or id they contain', async t => {
  for (const number of NUMBERS)
    for (const id of IDS) {
      const sent = append(number, id)
      const reply = appendReply(number, id)
      const { type: _append, ...appendFields } = sent
      const { type: _reply, rank, ...others } = reply
      const replyFields = { ...others, fitness: rank % 4, limited: rank >= 4 }
      const [written, writtenReply] = [sent, reply].map(message =>
        Buffer.from(encodeMessage(message).header)
      )
      t.strictSame(tables.append.decode(written!), appendFields)
      t.strictSame(tables.appendReply.decode(writtenReply!), replyFields)
      const asBefore = frameOf(FrameType.append, tables.append.encode(appendFields))
      const replyAsBefore = frameOf(FrameType.appendReply, tables.appendReply.encode(replyFields))
      t.strictSame(decodeMessage(asBefore), sent)
      t.strictSame(decodeMessage(replyAsBefore), reply)
    }
})

t.test('a number below 0 is not written', async t => {
  t.throws(() => encodeMessage(append(-1, 'n0')), RangeError)
})

t.test('fields of a later version are passed over', async t => {
  const { type, header } = encodeMessage(append(5, 'n0'))
  // 20: a number, 21: eight bytes, 22: a string, 23: four bytes.
  const unknown = Buffer.from('a0018001a9010102030405060708b20103616263bd0101020304', 'hex')
  const message = decodeMessage(frameOf(type, Buffer.concat([unknown, header, unknown])))
  t.strictSame(message, append(5, 'n0'))
})

t.test('an invalid append header is rejected', async t => {
  const rejected = (hex: string, why: RegExp): void => {
    for (const type of [FrameType.append, FrameType.appendReply])
      t.throws(() => decodeMessage(frameOf(type, Buffer.from(hex, 'hex'))), { message: why })
  }
  rejected('08', /ends in a number/)
  rejected('0880', /ends in a number/)
  rejected('08ffffffffffffffffff01', /beyond 2\^53/)
  rejected('08ffffffffffffffffffff01', /no end/)
  rejected('1205616263', /ends in a field/)
  rejected('0a0161', /type 2, not 0/)
  rejected('1001', /type 0, not 2/)
  rejected('0001', /number 0/)
  rejected('a301', /type 3/)
  rejected(`128827${'61'.repeat(5000)}`, /too long/)
})

t.test('corrupted append headers yield a message or a WireError, nothing else', async t => {
  const random = generator(20_261_221)
  const below = (limit: number): number => Math.floor(random() * limit)
  let read = 0
  let errors = 0
  for (let run = 0; run < 20_000; run += 1) {
    const message: Message = run % 2 === 0 ? append(run, 'n0') : appendReply(run, 'n1')
    const { type, header } = encodeMessage(message)
    const spoilt = Buffer.from(header.subarray(0, below(header.length + 1)))
    for (let i = below(4); i > 0 && spoilt.length > 0; i -= 1)
      spoilt[below(spoilt.length)] = below(256)
    try {
      decodeMessage(frameOf(type, spoilt))
      read += 1
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      errors += 1
    }
  }
  t.ok(read > 1000 && errors > 1000, `${read} messages, ${errors} errors`)
})
