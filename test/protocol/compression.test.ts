// tier: fast
import { crc32 } from 'node:zlib'
import t from 'tap'
import { bodyCrcOf, compressBody, inflateLimited } from '../../src/protocol/index.ts'

t.test('compressed bodies unpack, with a limit', async t => {
  const body = Buffer.alloc(10_000, 'ab')
  const packed = compressBody(body)
  t.ok(packed.length < 200)
  t.equal(inflateLimited(packed, 10_000).compare(body), 0)
  t.throws(() => inflateLimited(packed, 9_999), { code: 'LMQ_BAD_BODY' })
  t.throws(() => inflateLimited(body, 20_000), { code: 'LMQ_BAD_BODY' })
  t.equal(bodyCrcOf(body), crc32(body) & 0x7fffffff)
})
