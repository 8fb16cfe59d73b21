// tier: fast
import t from 'tap'
import { Latency } from '../../../src/raft/log/latency.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

t.test('a duration counts for ten times itself; two slow ones count for a minute', async t => {
  const clock = new FakeClock()
  const latency = new Latency(clock)
  latency.end()
  for (const ms of [30, 20]) {
    t.equal(latency.sustainedMs, 0)
    latency.begin()
    clock.advance(ms)
    t.equal(latency.currentMs(100), ms, 'the age of the running one')
    latency.end()
  }
  t.match(latency.summary(), { count: 2, totalMs: 50, maxMs: 30 })
  t.equal(latency.lastStartMs, 30)
  t.strictSame([latency.currentMs(50), latency.currentMs(51)], [20, 0])
  const later = [200, 1, 59_799, 1].map(ms => {
    clock.advance(ms)
    return [latency.currentMs(0), latency.sustainedMs].join()
  })
  t.strictSame(later, ['20,20', '0,20', '0,20', '0,0'])
})
