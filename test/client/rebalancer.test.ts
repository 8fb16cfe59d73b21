// tier: default
import t from 'tap'
import type { RebalancedGroup } from '../../src/client/assignment/rebalance.ts'
import { Rebalancer } from '../../src/client/assignment/rebalancer.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

t.test('a topic without a route is looked up again soon, then with backoff', async t => {
  const clock = new FakeClock()
  const askedMs: number[] = []
  const routes = { get: async () => askedMs.push(clock.monotonicMs()) && null }
  const group = { instance: { platform: { clock }, routes }, options: { group: 'G' } }
  const hooks = { topics: () => ['T'], assigned: async () => true }
  const rebalancer = new Rebalancer(group as unknown as RebalancedGroup, 20_000, hooks)
  await rebalancer.run()
  while (clock.monotonicMs() < 3_000) {
    clock.advance(10)
    await new Promise(setImmediate)
  }
  rebalancer.stop()
  t.strictSame(askedMs, [0, 10, 30, 80, 180, 380, 880, 1_880, 2_880])
})
