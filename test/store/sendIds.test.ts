// tier: fast
import { deepStrictEqual } from 'node:assert'
import t from 'tap'
import { bindSendId, RecentSends } from '../../src/store/features/sendIds/sendIds.ts'
import { generator } from '../helpers/generator.ts'

t.test('exactly the latest sends are found, in whatever order they were numbered', async t => {
  const capacity = 24
  const random = generator(1)
  const sends = new RecentSends(capacity)
  const all: string[] = []
  const someId = () => ({
    producerId: 1 + Math.floor(random() ** 3 * 12),
    sequence: Math.floor(all.length / 4 + random() * 8)
  })
  let found = 0
  for (let position = 0; position < 5_000; position++) {
    const { producerId, sequence } = someId()
    sends.add(producerId, sequence, position, 1)
    all.push(`${producerId}:${sequence}`)
    const id = someId()
    const last = all.lastIndexOf(`${id.producerId}:${id.sequence}`)
    const isKept = last >= Math.max(0, all.length - capacity)
    deepStrictEqual(sends.find(id), isKept ? { physicalOffset: last, messages: 1 } : null)
    found += Number(isKept)
  }
  t.ok(found > 500 && found < 4_500, 'both outcomes occurred')
})

t.test("an account's flood does not displace the latest ids of others", async t => {
  const sends = new RecentSends(24)
  const idOf = (account: string, sequence: number, producerId = 1) => {
    const id = { producerId, sequence }
    bindSendId(id, account)
    return id
  }
  const ids = [
    ...Array.from({ length: 30 }, (_, at) => idOf('bank', at)),
    idOf('mail', 2 ** 40),
    ...Array.from({ length: 500 }, (_, at) => idOf('shop', at * 2 ** 31, 1 + at))
  ]
  for (const [at, { producerId, sequence }] of ids.entries()) sends.add(producerId, sequence, at, 1)
  t.strictSame(
    [26, 29, 30, 31, 530].map(at => sends.find(ids[at]!)?.physicalOffset),
    [26, 29, 30, undefined, 530]
  )
})

t.test('nor do the floods of two accounts', async t => {
  const sends = new RecentSends(256)
  const add = (account: string, sequence: number) => {
    const id = { producerId: 1, sequence }
    bindSendId(id, account)
    sends.add(id.producerId, id.sequence, sequence, 1)
    return id
  }
  const id = add('bank', 7)
  for (let at = 0; at < 20_000; at++) add(at % 5 === 0 ? 'mail' : 'shop', at)
  t.equal(sends.find(id)?.physicalOffset, 7)
})
