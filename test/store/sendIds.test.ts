// tier: fast
import { deepStrictEqual } from 'node:assert'
import t from 'tap'
import { RecentSends } from '../../src/store/append/sendIds.ts'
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
