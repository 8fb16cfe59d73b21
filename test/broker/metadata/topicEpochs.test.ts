// tier: thorough (starts many brokers)
import t, { type Test } from 'tap'
import {
  DEFINITIONS,
  definitionOf,
  jobNames,
  TIMES,
  tickMsOf
} from '../../../src/broker/features/sending/cron/jobTable.ts'
import type { Broker } from '../../../src/broker/index.ts'
import {
  ConsumeStats,
  MessageSysFlag,
  parseOffsetMessageId,
  type RemotingCommand,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import { CLUSTER } from '../../../src/store/index.ts'
import {
  eventually,
  halt,
  movedPlatform,
  type Settings,
  serving,
  startBroker,
  until
} from '../helpers.ts'
import { PopClient } from '../popClient.ts'
import { Group } from '../threeMembers.ts'

const FROM_MAX = { initMode: 1 }

/** Hides all queues but the first. A request no longer can, but 0.6.0 has stored such topics. */
function cut({ term, topics }: Broker, topicName: string, writeQueueNums = 1): Promise<unknown> {
  const topic = { ...topics.find(topicName)!, readQueueNums: 1, writeQueueNums }
  return term.execute({ type: 'putTopic', topic, ifAbsent: false }, CLUSTER)
}

class Client extends PopClient {
  async must(code: number, fields: Record<string, string | number | boolean>) {
    const response = await this.invoke(code, fields)
    if (response.code !== 0) throw new Error(`${response.code} ${response.remark}`)
    return response
  }

  put(topic: string, readQueueNums = 1, writeQueueNums = readQueueNums) {
    const fields = { topic, readQueueNums, writeQueueNums, perm: 6 }
    return this.must(RequestCode.UPDATE_AND_CREATE_TOPIC, fields)
  }

  async recreate(topic: string, queues = 1): Promise<void> {
    await this.must(RequestCode.DELETE_TOPIC_IN_BROKER, { topic })
    await this.put(topic, queues)
  }

  async sendAll(topic: string, bodies: string, queueId = 0): Promise<void> {
    for (const body of bodies) await this.send(topic, body, { queueId })
  }

  async bodies(topic: string, offset = 0, queueId = 0): Promise<string> {
    return (await this.read(topic, queueId, offset)).map(({ body }) => body).join('')
  }

  commit(consumerGroup: string, topic: string, commitOffset: number, queueId = 0) {
    const fields = { consumerGroup, topic, queueId, commitOffset }
    return this.must(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  }

  async offset(consumerGroup: string, topic: string, queueId = 0): Promise<string | undefined> {
    const fields = { consumerGroup, topic, queueId }
    return (await this.invoke(RequestCode.QUERY_CONSUMER_OFFSET, fields)).extFields?.['offset']
  }

  async lag(consumerGroup: string, topic: string): Promise<number> {
    const { body } = await this.must(RequestCode.GET_CONSUME_STATS, { consumerGroup, topic })
    return ConsumeStats.decode(body).offsetTable.reduce(
      (sum, [, queue]) => sum + queue.brokerOffset - queue.consumerOffset,
      0
    )
  }

  sendBack(sent: RemotingCommand, delayLevel: number) {
    const fields = { offset: positionOf(sent), group: 'G', delayLevel, maxReconsumeTimes: 16 }
    return this.must(RequestCode.CONSUMER_SEND_MSG_BACK, fields)
  }
}

function positionOf(sent: RemotingCommand): number {
  return parseOffsetMessageId(sent.extFields!['msgId']!)!.physicalOffset
}

async function start(t: Test, settings: Settings = {}) {
  const platform = movedPlatform()
  const broker = await startBroker(t, settings, { platform })
  await serving(broker)
  return { broker, platform, client: new Client(t, broker.address) }
}

/** Every queue counts as old, so that new groups start at its end. */
async function startWithoutYoungQueues(t: Test): Promise<Client> {
  const { broker, client } = await start(t)
  broker.store.configure({ pullLimits: { hotDataBytes: 0 } })
  return client
}

function lost({ store }: Broker): number {
  return store.losses.of('command')?.total ?? 0
}

t.test('every offset of a deleted topic leads to the first message of the new one', async t => {
  const { broker, client } = await start(t)
  await client.sendAll('T', 'abc')
  await client.must(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' })
  await client.sendAll('T', 'vwxyz')
  for (const offset of [0, 1, 2, 3]) t.equal(await client.bodies('T', offset), 'vwxyz')
  t.equal(broker.offsets.moved.summary(3_600_000), 'G in T', 'the operator is told')

  const waiting = client.pull('T', 1, 0, { sysFlag: 2, suspendMs: 20_000 })
  await client.sendAll('T', '1', 1)
  t.equal((await waiting).code, ResponseCode.SUCCESS, 'also in a queue that was still empty')
  await client.put('T', 8)
  await client.sendAll('T', '7', 7)
  t.equal(await client.bodies('T', 0, 7), '7', 'and in one that was added later')

  t.equal(broker.store.queues.minOffset('T', 7), 0, 'only queues that had messages begin later')

  t.equal(await client.offset('New', 'T'), '3', 'a new group starts at the beginning')
  t.equal(await client.lag('New', 'T'), 7)
  await client.commit('G', 'T', 2)
  t.equal(await client.lag('G', 'T'), 7, 'a stale commit consumes nothing')
  t.strictSame(new Set(await client.drain('T', { group: 'P', ...FROM_MAX })), new Set('17vwxyz'))
})

t.test('groups of a deleted topic read the new one from its start, however late', async t => {
  const client = await startWithoutYoungQueues(t)
  await client.put('T')
  await client.sendAll('T', 'ab')
  await client.commit('Pull', 'T', 1)
  const [old] = await client.popped('T')
  await client.recreate('T')
  await client.recreate('T')
  await client.sendAll('T', 'xyz')
  t.equal(await client.offset('New', 'T'), undefined)
  t.equal(await client.offset('Pull', 'T'), '2')
  const popped = await client.popped('T', FROM_MAX)
  t.equal(popped.map(({ body }) => body).join(''), 'xyz')
  t.equal((await client.ack(old!)).code, ResponseCode.NO_MESSAGE, 'an old handle ends nothing')
})

t.test('waiting messages, retries and keys of a deleted topic stay out of the new one', async t => {
  const { broker, client, platform } = await start(t, { messageDelayLevel: '1m 1h' })
  const { store } = broker
  const sendWaiting = async (body: string): Promise<void> => {
    await client.send('T', body, { props: { DELAY: '2' } })
    await client.send('T', body, { props: { TIMER_DELAY_SEC: '3600' } })
  }
  await client.put('T')
  const plain = await client.send('T', 'o', { props: { KEYS: 'k' } })
  const other = await client.send('Other', 'k')
  await client.sendBack(plain, 1)
  platform.advance(61_000)
  await until(() => store.queues.maxOffset('%RETRY%G', 0) === 1)
  await client.sendBack(plain, 2)
  await client.sendBack(other, 2)
  await sendWaiting('o')
  const half = await client.send('T', 'o', { props: { TRAN_MSG: 'true', PGROUP: 'PG' } })

  await client.recreate('T')
  const before = lost(broker)
  await client.sendBack(plain, 2)
  const ended = await client.invoke(RequestCode.END_TRANSACTION, {
    producerGroup: 'PG',
    tranStateTableOffset: half.extFields!['queueOffset']!,
    commitLogOffset: positionOf(half),
    commitOrRollback: MessageSysFlag.transactionCommit
  })
  t.equal(ended.code, ResponseCode.TOPIC_NOT_EXIST)
  t.equal(store.tables.transactions.size, 0)
  await client.sendBack(await client.send('T', 'n', { props: { KEYS: 'k' } }), 2)
  await sendWaiting('n')
  platform.advance(3_601_000)
  await until(() => store.tables.timers.count === 0 && store.tables.delayProgress(2) === 5)
  t.equal(await client.bodies('T'), 'nnn')
  t.equal(await client.bodies('%RETRY%G'), 'kn')
  await until(() => lost(broker) === before + 4)
  const query = { maxMessages: 9, beginTimestamp: 0, endTimestamp: Number.MAX_SAFE_INTEGER }
  t.equal((await store.lookups.query({ topic: 'T', key: 'k', ...query })).messages.length, 1)
})

t.test('a delayed message does not recreate a deleted topic', async t => {
  const { broker, client, platform } = await start(t, { messageDelayLevel: '1h' })
  await client.send('T', 'o', { props: { DELAY: '1' } })
  await client.must(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' })
  platform.advance(3_601_000)
  await until(() => lost(broker) === 1)
  t.strictSame(broker.store.queues.queueIds('T'), [])
})

t.test("a job from another group gets its topic's epoch here, unless it is invalid", async t => {
  const { broker, client } = await start(t)
  const { tables } = broker.store
  await client.send('T', 'o')
  const timing = { cron: '@yearly', timeZone: 'UTC' }
  const message = { topic: 'T', queueId: -1, properties: '', body: 'MQ==' }
  const job = { ...timing, ...message, key: 'k', owner: 'T', weight: 1, epoch: 2 ** 40 }
  const move = (body: unknown) =>
    client.invoke(
      RequestCode.STORE_MOVED_JOB,
      { nextAtMs: 2 ** 42 },
      Buffer.from(JSON.stringify(body))
    )
  for (const invalid of [null, { ...job, body: 1 }, { ...job, timeZone: 'Nowhere' }])
    t.match(await move(invalid), { remark: /invalid recurring job/ })
  t.equal(definitionOf(tables, 'T k'), null)
  await move(job)
  t.strictSame(definitionOf(tables, 'T k'), { ...job, epoch: tables.topicEpochs.startOf('T') })
})

t.test('a new leader removes the jobs of a deleted topic that is back already', async t => {
  const { broker, client } = await start(t)
  const put = (key: string) =>
    client.invoke(
      RequestCode.PUT_REPEATING_JOB,
      {
        topic: 'T',
        key,
        cron: '@yearly',
        timeZone: 'UTC'
      },
      Buffer.from('tick')
    )
  const { store } = broker
  await put('old')
  const commands = [
    DEFINITIONS.put('T old', definitionOf(store.tables, 'T old')),
    TIMES.put('T old', tickMsOf(store.tables, 'T old'))
  ]
  await client.recreate('T')
  await put('new')
  // As if the leader had died between the deletion and the removal of its jobs.
  for (const command of commands) await store.execute(command)
  await halt(broker)
  const { storePathRootDir } = broker.config.values
  const { tables } = (await start(t, { storePathRootDir })).broker.store
  await until(() => jobNames(tables).length === 1)
  t.strictSame(jobNames(tables), ['T new'])
})

t.test('the next leader continues the offsets of a deleted topic', async t => {
  const group = await Group.start(t)
  const { leader } = await group.settled()
  const client = new Client(t, leader.address)
  await client.sendAll('T', 'abc')
  await client.must(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' })
  await group.kill(leader)
  const next = await group.settled()
  client.address = next.leader.address
  await client.sendAll('T', 'wxyz')
  client.address = next.followers[0]!.address
  t.ok(await eventually(async () => (await client.bodies('T', 2)) === 'wxyz'))
})

t.test('groups read a restored queue from its start', async t => {
  const { broker, client } = await start(t)
  broker.store.configure({ pullLimits: { hotDataBytes: 0 } })
  for (const [topic, writeQueues] of [
    ['Cut', 1],
    ['Unreadable', 2]
  ] as const) {
    await client.put(topic, 2)
    await client.sendAll(topic, 'ab', 1)
    await client.commit('Known', topic, 1, 1)
    await cut(broker, topic, writeQueues)
    await client.sendAll(topic, 'x')
    await client.commit('Pull', topic, 1)
    await client.drain(topic, FROM_MAX)
    await client.put(topic, 2)
    t.equal(await client.lag('Pull', topic), 2)
    t.equal(await client.offset('Pull', topic, 1), '0')
    t.equal(await client.offset('Known', topic, 1), '1', 'an earlier offset stays')
    t.strictSame(await client.drain(topic, FROM_MAX), ['a', 'b'])
  }
})

t.test('a group whose first commit is still pending counts as a group of the topic', async t => {
  const { broker, client } = await start(t)
  broker.store.configure({ pullLimits: { hotDataBytes: 0 } })
  const commitOneWay = (group: string): void =>
    broker.offsets.update(
      { group, topic: 'T', queueId: 0, offset: 0 },
      { heldMs: 0, mayGoBack: false }
    )
  await client.put('T', 2)
  await client.sendAll('T', 'ab', 1)
  await cut(broker, 'T')
  commitOneWay('Grown')
  await client.put('T', 2)
  t.equal(await client.offset('Grown', 'T', 1), '0')
  commitOneWay('Deleted')
  await client.recreate('T', 2)
  await client.sendAll('T', 'xy', 1)
  t.equal(await client.offset('Deleted', 'T', 1), '2')
})
