// tier: fast
import t from 'tap'
import {
  encodeHost,
  offsetMessageId,
  parseOffsetMessageId,
  UniqueKeyGenerator
} from '../../src/protocol/index.ts'

t.test('offset message ids convert both ways for IPv4 and IPv6', async t => {
  for (const host of ['127.0.0.1', '2001:db8::7']) {
    for (const physicalOffset of [0, 255, 2 ** 32 + 5, 2 ** 53 - 1]) {
      const id = offsetMessageId(encodeHost(host, 10_911), physicalOffset)
      t.equal(id.length, host.includes(':') ? 56 : 32)
      t.equal(id, id.toUpperCase())
      t.strictSame(parseOffsetMessageId(id), {
        host: { address: host, port: 10_911 },
        physicalOffset
      })
    }
  }
  for (const bad of ['', 'x'.repeat(32), '0'.repeat(31)]) t.equal(parseOffsetMessageId(bad), null)
})

t.test('unique keys have RocketMQ’s structure and encode their time', async t => {
  const start = Date.UTC(2024, 1, 1)
  const generator = new UniqueKeyGenerator({
    address: '10.0.0.9',
    processId: 0x1_2345,
    random: Buffer.from('a1b2c3d4', 'hex')
  })
  t.equal(generator.next(start + 5), '0A0000092345A1B2C3D4000000050000')
  t.equal(generator.next(start + 6), '0A0000092345A1B2C3D4000000060001')
  const last = Date.UTC(2024, 1, 29, 23, 59, 59, 999)
  t.equal(
    generator.next(last),
    `0A0000092345A1B2C3D4${(last - start).toString(16).toUpperCase().padStart(8, '0')}0002`
  )
  t.equal(generator.next(last + 1), '0A0000092345A1B2C3D4000000000003')
  const days = [
    Date.UTC(2023, 11, 31, 23),
    Date.UTC(2024, 0, 1),
    Date.UTC(2024, 1, 29),
    Date.UTC(2100, 1, 28),
    Date.UTC(2026, 10, 25, 12)
  ]
  for (const timeMs of days) {
    const date = new Date(timeMs)
    const monthMs = Date.UTC(date.getUTCFullYear(), date.getUTCMonth())
    const sinceMonthMs = Number.parseInt(generator.next(timeMs).slice(20, 28), 16)
    t.equal(sinceMonthMs, timeMs - monthMs, date.toISOString())
  }
  const march = Date.UTC(2100, 2, 1)
  t.equal(generator.next(march).slice(20, 28), '00000000', '2100 has no leap day')
  const v6 = new UniqueKeyGenerator({ address: '::1', processId: 1, random: Buffer.alloc(4) })
  const key = v6.next(Date.UTC(2026, 5, 1))
  t.equal(key.length, 56)
  t.equal(key.slice(44, 52), '00000000')
  const many = new Set(
    Array.from({ length: 70_000 }, (_, i) => generator.next(start + Math.floor(i / 100)))
  )
  t.equal(many.size, 70_000)
})
