// tier: default
import t from 'tap'
import { LogOnce, LogThrottle } from '../../src/platform/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

t.test('a condition is logged once for each key, until it changes or is reset', async t => {
  const once = new LogOnce()
  t.strictSame([once.isFirst('a'), once.isFirst('a'), once.isFirst('b')], [true, false, true])
  t.strictSame([once.reset('a'), once.reset('a'), once.isFirst('a')], [true, false, true])
  const changes = ['x', 'x', 'y', 'x'].map(reason => once.hasChanged(reason))
  t.strictSame(changes, [true, false, true, true])
})

t.test('a throttled condition is logged at once, then once per interval', async t => {
  const clock = new FakeClock()
  const throttle = new LogThrottle(clock, 1_000)
  t.ok(throttle.isDue())
  clock.advance(999)
  t.strictSame([throttle.isDue(), throttle.isDue('other')], [false, true])
  clock.advance(1)
  t.strictSame([throttle.isDue(), throttle.isDue()], [true, false])
  t.strictSame([throttle.reset(), throttle.isDue()], [true, true])
})
