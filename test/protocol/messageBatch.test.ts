// tier: fast
import t from 'tap'
import {
  BatchReader,
  decodeProperties,
  encodeBatch,
  SendHeader,
  scanSendHeader
} from '../../src/protocol/index.ts'
import { frameOf, recordedFrames } from './recorded.ts'

t.test('a batch body is read as clients write it, and written so', async t => {
  const original = Buffer.from(
    '00000034000000000000000000000000000000026869001c4b455953016b31025741495401747275650254414753017461674102',
    'hex'
  )
  const reader = new BatchReader(original)
  t.ok(reader.next())
  t.equal(reader.body.toString(), 'hi')
  t.strictSame(
    [...decodeProperties(reader.properties)],
    [
      ['KEYS', 'k1'],
      ['WAIT', 'true'],
      ['TAGS', 'tagA']
    ]
  )
  t.notOk(reader.next())
  t.equal(
    encodeBatch([{ flag: 0, body: reader.body, properties: reader.properties }]).toString('hex'),
    original.toString('hex')
  )

  const header = new SendHeader()
  for (const { file, requestCode, kind, bytes } of recordedFrames()) {
    if (requestCode !== 320 || kind !== 'request') continue
    const frame = frameOf(bytes)
    t.ok(scanSendHeader(frame, header) && header.batch, file)
    const messages = []
    for (const batch = new BatchReader(frame.bytes, frame.bodyAt, frame.end); batch.next(); ) {
      messages.push({ flag: batch.flag, body: batch.body, properties: batch.properties })
    }
    t.ok(messages.length > 1)
    t.equal(encodeBatch(messages).toString('hex'), frame.body.toString('hex'), file)
  }
  for (const [at, value] of [
    [0, 51],
    [0, 53],
    [0, -1],
    [16, -1],
    [16, 100]
  ] as const) {
    const broken = Buffer.from(original)
    broken.writeInt32BE(value, at)
    t.throws(() => new BatchReader(broken).next(), { code: 'LMQ_BAD_BODY' }, `${value} at ${at}`)
  }
  const long = Buffer.alloc(22 + 40_000)
  long.writeInt32BE(long.length, 0)
  long.writeUInt16BE(40_000, 20)
  t.throws(
    () => new BatchReader(long).next(),
    { code: 'LMQ_BAD_BODY' },
    'properties over the limit'
  )
  t.throws(() => new BatchReader(original, 0, 30).next(), { code: 'LMQ_BAD_BODY' })
})
