// tier: default
/** Messages of one publisher keep their order, whatever their topics. */

import t from 'tap'
import { rocketTopicOf } from '../../src/mqtt/names.ts'
import { type Cluster, provide, startCluster } from '../client/cluster.ts'
import { MqttClient, startGateway } from './mqttClient.ts'

let cluster: Cluster
let ports: number[]

t.before(async () => {
  cluster = await startCluster(t, 1)
  await cluster.settled()
  const gateways = await Promise.all([0, 1].map(() => startGateway(t, cluster.nameServer)))
  ports = gateways.map(({ port }) => port)
})

for (const [title, firstLevels, filters, count, receiveMaximum] of [
  ['in one RocketMQ topic', ['spBv1.0'], ['spBv1.0/#'], 200, 100],
  ['in new topics, not all of them read', ['A', 'B', 'C'], ['A/#', 'C/#'], 200, 100],
  ['in new topics, under a wildcard', ['D', 'E', 'F'], ['+/#'], 200, 100],
  ['for a subscriber that falls behind', ['G', 'H'], ['G/#', 'H/#'], 2_500, 50]
] as const)
  t.test(title, async t => {
    const host = new MqttClient(t, ports[0]!)
    await host.connect({ clientId: 'host', properties: { receiveMaximum } })
    await host.subscribe(...filters)
    const node = new MqttClient(t, ports[1]!)
    await node.connect({ clientId: 'node' })
    await provide(cluster, ...firstLevels.map(rocketTopicOf))
    const expected: string[] = []
    for (let n = 0; n < count; n++) {
      const first = firstLevels[n % firstLevels.length]
      const topic = `${first}/device/${n % 7}`
      const qos = n % 5 === 0 ? 0 : 1
      const fields = { qos, messageId: n + 1, dup: false, retain: false } as const
      node.send({ cmd: 'publish', topic, payload: String(n), ...fields })
      if (first !== 'B') expected.push(String(n))
    }
    await node.publish('End', '', { qos: 2, messageId: count + 1 })
    const got: string[] = []
    while (got.length < expected.length) got.push((await host.message()).text)
    t.equal(got.join(' '), expected.join(' '))
  })
