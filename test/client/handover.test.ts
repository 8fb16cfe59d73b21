// tier: default
import t from 'tap'
import type { PushConsumer } from '../../src/client/index.ts'
import { handoverName } from '../../src/protocol/index.ts'
import {
  type Cluster,
  Collector,
  consume,
  producerOf,
  startCluster,
  TIMEOUT_MS,
  until
} from './cluster.ts'

const MESSAGES = 600

/** Sends messages to a new topic. Returns how to add members, whose listeners need 5 to 20 ms. */
async function loaded(
  t: Tap,
  cluster: Cluster,
  topic: string
): Promise<{ handled: Collector<string>; join: () => Promise<PushConsumer> }> {
  await cluster.topic(topic, 4)
  const producer = await producerOf(t, cluster)
  const bodies = Array.from({ length: MESSAGES }, (_, i) => ({ topic, body: `${i}` }))
  for (let i = 0; i < MESSAGES; i += 100) await producer.sendBatch(bodies.slice(i, i + 100))
  const handled = new Collector<string>()
  const join = async (): Promise<PushConsumer> => {
    const { consumer } = await consume(t, cluster, topic, {
      concurrency: 10,
      listener: async ([message]) => {
        await new Promise(resolve => setTimeout(resolve, 5 + (message!.queueOffset % 16)))
        handled.add(message!.body.toString())
      }
    })
    return consumer
  }
  return { handled, join }
}

type Tap = Parameters<typeof producerOf>[0]

t.test('queues change hands', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()

  t.test('a member that joins under load gets nothing that another one handles', async t => {
    const { handled, join } = await loaded(t, cluster, 'Join')
    await join()
    await handled.reach(100)
    const second = await join()
    await until(() => second.assignment.length > 0)
    await handled.reach(MESSAGES)
    t.equal(new Set(handled.items).size, MESSAGES)
    t.equal(handled.items.length, MESSAGES)
  })

  t.test('a member that closes under load leaves nothing that it handled', async t => {
    const { handled, join } = await loaded(t, cluster, 'Leave')
    const first = await join()
    await join()
    await until(() => first.assignment.filter(({ topic }) => topic === 'Leave').length === 2)
    await handled.reach(200)
    await first.close()
    await handled.reach(MESSAGES)
    t.equal(new Set(handled.items).size, MESSAGES)
    t.equal(handled.items.length, MESSAGES)
  })

  t.test('a queue whose owner is gone is taken at once', async t => {
    await cluster.topic('Gone', 1)
    const producer = await producerOf(t, cluster)
    await producer.send({ topic: 'Gone', body: 'x' })
    const { store, groups } = cluster.leader()
    await groups.ensure('G_Gone')
    const queues = [{ topic: 'Gone', queueId: 0 }]
    await store.execute({
      type: 'lockQueues',
      group: handoverName('G_Gone'),
      clientId: 'killed',
      queues
    })
    // The consumer waits this long unless a response confirms that the owner is gone.
    const { got } = await consume(t, cluster, 'Gone', { closeTimeoutMs: 2 * TIMEOUT_MS })
    await got.reach(1)
  })

  t.test('members that subscribe to different topics are warned', async t => {
    await cluster.topic('One', 2)
    await cluster.topic('Two', 2)
    const problems = new Collector<Error>()
    const onError = (error: Error): void => problems.add(error)
    await consume(t, cluster, 'One', { group: 'G_mixed', onError })
    await consume(t, cluster, 'Two', { group: 'G_mixed' })
    const [problem] = await problems.reach(1)
    t.match(problem!.message, /another member of the group G_mixed subscribes to Two/)
  })
})
