// tier: thorough (takes seconds)
/** Runs the remedies of docs/reference/rejections.md for the limits that no setting raises. */
import t, { type Test } from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import { precedesTopic } from '../../src/broker/metadata/groups/index.ts'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { connect } from '../../src/client/index.ts'
import {
  encodeBatch,
  MessageSysFlag,
  OWN_VERSION,
  PermitKeys,
  parseOffsetMessageId,
  type RemotingCommand,
  RequestCode,
  ResponseCode
} from '../../src/protocol/index.ts'
import type { QuotaUsage } from '../../src/store/index.ts'
import { startCluster } from '../client/cluster.ts'
import { attempt } from '../migration/copies.ts'
import { MqttClient, startGateway } from '../mqtt/mqttClient.ts'
import { eventually, movedPlatform, type Settings, TestClient, until } from './helpers.ts'
import { PopClient } from './popClient.ts'

const { SUCCESS } = ResponseCode
const OK = { code: SUCCESS }
const DAY_MS = 86_400_000
/** Groups with few keys under a rate limit may exceed the limit by this factor. */
const SMALL_GROUP_FACTOR = 1.25

/** Starts a broker with enough memory to reach each limit, and a clock that the test moves. */
async function start(t: Test, settings: Settings = {}) {
  const moved = movedPlatform()
  const platform = { ...moved, host: { ...moved.host, memoryBytes: () => 2 ** 34 } }
  const cluster = await startCluster(t, 1, settings, { platform })
  const broker = await cluster.settled()
  await cluster.topic('T', 1)
  await broker.groups.ensure('G')
  /** Moves the clock by a second before each try. */
  const inTime = <T>(invoke: () => Promise<T | false | undefined>): Promise<T> =>
    eventually(() => {
      moved.advance(1_000)
      return invoke()
    })
  return { cluster, broker, client: new PopClient(t, broker.address), inTime, ...moved }
}

/**
 * Adds just enough to an owner's usage that `count` more are rejected. The addition stays, so only
 * the release of real usage ends the rejection.
 */
function fill(broker: Broker, name: string, owner: string, count = 1, times = 1): void {
  const limit = broker.limits.all.find(each => each.name === name)!
  const usage = limit.usage as QuotaUsage
  for (let step = 2 ** 30; step >= 1; step /= 2) {
    usage.add(owner, step)
    if (!limit.admits(owner, count, times)) usage.remove(owner, step)
  }
  usage.add(owner)
}

function json(body: object): Buffer {
  return Buffer.from(JSON.stringify(body))
}

t.test('heartbeats that are too large succeed from several clients', async t => {
  const { broker, client } = await start(t)
  const beat = (from: TestClient, names: string[]) => {
    const producerDataSet = names.map(groupName => ({ groupName }))
    return from.invoke(RequestCode.HEART_BEAT, null, json({ clientID: from.id, producerDataSet }))
  }
  const other = new TestClient(t, broker.address, 'other')
  const names = Array.from({ length: 1_001 }, (_, n) => `P${n}`)
  t.match(await beat(client, names), { code: 1, remark: /a connection may have 1000 groups/ })
  t.match(await beat(client, names.slice(0, -1)), OK)
  t.match(await beat(other, names.slice(-1)), OK)
  t.equal(broker.producers.groups().length, names.length)

  const filters = (from: number, length: number) =>
    Object.fromEntries(
      Array.from({ length }, (_, n) => [`T${from + n}`, { expression: 'x'.repeat(30_000) }])
    )
  t.match(await client.heartbeat('G', filters(0, 80)), { code: 1, remark: /the heartbeat has/ })
  t.match(await client.heartbeat('G', filters(0, 40)), OK)
  t.match(await other.heartbeat('H', filters(40, 40)), OK)

  await t.test('and with shorter filters', async t => {
    fill(broker, 'subscriptions (expressions)', '127.0.0.1', 2_000)
    const subscribe = (length: number) =>
      other.heartbeat('Late', { T: { expression: 'x'.repeat(length) } })
    t.match(await subscribe(5_000), { code: 1, remark: /the subscriptions of all groups may have/ })
    t.match(await subscribe(20), OK)
  })
})

t.test('requests that are too large succeed in parts', async t => {
  const { broker, client } = await start(t)
  const topics = Array.from({ length: 1_001 }, (_, n) => newTopic(`Many${n}`, 1))
  const create = (topicConfigList: object[]) =>
    client.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC_LIST, null, json({ topicConfigList }))
  t.match(await create(topics), { remark: '1001 topics in one request, at most 1000' })
  t.equal(broker.topics.find('Many0'), undefined)
  for (const part of [topics.slice(0, 1_000), topics.slice(1_000)]) t.match(await create(part), OK)
  t.ok(topics.every(({ topicName }) => broker.topics.find(topicName)))

  const message = { flag: 0, body: Buffer.from('b'), properties: Buffer.alloc(0) }
  const fields = client.sendFields('T', { batch: true })
  const send = (count: number) =>
    client.invoke(RequestCode.SEND_BATCH_MESSAGE, fields, encodeBatch(Array(count).fill(message)))
  t.match(await send(32_769), { code: 13, remark: 'the batch has more than 32768 messages' })
  for (const count of [32_768, 1]) t.match(await send(count), OK)
  t.equal(broker.store.queues.maxOffset('T', 0), 32_769)
})

t.test('too many pending commands are rejected only until they are committed', async t => {
  const { store } = (await start(t)).broker
  const commit = (offset: number) =>
    store.execute({
      type: 'commitOffsets',
      offsets: [{ group: 'G', topic: 'T', queueId: 0, offset }]
    })
  const pending = Array.from({ length: 10_000 }, () => commit(0))
  await t.rejects(commit(1), { reason: 'busy', message: /too many commands are pending/ })
  await Promise.all(pending)
  await commit(1)
  t.equal(store.tables.consumerOffset('G', 'T', 0), 1)
})

t.test('a transaction whose end was rejected is committed by its check', async t => {
  const settings = { endTransactionPoolQueueCapacity: '1', transactionCheckInterval: '1000' }
  const { client, inTime } = await start(t, { ...settings, transactionCheckMax: '10000' })
  const end = (tranStateTableOffset: string, commitLogOffset: string | number) =>
    client.invoke(RequestCode.END_TRANSACTION, {
      ...{ producerGroup: 'PG', tranStateTableOffset, commitLogOffset, msgId: 'id' },
      commitOrRollback: MessageSysFlag.transactionCommit
    })
  const halves: Record<string, string>[] = []
  for (const body of 'abc') {
    const props = { TRAN_MSG: 'true', PGROUP: 'PG', UNIQ_KEY: body }
    halves.push((await client.send('T', body, { props })).extFields!)
  }
  const responses = await Promise.all(
    halves.map(half =>
      end(half['queueOffset']!, parseOffsetMessageId(half['msgId']!)!.physicalOffset)
    )
  )
  t.ok(responses.some(({ remark }) => remark === 'too many transactions are being ended'))
  client.remoting.onRequest(RequestCode.CHECK_TRANSACTION_STATE, ({ extFields }) => {
    end(extFields!['tranStateTableOffset']!, extFields!['commitLogOffset']!).catch(() => {})
    return null
  })
  await client.heartbeat('G', {}, { producers: ['PG'] })
  await inTime(async () => (await client.read('T', 0)).length >= 3)
  const bodies = (await client.read('T', 0)).map(({ body }) => String(body))
  t.strictSame([bodies.length, new Set(bodies)], [3, new Set('abc')])
})

t.test('a pull that may not wait for its subscription succeeds after a heartbeat', async t => {
  const { broker, client } = await start(t, { enablePropertyFilter: 'true' })
  await client.send('T', 'kept')
  const queries = t.captureFn(() => null)
  client.remoting.onRequest(RequestCode.GET_CONSUMER_RUNNING_INFO, queries)
  fill(broker, 'pulls that wait for a subscription', '')
  const pull = () => client.pull('T', 0, 0, { subscription: null, expressionType: 'SQL92' })
  t.match(await pull(), { code: 24, remark: "the consumer's group info not exist" })
  t.equal(queries.calls.length, 0)
  await client.heartbeat('G', { T: { expression: 'a IS NULL', type: 'SQL92' } })
  t.match(await pull(), OK)
})

t.test('deleting an unused group frees its subscriptions to missing topics', async t => {
  const { broker, client } = await start(t)
  await client.heartbeat('Unused', { Never: {} })
  await client.invoke(RequestCode.UNREGISTER_CLIENT, {
    clientID: client.id,
    consumerGroup: 'Unused'
  })
  fill(broker, 'subscriptions to missing topics', 'Others')
  t.match(await client.heartbeat('Early', { Missing: {} }), OK)
  t.ok(precedesTopic(broker.store, 'Early', 'T'), 'it starts at the oldest message of any topic')
  for (const group of ['Unused', 'Early'])
    t.match(await attempt('deleteSubGroup', '-b', broker.address, '-g', group), { status: 0 })
  await client.heartbeat('Late', { Missing: {} })
  t.strictSame(
    ['Missing', 'T'].map(topic => precedesTopic(broker.store, 'Late', topic)),
    [true, false]
  )
})

t.test('an acknowledgement at the limit of keys admits the next key', async t => {
  const { broker, client } = await start(t)
  await broker.topics.ensure({ ...newTopic('Keys', 1), attributes: { 'order.by': 'KEY' } })
  const sendAndPop = async (key: string) => {
    await client.send('Keys', key, { props: { __SHARDINGKEY: key } })
    return await client.popped('Keys', { order: true })
  }
  const [first] = await sendAndPop('a')
  fill(broker, 'keys with open messages', 'G')
  t.strictSame(await sendAndPop('b'), [])
  t.match(await client.ack(first!), OK)
  t.match(await client.popped('Keys', { order: true, pollMs: 20_000 }), [{ body: 'b' }])
})

t.test('cancellations resume when retention has deleted the cancelled messages', async t => {
  const { cluster, broker, client, advance } = await start(t, { mappedFileSizeCommitLog: '65536' })
  const mq = await connect(cluster.nameServer)
  t.teardown(() => mq.close())
  const cancel = async () => mq.cancel('T', { messageId: (await mq.send('T', 1)).messageId })
  for (let n = 0; n < 3; n++) await cancel()
  const { endPosition } = broker.store.lookups
  fill(broker, 'withdrawnMessages', 'T')
  await t.rejects(cancel(), /too many messages of T were cancelled in their queues/)
  for (let n = 0; n < 8; n++) await client.send('T', Buffer.alloc(20_000))
  advance(4 * DAY_MS)
  await client.send('T', 'recent')
  await eventually(async () => {
    await broker.store.cleanExpired()
    return broker.store.tables.keptFrom(0) > endPosition
  })
  t.match(await cancel(), { inTime: true })
})

t.test('aborts resume when the consumer that hangs is restarted', async t => {
  const { cluster, broker, client, advance, inTime } = await start(t)
  const mq = await connect(cluster.nameServer)
  t.teardown(() => mq.close())
  const [first, second] = [await mq.send('T', 1), await mq.send('T', 2)]
  const abort = ({ messageId }: typeof first) =>
    client.invoke(RequestCode.ABORT_JOB, { topic: 'T', group: 'G', messageId })
  const hanging = new PopClient(t, broker.address, 'hanging')
  hanging.version = OWN_VERSION
  const asked = t.captureFn(() => null)
  hanging.remoting.onRequest(RequestCode.ABORT_HANDLER, asked)
  await hanging.heartbeat('G', { T: {} })
  await hanging.popped('T', { max: 1, invisibleMs: 30_000 })
  const unconfirmed = abort(first)
  await until(() => asked.calls.length > 0)
  advance(5_000)
  t.match(await unconfirmed, { ...OK, extFields: { isUnconfirmed: 'true' } })
  fill(broker, 'aborted jobs that have not ended', 'G', 0)
  t.match(await abort(second), { code: 2, remark: /too many aborted jobs of G/ })

  await hanging.remoting.close()
  const ran: unknown[] = []
  await mq.consume('T', { group: 'G' }, value => void ran.push(value))
  await inTime(async () => (await abort(second)).code === SUCCESS)
  await inTime(async () => (await mq.state('T', first.messageId))?.state === 'dead')
  await until(() => ran.includes(2))
})

for (const mode of ['pops', 'pulls'])
  t.test(`atomic steps resume when a consumer that ${mode} is restarted`, async t => {
    const { cluster, broker, client, inTime } = await start(t)
    const mq = await connect(cluster.nameServer)
    t.teardown(() => mq.close())
    for (const value of [1, 2]) await mq.send('T', value)
    if (mode === 'pops') await client.popped('T', { invisibleMs: 10_000 })
    const messages = await client.read('T', 0)
    const complete = (at: number): Promise<RemotingCommand> =>
      client.invoke(RequestCode.COMPLETE_MESSAGE, {
        ...{ consumerGroup: 'G', topic: 'T', attemptId: `attempt${at}` },
        ...{
          messageId: messages[at]!.properties.get('UNIQ_KEY')!,
          offset: messages[at]!.physicalOffset
        }
      })
    t.match(await complete(0), OK)
    fill(broker, 'completed messages without an acknowledgement', 'G')
    t.match(await complete(1), { remark: /too many completed messages await/ })

    const ran: string[] = []
    if (mode === 'pulls') await mq.consume('T', { group: 'G' }, value => void ran.push(`${value}`))
    await inTime(async () => {
      if (mode === 'pops') ran.push(...(await client.drain('T')))
      return ran.length > 0 && (await complete(1)).code === SUCCESS
    })
    t.strictSame([...new Set(ran)], ['2'], 'the completed message does not run again')
  })

t.test('a consumer may wait for permits once other keys are out of use', async t => {
  const { broker, client, advance, inTime } = await start(t)
  const take = (fields: object, body: Buffer | null = null) =>
    client.invoke(RequestCode.TAKE_PERMITS, { consumerGroup: 'G', ...fields }, body)
  advance(1_000)
  const ofKey = await take({ rate: 0.01 }, PermitKeys.encode({ keys: ['a'] }))
  t.match(ofKey, { extFields: { waits: /^0$/ } })
  await take({ rate: 0.0001, count: 1 })
  const name = 'keys under rate limits'
  const { usage } = broker.limits.all.find(each => each.name === name)!
  fill(broker, name, usage.largest()!.owner, 2, SMALL_GROUP_FACTOR)
  const wait = () => take({ rate: 0.0001, count: 1, waitedMs: 0 })
  t.match(await wait(), { code: 2, remark: /too many consumers wait for permits/ })
  const { total } = usage
  advance(1_000_000)
  await inTime(async () => usage.total < total)
  t.match(await wait(), OK)
})

t.test('a consumer with a concurrency limit joins once another has left', async t => {
  const { broker, client } = await start(t)
  const common = { consumerGroup: 'G', limit: 5, held: 0, count: 0, sequence: 1 }
  const take = (fields: object) => client.invoke(RequestCode.TAKE_SLOTS, { ...common, ...fields })
  t.match(await take({ clientId: 'first' }), OK)
  const name = 'members under concurrency limits'
  fill(broker, name, broker.limits.all.find(each => each.name === name)!.usage.largest()!.owner)
  const rejection = { code: 2, remark: /too many consumers have a concurrency limit/ }
  t.match(await take({ clientId: 'second' }), rejection)
  await take({ clientId: 'first', leaves: true })
  t.match(await take({ clientId: 'second' }), OK)
})

t.test('an empty retained message frees the quota of its topic', async t => {
  const { cluster, broker } = await start(t)
  const client = new MqttClient(t, (await startGateway(t, cluster.nameServer)).port)
  await client.connect({ clientId: 'camera' })
  const retain = (topic: string, length: number) =>
    client.publish(topic, 'x'.repeat(length), { retain: true })
  await retain('T/old', 3_000)
  await retain('T/kept', 1)
  fill(broker, 'retainedMessages', 'T')
  t.match(await retain('T/new', 1_000), { reasonCode: 0x97 })
  t.match(await attempt('check', '-n', cluster.nameServer), { text: /LMQ4018.*topic T/ })
  await retain('T/old', 0)
  t.match(await retain('T/new', 1_000), { reasonCode: 0 })
  await client.subscribe('T/+')
  const topics = [(await client.message()).topic, (await client.message()).topic]
  t.strictSame(new Set(topics), new Set(['T/kept', 'T/new']))
})
