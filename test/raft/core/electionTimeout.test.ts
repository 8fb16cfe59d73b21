// tier: fast
import t from 'tap'
import { ElectionTimeout } from '../../../src/raft/core/electionTimeout.ts'
import { LeaderBackoff } from '../../../src/raft/core/leaderBackoff.ts'

const T = 20
const CALM = 7 * T

/** Returns the timeout after each of five gaps that last a little longer than it, up to 5 T. */
function growth(isInterrupted: boolean): number[] {
  const timeout = new ElectionTimeout(T, CALM)
  let nowTick = 0
  timeout.contact(0, nowTick)
  return Array.from({ length: 5 }, () => {
    const gapTicks = Math.min(timeout.ticks + T / 2, 5 * T)
    nowTick += gapTicks
    timeout.tick(gapTicks, nowTick)
    if (isInterrupted) timeout.interruptGap()
    timeout.contact(0, nowTick)
    return timeout.ticks / T
  })
}

t.test('the timeout doubles while the same leader is heard again too late', async t => {
  t.strictSame(growth(false), [1, 3, 7, 10, 10])
})

t.test('leaders that are replaced one after another only add a step each', async t => {
  t.strictSame(growth(true), [1, 3, 6, 9, 10])
})

/** Returns the timeout after contacts at these intervals. All are in configured timeouts. */
function after(...intervals: number[]): number {
  const timeout = new ElectionTimeout(T, CALM)
  let nowTick = 0
  for (const interval of [0, ...intervals]) {
    nowTick += interval * T
    timeout.tick(interval * T, nowTick)
    timeout.contact(0, nowTick)
  }
  return timeout.ticks / T
}

t.test('a short timeout grows by seconds too (simulation seed 2000000266)', async t => {
  const timeout = new ElectionTimeout(T / 4, CALM)
  for (const nowTick of [0, 2 * T, 4 * T]) {
    timeout.tick(2 * T, nowTick)
    timeout.interruptGap()
    timeout.contact(0, nowTick)
  }
  t.ok(timeout.ticks > 3 * T)
})

t.test('outages do not raise the timeout', async t => t.equal(after(6, 6, 30, 6), 1))

t.test('a calm period restores the timeout, until the next gap', async t => {
  const calm = (length: number): number[] => new Array(4 * length).fill(0.25)
  t.equal(after(2, 2, ...calm(6)), 4)
  t.equal(after(2, 2, ...calm(7)), 1)
  t.equal(after(2, 2, ...calm(20), 2), 4)
})

t.test('outages do not make a leader tolerate a slow disk for longer', async t => {
  const backoff = new LeaderBackoff(60 * T)
  for (let term = 1; term <= 5; term++) backoff.elected(`n${term % 2}`, term, term)
  t.equal(backoff.recentFailures(5), 0)
  backoff.transferred('n2', true)
  backoff.elected('n2', 6, 6)
  t.equal(backoff.recentFailures(6), 1)
})
