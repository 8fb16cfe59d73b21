import t from 'tap'
import { Audience } from '../../../src/broker/consume/lite/audiences.ts'
import type { LightQueue } from '../../../src/store/index.ts'

t.test(
  'lite topics with new messages are served oldest first and without a scan, however many',
  async t => {
    let searches = 0
    const audience = new Audience('G', () => {
      searches += 1
      return [][Symbol.iterator]()
    })
    t.strictSame([...audience.candidates(null)], [])
    const records = Array.from({ length: 5_000 }, (_, i) => 5_000 - i)
    for (const record of [...records, ...records]) audience.add({ record } as LightQueue)
    t.strictSame(
      Array.from(audience.candidates(null), ({ record }) => record),
      records
    )
    t.equal(searches, 1)
    t.equal(audience.hasNews, false)
  }
)
