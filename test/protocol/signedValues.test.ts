// tier: fast
import t from 'tap'
import {
  decodeCommand,
  encodeCommand,
  type Frame,
  isSignedWith,
  request,
  SendHeader,
  SerializeType,
  SignedValues,
  SigningKey,
  scanSendHeader,
  signRequest
} from '../../src/protocol/index.ts'
import { frameOf, recordedFrames } from './recorded.ts'

const SECRET = '12345678'
const signed = new SignedValues()
const header = new SendHeader()

function send(n: number, { secretKey = SECRET, bodyBytes = 20, serializeType = 0 } = {}): Buffer {
  const fields = { a: 'producers', b: 'Signed', c: 'TBW102', d: '4', e: String(n % 12), f: '0' }
  const more = { g: String(1_700_000_000_000 + n), h: '0', i: `KEYS\u0001ä"${n}\u0002`, n: 'b' }
  const id = bodyBytes % 2 === 0 ? { sendId: `9:${n}` } : {}
  const command = request(310, { ...fields, ...more, ...id }, Buffer.alloc(bodyBytes, n))
  command.serializeType = serializeType
  signRequest(command, { accessKey: 'somebody', secretKey, securityToken: 'sts' })
  return Buffer.concat(encodeCommand(command))
}

function passes(frame: Frame, secretKey = SECRET): boolean {
  const key = new SigningKey(secretKey)
  return scanSendHeader(frame, header, signed) && signed.areSignedWith(key, frame.body)
}

t.test('frames of RocketMQ’s clients are recognized, and only with their key', async t => {
  const frames = recordedFrames()
    .filter(
      ({ kind, requestCode }) => kind === 'request' && [10, 11, 310, 320].includes(requestCode)
    )
    .map(({ bytes }) => frameOf(bytes))
    .filter(frame => decodeCommand(frame).extFields?.['Signature'] !== undefined)
  const fitting = (key: string): number =>
    frames.filter(
      frame => signed.scan(frame) && signed.areSignedWith(new SigningKey(key), frame.body)
    ).length
  t.ok(frames.length > 0)
  t.strictSame([fitting(SECRET), fitting(`${SECRET}9`)], [frames.length, 0])
})

t.test('a signature fits with any length of key and body, in both serializations', async t => {
  const wrong: string[] = []
  for (const secretKey of ['k', 'schlüssel', 'k'.repeat(64), 'k'.repeat(65)])
    for (const bodyBytes of [0, 1, 16_384, 16_385, 100_000])
      for (const serializeType of [SerializeType.JSON, SerializeType.ROCKETMQ])
        for (let n = 0; n < 20; n++) {
          const frame = frameOf(send(n, { secretKey, bodyBytes, serializeType }))
          const isRight =
            passes(frame, secretKey) &&
            !passes(frame, `${secretKey}x`) &&
            header.sequence === (bodyBytes % 2 === 0 ? n : 0)
          if (!isRight || signed.accessKey !== 'somebody' || !header.properties.includes(`ä"${n}`))
            wrong.push(`${secretKey} ${bodyBytes} ${serializeType} ${n}`)
        }
  t.strictSame(wrong, [])
})

/** Puts further fields before those of a binary header. */
function withFields(bytes: Buffer, fields: Buffer): Frame {
  const mapAt = 8 + 17 + 4
  const longer = Buffer.concat([bytes.subarray(0, mapAt), fields, bytes.subarray(mapAt)])
  for (const at of [0, 4, mapAt - 4]) longer.writeInt32BE(bytes.readInt32BE(at) + fields.length, at)
  return frameOf(longer)
}

t.test(
  'fields may occur twice, as from the Java client, but not with different values',
  async t => {
    const bytes = send(7, { serializeType: SerializeType.ROCKETMQ })
    const topic = (name: string): Buffer => Buffer.from(`\0\x01b\0\0\0\x06${name}`, 'latin1')
    t.equal(passes(withFields(bytes, topic('Signed'))), true)
    t.equal(passes(withFields(bytes, topic('Signet'))), false)
  }
)

t.test('a changed frame passes only if its decoded request does', async t => {
  const wrong: string[] = []
  let passed = 0
  for (const serializeType of [SerializeType.JSON, SerializeType.ROCKETMQ]) {
    const original = send(7, { serializeType })
    for (let at = 8; at < original.length; at++)
      for (const change of [1, 2, 0x20]) {
        for (let n = 0; n < 17; n++) passes(frameOf(original))
        const bytes = Buffer.from(original)
        bytes[at]! ^= change
        const frame = frameOf(bytes)
        if (!passes(frame)) continue
        passed++
        const { topic } = header
        if (
          topic !== 'Signed' ||
          !isSignedWith(SECRET, decoded(frame) ?? decoded(frameOf(original))!)
        )
          wrong.push(`${serializeType} ${at} ${change}`)
      }
  }
  t.strictSame(wrong, [])
  t.ok(passed > 0, 'code, version and opaque are not signed')
})

/** null if the JSON has become invalid within a value that the scanner skips. */
function decoded(frame: Frame): ReturnType<typeof decodeCommand> | null {
  try {
    return decodeCommand(frame)
  } catch {
    return null
  }
}
