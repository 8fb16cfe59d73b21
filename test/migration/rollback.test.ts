// tier: thorough (a migration for each case)
import { isDeepStrictEqual } from 'node:util'
import t, { type Test } from 'tap'
import { rollbackOf } from '../../src/broker/index.ts'
import { newGroup } from '../../src/broker/metadata/groups/index.ts'
import { recordRollback } from '../../src/migration/live/state.ts'
import {
  LockBatchRequestBody,
  parseOffsetMessageId,
  propertiesText,
  RequestCode,
  ResponseCode,
  response
} from '../../src/protocol/index.ts'
import type { RaftNode } from '../../src/raft/index.ts'
import type { WritableStore } from '../../src/store/index.ts'
import { halt, newDirectory, type Settings, TestClient, until } from '../broker/helpers.ts'
import { LiteClient } from '../broker/liteClient.ts'
import { Group } from '../broker/threeMembers.ts'
import { register, seen, startNameServer } from '../namesrv/helpers.ts'
import { moveAll } from '../store/moved/helpers.ts'
import { json } from './controlledGroup.ts'
import { attempt, caughtUp, copyOf, copySettings } from './copies.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

/** Starts a master, and a group that has replaced it. */
async function replaced(
  t: Test,
  settings: Settings = {},
  prepare?: (master: RocketMqMaster) => void
) {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  prepare?.(master)
  const broker = await copyOf(t, master.address, settings)
  await caughtUp(broker)
  const migrate = (...step: string[]) => attempt('migrate', ...step, '-b', broker.address)
  t.match(await migrate('cutover'), { status: 0 })
  await until(() => master.settings.get('brokerPermission') === '0')
  const client = new TestClient(t, broker.address)
  return { master, broker, client, rollback: (...flags: string[]) => migrate('rollback', ...flags) }
}

t.test('a group whose next message has expired skips none of the returned ones', async t => {
  const offsets: Record<string, Record<string, number>> = {}
  const settings = { mappedFileSizeCommitLog: '65536' }
  const { master, broker, client, rollback } = await replaced(t, settings, source =>
    source.handle(RequestCode.GET_ALL_CONSUMER_OFFSET, () => json({ offsetTable: offsets }))
  )
  const { store } = broker
  // An open transaction would keep its segment.
  for (const physicalOffset of [...store.tables.transactions.keys()])
    await store.execute({ type: 'closeTransaction', physicalOffset })
  master.handle(RequestCode.UPDATE_CONSUMER_OFFSET, ({ extFields }) => {
    const { topic, consumerGroup, queueId = '', commitOffset } = extFields!
    const key = `${topic}@${consumerGroup}`
    offsets[key] = { ...offsets[key], [queueId]: Number(commitOffset) }
    return response(ResponseCode.SUCCESS)
  })
  const end = master.ends.get('Fill0/0')!
  const consumed = { group: 'fill_g', topic: 'Fill0', queueId: 0, offset: end + 2 }
  for (let n = 0; n < 8; n++) await client.send('Fill0', Buffer.alloc(20_000))
  const { firstIndex: index, firstPosition: position } = (store.raft as RaftNode).segments().at(-1)!
  await store.execute({ type: 'trimPrefix', index, position })
  await until(() => store.queues.minOffset('Fill0', 0) > consumed.offset)
  await store.execute({ type: 'commitOffsets', offsets: [consumed] })
  await client.send('Fill0', 'last')

  t.match(await rollback(), { status: 1, text: /have expired.+pass -f/ })
  await client.heartbeat('fill_g', { Fill0: {} })
  const text = /fill_g \(client-1\) would skip messages of Fill0.+about \d+ s/
  t.match(await rollback('-f'), { status: 1, text }, 'a running consumer would')
  await client.invoke(RequestCode.UNREGISTER_CLIENT, {
    clientID: client.id,
    consumerGroup: 'fill_g'
  })
  t.match(await rollback('-f'), {
    status: 0,
    text: /first messages since the cutover have expired/
  })
  t.equal(offsets['Fill0@fill_g']?.[0], end)
})

/** The group delivers overdue delayed messages after the cutover, also to Fill2. */
const OTHERS = { Fill1: { '*': 0 }, Fill2: { '*': 0 } }

/** Sends 8 large messages to two topics, of which `fill_g` has consumed 2 of the first. */
async function withBacklogs(t: Test) {
  let offsets: Record<string, Record<string, number>> = {}
  const group = await replaced(t, { mappedFileSizeCommitLog: '65536' }, source => {
    offsets = source.keepOffsets()
  })
  const { master, client } = group
  const store = group.broker.store as WritableStore
  for (const physicalOffset of [...store.tables.transactions.keys()])
    await store.execute({ type: 'closeTransaction', physicalOffset })
  const end = master.ends.get('Fill0/0')!
  for (let n = 0; n < 8; n++)
    for (const topic of ['Fill0', 'Fill1']) await client.send(topic, Buffer.alloc(20_000, n))
  const consumed = { group: 'fill_g', topic: 'Fill0', queueId: 0, offset: end + 2 }
  await store.execute({ type: 'commitOffsets', offsets: [consumed] })
  const positionOf = async (offset: number) =>
    (await store.lookups.unit('Fill0', 0, end + offset))!.physicalOffset
  return {
    ...group,
    store,
    positionOf,
    /** Returns how many messages of its queue 0 each topic lacks in RocketMQ. */
    lacking: () =>
      ['Fill0', 'Fill1', 'Fill2'].map(
        topic => store.queues.maxOffset(topic, 0) - master.ends.get(`${topic}/0`)!
      ),
    consumed: () => offsets['Fill0@fill_g']![0]! - end
  }
}

t.test('moved messages are returned, although the log begins after the cutover', async t => {
  const { store, rollback, positionOf, lacking, consumed } = await withBacklogs(t)
  const first = await positionOf(0)
  t.ok((await moveAll(store, { Fill0: { 0: first }, ...OTHERS })) > (await positionOf(5)))
  const { status, text } = await rollback()
  t.equal(status, 0, text)
  t.notMatch(text, /expired/)
  t.strictSame(lacking(), [0, 0, 0])
  t.equal(consumed(), 2)
})

t.test('only the queues that lack messages are named, and the rest is returned', async t => {
  const { store, rollback, positionOf, lacking, consumed } = await withBacklogs(t)
  await moveAll(store, { Fill0: { 0: await positionOf(1) }, ...OTHERS })
  t.match(await rollback(), { status: 1, text: /have expired in Fill0\/0, so RocketMQ/ })
  t.ok(lacking()[1]! >= 8)
  t.match(await rollback('-f'), { status: 0, text: /expired in Fill0\/0, and were not returned/ })
  t.strictSame(lacking(), [1, 0, 0])
  t.equal(consumed(), 1)
})

// Found by seed 50 of the rehearsal, in controller mode.
t.test('a commit that RocketMQ has confirmed and lost is repeated', async t => {
  const offsets: Record<string, Record<string, number>> = {}
  const { master, broker, rollback } = await replaced(t, {}, source =>
    source.handle(RequestCode.GET_ALL_CONSUMER_OFFSET, () => json({ offsetTable: offsets }))
  )
  let commits = 0
  master.handle(RequestCode.UPDATE_CONSUMER_OFFSET, ({ extFields }) => {
    const { topic, consumerGroup, queueId = '', commitOffset } = extFields!
    const key = `${topic}@${consumerGroup}`
    // The second commit replaces the table that the first one has created.
    const kept = consumerGroup === 'fill_g' && ++commits === 2 ? {} : offsets[key]
    offsets[key] = { ...kept, [queueId]: Number(commitOffset) }
    return response(ResponseCode.SUCCESS)
  })
  const consumed = [0, 1].map(queueId => ({ group: 'fill_g', topic: 'Fill0', queueId, offset: 3 }))
  await broker.store.execute({ type: 'commitOffsets', offsets: consumed })
  t.match(await rollback(), { status: 0 })
  t.strictSame(offsets['Fill0@fill_g'], { 0: 3, 1: 3 })
})

// RocketMQ 5's `AttributeUtil` rejects a key without a sign, and one that it does not know.
t.test('a protected group is returned without its attributes', async t => {
  const { master, broker, rollback } = await replaced(t)
  const group = { ...newGroup('Billing'), attributes: { 'backlog.protected': 'true' } }
  await broker.store.execute({ type: 'putGroup', group })
  const returned: unknown[] = []
  master.handle(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, ({ body }) => {
    if (String(body).includes('Billing')) returned.push(JSON.parse(String(body)))
    return response(ResponseCode.SUCCESS)
  })
  t.match(await rollback(), { status: 0 })
  t.strictSame(returned, [newGroup('Billing')])
})

t.test('RocketMQ rejects writes again, even if it is down when the rollback fails', async t => {
  const { master, client, rollback } = await replaced(t)
  await client.send('Fill1', 'a')
  let rejections = 0
  master.rejects = ({ code }) =>
    (rejections > 0 || code === RequestCode.SEND_MESSAGE) && ++rejections ? 'down' : null
  t.match(await rollback(), { status: 1, text: /down/ })
  await until(() => rejections > 1)
  while ((await client.send('Fill1', 'b')).code !== ResponseCode.SUCCESS);
  t.equal(master.settings.get('brokerId'), '0')
  master.rejects = () => null
  await until(() => master.settings.get('brokerId') === '99')
  t.equal(master.settings.get('brokerRole'), 'SLAVE')
})

t.test('a leader that is deposed in a rollback changes nothing more in RocketMQ', async t => {
  const { master, broker, client, rollback } = await replaced(t)
  for (const body of ['a', 'b', 'c']) await client.send('Fill1', body, { props: { DELAY: '18' } })
  const sent: string[] = []
  master.rejects = ({ code, body }) => {
    if (code !== RequestCode.SEND_MESSAGE || body?.length !== 1) return null
    sent.push(String(body))
    broker.term.end()
    return null
  }
  t.match(await rollback(), { status: 1 })
  t.strictSame(sent, ['a'])
})

t.test('a send that was admitted before the switch is stored by RocketMQ', async t => {
  const { master, broker, client, rollback } = await replaced(t)
  const { topics, store } = broker
  const ensureRetry = topics.ensureRetry.bind(topics)
  topics.ensureRetry = async (...args) => {
    t.match(await rollback(), { status: 0 })
    return ensureRetry(...args)
  }
  t.match(await client.send('%RETRY%late', 'a'), { code: ResponseCode.SUCCESS })
  t.strictSame([store.queues.maxOffset('%RETRY%late', 0), master.ends.get('%RETRY%late/0')], [0, 1])
})

t.test('the report has a balance of the messages, and the time of the hold', async t => {
  const { master, broker, client, rollback } = await replaced(t)
  for (const KEYS of ['a', 'x', 'b', 'c', 'x'])
    await client.send('Fill1', KEYS, { props: { KEYS } })
  await client.invoke(RequestCode.CANCEL_MESSAGES, { topic: 'Fill1', key: 'x' })
  const { clock } = broker.platform
  const heldAtMs: number[] = []
  master.rejects = () => {
    const state = rollbackOf(broker.store)
    if (state !== null && !('serves' in state)) heldAtMs.push(clock.wallMs())
    return null
  }
  const { text } = await rollback()
  // The group may also have delivered the archive's delayed messages.
  const count = Number(/(\d+), all read back/.exec(text)?.[1])
  t.ok(count >= 3)
  t.match(
    text,
    new RegExp(`^ +messages in the group +${count + 2} accepted = 2 done . ${count} `, 'm')
  )
  t.match(text, new RegExp(`^ +messages in RocketMQ +${count} accepted = 0 done . ${count} `, 'm'))
  const heldMs = Number(/requests held +(\d+) ms/.exec(text)?.[1])
  t.ok(heldMs >= Math.floor(heldAtMs.at(-1)! - heldAtMs[0]!), `${heldMs} ms`)
})

t.test('a rollback fails if a queue has grown since its last round', async t => {
  const { master, broker, rollback } = await replaced(t)
  const { queues } = broker.store
  const maxOffset = queues.maxOffset.bind(queues)
  let added = 0
  queues.maxOffset = (topic, queueId) =>
    maxOffset(topic, queueId) + (topic === 'Fill1' && queueId === 0 ? added : 0)
  master.rejects = ({ code }) => {
    const isLast = rollbackOf(broker.store)?.stage === 'sending'
    if (isLast && code === RequestCode.GET_ALL_CONSUMER_OFFSET) added = 1
    return null
  }
  const text = /still serves the clients: the messages do not balance/
  t.match(await rollback(), { status: 1, text })
})

t.test('a consumer that connects just before the switch, and would skip, ends it', async t => {
  const { master, broker, client, rollback } = await replaced(t)
  const { store } = broker
  master.keepOffsets()
  master.log.deleteQueues('Fill1', 0)
  const execute = store.execute.bind(store)
  store.execute = async command => {
    if (isDeepStrictEqual(command, recordRollback({ stage: 'sending' })))
      await client.heartbeat('CG', { Fill1: {} })
    return execute(command)
  }
  t.match(await rollback(), { status: 1, text: /stop the consumers first.+CG/ })
  t.equal(master.settings.get('brokerPermission'), '0')
  const end = store.queues.maxOffset('Fill1', 0)
  await client.send('Fill1', 'a', { props: { DELAY: '1' } })
  // The group delivers delayed messages again.
  await until(() => store.queues.maxOffset('Fill1', 0) > end)
})

t.test('sends to all members succeed throughout, and keep their order', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const group = await Group.start(t, copySettings(master.address))
  const migrate = (step: string) => attempt('migrate', step, '-b', group.brokers[0]!.address)
  t.match(await migrate('cutover'), { status: 0 })
  const { leader } = await group.settled()
  await until(() => master.settings.get('brokerPermission') === '0')
  const visible = new Set<string>()
  master.configured = () => {
    if (master.settings.get('brokerPermission') !== '0')
      visible.add(master.settings.get('brokerName')!)
  }
  const first = master.ends.get('Fill1/0')!
  const clients = group.brokers.map(({ address }) => new TestClient(t, address))
  const rollback = migrate('rollback')
  const codes: number[] = []
  const send = async (client: TestClient) =>
    codes.push((await client.send('Fill1', String(codes.length))).code)
  for (let isLast = false; !isLast; ) {
    isLast = rollbackOf(leader.store)?.stage === 'done'
    for (const client of clients) await send(client)
  }
  t.match(await rollback, { status: 0 })
  t.strictSame([...new Set(codes)], [ResponseCode.SUCCESS])
  t.strictSame([...visible], ['broker-a'], 'no consumer finds the queues under the other name')
  const reader = new TestClient(t, master.address)
  const stored: number[] = []
  while (first + stored.length < master.ends.get('Fill1/0')!)
    for (const { body } of await reader.read('Fill1', 0, first + stored.length))
      stored.push(Number(body))
  t.strictSame(stored, [...codes.keys()])
})

t.test('the queues stay in the routes until RocketMQ replaces the leader there', async t => {
  const nameServer = await startNameServer(t)
  const peer = await nameServer.connect()
  const namesrvAddr = `127.0.0.1:${nameServer.server.port}`
  const { master, broker, rollback } = await replaced(t, { namesrvAddr })
  t.match(await rollback(), { status: 0 })
  t.match(await seen(peer, 'Fill1'), `0=${broker.address} / perm 6`)
  const claim = { id: 0, addr: master.address, name: 'broker-a', cluster: 'DefaultCluster' }
  await register(peer, { ...claim, topics: { Fill1: { perm: 6 } } })
  t.match(await seen(peer, 'Fill1'), `0=${master.address} / perm 6`)
})

t.test('a consumer keeps its lock and its offset, and sends no wrong message back', async t => {
  const { master, client, rollback } = await replaced(t)
  const mqSet = [{ topic: 'Fill1', brokerName: 'broker-a', queueId: 0 }]
  const lock = { consumerGroup: 'CG', clientId: client.id, mqSet, onlyThisBroker: true }
  await client.heartbeat('CG', { Fill1: {} })
  await client.invoke(RequestCode.LOCK_BATCH_MQ, null, LockBatchRequestBody.encode(lock))
  const { msgId, queueOffset } = (await client.send('Fill1', 'a')).extFields!
  const locks: unknown[] = []
  master.handle(RequestCode.LOCK_BATCH_MQ, ({ body }) => {
    locks.push(LockBatchRequestBody.decode(body))
    return response(ResponseCode.SUCCESS)
  })
  t.match(await rollback(), { status: 0, text: /first heartbeat to RocketMQ: CG/ })
  t.same(locks, [lock])
  await client.send('Fill1', 'b')
  t.equal(String((await client.read('Fill1', 0, Number(queueOffset) + 1))[0]?.body), 'b')
  await client.heartbeat('CG', { Fill1: {} })
  t.strictSame(master.consumers, [], 'RocketMQ would count it twice')
  const back = { offset: parseOffsetMessageId(msgId!)!.physicalOffset, group: 'CG', delayLevel: 0 }
  const { code } = await client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, back)
  t.equal(code, ResponseCode.SERVICE_NOT_AVAILABLE)
})

t.test('no group skips a message that only RocketMQ has, whatever its properties', async t => {
  const { master, broker, client, rollback } = await replaced(t)
  const offsets = master.keepOffsets()
  const end = master.add(
    'Fill1',
    0,
    Buffer.from('direct'),
    propertiesText([['REAL_TOPIC', 'Fill1']])
  )
  await client.send('Fill1', 'consumed')
  const consumed = { group: 'fill_g', topic: 'Fill1', queueId: 0, offset: end + 1 }
  await broker.store.execute({ type: 'commitOffsets', offsets: [consumed] })
  const text = `offsets have changed: Fill1/0 from offset ${end} (by 1 `
  t.match(await rollback(), { status: 0, text })
  const left = await client.read('Fill1', 0, offsets['Fill1@fill_g']![0]!)
  t.strictSame(
    left.map(({ body }) => String(body)),
    ['direct']
  )
})

t.test('a delayed message that both sides have delivered is not stored a third time', async t => {
  const body = Buffer.from('delayed')
  const own = { UNIQ_KEY: 'DELAYED', DELAY: '1', REAL_TOPIC: 'Fill1', REAL_QID: '0' }
  const properties = propertiesText(Object.entries(own))
  let end = 0
  const { master, broker, rollback } = await replaced(t, {}, source => {
    end = source.ends.get('Fill1/0')!
    source.add('SCHEDULE_TOPIC_XXXX', 0, body, properties)
  })
  await until(() => broker.store.queues.maxOffset('Fill1', 0) > end)
  master.add('Fill1', 0, body, properties)
  t.match(await rollback(), { status: 0 })
  t.equal(master.ends.get('Fill1/0'), end + 2)
})

t.test('a message to which RocketMQ 5 adds a UNIQ_KEY is returned', async t => {
  const { master, client, rollback } = await replaced(t)
  await client.send('Fill1', 'a', { props: { UNIQ_KEY: '' } })
  master.rejects = ({ code, body, extFields }) => {
    if (code === RequestCode.SEND_MESSAGE && String(body) === 'a')
      extFields!['properties'] += '\u0002UNIQ_KEY\u0001ADDED'
    return null
  }
  t.match(await rollback(), { status: 0 })
  t.equal((await client.read('Fill1', 0, 50))[0]?.properties.get('UNIQ_KEY'), 'ADDED')
})

t.test('a switch that fails says that nobody serves, and is completed later', async t => {
  const { master, broker, client, rollback } = await replaced(t)
  master.rejects = () => (rollbackOf(broker.store)?.stage === 'switching' ? 'down' : null)
  t.match(await rollback(), { status: 1, text: /nobody serves the clients.+down/ })
  const held = client.send('Fill1', 'a')
  master.rejects = () => null
  t.match(await held, { code: ResponseCode.SUCCESS })
  t.match(await rollback(), { status: 0 })
})

t.test('a lite topic prevents the rollback until it is deleted', async t => {
  const { broker, client, rollback } = await replaced(t)
  const lite = new LiteClient(t, broker.address)
  await lite.parent()
  await lite.sendLite('a', 'a0')
  t.match(await rollback(), { status: 1, text: /drain and delete P \(lite\)/ })
  await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'P' })
  t.match(await rollback(), { status: 0 })
  const late = await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Fill1' })
  t.match(late.remark, /make the change there/, 'a later deletion does not reach RocketMQ')
})

t.test('a rolled back group without rocketmqMaster rejects what RocketMQ serves', async t => {
  const storePathRootDir = newDirectory()
  const { master, broker, client, rollback } = await replaced(t, { storePathRootDir })
  const first = master.ends.get('Fill1/0')!
  await client.send('Fill1', 'before')
  t.match(await rollback(), { status: 0 })
  await halt(broker)
  const restarted = await copyOf(t, '', { storePathRootDir })
  client.address = restarted.address
  await until(() => restarted.store.raft.ready)
  t.match(await client.send('Fill1', 'x'), { code: 14, remark: /is rolled back to RocketMQ/ })
  await halt(restarted)
  client.address = master.address
  t.match(await client.send('Fill1', 'after'), { code: ResponseCode.SUCCESS })
  const bodies = (await client.read('Fill1', 0, first)).map(({ body }) => String(body))
  t.strictSame(bodies, ['before', 'after'])
})
