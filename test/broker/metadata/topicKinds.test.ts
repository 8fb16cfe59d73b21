// tier: fast
import t, { type Test } from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import { connect } from '../../../src/client/index.ts'
import { kindConflict, RequestCode } from '../../../src/protocol/index.ts'
import { type Cluster, Collector, startCluster, until } from '../../client/cluster.ts'
import { platform, TestClient } from '../helpers.ts'

/** Starts the broker groups `a` and `b` with one name server. */
async function twoGroups(t: Test): Promise<{ a: Cluster; b: Cluster }> {
  const a = await startCluster(t, 1, { brokerName: 'a' })
  const b = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: a.nameServer })
  await Promise.all([a.settled(), b.settled()])
  return { a, b }
}

async function mqadmin(t: Test, { nameServer }: Cluster, line: string): Promise<void> {
  let text = ''
  const print = (more: string): void => {
    text += more
  }
  const env = { NAMESRV_ADDR: nameServer, TMPDIR: t.testdirName }
  const status = await runMqadmin(line.split(' '), { stdout: print, stderr: print, env, platform })
  if (status !== 0) throw new Error(text)
}

async function clientOf(t: Test, { nameServer }: Cluster) {
  const mq = await connect(nameServer, { onError() {} })
  t.teardown(() => mq.close())
  return mq
}

function put(cluster: Cluster, topicName: string, queues: number, attributes = {}) {
  return cluster.admin.topics.put(cluster.leader().address, {
    topicName,
    readQueueNums: queues,
    writeQueueNums: queues,
    attributes: new Map(Object.entries<string>(attributes))
  })
}

const LITE = { 'message.type': 'LITE' }
const PRIORITY = { 'message.type': 'PRIORITY' }
const BY_KEY = { 'order.by': 'KEY' }
const COMPACTED = { 'cleanup.policy': 'COMPACTION' }

t.test('a topic cannot be of two kinds', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  for (const [first, second] of [
    [LITE, BY_KEY],
    [LITE, COMPACTED],
    [PRIORITY, BY_KEY],
    [PRIORITY, COMPACTED],
    [BY_KEY, COMPACTED]
  ])
    await t.rejects(put(cluster, 'Both', 1, { ...first, ...second }), /is not supported for .*: \w/)
  t.equal(cluster.leader().topics.find('Both'), undefined)
  await put(cluster, 'Later', 1, COMPACTED)
  await t.rejects(put(cluster, 'Later', 1, PRIORITY), /COMPACTION is not supported for a priority/)
  await t.rejects(put(cluster, '%DLQ%G', 1, LITE), /not supported for a retry, dead-letter/)
  await t.resolves(put(cluster, 'Batches', 1, { 'queue.type': 'BatchCQ' }))

  const stored = { topicName: 'Old', attributes: { ...PRIORITY, ...COMPACTED } }
  t.equal(kindConflict(stored, stored), null, 'a topic from an older store can still be changed')
  t.match(kindConflict({ ...stored, mapping: {} }, stored), /static topic/)
})

t.test('a kind rejects the features that would have no effect or do harm', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const mq = await clientOf(t, cluster)

  await put(cluster, 'Prices', 4, COMPACTED)
  await t.resolves(put(cluster, 'Prices', 2), 'while it is empty')
  await mq.send('Prices', 1, { keys: 'apple' })
  await t.rejects(put(cluster, 'Prices', 1), /does not support fewer queues/)
  await t.rejects(put(cluster, 'Prices', 3), /does not support more queues/)
  await t.resolves(put(cluster, 'Prices', 2, { 'reserve.time': '-1' }))

  await put(cluster, 'Chats', 1, LITE)
  await t.rejects(mq.every('@yearly', 'Chats', 1), /lite parent, which does not support recurring/)
  await put(cluster, 'Plain', 1)
  await t.rejects(mq.send('Plain', 1, { liteTopic: 'a' }), /does not support lite topics/)
  await mq.every('@yearly', 'Plain', 1, { name: 'k' })
  await t.rejects(put(cluster, 'Plain', 1, LITE), /remove the topic's recurring jobs first/)
})

t.test('an empty compacted topic keeps its queues once it has a recurring job', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const mq = await clientOf(t, cluster)
  await put(cluster, 'Prices', 2, COMPACTED)
  await mq.every('@yearly', 'Prices', 1, { keys: 'apple', shardingKey: 'apple' })
  await t.rejects(put(cluster, 'Prices', 3), /does not support more queues/)
})

t.test('a lite parent keeps its kind until its lite topics are deleted with it', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const mq = await clientOf(t, cluster)
  const NORMAL = { 'message.type': 'NORMAL' }
  for (const topic of ['Chat', 'Chats']) await put(cluster, topic, 1, LITE)
  await mq.send('Chats', 1, { liteTopic: 'a' })
  await t.resolves(put(cluster, 'Chat', 1, NORMAL), 'another parent has no lite topic')
  await t.rejects(put(cluster, 'Chats', 1, NORMAL), /the topic has lite topics/)
  await t.resolves(put(cluster, 'Chats', 2))
  await mqadmin(t, cluster, 'deleteTopic -c C -t Chats')
  await put(cluster, 'Chats', 1, NORMAL)
  t.strictSame([...cluster.leader().store.tables.light.all()], [])
})

t.test('a sharding key does not select a priority', async t => {
  const cluster = await startCluster(t, 1)
  const { store } = await cluster.settled()
  await put(cluster, 'Exports', 10, PRIORITY)
  const mq = await clientOf(t, cluster)
  for (const shardingKey of 'abc')
    t.equal((await mq.send('Exports', 1, { shardingKey })).queue.queueId, 0)
  await mq.every('* * * * * *', 'Exports', 1, { shardingKey: 'a' })
  const counts = () =>
    store.queues.queueIds('Exports').map(id => store.queues.maxOffset('Exports', id))
  await until(() => counts().reduce((sum, count) => sum + count) > 3)
  t.ok(store.queues.maxOffset('Exports', 0) > 3, 'nor does that of a recurring job')
})

t.test('a static topic is of no other kind, and its attributes move with its queues', async t => {
  const { a, b } = await twoGroups(t)
  t.testdir()
  await mqadmin(t, a, 'updateStaticTopic -b a -t Orders -qn 2')
  for (const attributes of [LITE, PRIORITY, BY_KEY])
    await t.rejects(put(a, 'Orders', 2, attributes), /not supported for a static topic/)
  await put(a, 'Orders', 2, { 'message.type': 'FIFO' })
  await mqadmin(t, a, 'remappingStaticTopic -b b -t Orders')
  t.strictSame(b.leader().topics.find('Orders')?.attributes, { 'message.type': 'FIFO' })
})

t.test('duplicates are found after their sharding key has moved to another group', async t => {
  const { a, b } = await twoGroups(t)
  const sendAll = async (queues: number) => {
    for (const cluster of [a, b]) await put(cluster, 'Mails', queues)
    const mq = await clientOf(t, a)
    const sends = [...'abcdefgh'].map(key =>
      mq.send('Mails', key, { deduplicationKey: key, shardingKey: key })
    )
    return await Promise.all(sends)
  }
  const first = await sendAll(2)
  t.notOk(first.some(({ isDuplicate }) => isDuplicate))
  t.strictSame(
    await sendAll(3),
    first.map(result => ({ ...result, isDuplicate: true }))
  )
})

t.test('a broker group with recurring jobs is not drained by accident', async t => {
  const { a, b } = await twoGroups(t)
  await put(a, 'Reports', 1)
  await (await clientOf(t, a)).every('@yearly', 'Reports', 1, { name: 'yearly' })
  await put(b, 'Reports', 1)
  await t.rejects(mqadmin(t, a, 'wipeWritePerm -b a'), /recurring jobs, such as yearly of Reports/)
  await mqadmin(t, a, 'wipeWritePerm -b a --force')
  await (await clientOf(t, a)).every('@yearly', 'Reports', 1, { name: 'yearly' })
  await t.resolves(mqadmin(t, a, 'wipeWritePerm -b a'), 'defining the job again has moved it')
})

t.test('a new group starts at the first message although it has left the memory', async t => {
  const cluster = await startCluster(t, 1)
  const broker = await cluster.settled()
  broker.store.configure({ pullLimits: { hotDataBytes: 0 } })
  const mq = await clientOf(t, cluster)
  const topics = { Plain: {}, Ranked: PRIORITY, Keyed: BY_KEY, Prices: COMPACTED }
  for (const [topic, attributes] of Object.entries(topics)) {
    await put(cluster, topic, 1, attributes)
    for (const value of [1, 2]) await mq.send(topic, value, { keys: `k${value}` })
  }
  const client = new TestClient(t, broker.address)
  const query = (topic: string) =>
    client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, { consumerGroup: 'java', topic, queueId: 0 })
  t.equal((await query('Prices')).extFields?.['offset'], '0', 'any client on a compacted topic')
  t.equal((await query('Plain')).code, 22, "RocketMQ's clients start at the end of the others")
  const reads = Object.keys(topics).map(async topic => {
    const got = new Collector<unknown>()
    const options = { group: topic, orderly: topic === 'Keyed', concurrency: 1 }
    await mq.consume(topic, options, value => got.add(value))
    t.strictSame(await got.reach(2), [1, 2], topic)
  })
  await Promise.all(reads)
})
