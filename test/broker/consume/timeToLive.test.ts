// tier: thorough (a long series of cases)
/** `reserve.time`. deliveryModes.test.ts has what all modes of POP share. */
import t, { type Test } from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import {
  decodeStoredMessages,
  FIRST_POSITION,
  RequestCode,
  ResponseCode,
  type StoredMessage
} from '../../../src/protocol/index.ts'
import { hiddenReason, subjectOf } from '../../../src/store/index.ts'
import {
  eventually,
  halt,
  leaderOf,
  memberSettings,
  movedPlatform,
  newDirectory,
  serving,
  startBroker,
  until
} from '../helpers.ts'
import { PopClient } from '../popClient.ts'

const MINUTE_MS = 60_000
/** The clock jumps by hours. */
const NEVER_IDLE = { serverChannelMaxIdleTimeSeconds: '1000000' }

async function create(client: PopClient, topic: string, attributes: string, queues = 1) {
  const fields = { topic, readQueueNums: queues, writeQueueNums: queues, perm: 6, attributes }
  return await client.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, fields)
}

async function start(t: Test, attributes = '+reserve.time=1', queues = 1) {
  const platform = movedPlatform()
  const broker = await startBroker(t, NEVER_IDLE, { platform })
  await serving(broker)
  const client = new PopClient(t, broker.address)
  await create(client, 'T', attributes, queues)
  const pass = async (minutes: number): Promise<void> => {
    platform.advance(minutes * MINUTE_MS)
    await broker.store.cleanExpired()
  }
  return { platform, broker, client, pass }
}

/** Reads a queue to its end, as a pulling group does. */
async function pull({ store }: Broker, topic: string, group = 'G') {
  const messages: StoredMessage[] = []
  let pulls = 0
  for (let offset = 0; offset < store.queues.maxOffset(topic, 0); pulls++) {
    const request = { group, topic, queueId: 0, offset, maxMessages: 32, tagHashes: null }
    const { chunks, nextBeginOffset } = await store.reader.pull(request)
    messages.push(...decodeStoredMessages(Buffer.concat(chunks)))
    offset = nextBeginOffset
  }
  return { messages, bodies: messages.map(({ body }) => String(body)), pulls }
}

function sendBack(client: PopClient, { physicalOffset }: StoredMessage, delayLevel: number) {
  const fields = { offset: physicalOffset, group: 'G', delayLevel }
  return client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, fields)
}

t.test('one pull skips all expired messages, and their loss is reported once', async t => {
  const { platform, broker, client, pass } = await start(t)
  const { store } = broker
  await create(client, 'Other', '')
  await client.send('Other', 'kept', { queueId: 0 })
  await Promise.all(Array.from({ length: 2_000 }, () => client.send('T', 'old', { queueId: 0 })))
  const offset = { consumerGroup: 'G', topic: 'T', queueId: 0, commitOffset: 500 }
  await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, offset)
  await pass(59)
  t.equal(store.queues.minOffset('T', 0), 0)
  await client.send('T', 'new', { queueId: 0 })
  platform.advance(2 * MINUTE_MS)
  await until(() => store.queues.minOffset('T', 0) === 2_000)
  t.has(await pull(broker, 'T'), { pulls: 2 })
  t.strictSame((await pull(broker, 'T')).bodies, ['new'])
  t.strictSame((await pull(broker, 'Other')).bodies, ['kept'])
  await pass(1)
  t.strictSame(store.losses.of('expired')?.topics, [{ topic: 'T', groups: ['G'], messages: 1_500 }])
  await create(client, 'T', '-reserve.time')
  await pass(120)
  t.strictSame((await pull(broker, 'T')).bodies, ['new'], 'nothing returns, nothing more expires')
})

t.test('a step of the clock expires nothing until it has lasted for an hour', async t => {
  const moved = movedPlatform()
  let stepMs = 0
  const wallMs = moved.clock.wallMs.bind(moved.clock)
  moved.clock.wallMs = () => wallMs() + stepMs
  const broker = await startBroker(t, NEVER_IDLE, { platform: moved })
  await serving(broker)
  const { store } = broker
  const client = new PopClient(t, broker.address)
  await create(client, 'T', '+reserve.time=5')
  await create(client, 'Witness', '+reserve.time=1')
  await client.send('Witness', 'a', { queueId: 0 })
  await client.send('T', 'a', { queueId: 0 })
  moved.advance(50 * MINUTE_MS)
  stepMs = 600 * MINUTE_MS
  await until(() => store.storeClock.wallMs() > wallMs() + stepMs / 2)
  moved.advance(11 * MINUTE_MS)
  await until(() => store.queues.minOffset('Witness', 0) === 1)
  t.equal(store.queues.minOffset('T', 0), 0)
  moved.advance(61 * MINUTE_MS)
  await until(() => store.queues.minOffset('T', 0) === 1)
})

t.test('a restart does not make a wrong clock count', async t => {
  const platform = movedPlatform()
  let stepMs = 0
  const wallMs = platform.clock.wallMs.bind(platform.clock)
  platform.clock.wallMs = () => wallMs() + stepMs
  const settings = { ...NEVER_IDLE, storePathRootDir: newDirectory() }
  const first = await startBroker(t, settings, { platform })
  await serving(first)
  const client = new PopClient(t, first.address)
  await create(client, 'T', '+reserve.time=1')
  await client.send('T', 'old', { queueId: 0 })
  platform.advance(50 * MINUTE_MS)
  await client.send('T', 'fresh', { queueId: 0 })
  stepMs = 480 * MINUTE_MS
  await until(() => first.store.storeClock.wallMs() > wallMs() + stepMs / 2)
  await client.send('T', 'ahead', { queueId: 0 })
  await halt(first)
  const broker = await startBroker(t, settings, { platform })
  await serving(broker)
  platform.advance(11 * MINUTE_MS)
  await until(() => broker.store.queues.minOffset('T', 0) > 0)
  t.strictSame((await pull(broker, 'T')).bodies, ['fresh', 'ahead'])
})

t.test('the time of a delayed message begins when it is due', async t => {
  const { broker, client, pass } = await start(t)
  await client.send('T', 'late', { queueId: 0, props: { DELAY: '18' } })
  await client.send('T', 'old', { queueId: 0 })
  await pass(61)
  await pass(60)
  await until(() => broker.store.queues.maxOffset('T', 0) === 2)
  t.strictSame((await pull(broker, 'T')).bodies, ['late'])
})

t.test('retries of a pulling group expire with their original, dead letters do not', async t => {
  const { broker, client, pass } = await start(t)
  const { queues, losses, tables } = broker.store
  await client.heartbeat('G', { T: {} })
  for (const body of ['queued', 'pending', 'running', 'dead'])
    await client.send('T', body, { queueId: 0 })
  const [queued, pending, running, dead] = (await pull(broker, 'T')).messages
  const offset = { consumerGroup: 'G', topic: 'T', queueId: 0, commitOffset: 4 }
  await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, offset)
  await sendBack(client, pending!, 18)
  await sendBack(client, queued!, 1)
  await pass(50)
  await until(() => queues.maxOffset('%RETRY%G', 0) === 1)
  await sendBack(client, (await pull(broker, '%RETRY%G')).messages[0]!, 1)
  await pass(5)
  await until(() => queues.maxOffset('%RETRY%G', 0) === 2)
  await pass(6)
  t.equal((await sendBack(client, running!, 1)).code, ResponseCode.SUCCESS)
  await sendBack(client, dead!, -1)
  await pass(60)
  await until(() => tables.delayProgress(18) === 1)
  t.equal(queues.maxOffset('%RETRY%G', 0), 2, 'the pending and the running one were dropped')
  for (let i = 0; i < 2; i++) t.strictSame((await pull(broker, '%RETRY%G')).bodies, [])
  await until(() => (losses.of('expired')?.total ?? 0) >= 3)
  await pass(1)
  t.equal(losses.of('expired')?.total, 3)
  t.strictSame((await pull(broker, '%DLQ%G')).bodies, ['dead'])
})

t.test('a retry does not expire by the position or time of another message', async t => {
  const { broker, client, pass } = await start(t)
  const { store } = broker
  await client.heartbeat('G', { T: {} })
  await client.send('T', 'old', { queueId: 0 })
  await pass(61)
  const fresh = { RETRY_TOPIC: 'T', [FIRST_POSITION]: `${store.storeClock.storeMs()} 1` }
  await client.send('%RETRY%G', 'of another log', { props: fresh })
  await client.send('%RETRY%G', 'passed on', { props: { ...fresh, [FIRST_POSITION]: '1 1' } })
  const { bodies, messages } = await pull(broker, '%RETRY%G')
  t.strictSame(bodies, ['of another log', 'passed on'])
  const imported = subjectOf({ ...messages[0]!, properties: new Map(Object.entries(fresh)) })
  t.equal(hiddenReason(store.tables, imported), null, 'nor does one that an import has stored')
  await client.send('T', 'later', { queueId: 0 })
  await pass(61)
  t.strictSame((await pull(broker, '%RETRY%G')).bodies, [], 'they expire in their own time')
})

t.test('retries of a popping group expire with their original, at each priority', async t => {
  const { broker, client, pass } = await start(t, '+reserve.time=1,+message.type=PRIORITY', 2)
  const pop = async (pollMs = 0) =>
    (await client.popped('T', { group: 'G', invisibleMs: MINUTE_MS, pollMs })).map(m => m.body)
  await client.send('T', 'retried')
  t.strictSame(await pop(), ['retried'])
  await client.send('T', 'high', { props: { _SYS_MSG_PRIORITY_: '1' } })
  await client.send('T', 'low')
  await pass(50)
  await until(() => broker.store.tables.pops.count === 0)
  await client.send('T', 'new')
  await pass(11)
  t.strictSame(await pop(), ['new'])
  t.strictSame(await pop(), [])
})

t.test('only old messages expire in queues whose offsets have gaps', async t => {
  const platform = movedPlatform()
  const broker = await startBroker(t, { ...NEVER_IDLE, uniqueQueueOffsets: 'true' }, { platform })
  await serving(broker)
  const client = new PopClient(t, broker.address)
  await create(client, 'T', '+reserve.time=1', 2)
  await client.send('T', 'old', { queueId: 0 })
  platform.advance(61 * MINUTE_MS)
  for (const queueId of [1, 0]) await client.send('T', `new ${queueId}`, { queueId })
  await broker.store.cleanExpired()
  t.ok(broker.store.queues.maxOffset('T', 0) > 2)
  t.strictSame(new Set(await client.drain('T', { group: 'G' })), new Set(['new 0', 'new 1']))
})

t.test('a new group starts at the first message that has not expired', async t => {
  const { client, pass } = await start(t)
  await client.send('T', 'old', { queueId: 0 })
  await pass(61)
  for (const body of ['a', 'b']) await client.send('T', body, { queueId: 0 })
  const queue = { consumerGroup: 'New', topic: 'T', queueId: 0 }
  t.has(await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, queue), {
    code: ResponseCode.SUCCESS,
    extFields: { offset: '1' }
  })
})

t.test('a message that expires unconsumed frees its deduplication key', async t => {
  const { broker, client, pass } = await start(t)
  let id = 0
  const isStored = async (deduplicationKey: string, DELAY = '0'): Promise<boolean> => {
    const send = client.sendFields('T', { props: { UNIQ_KEY: `ID${++id}`, DELAY } })
    const fields = { ...send, deduplicationKey, withinMs: 600 * MINUTE_MS }
    const { code, extFields } = await client.invoke(RequestCode.SEND_JOB, fields, Buffer.from('m'))
    t.equal(code, ResponseCode.SUCCESS)
    return extFields?.['firstId'] === undefined
  }
  await isStored('pending', '18')
  await isStored('consumed')
  await isStored('unread')
  await isStored('due', '1')
  const offset = { consumerGroup: 'G', topic: 'T', queueId: 0, commitOffset: 1 }
  await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, offset)
  await pass(1)
  await until(() => broker.store.queues.maxOffset('T', 0) === 3)
  await pass(61)
  for (const key of ['pending', 'consumed']) t.notOk(await isStored(key), key)
  for (const key of ['unread', 'due']) t.ok(await isStored(key), key)
  t.notOk(await isStored('unread'), 'the new message has the key')
})

t.test('a recreated topic has none of the expiry of its predecessor', async t => {
  const { broker, client, pass } = await start(t)
  await client.send('T', 'old', { queueId: 0 })
  await pass(61)
  await client.invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'T' })
  await create(client, 'T', '')
  await client.send('T', 'new', { queueId: 0 })
  await pass(61)
  t.strictSame((await pull(broker, 'T')).bodies, ['new'])
  t.equal(broker.store.tables.visibility('T').rules.length, 0)
})

t.test('topics whose messages must stay reject it', async t => {
  const { client } = await start(t)
  const compacted = await create(client, 'Prices', '+cleanup.policy=COMPACTION,+reserve.time=1')
  t.match(compacted.remark, /compacted topic, which does not support a time to live/)
  t.match((await create(client, '%RETRY%G', '+reserve.time=1')).remark, /with their original/)
  t.equal((await create(client, '%DLQ%G', '+reserve.time=1')).code, ResponseCode.SUCCESS)
})

t.test('all members hide the same messages, after a failover and a restart too', async t => {
  const platform = movedPlatform()
  const settings = (await memberSettings(3, NEVER_IDLE)).map(each => ({
    ...each,
    storePathRootDir: newDirectory()
  }))
  const brokers = await Promise.all(settings.map(each => startBroker(t, each, { platform })))
  const first = await leaderOf(brokers)
  const client = new PopClient(t, first.address)
  await create(client, 'T', '+reserve.time=1')
  await client.send('T', 'old', { queueId: 0 })
  platform.advance(61 * MINUTE_MS)
  await until(() => brokers.every(({ store }) => store.queues.minOffset('T', 0) === 1))
  await first.stop()
  const at = brokers.indexOf(first)
  const next = await leaderOf(brokers.toSpliced(at, 1))
  const sender = new PopClient(t, next.address)
  await eventually(async () => (await sender.send('T', 'new', { queueId: 0 })).code === 0)
  brokers[at] = await startBroker(t, settings[at]!, { platform })
  for (const broker of brokers) {
    await until(() => broker.store.queues.maxOffset('T', 0) > 1)
    t.strictSame([...new Set((await pull(broker, 'T')).bodies)], ['new'])
  }
})
