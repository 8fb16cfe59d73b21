// tier: thorough (a cluster for each case)
/** Where leases end or do not apply, a worker neither loses nor doubles a message. */
import t, { type Test } from 'tap'
import { connect, DeadLetter } from '../../../src/client/index.ts'
import { retryTopic } from '../../../src/protocol/index.ts'
import { smallSegments, TableClient } from '../../broker/compacted.ts'
import { eventually } from '../../broker/helpers.ts'
import { Collector, startCluster, TIMEOUT_MS } from '../cluster.ts'
import { newGate } from './fixture.ts'

const cluster = await startCluster(t, 1, { ...smallSegments, brokerName: 'a' })
const broker = await cluster.settled()
const raw = new TableClient(t, broker.address)

async function connected(t: Test) {
  const timeouts = { callTimeoutMs: TIMEOUT_MS, sendTimeoutMs: TIMEOUT_MS }
  const mq = await connect(cluster.nameServer, { ...timeouts, onError() {} })
  t.teardown(() => mq.close())
  return mq
}

function countOf(topic: string): number {
  return broker.store.queues.maxOffset(topic, 0)
}

t.test(
  'a value that a closing worker has not finished keeps its place in a compacted topic',
  async t => {
    await raw.create('Prices')
    await eventually(() => cluster.admin.route('Prices').catch(() => null))
    const mq = await connected(t)
    const options = { group: 'Prices', concurrency: 1, closeTimeoutMs: 0 }
    const begun = new Collector<unknown>()
    await mq.send('Prices', 1, { keys: 'tea' })
    const first = await mq.consume('Prices', options, value => {
      begun.add(value)
      return new Promise(() => {})
    })
    await begun.reach(1)
    await first.close()
    await eventually(async () => broker.store.tables.pops.count === 0)
    await raw.nextTick(broker)
    await mq.send('Prices', 2, { keys: 'rice' })
    const got = new Collector<unknown>()
    await mq.consume('Prices', options, (value, { message }) =>
      got.add([message.queueOffset, value])
    )
    t.strictSame((await got.reach(1))[0], [0, 1])
  }
)

t.test(
  'an orderly consumer dead-letters a message that retention has deleted meanwhile',
  async t => {
    await cluster.topic('Old', 1)
    const mq = await connected(t)
    const calls = new Collector<unknown>()
    const gate = newGate()
    await mq.send('Old', 'bad')
    await mq.consume('Old', { group: 'Old', orderly: true }, async value => {
      calls.add(value)
      await gate.opened
      if (value === 'bad') throw new DeadLetter('bad')
    })
    await calls.reach(1)
    await raw.nextTick(broker)
    gate.open()
    await mq.send('Old', 'next')
    t.strictSame(await calls.reach(2), ['bad', 'next'])
    t.equal(countOf('%DLQ%Old'), 1)
  }
)

t.test('a job that fails as its worker closes is not released too', async t => {
  await cluster.topic('Closing', 1)
  const mq = await connected(t)
  const calls = new Collector<unknown>()
  const gate = newGate()
  await mq.send('Closing', 'job')
  const worker = await mq.consume('Closing', { group: 'Closing', closeTimeoutMs: 0 }, async job => {
    calls.add(job)
    await gate.opened
    throw new DeadLetter('bad')
  })
  await calls.reach(1)
  gate.open()
  await worker.close()
  await eventually(async () => broker.store.tables.pops.count === 0)
  t.strictSame([countOf('%DLQ%Closing'), countOf(retryTopic('Closing'))], [1, 0])
})

t.test('a worker receives the retries in a broker group that does not have its topic', async t => {
  const other = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: cluster.nameServer })
  const left = new TableClient(t, (await other.settled()).address)
  await cluster.topic('Moved', 1)
  for (const each of [cluster, other]) await each.topic(retryTopic('Moved'), 1)
  const { code } = await left.send(retryTopic('Moved'), '1', { props: { RETRY_TOPIC: 'Moved' } })
  t.equal(code, 0)
  const mq = await connected(t)
  const got = new Collector<string>()
  const worker = await mq.consume('Moved', { group: 'Moved' }, (_, { message }) =>
    got.add(`${message.topic} in ${message.queue.brokerName}`)
  )
  t.strictSame(await got.reach(1), ['Moved in b'])
  t.strictSame(worker.assignment, [{ topic: retryTopic('Moved'), brokerName: 'b', queueId: 0 }])
  await worker.close()
})
