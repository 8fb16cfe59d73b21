// tier: default
import t from 'tap'
import { findings } from '../../src/broker/admin/conditions/index.ts'
import { memoryUsages, nearlyFullMemory } from '../../src/broker/admin/conditions/memory.ts'
import { startCluster } from '../client/cluster.ts'
import { openConsole } from './console.ts'

t.test(
  'operators see each share, and are warned of full tables but not of full caches',
  async t => {
    const cluster = await startCluster(t, 1)
    await cluster.settled()
    const broker = cluster.leader()
    const { memory } = broker.platform
    const { caches, state } = memory.shares
    const warning = async () =>
      (await findings(broker)).find(({ condition }) => condition.name === 'memoryFillsUp')?.details
    caches.track(() => caches.limitBytes)
    t.equal(await warning(), undefined)
    const whole = { usedBytes: 500 * 2 ** 20, limitBytes: 512 * 2 ** 20 }
    t.equal(nearlyFullMemory(memoryUsages(memory, whole)), 'process uses 500 of 512 MiB')
    state.track(() => 0.62 * state.limitBytes)
    t.match(await warning(), /^state uses \d+ of \d+ MiB$/)
    const console = await openConsole(t, cluster.nameServer)
    const page = await console.fetch(`/brokers/${broker.address}`)
    t.match(await page.text(), />state<.*?MiB \(6\d %\)/s)
  }
)
