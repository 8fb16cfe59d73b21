// tier: default
import t from 'tap'
import type { ReceivedMessage } from '../../src/client/index.ts'
import { type Collector, consume, producerOf, startCluster } from './cluster.ts'

t.test('with one broker', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()

  t.test('two namespaces share a cluster without meeting', async t => {
    for (const topic of ['One%Shared', 'Two%Shared']) await cluster.topic(topic, 2)
    const delivered: Record<string, Collector<ReceivedMessage>> = {}
    for (const namespace of ['One', 'Two']) {
      let rejected = false
      const { consumer, got } = await consume(t, cluster, 'Shared', {
        namespace,
        listener: ([message], context) => {
          got.add(message!)
          t.equal(context.queue.topic === 'Shared' || message!.reconsumeTimes > 0, true)
          context.delayLevel = 1
          if (!rejected) {
            rejected = true
            return 'later'
          }
          return 'done'
        }
      })
      delivered[namespace] = got
      t.strictSame(
        consumer.assignment.map(queue => queue.topic).filter(topic => topic === 'Shared'),
        ['Shared', 'Shared']
      )
      const producer = await producerOf(t, cluster, { namespace })
      const queues = await producer.queues('Shared')
      t.strictSame(
        queues.map(queue => queue.topic),
        ['Shared', 'Shared']
      )
      const { queue } = await producer.send(
        { topic: 'Shared', body: namespace },
        { queue: queues[1]! }
      )
      t.strictSame(queue, queues[1])
      await producer.send(
        { topic: 'Shared', body: namespace },
        { selectQueue: all => all.find(each => each.queueId === 0)! }
      )
    }
    for (const [namespace, got] of Object.entries(delivered)) {
      // One of the two was sent back once.
      const messages = await got.reach(3)
      t.ok(messages.every(message => message.body.toString() === namespace))
      t.ok(messages.every(message => message.topic === 'Shared'))
    }
    const broker = cluster.leader().address
    t.ok((await cluster.admin.topics.consumerIds(broker, 'One%G_Shared')).length === 1)
  })
})
