// tier: default
import t from 'tap'
import { connect } from '../../../src/client/index.ts'
import { Collector, startCluster, TIMEOUT_MS } from '../cluster.ts'

const a = await startCluster(t, 1, { brokerName: 'a' })
const b = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: a.nameServer })
const leaders = await Promise.all([a.settled(), b.settled()])

async function connected() {
  const mq = await connect(a.nameServer, { sendTimeoutMs: TIMEOUT_MS, onError() {} })
  t.teardown(() => mq.close())
  return mq
}

t.test('a topic that a step or a send creates accepts steps in all broker groups', async t => {
  for (const cluster of [a, b]) await cluster.topic('Orders', 1)
  const mq = await connected()
  await mq.send('Sent', 0)
  const errors = new Collector<unknown>()
  await mq.consume('Orders', { group: 'billing' }, async (_, { complete }) => {
    const send = ['Invoices', 'Sent'].map(topic => ({ topic, value: 1 }))
    errors.add(await complete({ send }).then(() => null, String))
  })
  for (const [at, brokerName] of ['a', 'b'].entries()) {
    await mq.send('Orders', 1, { queue: { topic: 'Orders', brokerName, queueId: 0 } })
    await errors.reach(at + 1)
  }
  t.strictSame(errors.items, [null, null])
})

t.test('a debounced value is replaced after its key has moved to another group', async t => {
  await a.topic('Drafts', 2)
  // Its hash is 98: the first of two queues, and the third of four.
  const options = { deduplicationKey: 'k', shardingKey: 'b', debounceMs: 3_600_000 }
  await (await connected()).send('Drafts', 'old', options)
  await b.topic('Drafts', 2)
  await (await connected()).send('Drafts', 'new', options)
  t.strictSame(
    leaders.map(({ store }) => store.tables.timers.count),
    [0, 1]
  )
})
