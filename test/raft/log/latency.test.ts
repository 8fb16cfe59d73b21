// tier: fast
import t from 'tap'
import { Latency } from '../../../src/raft/log/latency.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

t.test(
  'durations are counted in buckets that double from 0.25 ms; the last has no limit',
  async t => {
    const clock = new FakeClock()
    const latency = new Latency(clock)
    for (const ms of [0, 0.25, 3, 1e9]) {
      latency.begin()
      clock.advance(ms)
      latency.end()
    }
    const used = latency.summary().buckets.flatMap((count, at) => (count > 0 ? at : []))
    t.strictSame(used, [0, 1, 4, 17])
  }
)
