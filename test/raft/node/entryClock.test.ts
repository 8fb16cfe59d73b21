// tier: default
import t from 'tap'
import { EntryClock } from '../../../src/raft/node/clocks/entryClock.ts'
import { GroupClock } from '../../../src/raft/node/clocks/groupClock.ts'
import { HandClock } from '../../helpers/manualClock.ts'

t.test('the time in entries', async t => {
  const entryClock = (clock: HandClock, lastMs: number): EntryClock =>
    new EntryClock(clock, new GroupClock(clock, () => []), lastMs)

  t.test('begins with the time of day in an empty log', async t => {
    const clock = new HandClock()
    t.equal(entryClock(clock, 0).next(), clock.wall)
  })

  t.test(
    'goes on from the last entry after a restart, with two minutes of rest at most',
    async t => {
      const clock = new HandClock()
      for (const [wallAheadMs, timeMs] of [
        [-9_000, 0],
        [9_000, 9_000],
        [8 * 3_600_000, 120_000]
      ] as const) {
        const lastMs = clock.wall - wallAheadMs
        t.equal(entryClock(clock, lastMs).next(), lastMs + timeMs)
      }
    }
  )

  t.test('goes on from what the last leader wrote, whatever the wall clock does', async t => {
    const clock = new HandClock()
    const time = entryClock(clock, 0)
    const startMs = clock.wall - 60_000
    time.received(startMs)
    for (const jumpMs of [0, 28_800_000, -90_000_000]) {
      clock.wall += jumpMs
      clock.pass(100)
      t.equal(time.now(), time.now(), 'asking changes nothing')
      t.equal(time.now(), time.next())
    }
    t.equal(time.next(), startMs + 300)
  })

  t.test('is not held up by entries within one millisecond', async t => {
    const clock = new HandClock()
    const time = entryClock(clock, 0)
    const first = time.next()
    for (let at = 0; at < 100; at += 1) {
      clock.nowMs += 0.1
      time.next()
    }
    const last = time.next()
    t.ok(last >= first + 9 && last <= first + 10, `${last - first} ms after 10 ms`)
  })
})

t.test('the time of day follows the log while two clocks disagree after a restart', async t => {
  const clock = new HandClock()
  const wrongMs = clock.wall - clock.monotonicMs() - 60_000
  const group = new GroupClock(clock, () => [null, { minMs: wrongMs, maxMs: wrongMs }])
  const time = new EntryClock(clock, group, clock.wall - 30_000)
  t.equal(time.wallMs(), clock.wall - 30_000, 'the stale log decides at first')

  time.received(clock.wall - 50)
  clock.pass(1)
  t.equal(time.wallMs(), clock.wall - 50, "then the leader's entries do")
})
