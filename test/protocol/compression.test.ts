// tier: fast
import { crc32, gzipSync } from 'node:zlib'
import t from 'tap'
import {
  bodyCrcOf,
  compressBody,
  inflateLimited,
  loadZstd,
  MessageSysFlag,
  unpackBody
} from '../../src/protocol/index.ts'

t.test('compressed bodies unpack, with a limit', async t => {
  const body = Buffer.alloc(10_000, 'ab')
  const packed = compressBody(body)
  t.ok(packed.length < 200)
  t.equal(inflateLimited(packed, 10_000).compare(body), 0)
  t.throws(() => inflateLimited(packed, 9_999), { code: 'LMQ_BAD_BODY' })
  t.throws(() => inflateLimited(body, 20_000), { code: 'LMQ_BAD_BODY' })
  t.equal(bodyCrcOf(body), crc32(body) & 0x7fffffff)
})

const TEXT = 'one '.repeat(8)
const SKIPPABLE = Buffer.from('5a2a4d1802000000aaaa', 'hex')
const hex = (text: string): Buffer => Buffer.from(text, 'hex')

/** Returns the text of a body that consists of these parts; null if it stays undecoded. */
function textOf(flag: number, parts: readonly Buffer[], bytesMax?: number): string | null {
  const sysFlag = MessageSysFlag.compressed | flag
  const { body, undecoded } = unpackBody(Buffer.concat(parts), sysFlag, bytesMax)
  return undecoded === null ? String(body) : null
}

/** `TEXT` as the programs lz4 and zstd compress it, with different checksums and sizes. */
const FRAMES = {
  LZ4: [
    '04224d186440a70e0000004f6f6e652004000450206f6e6520000000000d099fc0',
    '04224d1878402000000000000000fc0e0000004f6f6e652004000450206f6e652041292a6600000000'
  ],
  zstd: ['28b52ffd0458550000206f6e65200100338e08b1d51cde', '28b52ffd2020550000206f6e65200100338e08']
}

for (const [name, frames] of Object.entries(FRAMES))
  t.test(`a body of ${name} frames is decoded whole, or not at all`, async t => {
    await loadZstd()
    const flag = name === 'LZ4' ? MessageSysFlag.compressionLz4 : MessageSysFlag.compressionZstd
    const [first, second] = frames.map(hex) as [Buffer, Buffer]
    t.equal(textOf(flag, [first, second, first]), TEXT.repeat(3))
    t.equal(textOf(flag, [SKIPPABLE, first, SKIPPABLE, second, SKIPPABLE]), TEXT.repeat(2))
    t.equal(textOf(flag, [first, second], 64), TEXT.repeat(2))
    t.equal(textOf(flag, [first, second], 63), null, 'the limit applies to the sum')
    t.equal(textOf(flag, [first, Buffer.from('something else')]), null)
    for (const last of [first, second, SKIPPABLE])
      for (let bytes = 1; bytes < last.length; bytes++)
        t.equal(textOf(flag, [first, last.subarray(0, bytes)]), null, `cut after ${bytes} bytes`)
  })

t.test('a zstd frame may have several blocks, also of one repeated byte', async t => {
  await loadZstd()
  const zeros = hex('28b52ffd04585400001000000100fbff39c00202001000039f04002d28de26')
  t.equal(textOf(MessageSysFlag.compressionZstd, [zeros, zeros])?.length, 600_000)
})

t.test('a body of several zlib streams or gzip members is decoded whole', async t => {
  const flag = MessageSysFlag.compressionZlib
  const [stream, member] = [compressBody(Buffer.from(TEXT)), gzipSync(TEXT)]
  t.equal(textOf(flag, [stream, stream]), TEXT.repeat(2))
  t.equal(textOf(flag, [member, member]), TEXT.repeat(2))
  t.equal(textOf(flag, [stream, Buffer.alloc(9)]), TEXT, 'padding is ignored')
  t.equal(textOf(flag, [stream, stream.subarray(0, -1)]), null)
  t.equal(textOf(flag, [stream, stream], 63), null)
  t.equal(textOf(flag, Array(257).fill(stream)), null, 'too many streams')
})
