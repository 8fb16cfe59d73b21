// tier: default
import t from 'tap'
import { afterUptime, withUptimeTimeout } from '../../src/platform/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

t.test('a stall counts as one step, and progress begins the delay anew', async t => {
  const clock = new FakeClock()
  let calls = 0
  let progress = 0
  afterUptime(
    clock,
    1_000,
    () => calls++,
    () => progress
  )
  clock.stall(60_000)
  clock.advance(800)
  progress += 1
  clock.advance(1_000)
  t.equal(calls, 0)
  clock.advance(100)
  t.strictSame([calls, clock.timers], [1, 0])
})

t.test('a cancelled timer is gone, whichever step it is in', async t => {
  const clock = new FakeClock()
  const timer = afterUptime(clock, 1_000, () => t.fail('called'))
  clock.advance(300)
  timer.cancel()
  t.equal(clock.timers, 0)
})

t.test('work with a limit leaves no timer, however it ends', async t => {
  const clock = new FakeClock()
  t.equal(await withUptimeTimeout(clock, 1_000, Promise.resolve()), true)
  await t.rejects(withUptimeTimeout(clock, 1_000, Promise.reject(new Error('failed'))), /failed/)
  t.equal(clock.timers, 0)
  const endless = withUptimeTimeout(clock, 1_000, new Promise(() => {}))
  clock.advance(1_000)
  t.strictSame([await endless, clock.timers], [false, 0])
})
