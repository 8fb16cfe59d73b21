// tier: default
/** Subscribers get their messages, whether they or the topic were there first. */

import t from 'tap'
import { groupOfShare } from '../../src/mqtt/delivery/sharedSubscriptions.ts'
import type { Network } from '../../src/platform/index.ts'
import { SHARED_SUBSCRIPTIONS_NAMESPACE } from '../../src/protocol/index.ts'
import { type Cluster, producerOf, startCluster } from '../client/cluster.ts'
import { platform as real } from '../helpers/platform.ts'
import { MqttClient, startGateway } from './mqttClient.ts'

let cluster: Cluster

t.before(async () => {
  cluster = await startCluster(t, 1)
  await cluster.settled()
})

for (const [topic, filter, restarts] of [
  ['Orders', '$share/workers/Orders/#', false],
  ['Invoices', '$share/workers/Invoices/#', true],
  ['Alarms', 'Alarms/#', true],
  ['Commands', '+/new', true]
] as const)
  t.test(`${filter} gets what was sent to a new topic while its client was away`, async t => {
    let gateway = await startGateway(t, cluster.nameServer)
    const request = { clientId: topic, clean: false }
    const first = new MqttClient(t, gateway.port, 4)
    await first.connect(request)
    await first.subscribe(filter)
    first.send({ cmd: 'disconnect' })
    await first.ended()
    if (restarts) await gateway.stop()
    await cluster.topic(topic, 1)
    const producer = await producerOf(t, cluster)
    for (const body of ['a', 'b']) await producer.send({ topic, tag: 'new', body })
    if (restarts) gateway = await startGateway(t, cluster.nameServer)
    const again = new MqttClient(t, gateway.port, 4)
    await again.connect(request)
    t.strictSame([(await again.message()).text, (await again.message()).text], ['a', 'b'])
  })

t.test('a shared subscription ends with its consumer group', async t => {
  const group = groupOfShare('workers', 'Orders/#')
  const isKnown = (): boolean =>
    cluster.leader().store.tables.values(SHARED_SUBSCRIPTIONS_NAMESPACE).has(group)
  t.equal(isKnown(), true)
  await cluster.admin.topics.deleteGroup(cluster.leader().address, group, true)
  t.equal(isKnown(), false)
})

t.test('a gateway waits for a name server that is not there yet', async t => {
  let rejections = 2
  const network: Network = Object.create(real.network)
  network.connect = to => real.network.connect(rejections-- > 0 ? { ...to, port: 1 } : to)
  const gateway = await startGateway(t, cluster.nameServer, {}, { ...real, network })
  t.ok(rejections < 0)
  t.ok(gateway.port > 0)
})
