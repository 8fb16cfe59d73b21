// tier: default
import t from 'tap'
import { deviations } from '../../bench/counts/compare.ts'

const plain = {
  brokerCalls: 500,
  clientCalls: 200,
  requests: 1,
  logEntries: 0.02,
  logBytes: 400,
  readBytes: 5_000
}

t.test('each count may differ by 3 %, in either direction', async t => {
  for (const [figure, value] of Object.entries(plain)) {
    const times = (factor: number): string =>
      deviations({ plain }, { plain: { ...plain, [figure]: value * factor } }).join()
    t.equal(times(1.029), '')
    t.equal(times(0.971), '')
    t.match(times(1.031), `plain: ${figure} rose by 3.1 %`)
    t.match(times(0.969), `plain: ${figure} fell by 3.1 %`)
  }
})

t.test('a new or missing kind fails the guard', async t => {
  t.same(deviations({ plain }, { delayed: plain }), [
    'plain: it is recorded, but was not counted',
    'delayed: no counts are recorded'
  ])
})
