// tier: thorough (takes seconds)
import t from 'tap'
import { connect, PushConsumer } from '../../src/client/index.ts'
import { Collector, startCluster } from './cluster.ts'

t.test('with one broker', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const nameServers = cluster.nameServer
  const mq = await connect(nameServers)
  t.teardown(() => mq.close())
  for (let i = 0; i < 5; i++) await mq.send('Asked', i)

  t.test('a paused consumer gets nothing, not even what it has pulled', async t => {
    for (const orderly of [false, true]) {
      const got = new Collector<unknown>()
      await using consumer = new PushConsumer({
        nameServers,
        group: `pausing_${orderly}`,
        orderly,
        concurrency: 1,
        consumeFrom: 'first',
        listener: async ([message]) => {
          got.add(message!.json())
          if (got.items.length === 2) consumer.pause()
        }
      })
      consumer.subscribe('Asked')
      await consumer.start()
      await got.reach(2)
      await new Promise(resolve => setTimeout(resolve, 200))
      t.equal(got.items.length, 2)
      consumer.resume()
      await got.reach(5)
    }
  })

  t.test('a listener learns that its consumer no longer waits for it', async t => {
    const reasons = new Collector<unknown>()
    const running = new Collector<true>()
    const consumer = new PushConsumer({
      nameServers,
      group: 'impatient',
      closeTimeoutMs: 50,
      consumeFrom: 'first',
      concurrency: 1,
      listener: async (_, { signal }) => {
        running.add(true)
        await new Promise(resolve => signal.addEventListener('abort', resolve))
        reasons.add(signal.reason)
      }
    })
    consumer.subscribe('Asked')
    await consumer.start()
    await running.reach(1)
    await consumer.close()
    t.match(await reasons.reach(1), [{ code: 'ABORTED' }])
  })
})
