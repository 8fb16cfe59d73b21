// tier: thorough (a long series of cases)
import t from 'tap'
import {
  type AnyTopic,
  type Client,
  type ConsumeOptions,
  type Delivery,
  type JobOptions,
  PushConsumer,
  type QueuedValue,
  topic
} from '../../../src/client/index.ts'
import { ClientInstance, resolveOptions, tagSubscription } from '../../../src/client/parts.ts'
import { RequestCode } from '../../../src/protocol/index.ts'
import { eventually } from '../../broker/helpers.ts'
import { PopClient } from '../../broker/popClient.ts'
import { Collector } from '../cluster.ts'
import { newGate, startFixture } from './fixture.ts'

const valuesOf = (list: readonly QueuedValue<unknown>[]): unknown[] => list.map(each => each.value)

/** Lists the waiting jobs in pages of two. */
async function paged(mq: Client, of: AnyTopic, group: string): Promise<unknown[]> {
  const all: QueuedValue<unknown>[] = []
  for (let count = -1; count < all.length; ) {
    count = all.length
    all.push(...(await mq.waiting(of, group, { limit: 2, after: all.at(-1) })))
  }
  return valuesOf(all)
}

t.test('waiting and running jobs are listed, and a running one is aborted', async t => {
  const { cluster, admin, mq } = await startFixture(t)
  await admin.createTopic('TestCluster', 'Lite', { attributes: { 'message.type': 'LITE' } })
  const [broker] = await admin.leaders('TestCluster')
  const attributes = new Map([['+lite.bind.topic', 'Lite']])
  await admin.topics.putGroup(broker!, { groupName: 'lite', attributes })
  const kinds: [string, AnyTopic, (n: number) => JobOptions, Partial<ConsumeOptions>][] = [
    ['plain', 'Plain', () => ({}), {}],
    ['priority', topic('Urgent', { priorities: 3 }), n => ({ priority: n === 0 ? 2 : 0 }), {}],
    ['key', topic('Keys', { orderBy: 'key' }), n => ({ shardingKey: `k${n % 2}` }), {}],
    ['queue', 'Queues', () => ({ shardingKey: 'k' }), { orderly: true }],
    ['compacted', topic('Last', { compacted: true, queues: 1 }), n => ({ keys: `k${n}` }), {}],
    ['lite', 'Lite', n => ({ liteTopic: `l${n % 2}` }), { liteTopics: ['l0', 'l1'] }]
  ]
  for (const [group, of, optionsOf, consuming] of kinds)
    await t.test(group, async t => {
      const deliveries = new Collector<Delivery>()
      const gate = newGate()
      t.teardown(gate.open)
      // The first handler ignores its signal.
      await mq.consume(of, { group, concurrency: 1, ...consuming }, async (value, delivery) => {
        deliveries.add(delivery)
        delivery.progress({ step: value })
        if (value === 0) await gate.opened
      })
      const { messageId } = await mq.send(of, 0, optionsOf(0))
      const [first] = await deliveries.reach(1)
      const ids: string[] = []
      for (const n of [1, 2, 3, 4, 5]) ids.push((await mq.send(of, n, optionsOf(n))).messageId)

      const running = await eventually(async () => {
        const list = await mq.running(of, group)
        return list[0]?.progress ? list : null
      })
      t.strictSame(valuesOf(running), [0])
      t.match(running[0], { messageId, progress: { step: 0 }, worker: /@/, failures: 0 })
      t.strictSame(await paged(mq, of, group), [1, 2, 3, 4, 5])
      t.match(await mq.counts(of, group), { waiting: 5, running: 1 })

      t.equal(await mq.abort(of, group, ids[0]!), false, 'a waiting job is not aborted')
      t.equal(await mq.abort(of, group, messageId, { reason: 'too slow' }), true)
      t.match(first!.signal.reason, { code: 'ABORTED', message: /aborted: too slow/ })
      await t.rejects(first!.complete(), { code: 'ABORTED' }, 'its step is not stored')
      await deliveries.reach(6)
      await eventually(async () => (await mq.state(of, messageId))?.state === 'dead')
      t.match(await mq.state(of, messageId), { reason: 'aborted: too slow' })
      t.equal(await mq.abort(of, group, messageId), false)
      await eventually(async () => (await mq.running(of, group)).length === 0)
      t.strictSame(await mq.waiting(of, group), [])
      t.equal(deliveries.items.length, 6, 'it does not run again')
    })

  await t.test('a list omits cancelled jobs, and has throttled ones and due retries', async t => {
    const sent = []
    for (const n of [0, 1, 2, 3]) sent.push(await mq.send('Mails', n, { shardingKey: 'hot' }))
    await mq.cancel('Mails', { messageId: sent[2]!.messageId })
    t.strictSame(await paged(mq, 'Mails', 'mail'), [0, 1, 3], 'before the group exists')
    const options = { group: 'mail', concurrency: 1, rateByKey: 0.000_1, backoff: 60_000 }
    const consumer = await mq.consume('Mails', options, () => Promise.reject(new Error('busy')))
    await eventually(async () => {
      const { waiting, retrying, running } = await mq.counts('Mails', 'mail')
      return waiting === 2 && retrying === 1 && running === 0
    })
    await consumer.close()
    const [failed] = await mq.retrying('Mails', 'mail')
    const throttled = [0, 1, 3].filter(n => n !== failed!.value)
    t.strictSame(new Set(await paged(mq, 'Mails', 'mail')), new Set(throttled))
    await mq.deliverNow('Mails', { messageId: failed!.messageId })
    const waiting = await mq.waiting('Mails', 'mail')
    t.equal(waiting.length, 3)
    t.match(waiting.at(-1), { value: failed!.value, failures: 1, reason: 'busy' })
  })

  await t.test('a list continues beyond what one request inspects', async t => {
    const Devices = topic('Devices', { orderBy: 'key' })
    const gate = newGate()
    t.teardown(gate.open)
    const done = new Collector<unknown>()
    for (const value of ['slow', 'first']) await mq.send(Devices, value, { shardingKey: 'slow' })
    await mq.consume(Devices, { group: 'devices', concurrency: 200 }, value =>
      value === 'slow' ? gate.opened : done.add(value)
    )
    await mq.send(Devices, 'second', { shardingKey: 'slow' })
    const others = Array.from({ length: 2_100 }, (_, n) => n)
    await Promise.all(others.map(n => mq.send(Devices, n, { shardingKey: `k${n}` })))
    await done.reach(others.length)
    await mq.send(Devices, 'third', { shardingKey: 'slow' })
    t.strictSame(valuesOf(await mq.waiting(Devices, 'devices')), ['first', 'second', 'third'])
  })

  await t.test('a job whose step is stored is not aborted', async t => {
    const [completed, gate] = [newGate(), newGate()]
    t.teardown(gate.open)
    await mq.consume('Steps', { group: 'steps' }, async (_, { complete }) => {
      await complete()
      completed.open()
      await gate.opened
    })
    const { messageId } = await mq.send('Steps', 1)
    await completed.opened
    t.equal(await mq.abort('Steps', 'steps', messageId), false)
  })

  await t.test('an abort that no member confirms is not reported as done', async t => {
    const { messageId } = await mq.send('Popped', 1)
    await new PopClient(t, broker!).popped('Popped', { group: 'G', invisibleMs: 3_600_000 })
    t.strictSame(valuesOf(await mq.running('Popped', 'G')), [1])
    const abort = () => mq.abort('Popped', 'G', messageId)
    await t.rejects(abort(), { code: 'REFUSED', message: /no connected member of G can abort/ })
    const member = new ClientInstance(resolveOptions({ nameServers: cluster.address }), {
      producerGroups: [],
      consumer: {
        group: 'G',
        consumeType: 'CONSUME_PASSIVELY',
        messageModel: 'CLUSTERING',
        consumeFrom: 'CONSUME_FROM_FIRST_OFFSET',
        subscriptions: () => [tagSubscription('Popped', '*', 1)]
      }
    })
    t.teardown(() => member.close())
    member.caller.onRequest(RequestCode.ABORT_HANDLER, (_, connection) => {
      connection.close('the test drops it')
      return null
    })
    member.routes.watch('Popped')
    await member.routes.refresh('Popped')
    await member.registerAll()
    await t.rejects(abort(), { code: 'TIMEOUT' })
  })

  await t.test('what cannot be listed or aborted is rejected with the reason', async t => {
    const [began, gate] = [newGate(), newGate()]
    const queue = { topic: 'Batches', brokerName: 'test', queueId: 0 }
    await admin.createTopic('TestCluster', 'Batches', { queues: 1 })
    const { messageId } = await mq.send('Batches', 1, { queue })
    await mq.send('Batches', 2, { queue })
    const listener = (): Promise<void> => {
      began.open()
      return gate.opened
    }
    const options = { nameServers: cluster.address, messagesPerCall: 2, listener }
    await using batches = new PushConsumer({ ...options, group: 'batches' })
    batches.subscribe('Batches')
    await batches.start()
    await began.opened
    await t.rejects(mq.abort('Batches', 'batches', messageId), { message: /one message per call/ })
    gate.open()
    const broadcasting = { messageModel: 'broadcasting', offsetDirectory: t.testdir() } as const
    const all = await mq.consume('Batches', { group: 'all', ...broadcasting }, () => {})
    await t.rejects(mq.waiting('Batches', 'all'), { code: 'REFUSED', message: /broadcasts/ })
    await all.close()
    await t.rejects(mq.running('Batches', 'batches', { limit: 1_001 }), { code: 'BAD_ARGUMENT' })
    await t.rejects(mq.waiting('Batches', 'batches', { after: {} as never }), /previous list/)
    await t.rejects(mq.abort('Batches', 'batches', 'id', { reason: 'x'.repeat(501) }), /500/)
  })
})
