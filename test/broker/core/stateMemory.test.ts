// tier: fast
import t from 'tap'
import { nearlyFullMemory } from '../../../src/broker/admin/conditions/memory.ts'
import { FairLimits, StateMemory } from '../../../src/broker/core/limits/index.ts'
import { BrokerStats } from '../../../src/broker/core/stats/index.ts'
import { newTopic } from '../../../src/broker/metadata/topics/index.ts'
import { MemoryBudget, silentLogger } from '../../../src/platform/index.ts'
import { bytesOfTopic, QuotaUsage } from '../../../src/store/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

/** Returns a broker's limits with access control, beside a member that has reported no limit. */
function limitsOf(mib: number) {
  const clock = new FakeClock()
  const budget = new MemoryBudget('broker', mib * 2 ** 20)
  const memory = new StateMemory({ clock, memory: budget }, () => [{ stateBytes: 0 }])
  const limits = new FairLimits(
    clock,
    silentLogger,
    { isOn: () => true, owners: () => null },
    memory
  )
  /** Adds a table. Returns the function that fills it for an owner, and counts the items. */
  const table = (cost: { unitBytes: number; isForConsumers?: true }) => {
    const usage = new QuotaUsage()
    const limit = limits.add({ name: '', ownedBy: 'client', usage: () => usage, memory: cost })
    return (owner: string, max = Infinity): number => {
      while (usage.of(owner) < max && limit.admits(owner)) usage.add(owner)
      return usage.of(owner)
    }
  }
  return { clock, limits, memory, share: budget.shares.state, table }
}

t.test('no table and no account blocks the consumers of another', async t => {
  const { share, table } = limitsOf(64)
  const topics = table({ unitBytes: 1_000 })
  const pops = table({ unitBytes: 500, isForConsumers: true })
  for (const fill of [topics, pops]) for (let n = 0; n < 20; n++) fill(`greedy${n}`)
  t.ok(pops('modest') >= 10)
  t.ok(table({ unitBytes: 300 })('modest') >= 100)
  t.ok(share.usedBytes <= share.limitBytes)
  share.track(() => share.limitBytes)
  t.strictSame([pops('late'), topics('late')], [1, 0], 'also on a store that is too large')
})

t.test('one account can have 10 000 topics in 1 GiB', async t => {
  t.ok(
    limitsOf(1_024).table({ unitBytes: bytesOfTopic(newTopic('x'.repeat(40), 8)) })('a') > 10_000
  )
})

t.test('statistics take a quarter of the share', async t => {
  const { clock, memory, share } = limitsOf(64)
  const stats = new BrokerStats(clock, 'C', clock, false, memory)
  for (let n = 0; n < 3_000; n++) stats.put(`T${n}`, 0, 1, 1)
  t.equal((share.usedBytes / share.limitBytes).toFixed(2), '0.25')

  const got = { messages: 1, bytes: 1, tookMs: 0, lastStoreMs: 0 }
  const pulled = () => stats.pulledOffset('G', 'T', 0, { consumed: 2, end: 9 })
  stats.recordGet('G', 'T', 0, { ...got, nextOffset: 5 })
  stats.recordGet('G', 'T', 0, got)
  t.equal(pulled(), 5, 'delivered offsets are known beyond it')
  stats.clearPulled('G', 'T', 0)
  t.equal(pulled(), 2)
})

t.test('operators are warned before an account is rejected', async t => {
  const max = limitsOf(64).table({ unitBytes: 1_000 })('a')
  const { limits, table } = limitsOf(64)
  const fill = table({ unitBytes: 1_000 })
  fill('a', 0.8 * max)
  t.equal(nearlyFullMemory([], limits.all), null)
  fill('a', 0.9 * max)
  t.match(nearlyFullMemory([], limits.all), /near one account's limit/)
})

t.test(
  '10 000 topics with a group each have statistics in 2 GiB, also after an idle day',
  async t => {
    const { clock, memory } = limitsOf(2_048)
    const topicBytes = 10_000 * bytesOfTopic(newTopic('x'.repeat(40), 8))
    memory.track(() => topicBytes)
    const stats = new BrokerStats(clock, 'C', clock, true, memory)
    const got = { messages: 1, bytes: 1, tookMs: 0, lastStoreMs: 0 }
    for (const when of ['at first', 'after an idle day']) {
      for (let n = 0; n < 10_000; n++) {
        stats.put(`T${n}`, 0, 1, 1)
        stats.recordGet(`G${n}`, `T${n}`, 0, got)
      }
      for (const name of ['TOPIC_PUT_SIZE', 'GROUP_GET_SIZE'])
        t.equal(stats.items(name).size, 10_000, when)
      stats.sample()
      clock.advance(26 * 3_600_000)
      stats.sample()
    }
  }
)
