// tier: fast
import t from 'tap'
import { ElectionTimeout } from '../../../src/raft/core/electionTimeout.ts'

const T = 20

/** Returns the timeout after each of five gaps that last a little longer than the timeout. */
function growth(isInterrupted: boolean): number[] {
  const timeout = new ElectionTimeout(T)
  let nowTick = 0
  timeout.contact(0, nowTick)
  return Array.from({ length: 5 }, () => {
    const gapTicks = timeout.ticks + T / 2
    nowTick += gapTicks
    timeout.tick(gapTicks, nowTick)
    if (isInterrupted) timeout.interruptGap()
    timeout.contact(0, nowTick)
    return timeout.ticks / T
  })
}

t.test('the timeout doubles while the same leader is heard again too late', async t => {
  t.strictSame(growth(false), [1, 3, 7, 15, 31])
})

t.test('leaders that are replaced one after another only add a step each', async t => {
  t.strictSame(growth(true), [1, 3, 6, 9, 12])
})
