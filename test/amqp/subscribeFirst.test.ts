// tier: default
/** Consumers get their messages, whether they or the topic were there first. */
import t from 'tap'
import { type Cluster, Collector, producerOf, startCluster } from '../client/cluster.ts'
import { connect, next, startGateway } from './amqpClient.ts'

let cluster: Cluster

t.before(async () => {
  cluster = await startCluster(t, 1)
  await cluster.settled()
})

for (const [address, durable, capabilities] of [
  ['Queue', 0, ['queue']],
  ['Durable', 2, ['topic']],
  ['SharedDurable', 2, ['topic', 'shared', 'global']],
  ['Shared', 0, ['topic', 'shared', 'global']]
] as const)
  t.test(`${address}: messages to a new topic wait over a restart of the gateway`, async t => {
    const link = { name: address, source: { address, durable, capabilities: [...capabilities] } }
    const client = { container_id: 'worker' }
    const first = await startGateway(t, cluster.nameServer)
    await next((await connect(t, first.port, client)).open_receiver(link), 'receiver_open')
    await first.stop()
    await cluster.topic(address, 1)
    const producer = await producerOf(t, cluster)
    for (const body of ['a', 'b']) await producer.send({ topic: address, body })
    const { port } = await startGateway(t, cluster.nameServer)
    const got = new Collector<unknown>()
    const receiver = (await connect(t, port, client)).open_receiver(link)
    receiver.on('message', ({ message }) => got.add(message?.body))
    t.strictSame(await got.reach(2), ['a', 'b'])
  })
