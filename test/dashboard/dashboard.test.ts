// tier: default
import t, { type Test } from 'tap'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { Producer, PushConsumer } from '../../src/client/index.ts'
import type { loadCluster } from '../../src/dashboard/cluster/cluster.ts'
import type { Group, GroupRow } from '../../src/dashboard/groups/groups.ts'
import type { Message } from '../../src/dashboard/messages/message.ts'
import type { Messages } from '../../src/dashboard/messages/messages.ts'
import type { TablePage } from '../../src/dashboard/page.ts'
import type { TopicRow } from '../../src/dashboard/topics/topicList.ts'
import type { Topic } from '../../src/dashboard/topics/topics.ts'
import { TestClient } from '../broker/helpers.ts'
import { Collector, startCluster, until } from '../client/cluster.ts'
import { openConsole as open } from './console.ts'

async function startProducer(t: Test, nameServers: string): Promise<Producer> {
  const producer = new Producer({ nameServers, producerGroup: 'senders' })
  t.teardown(() => producer.close())
  await producer.start()
  return producer
}

t.test('the first page shows who leads, and what is wrong with the others', async t => {
  const cluster = await startCluster(t, 3)
  const leader = await cluster.settled()
  const browser = await open(t, cluster.nameServer)
  type Shown = Awaited<ReturnType<typeof loadCluster>>
  const shown = async () => (await browser.json<Shown>('/cluster')).groups[0]!
  await until(() => cluster.brokers.every(broker => broker.store.raft.status().leaderId !== null))
  const group = await shown()
  t.equal(group.leader, leader.address)
  t.strictSame(new Set(group.members.map(({ role }) => role)), new Set(['leader', 'follower']))
  t.match(await browser.text('/'), `Led by ${leader.address}, term ${group.term}`)

  const follower = cluster.brokers.find(broker => broker !== leader)!
  const { raft } = leader.store
  const status = raft.status.bind(raft)
  const catchUp = { percent: 42, remainingBytes: 3 * 2 ** 20, remainingMs: 9_000, problem: null }
  raft.status = () => ({
    ...status(),
    members: status().members.map(each =>
      each.brokerAddress === follower.address ? { ...each, catchUp } : each
    )
  })
  const problem = '42 %, 3 MiB left, about 9 s'
  const behind = (await shown()).members.find(({ address }) => address === follower.address)
  t.match(behind, { state: 'catching up', problem })
  const page = await browser.text('/')
  t.match(page, 'is catching up.')
  t.match(page, problem)
  raft.status = status

  await cluster.kill(follower)
  const after = (await shown()).members
  t.equal(after.length, 3, 'who is gone is not forgotten')
  const gone = after.find(({ state }) => state !== 'up')
  t.match(gone, { address: follower.address, state: 'unreachable' })
})

t.test('topics, groups and messages are found', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Orders', 3)
  const browser = await open(t, cluster.nameServer)
  const producer = await startProducer(t, cluster.nameServer)
  for (let i = 0; i < 10; i++)
    await producer.send({ topic: 'Orders', tag: 'new', keys: [`order-${i}`], body: `<b>${i}</b>` })
  await producer.send({ topic: 'Orders', keys: ['bytes'], body: Buffer.from([0, 255, 16]) })
  const received = new Collector<string>()
  const consumer = new PushConsumer({
    nameServers: cluster.nameServer,
    group: 'billing',
    consumeFrom: 'first',
    listener: messages => {
      for (const message of messages) received.add(message.offsetMessageId)
    }
  })
  consumer.subscribe('Orders')
  t.teardown(() => consumer.close())
  await consumer.start()
  await received.reach(11)
  // The last message is consumed when its listener has returned.
  await new Promise(resolve => setImmediate(resolve))
  await consumer.commit()

  const topics = await browser.json<TablePage<TopicRow>>('/topics')
  t.strictSame(
    topics.rows.map(({ name, queues }) => [name, queues]),
    [['Orders', 3]],
    'those of the system are left out'
  )
  t.ok((await browser.json<TablePage<TopicRow>>('/topics?kind=all&q=tbw')).total === 1)
  const topic = await browser.json<Topic>('/topics/Orders')
  t.equal(
    topic.queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0),
    11
  )

  // The broker gathers commits for a moment.
  let groups = await browser.json<TablePage<GroupRow>>('/groups')
  while (groups.rows[0]?.topics.length === 0)
    groups = await browser.json<TablePage<GroupRow>>('/groups')
  t.match(groups.rows, [{ name: 'billing', topics: ['Orders'], members: 1 }])
  const group = await browser.json<Group>('/groups/billing')
  t.match(group, { type: 'CONSUME_PASSIVELY', model: 'CLUSTERING' })
  t.equal(group.members.length, 1)
  t.match(await browser.text('/producers'), />senders</)

  const found = await browser.json<Messages>('/messages?topic=Orders&key=order-7')
  t.strictSame(
    found.rows.map(({ text }) => text),
    ['<b>7</b>']
  )
  const message = await browser.json<Message>(`/messages/${found.rows[0]!.id}`)
  t.match(message, { topic: 'Orders', text: '<b>7</b>', retries: 0 })
  t.match(new Map(message.properties).get('KEYS'), 'order-7')
  const page = await browser.text(`/messages/${found.rows[0]!.id}`)
  t.match(page, '<pre>&lt;b&gt;7&lt;/b&gt;</pre>', 'a body is text, not a part of the page')
  const bytes = await browser.json<Messages>('/messages?topic=Orders&key=bytes')
  t.equal(bytes.rows[0]?.text, '00 ff 10')
})

t.test('a group with many topics fits its pages, and its lag is shown as it is now', async t => {
  const cluster = await startCluster(t, 1)
  const { topics, groups, store } = await cluster.settled()
  const names = Array.from({ length: 60 }, (_, i) => `Many${i}`)
  await Promise.all([groups.ensure('wide'), ...names.map(name => topics.ensure(newTopic(name, 1)))])
  const offsets = names.map(topic => ({ group: 'wide', topic, queueId: 0, offset: 0 }))
  await store.execute({ type: 'commitOffsets', offsets })
  await new TestClient(t, cluster.leader().address).send('Many59', 'late')
  const browser = await open(t, cluster.nameServer)
  const linked = async (path: string): Promise<Set<string>> =>
    new Set((await browser.text(path)).match(/(?<=\/topics\/)Many\d+/g))
  t.equal((await linked('/groups')).size, 3)
  t.match(await browser.text('/groups'), 'and 57 more')
  t.match([...(await linked('/groups/wide'))], { length: 50, 0: 'Many59' })
  t.equal((await linked('/groups/wide?page=2')).size, 10)
  t.match(await browser.json('/charts'), { lags: [{ name: 'wide', lag: 1 }] })
})

t.test('all messages of a topic are found by going back in time, each once', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Many', 4)
  const browser = await open(t, cluster.nameServer)
  const producer = await startProducer(t, cluster.nameServer)
  const expected: string[] = []
  for (let round = 0; round < 60; round++) {
    // Queue 0 gets more than the others, and many arrive within the same millisecond.
    const sends = [0, 0, 0, 0, 1, 2, 3].map((queueId, i) => {
      expected.push(`${round}-${i}`)
      const queue = { topic: 'Many', brokerName: 'b', queueId }
      return producer.send({ topic: 'Many', body: `${round}-${i}` }, { queue })
    })
    await Promise.all(sends)
  }
  // One entry of the log: all of one moment, and more than are read at once.
  const batch = Array.from({ length: 200 }, (_, i) => ({ topic: 'Many', body: `batch ${i}` }))
  expected.push(...batch.map(({ body }) => body))
  await producer.sendBatch(batch)
  const seen: string[] = []
  let path: string | null = '/messages?topic=Many'
  for (let pages = 0; path !== null && pages < 100; pages++) {
    const { rows, olderMs }: Messages = await browser.json<Messages>(path)
    seen.push(...rows.map(({ text }) => text))
    path = olderMs === null ? null : `/messages?topic=Many&before=${olderMs}`
  }
  t.strictSame(new Set(seen), new Set(expected))
  t.equal(seen.length, expected.length)
})

t.test(
  'content that cannot be shown is reported with the reason, and no script runs in a page',
  async t => {
    const cluster = await startCluster(t, 1)
    await cluster.settled()
    const browser = await open(t, cluster.nameServer)
    t.match(await browser.text('/topics'), 'No topics yet.')
    t.match(await browser.text('/topics?q=x'), 'No topic matches.')
    t.match(await browser.text('/groups'), 'No consumer groups yet.')
    t.match(await browser.text('/producers'), 'No producer is connected.')
    t.match(await browser.text('/messages?topic=Nowhere'), 'No topic Nowhere')
    t.match(await browser.text('/messages?topic=Nowhere&key=k'), 'No topic Nowhere')
    const missing = await browser.fetch('/topics/Nowhere')
    t.equal(missing.status, 404)
    t.match(await missing.text(), '<h1>No topic Nowhere</h1>')
    const id = '7F0000010000A9670000018B0D4D6B0A'
    for (const path of ['/topics/Nowhere', '/groups/typo', '/messages/typo', `/messages/${id}`]) {
      const response = await browser.fetch(`/api${path}`)
      t.equal(response.status, 404, path)
      t.match(await response.json(), { error: /^No / })
    }
    t.equal((await browser.fetch('/nothing')).status, 404)
    const policy = missing.headers.get('content-security-policy')
    t.match(policy, "default-src 'none'")
    t.match(policy, "script-src 'self';")
    t.match(await browser.text('/topics?live=1&q=x'), /http-equiv="refresh".*href="\?q=x">Stop/s)

    t.equal(await browser.statusAs('elsewhere.example'), 421, 'whoever gives his name this address')
    t.equal(await browser.statusAs('localhost:8082'), 200)

    const nobody = await open(t, '127.0.0.1:1')
    const page = await nobody.fetch('/')
    t.equal(page.status, 502)
    t.match(await page.text(), '127.0.0.1:1')
  }
)
