// tier: default
import t from 'tap'
import { CALLS, deviations, excesses, VOLUMES } from '../../bench/counts/compare.ts'
import { oversizes } from '../../bench/counts/release.ts'

const plain = {
  brokerCalls: 500,
  clientCalls: 200,
  requests: 1,
  logEntries: 0.02,
  logBytes: 400,
  readBytes: 5_000
}

t.test('calls may fall, but not exceed those of the release', async t => {
  for (const name of CALLS) {
    const adding = (more: number) =>
      excesses({ plain }, { plain: { ...plain, [name]: plain[name] + more } })
    t.strictSame([...adding(0), ...adding(-0.5)], [])
    t.match(adding(0.1), [`plain: ${plain[name] + 0.1} ${name}`])
  }
  t.equal(excesses({ plain }, {}).length, 1)
})

t.test('the sources may grow by 1 %, and the client not at all', async t => {
  const release = { sourceLines: 1_000, clientBytes: 500 }
  t.strictSame(oversizes(release, { sourceLines: 1_010, clientBytes: 500 }), [])
  t.equal(oversizes(release, { sourceLines: 1_011, clientBytes: 501 }).length, 2)
})

t.test('each volume may differ by 3 %, in either direction', async t => {
  for (const figure of VOLUMES) {
    const times = (factor: number): string =>
      deviations({ plain }, { plain: { ...plain, [figure]: plain[figure] * factor } }).join()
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
