// tier: default
import t from 'tap'
import { SendThrottle } from '../../src/gateway/sendThrottle.ts'
import { FairRate } from '../../src/platform/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

t.test('a flood waits in order for the rate, and a quiet topic does not', async t => {
  const clock = new FakeClock()
  const sends = new SendThrottle({
    clock,
    limits: () => ({ sendMessagesPerSecond: 100 }),
    brokerGroups: () => 1
  })
  const passed: number[] = []
  for (let i = 0; i < 2_000; i++)
    void Promise.resolve(sends.admit('flood', 10)).then(() => passed.push(i))
  for (let second = 0; second < 5; second++) {
    for (let ms = 0; ms < 1_000; ms++) clock.advance(1)
    t.equal(sends.admit('quiet', 10), null)
  }
  await new Promise(setImmediate)
  t.ok(passed.length > 550 && passed.length < 610, `${passed.length} in 5 s, with the burst`)
  sends.stop()
  await new Promise(setImmediate)
  t.strictSame(
    passed,
    Array.from({ length: 2_000 }, (_, i) => i)
  )
  t.equal(clock.timers, 0)
})

t.test("a broker's throttling holds one topic, and waiting messages are bounded", async t => {
  const sends = new SendThrottle({
    clock: new FakeClock(),
    limits: () => ({}),
    brokerGroups: () => 1
  })
  sends.throttle('slow', 5_000)
  t.equal(sends.admit('other', 1), null)
  t.not(sends.admit('slow', 20e6), null)
  t.equal(sends.isFull, false)
  void sends.admit('slow', 20e6)
  t.equal(sends.isFull, true)
})

t.test('a higher quota lets the waiting messages pass, and ends the rejections', async t => {
  const clock = new FakeClock()
  const limits = { sendBytesPerSecond: 1_000 }
  const sends = new SendThrottle({ clock, limits: () => limits, brokerGroups: () => 1 })
  const waiting = Array.from({ length: 40 }, () => sends.admit('T', 1e6))
  clock.advance(1_000)
  t.equal(sends.isFull, true)
  limits.sendBytesPerSecond = 1e9
  for (let second = 0; second < 3; second++) clock.advance(1_000)
  t.strictSame([sends.isFull, sends.hasWaiting], [false, false])
  await Promise.all(waiting)
})

t.test('many flows together get no more than the rate', async t => {
  for (const flows of [1, 10, 5_000]) {
    const rate = new FairRate()
    rate.limit(100)
    for (let nowMs = 0; nowMs < 60_000; nowMs++)
      if (rate.waitMs(`${nowMs % flows}`, nowMs, 1) === 0) rate.useFor(`${nowMs % flows}`, 1, nowMs)
    t.ok(rate.total > 5_900 && rate.total < 6_300, `${flows} flows: ${rate.total} in a minute`)
  }
})
