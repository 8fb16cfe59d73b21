// tier: default
/** Ordered consumers retry a message in its queue or key, without storing a copy for each retry. */
import t from 'tap'
import { eventually } from '../../broker/helpers.ts'
import { thorough } from '../../helpers/needs.ts'
import { Collector } from '../cluster.ts'
import { startFixture } from './fixture.ts'

t.test('retries in place', async t => {
  const { admin, mq } = await startFixture(t)

  for (const [topic, attributes, sending, consuming] of [
    ['Queued', {}, {}, { orderly: true }],
    ['Keyed', { 'order.by': 'KEY' }, { shardingKey: 'a' }, {}],
    ['Lite', { 'message.type': 'LITE' }, { liteTopic: 'a' }, { liteTopics: ['a'] }]
  ] as const)
    await t.test(
      `a resent dead letter is listed and delivered now: ${topic}`,
      topic === 'Queued' ? {} : thorough(),
      async t => {
        const group = topic
        await admin.createTopic('TestCluster', topic, { queues: 1, attributes })
        if (topic === 'Lite') {
          const [leader] = await admin.leaders('TestCluster')
          const binding = new Map([['+lite.bind.topic', topic]])
          await admin.topics.putGroup(leader!, { groupName: group, attributes: binding })
        }
        const { messageId } = await mq.send(topic, 1, sending)
        const attempts = new Collector<number>()
        const options = { group, retries: 1, backoff: 30_000, ...consuming }
        await mq.consume(topic, options, (_, { attempt }) => {
          attempts.add(attempt)
          if (attempts.items.length < 4) throw new Error('busy')
        })
        const reach = (state: string) =>
          eventually(async () => (await mq.state(topic, messageId))?.state === state)
        await reach('retrying')
        await mq.deliverNow(topic, { messageId })
        await reach('dead')
        t.match(await mq.state(topic, messageId), { failures: 2 }, 'each failure counts once')
        const letter = await eventually(
          async () => (await mq.deadLetters(group).next()).value ?? null
        )
        await letter.resend()
        await reach('retrying')
        t.match(await mq.retrying(topic, group), [{ messageId, failures: 1, reason: 'busy' }])
        t.match(await mq.counts(topic, group), { waiting: 0, retrying: 1 })
        t.strictSame(await mq.retrying('Another', group), [])
        t.equal(await mq.deliverNow(topic, { messageId }), true)
        t.strictSame(await attempts.reach(4), [1, 2, 1, 2])
      }
    )
})
