// tier: thorough (starts many brokers)
/** Messages that go unconsumed reach the log, the conditions and the metrics. */
import t from 'tap'
import { findings } from '../../../src/broker/admin/conditions/index.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { newTopic } from '../../../src/broker/metadata/topics/index.ts'
import { lightQueueOf, RELEASED_ATTRIBUTE, RequestCode } from '../../../src/protocol/index.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { halt, newDirectory, serving, startBroker, TestClient, until } from '../helpers.ts'
import { PopClient } from '../popClient.ts'
import { Group } from '../threeMembers.ts'

const SEGMENT_BYTES = 65_536
const expiring = { mappedFileSizeCommitLog: String(SEGMENT_BYTES) }

async function lossFindings(broker: Broker): Promise<string[]> {
  const found = (await findings(broker)).filter(({ details }) => details.includes('messages'))
  return found.map(({ condition, details }) => `${condition.name}: ${details}`)
}

async function unconsumed(broker: Broker, cause: string): Promise<number | undefined> {
  const families = await broker.metrics()
  const family = families.find(({ name }) => name === 'ledgermq_messages_deleted_unconsumed_total')
  return family?.values.find(({ labels }) => labels['cause'] === cause)?.value
}

async function send(client: TestClient, topic: string, count: number, props = {}): Promise<void> {
  for (let i = 0; i < count; i++) {
    const { code, remark } = await client.send(topic, 'm', { props })
    if (code !== 0) throw new Error(`${code} ${remark}`)
  }
}

/** Closes the segment, and deletes it. */
async function expire(client: TestClient, { store }: Broker): Promise<void> {
  for (let i = 0; i < 3; i++) await client.send('Filler', Buffer.alloc(SEGMENT_BYTES / 2))
  store.configure({ fileReservedMs: 0 })
  await until(() => store.raft.timeMs() > store.tables.timeMs + 1)
  while (!(await store.cleanExpired())) await client.send('Filler', 'm')
}

function commit({ store }: Broker, topic: string, offsets: Record<string, number>) {
  const all = Object.entries(offsets).map(([group, offset]) => ({ group, offset }))
  return store.execute({ type: 'setOffsets', offsets: all.map(o => ({ ...o, topic, queueId: 0 })) })
}

/** Gives up the backlogs of these groups, which would otherwise outlive their segments. */
async function release(broker: Broker, topic: string, ...groups: string[]): Promise<void> {
  for (const name of groups) {
    await broker.groups.ensure(name)
    const group = { ...broker.groups.find(name)!, attributes: { [RELEASED_ATTRIBUTE]: topic } }
    await broker.store.execute({ type: 'putGroup', group })
  }
}

t.test('messages that expire unconsumed are reported, also after a restart', async t => {
  const logger = new RecordingLogger()
  const settings = { ...expiring, storePathRootDir: newDirectory() }
  const broker = await startBroker(t, settings, logger)
  await serving(broker)
  const client = new TestClient(t, broker.address)
  for (const topic of ['Orders', 'Done', 'Broadcast']) await send(client, topic, 5)
  await commit(broker, 'Orders', { billing: 2, mail: 4, audit: 5 })
  await commit(broker, 'Done', { billing: 5 })
  await release(broker, 'Orders', 'billing', 'mail')
  await expire(client, broker)
  t.match(logger.messages('warn').join(), 'Deleted unconsumed messages after fileReservedTime')
  const reported = ['expiredUnconsumed: 3 messages, such as 3 of Orders (billing, mail)']
  t.strictSame(await lossFindings(broker), reported)
  t.ok(broker.store.losses.of('noGroup')?.topics.some(({ topic }) => topic === 'Broadcast'))
  await halt(broker)
  const again = await startBroker(t, settings)
  await serving(again)
  t.strictSame(await lossFindings(again), reported)
  again.config.update([['lossWarningHours', '0']])
  t.strictSame(await lossFindings(again), [])
  t.equal(await unconsumed(again, 'expired'), 3)
})

t.test('the next leader knows what the last one deleted', async t => {
  const group = await Group.start(t, expiring)
  const { leader } = await group.settled()
  const client = new TestClient(t, leader.address)
  await send(client, 'Orders', 5)
  await commit(leader, 'Orders', { billing: 1 })
  await release(leader, 'Orders', 'billing')
  await expire(client, leader)
  await group.kill(leader)
  const { leader: next, followers } = await group.settled()
  t.match(await lossFindings(next), ['expiredUnconsumed: 4 messages'])
  const reported: boolean[] = []
  for (const { address } of [next, ...followers]) {
    const { body } = await new TestClient(t, address).invoke(RequestCode.GET_BROKER_RUNTIME_INFO)
    reported.push(String(body).includes('warning.expiredUnconsumed'))
  }
  t.strictSame(reported, [true, false], 'mqadmin check hears it once')
})

t.test('lite topics count by their own offsets, under the name of their parent', async t => {
  const broker = await startBroker(t, {
    ...expiring,
    enableLmq: 'true',
    enableMultiDispatch: 'true'
  })
  await serving(broker)
  const topic = { ...newTopic('Chats', 1), attributes: { 'message.type': 'LITE' } }
  await broker.store.execute({ type: 'putTopic', topic })
  await until(() => broker.store.tables.light.isOn)
  const client = new TestClient(t, broker.address)
  for (const name of ['read', 'half']) await send(client, 'Chats', 4, { __LITE_TOPIC: name })
  await commit(broker, lightQueueOf('Chats', 'read'), { agents: 4 })
  await commit(broker, lightQueueOf('Chats', 'half'), { agents: 1 })
  await release(broker, 'Chats', 'agents')
  await expire(client, broker)
  t.strictSame(await lossFindings(broker), [
    'expiredUnconsumed: 3 messages, such as 3 of Chats (agents)'
  ])
})

t.test('a stuck key counts its own messages, and goes on when they are deleted', async t => {
  // Nothing else deletes the backlog of a group that is consuming.
  const broker = await startBroker(t, { ...expiring, cleanFileForciblyEnable: 'true' })
  await serving(broker)
  const topic = { ...newTopic('Keys', 1), attributes: { 'order.by': 'KEY' } }
  await broker.store.execute({ type: 'putTopic', topic })
  const client = new PopClient(t, broker.address)
  await send(client, 'Keys', 2, { __SHARDINGKEY: 'stuck' })
  await send(client, 'Keys', 5, { __SHARDINGKEY: 'done' })
  const [stuck] = await client.popped('Keys', { order: true, max: 1 })
  t.equal((await client.drain('Keys', { order: true })).length, 5)
  await expire(client, broker)
  t.strictSame(await lossFindings(broker), ['expiredUnconsumed: 2 messages, such as 2 of Keys (G)'])
  await until(() => broker.store.queues.minOffset('Keys', 0) === 7)
  await client.send('Keys', 'later', { props: { __SHARDINGKEY: 'stuck' } })
  await client.change(stuck!, 0)
  t.strictSame(await client.drain('Keys', { order: true }), ['later'])
})

t.test('a deleted topic is counted, and raises no warning in check', async t => {
  const logger = new RecordingLogger()
  const broker = await startBroker(t, {}, logger)
  await serving(broker)
  const client = new TestClient(t, broker.address)
  await send(client, 'Orders', 5)
  await commit(broker, 'Orders', { billing: 2 })
  await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Orders' })
  t.match(logger.messages('warn').join(), 'Deleted unconsumed messages with their topic')
  t.equal(await unconsumed(broker, 'command'), 3)
  t.strictSame(await lossFindings(broker), [])
})

t.test('discarded transactions are counted', async t => {
  const broker = await startBroker(t, {
    transactionTimeOut: '1',
    transactionCheckInterval: '10',
    transactionCheckMax: '0'
  })
  await serving(broker)
  const client = new TestClient(t, broker.address)
  for (const key of ['a', 'b', 'c'])
    await client.send('Orders', 'm', {
      sysFlag: 4,
      props: { TRAN_MSG: 'true', PGROUP: 'PG', UNIQ_KEY: key }
    })
  await until(() => broker.store.losses.of('transaction')?.total === 3)
  t.strictSame(await lossFindings(broker), [
    'transactionsDiscarded: 3 messages, such as 3 of Orders (PG)'
  ])
})
