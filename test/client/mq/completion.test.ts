// tier: default
import t from 'tap'
import {
  type Completion,
  type ConsumeOptions,
  DeadLetter,
  type Delivery,
  topic
} from '../../../src/client/index.ts'
import { digestOf } from '../../../src/client/mq/completing.ts'
import { RequestCode } from '../../../src/protocol/index.ts'
import { eventually, TestClient } from '../../broker/helpers.ts'
import { thorough } from '../../helpers/needs.ts'
import { mqadmin } from '../../launch/programs.ts'
import { Collector } from '../cluster.ts'
import { HOUR_MS, newGate, startFixture } from './fixture.ts'

const { cluster, mq, admin, client } = await startFixture(t)
const create = (name: string, attributes = {}) =>
  admin.createTopic('TestCluster', name, { queues: 1, attributes })
const waitingIn = async (name: string): Promise<number> => (await mq.counts(name, 'nobody')).waiting

const SOURCES: Record<string, [attributes: object, options: Partial<ConsumeOptions>]> = {
  plain: [{}, {}],
  orderly: [{}, { orderly: true }],
  ranked: [{ 'message.type': 'PRIORITY' }, {}],
  keyed: [{ 'order.by': 'KEY' }, {}],
  lite: [{ 'message.type': 'LITE' }, { liteTopics: ['k'] }]
}

for (const [name, [attributes, more]] of Object.entries(SOURCES))
  t.test(
    `a completed message is not redelivered, even without an acknowledgement: ${name}`,
    name === 'plain' || name === 'lite' ? {} : thorough(),
    async t => {
      await create(name, attributes)
      if (name === 'lite')
        await mqadmin(
          ...`updateSubGroup -n ${cluster.address} -c TestCluster -g lite --attributes +lite.bind.topic=lite`.split(
            ' '
          )
        )
      const key = name === 'lite' ? { liteTopic: 'k' } : { shardingKey: 'k' }
      const { messageId } = await mq.send(name, 'first', key)
      const options = { ...more, group: name, concurrency: 1, closeTimeoutMs: 0 }
      const completed = new Collector<Completion>()
      const crashing = await mq.consume(name, options, async (_, { complete }) => {
        completed.add(await complete({ send: [{ topic: `${name}-next`, value: 1 }] }))
        await newGate().opened
      })
      t.match(await completed.reach(1), [{ isDuplicate: false, messageIds: { length: 1 } }])
      t.match(await mq.state(name, messageId), { state: 'completed' })
      await crashing.close()
      await mq.send(name, 'second', key)
      const got = new Collector<unknown>()
      await mq.consume(name, options, value => got.add(value))
      await got.reach(1)
      await eventually(async () => {
        const { waiting, running } = await mq.counts(name, name)
        return waiting + running === 0
      })
      t.strictSame(got.items, ['second'])
      t.equal(await waitingIn(`${name}-next`), 1)
    }
  )

t.test('of two deliveries that complete, only one sends', async t => {
  await create('Twice')
  await mq.send('Twice', 1)
  const deliveries = new Collector<Delivery>()
  const gate = newGate()
  const options = { group: 'twice', closeTimeoutMs: 0 }
  const handler = (_: unknown, delivery: Delivery): Promise<void> => {
    deliveries.add(delivery)
    return gate.opened
  }
  const stalled = await mq.consume('Twice', options, handler)
  await deliveries.reach(1)
  await stalled.close()
  await (await client()).consume('Twice', options, handler)
  const both = await deliveries.reach(2)
  const results = await Promise.all(
    both.map(each => each.complete({ send: [{ topic: 'Once', value: 1 }] }))
  )
  t.strictSame(
    results.map(each => each.isDuplicate).sort((a, b) => Number(a) - Number(b)),
    [false, true]
  )
  t.strictSame(results[0]!.messageIds, results[1]!.messageIds)
  t.equal(await waitingIn('Once'), 1)
  await t.rejects(both[0]!.complete(), /once, before the handler returns/)
  gate.open()
})

t.test('a step sends to every kind of topic, all or nothing, and is final', async t => {
  const Ranked = topic<number>('ToRanked', { priorities: 3 })
  const Keyed = topic<string>('ToKeyed', { orderBy: 'key' })
  const Values = topic<number>('ToValues', { compacted: true })
  const errors = new Collector<string>()
  await create('Fan')
  const { messageId } = await mq.send('Fan', 1)
  await mq.consume('Fan', { group: 'fan', backoff: 0 }, async (_, { complete, attempt }) => {
    // The first attempt is rejected, and the second one completes a retry.
    const priority = attempt === 1 ? 3 : 2
    await complete({
      send: [
        { topic: Keyed, value: 'a', shardingKey: 'k' },
        { topic: Values, value: 1, keys: 'k' },
        { topic: 'lite', value: 'third', liteTopic: 'k' },
        { topic: 'ToLater', value: 1, delayMs: HOUR_MS },
        { topic: Ranked, value: 0 },
        { topic: Ranked, value: 2, priority }
      ]
    }).catch((error: Error) => {
      errors.add(error.message)
      throw error
    })
    // @ts-expect-error: the topic takes numbers
    await complete({ send: [{ topic: Ranked, value: 'text' }] })
  })
  await eventually(async () => errors.items.length > 0 && (await waitingIn('ToRanked')) > 0)
  t.match(errors.items, { length: 1, 0: /priorities 0 to 2/ })
  t.strictSame(
    await Promise.all(['ToKeyed', 'ToValues', 'ToRanked', 'lite'].map(waitingIn)),
    [1, 1, 2, 3]
  )
  t.match(await mq.delayed('ToLater'), { length: 1 })
  const got = new Collector<number>()
  await mq.consume(Ranked, { group: 'to-ranked', concurrency: 1 }, value => got.add(value))
  t.strictSame(await got.reach(2), [2, 0])
  t.match(await mq.state('Fan', messageId), { state: 'completed', failures: 1 })
  t.match(await mq.counts('Fan', 'fan'), { retrying: 0, waiting: 0 })
})

t.test('messages with one id have a step each, even if their contents are equal too', async t => {
  await create('SameId')
  const raw = new TestClient(t, (await admin.leaders('TestCluster'))[0]!)
  for (const [body, KEYS] of ['1a', '2a', '2b', '1a'])
    await raw.send('SameId', Buffer.from(body!), { props: { UNIQ_KEY: 'AB12', KEYS: KEYS! } })
  const duplicates = new Collector<boolean>()
  await mq.consume('SameId', { group: 'same-id', concurrency: 1 }, async (value, { complete }) =>
    duplicates.add((await complete({ send: [{ topic: 'SameIdNext', value }] })).isDuplicate)
  )
  t.strictSame(await duplicates.reach(4), [false, false, false, false])
})

t.test('equal messages with one id keep their own steps through retries and resends', async t => {
  await create('Twins')
  const raw = new TestClient(t, (await admin.leaders('TestCluster'))[0]!)
  // A consumer has sent one retry on, three times within a millisecond.
  const props = { UNIQ_KEY: 'AB13', ORIGIN_MESSAGE_ID: '7F00000100002A9F0000000000000001' }
  for (let sends = 0; sends < 3; sends++) await raw.send('Twins', '1', { props })
  const steps = new Collector<Completion & Pick<Delivery, 'message'>>()
  let calls = 0
  const options = { group: 'twins', concurrency: 1, backoff: 1 }
  await mq.consume('Twins', options, async (value, { complete, message }) => {
    if (message.queue.topic === 'Twins' && message.reconsumeTimes === 0)
      throw ++calls === 3 ? new DeadLetter('resend it') : new Error('retry it')
    steps.add({ ...(await complete({ send: [{ topic: 'TwinsNext', value }] })), message })
  })
  await steps.reach(2)
  await eventually(async () => {
    for await (const letter of mq.deadLetters('twins'))
      return await letter.resend().then(() => true)
    return false
  })
  for (const { isDuplicate, messageIds, message } of await steps.reach(3)) {
    t.notOk(isDuplicate)
    const again = await raw.invoke(RequestCode.COMPLETE_MESSAGE, {
      consumerGroup: 'twins',
      topic: 'Twins',
      messageId: 'AB13',
      offset: message.commitLogOffset,
      attemptId: 'repeated',
      digest: digestOf(message)
    })
    t.equal(again.extFields?.['messageIds'], messageIds[0], 'a second completion finds the first')
  }
})

t.test('workers with and without a digest share a step', async t => {
  await create('Mixed')
  const raw = new TestClient(t, (await admin.leaders('TestCluster'))[0]!)
  await mq.send('Mixed', 1)
  const received = new Collector<Delivery>()
  await mq.consume('Mixed', { group: 'mixed' }, (_, delivery) => received.add(delivery))
  const { message } = (await received.reach(1))[0]!
  const { messageId, commitLogOffset: offset } = message
  const step = { consumerGroup: 'mixed', topic: 'Mixed', messageId, offset }
  const responses = await Promise.all(
    [{ attemptId: 'previous' }, { attemptId: 'thisVersion', digest: digestOf(message) }].map(own =>
      raw.invoke(RequestCode.COMPLETE_MESSAGE, { ...step, ...own })
    )
  )
  t.strictSame(
    responses.map(({ extFields }) => extFields?.['attemptId']),
    ['previous', 'previous']
  )
})

t.test('a retry and its original share their step', async t => {
  await create('Shared')
  await mq.send('Shared', 'x'.repeat(5_000), { tag: 'a', keys: 'k', properties: { own: '1' } })
  const gate = newGate()
  const deliveries = new Collector<Delivery>()
  const options = { group: 'shared', backoff: 1 }
  let first: Delivery | undefined
  const consumer = await mq.consume('Shared', options, (_, delivery) => {
    first ??= delivery
    if (delivery === first) throw new Error('not yet')
    deliveries.add(delivery)
    return gate.opened
  })
  const [retry] = await deliveries.reach(1)
  t.equal(digestOf(retry!.message), digestOf(first!.message))
  gate.open()
  await consumer.close()
})
