// tier: default; needs: own-process
import t from 'tap'
import { findings } from '../../src/broker/admin/conditions/index.ts'
import { memoryUsages, nearlyFullMemory } from '../../src/broker/admin/conditions/memory.ts'
import { memoryMetrics } from '../../src/broker/admin/metrics/limits.ts'
import type { MetricFamilies } from '../../src/broker/core/families.ts'
import { MemoryReports } from '../../src/broker/core/stats/index.ts'
import { collectUnderPressure } from '../../src/platform/index.ts'
import { startGateway as startJms } from '../amqp/amqpClient.ts'
import { startCluster, until } from '../client/cluster.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { startGateway as startMqtt } from '../mqtt/mqttClient.ts'
import { startProxy } from '../proxy/rpcClient.ts'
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

t.test('a broker shows the shares of gateways and proxies, and warns of them', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const broker = cluster.leader()
  // Only servers whose process has a limit report.
  collectUnderPressure(2 ** 40, undefined, new FakeClock())
  await t.test('while they run', async t => {
    const { state } = (await startMqtt(t, cluster.nameServer)).memory.shares
    state.track(() => 0.62 * state.limitBytes)
    await Promise.all([startJms(t, cluster.nameServer), startProxy(t, cluster.nameServer)])
    await until(() => broker.memoryReports.all.length === 3)
    const found = (await findings(broker)).find(
      ({ condition }) => condition.name === 'memoryFillsUp'
    )
    t.match(found?.details, /^mqtt@\S+:\d+: state uses \d+ of \d+ MiB$/)
    const gauges = new Map<string, string>()
    const gauge = (name: string, _: string, values: unknown) =>
      gauges.set(name, JSON.stringify(values))
    memoryMetrics(broker, { gauge } as unknown as MetricFamilies)
    t.match(
      gauges.get('ledgermq_server_memory_limit_bytes'),
      /"jms@[^"]+","share":"process"},1099511627776/
    )
    const console = await openConsole(t, cluster.nameServer)
    const page = await console.fetch(`/brokers/${broker.address}`)
    t.match(await page.text(), />proxy@[^<]+\/input</)
  })
})

t.test('the report of a server that has stopped expires', async t => {
  const clock = new FakeClock()
  const reports = new MemoryReports(clock)
  for (const server of ['stopped', 'running']) {
    reports.record({ server, shares: [] })
    clock.advance(20_000)
  }
  t.strictSame(
    reports.all.map(({ server }) => server),
    ['running']
  )
})
