// tier: thorough (waits for elections in real time)
import t from 'tap'
import { connect, type Delivery } from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { eventually } from '../../broker/helpers.ts'
import { Collector, startCluster, TIMEOUT_MS } from '../cluster.ts'
import { newGate } from './fixture.ts'

t.test('jobs of two broker groups are listed and aborted after a failover', async t => {
  const first = await startCluster(t, 3, { brokerName: 'a' })
  const second = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: first.nameServer })
  await Promise.all([first.settled(), second.settled()])
  await first.topic('Exports', 1)
  await second.topic('Exports', 1)
  const options = { logger: silentLogger, retryWithinMs: TIMEOUT_MS }
  await using mq = await connect(first.nameServer, options)
  const send = (brokerName: string, n: number) =>
    mq.send('Exports', brokerName + n, { queue: { topic: 'Exports', brokerName, queueId: 0 } })
  const deliveries = new Collector<Delivery>()
  const gate = newGate()
  await mq.consume('Exports', { group: 'exports', concurrency: 1 }, (_, delivery) => {
    deliveries.add(delivery)
    return gate.opened
  })
  const { messageId } = await send('a', 0)
  const [delivery] = await deliveries.reach(1)
  for (const n of [1, 2]) for (const brokerName of ['b', 'a']) await send(brokerName, n)

  await first.kill(await first.settled())
  await first.settled()
  const page = await mq.waiting('Exports', 'exports', { limit: 3 })
  const rest = await mq.waiting('Exports', 'exports', { after: page.at(-1) })
  t.strictSame(
    [page, rest].map(list => list.map(({ value }) => value)),
    [['a1', 'a2', 'b1'], ['b2']]
  )
  t.strictSame(
    (await mq.running('Exports', 'exports')).map(({ value }) => value),
    ['a0']
  )
  t.equal(await mq.abort('Exports', 'exports', messageId), true)
  t.equal(delivery!.signal.aborted, true)
  t.ok(await eventually(async () => (await mq.state('Exports', messageId))?.state === 'dead'))
  gate.open()
})
