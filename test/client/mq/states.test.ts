// tier: default
import t from 'tap'
import { Admin, connect, DeadLetter, RetryLater } from '../../../src/client/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { eventually } from '../../broker/helpers.ts'
import { thorough } from '../../helpers/needs.ts'
import { Collector, TIMEOUT_MS } from '../cluster.ts'

const HOUR_MS = 3_600_000

t.test('states of jobs', async t => {
  const cluster = await startCluster()
  const mq = await connect(cluster.address, { callTimeoutMs: TIMEOUT_MS, onError() {} })
  const admin = new Admin({ nameServers: cluster.address, callTimeoutMs: TIMEOUT_MS })
  t.teardown(async () => {
    await Promise.all([mq.close(), admin.close()])
    await cluster.close()
  })

  for (const [topic, attributes, orderly] of [
    ['Plain', {}, false],
    ['Ranked', { 'message.type': 'PRIORITY' }, false],
    ['Keyed', { 'order.by': 'KEY' }, true]
  ] as const)
    t.test(
      `each job has one state, and is counted once: ${topic}`,
      topic === 'Plain' ? {} : thorough(),
      async t => {
        await admin.createTopic('TestCluster', topic, { queues: 1, attributes })
        const group = topic
        const ids = new Map<string, string>()
        for (const value of ['completed', 'retrying', 'dead', 'running', 'waiting', 'delayed']) {
          const delay = value === 'delayed' ? { delayMs: HOUR_MS } : {}
          ids.set(value, (await mq.send(topic, value, { shardingKey: value, ...delay })).messageId)
        }
        t.match(await mq.state(topic, ids.get('dead')!), { state: 'waiting', group: null })
        t.match(await mq.counts(topic, group), { waiting: 5, delayed: 1 })
        const calls = new Collector<unknown>()
        let finish = (): void => {}
        // Commits would hide whether the states are taken from the consumer.
        const options = { group, orderly, concurrency: 1, persistIntervalMs: HOUR_MS }
        await mq.consume(topic, options, async (value, { attempt }) => {
          if (value === 'running')
            await new Promise<void>(resolve => {
              finish = resolve
              calls.add(value)
            })
          else calls.add(value)
          if (value === 'dead') throw new DeadLetter('hopeless')
          if (value === 'retrying' && attempt === 1)
            throw new RetryLater({ afterMs: HOUR_MS, cause: new Error('busy') })
        })
        await calls.reach(4)
        await eventually(async () => (await mq.counts(topic, group)).running === 1)
        const one = { waiting: 1, delayed: 1, running: 1, retrying: 1, dead: 1, isComplete: true }
        t.strictSame(await mq.counts(topic, group), one)
        for (const [state, id] of ids) t.match(await mq.state(topic, id), { state, group }, state)
        t.equal(await mq.state(topic, 'F'.repeat(32)), null)
        const [retry] = await mq.retrying(topic, group)
        t.match(retry, { value: 'retrying', failures: 1, reason: 'busy' })
        t.match(await mq.delayed(topic), { length: 1, 0: { value: 'delayed', failures: 0 } })
        t.strictSame(await mq.delayed(topic, { dueFromMs: cluster.nowMs + 2 * HOUR_MS }), [])

        finish()
        for (const state of ['delayed', 'retrying']) {
          const selector = { messageId: ids.get(state)! }
          t.equal(await mq.deliverNow(topic, selector), true, state)
          t.equal(await mq.deliverNow(topic, selector), false, 'only once')
        }
        await calls.reach(7)
        await eventually(async () => {
          const { waiting, running, retrying, delayed } = await mq.counts(topic, group)
          return waiting + running + retrying + delayed === 0
        })
      }
    )

  t.test('a retry in a lite topic is counted, listed and delivered now', thorough(), async t => {
    const [topic, group] = ['Lite', 'Lite']
    await admin.createTopic('TestCluster', topic, { attributes: { 'message.type': 'LITE' } })
    const [leader] = await admin.leaders('TestCluster')
    const attributes = new Map([['+lite.bind.topic', topic]])
    await admin.topics.putGroup(leader!, { groupName: group, attributes })
    const ids: string[] = []
    for (const value of [1, 2])
      ids.push((await mq.send(topic, value, { liteTopic: 'a' })).messageId)
    const calls = new Collector<unknown>()
    await mq.consume(
      topic,
      { group, liteTopics: ['a'], backoff: HOUR_MS },
      (value, { attempt }) => {
        calls.add(value)
        if (value === 1 && attempt === 1) throw new Error('busy')
      }
    )
    const retry = await eventually(async () => (await mq.retrying(topic, group))[0])
    t.match(retry, { value: 1, failures: 1, reason: 'busy' })
    t.match(await mq.counts(topic, group), { waiting: 1, running: 0, retrying: 1 })
    t.match(await mq.state(topic, ids[0]!), { state: 'retrying', failures: 1, reason: 'busy' })
    t.match(await mq.state(topic, ids[1]!), { state: 'waiting' })
    const { messages } = await mq.cancel(topic, { messageId: ids[1]! })
    t.match(messages, [{ outcome: 'tooLate', reason: /lite topic/ }])
    for (const expected of [true, false])
      t.equal(await mq.deliverNow(topic, { messageId: ids[0]! }), expected)
    t.strictSame(await calls.reach(3), [1, 1, 2])
  })

  t.test('a retry that blocks its queue is listed and delivered now', thorough(), async t => {
    const [topic, group] = ['Queued', 'Queued']
    await admin.createTopic('TestCluster', topic, { queues: 1 })
    const { messageId } = await mq.send(topic, 1)
    await mq.send(topic, 2)
    const calls = new Collector<unknown>()
    await mq.consume(topic, { group, orderly: true, backoff: 30_000 }, (value, { attempt }) => {
      calls.add(value)
      if (value === 1 && attempt === 1) throw new Error('busy')
    })
    const retry = await eventually(async () => (await mq.retrying(topic, group))[0])
    t.match(retry, { value: 1, failures: 1, reason: 'busy' })
    t.match(await mq.counts(topic, group), { waiting: 1, running: 0, retrying: 1 })
    t.match(await mq.state(topic, messageId), { state: 'retrying', failures: 1, reason: 'busy' })
    t.equal(await admin.jobs.retryNow(topic, group, messageId), true)
    t.equal(await mq.deliverNow(topic, { messageId }), false, 'only once')
    t.strictSame(await calls.reach(3), [1, 1, 2])
  })
})
