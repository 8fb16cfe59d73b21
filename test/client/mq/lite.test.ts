// tier: thorough (a long series of cases)
import t from 'tap'
import { type Client, type ClientEvents, connect, RetryLater } from '../../../src/client/index.ts'
import { lightQueueOf } from '../../../src/protocol/index.ts'
import { type Cluster, Collector, startCluster, TIMEOUT_MS, until } from '../cluster.ts'

const LITE = { attributes: { 'message.type': 'LITE' }, queues: 1 }

async function bind(cluster: Cluster, groupName: string, more: [string, string][] = []) {
  const attributes = new Map([['+lite.bind.topic', 'Chats'], ...more])
  await cluster.admin.topics.putGroup(cluster.leader().address, { groupName, attributes })
}

async function print(mq: Client, liteTopic: string, ...lines: string[]): Promise<void> {
  for (const line of lines) await mq.send('Chats', line, { liteTopic })
}

t.test('lite topics', async t => {
  const cluster = await startCluster(t, 3)
  const { clusterName } = (await cluster.settled()).config.settings
  await cluster.admin.createTopic(clusterName, 'Chats', LITE)
  const mq = await connect(cluster.nameServer, { onError() {}, retryWithinMs: TIMEOUT_MS })
  t.teardown(() => mq.close())
  const listen = async (group: string, liteTopics: string[]) => {
    const got = new Collector<string>()
    const options = { group, liteTopics }
    const consumer = await mq.consume('Chats', options, (line, { liteTopic }) =>
      got.add(`${liteTopic}:${line}`)
    )
    return { got, consumer }
  }

  t.test('are delivered in order to subscribers, from the requested position', async t => {
    await bind(cluster, 'readers')
    await print(mq, 'a', '1', '2')
    await print(mq, 'b', '1', '2', '3')
    const { got, consumer } = await listen('readers', ['a'])
    await got.reach(2)
    await consumer.unsubscribeLite('a')
    await print(mq, 'a', '3')
    await consumer.subscribeLite('b', { from: { lastMessages: 1 } })
    await got.reach(3)
    t.strictSame(consumer.liteTopics, ['b'])
    await consumer.subscribeLite('a')
    t.strictSame(await got.reach(4), ['a:1', 'a:2', 'b:3', 'a:3'])
  })

  t.test('share their pops and acknowledgements, and each keeps its own offset', async t => {
    await bind(cluster, 'many', [['+lite.sub.wildcard', 'true']])
    const got = new Collector<string>()
    const names = Array.from({ length: 80 }, (_, i) => `many${i}`)
    const options = { group: 'many', liteTopics: [], concurrency: 100 }
    const consumer = await mq.consume('Chats', options, (line, { liteTopic }) => {
      if (names.includes(liteTopic!)) got.add(`${liteTopic}:${line}`)
    })
    await Promise.all(names.map(name => print(mq, name, '1', '2')))
    await got.reach(160)
    await consumer.close()
    for (const line of '12') t.ok(names.every(name => got.items.includes(`${name}:${line}`)))
    const { tables } = cluster.leader().store
    const offsetOf = (name: string) => tables.consumerOffset('many', lightQueueOf('Chats', name), 0)
    t.strictSame([...new Set(names.map(offsetOf))], [2])
  })

  t.test('wait alone for a failing message, whose count is its own', async t => {
    await bind(cluster, 'failing')
    await print(mq, 'bad', 'poison', 'flaky', 'last')
    const got = new Collector<string>()
    const options = { group: 'failing', liteTopics: ['bad'], retries: 2, concurrency: 1 }
    await mq.consume('Chats', options, (line, { attempt }) => {
      got.add(`${line} ${attempt}`)
      if (line === 'poison' || (line === 'flaky' && attempt === 1))
        throw new RetryLater({ afterMs: 1, cause: 'no good' })
    })
    const tries = ['poison 1', 'poison 2', 'poison 3', 'flaky 1', 'flaky 2', 'last 1']
    t.strictSame(await got.reach(6), tries)
    let letter: { value: unknown; reason: string | null } | undefined
    while (letter === undefined) letter = (await mq.deadLetters('Chats', 'failing').next()).value!
    t.match(letter, { value: 'poison', reason: 'no good' })
  })

  t.test('of an exclusive group go to the last subscriber, and the first is notified', async t => {
    await bind(cluster, 'screens', [['+lite.sub.model', 'Exclusive']])
    const lost = new Collector<ClientEvents['liteTopicLost']>()
    mq.on('liteTopicLost', event => lost.add(event))
    const first = await listen('screens', ['moving'])
    const second = await listen('screens', ['moving'])
    t.strictSame(await lost.reach(1), [{ group: 'screens', liteTopic: 'moving' }])
    await print(mq, 'moving', '1')
    t.strictSame(await second.got.reach(1), ['moving:1'])
    t.strictSame([first.got.items, first.consumer.liteTopics], [[], []])
  })

  t.test('are rejected with the remedy', async t => {
    await t.rejects(listen('unbound', []), { code: 'REFUSED', message: /\+lite.bind.topic=Chats/ })
    const nowhere = mq.consume('Nowhere', { group: 'lost', liteTopics: [] }, () => {})
    await t.rejects(nowhere, { code: 'NO_ROUTE', message: /message.type=LITE/ })
    await t.rejects(print(mq, 'a.b', '1'), { code: 'BAD_ARGUMENT' })
  })

  t.test('continue on the next leader, and are unsubscribed by close', async t => {
    await bind(cluster, 'steady')
    const { got, consumer } = await listen('steady', ['long'])
    await print(mq, 'long', '1')
    await got.reach(1)
    await cluster.kill(cluster.leader())
    const { light } = (await cluster.settled()).store.tables
    await print(mq, 'long', '2')
    await until(() => got.items.includes('long:2'))
    t.strictSame(got.items, ['long:1', 'long:2'])
    await consumer.close()
    await until(() => light.client('steady', consumer.clientId) === undefined)
  })

  const recreations: Record<string, (group: string) => Promise<void>> = {
    async group(group) {
      await cluster.admin.topics.deleteGroup(cluster.leader().address, group, true)
      await bind(cluster, group)
    },
    async parent() {
      await cluster.admin.deleteTopic(clusterName, 'Chats')
      await cluster.admin.createTopic(clusterName, 'Chats', LITE)
    }
  }
  for (const [what, recreate] of Object.entries(recreations))
    t.test(`are subscribed again at once after their ${what} was recreated`, async t => {
      await bind(cluster, what)
      const periodicResendMs = performance.now() + 30_000
      const { got } = await listen(what, [what])
      await recreate(what)
      await print(mq, what, '1')
      t.strictSame(await got.reach(1), [`${what}:1`])
      t.ok(performance.now() < periodicResendMs)
    })
})
