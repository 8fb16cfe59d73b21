// tier: thorough (restarts brokers)
/** The requests of RocketMQ's clients reach messages that retention has moved. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import { decodeStoredMessages, RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import { readAll } from '../../store/moved/derived.ts'
import { MemoryBucket, SMALL_TIERED_STORE, toBucket } from '../../tiered/memoryBucket.ts'
import { Forking, named } from '../cluster/forking.ts'
import { smallSegments } from '../compacted.ts'
import {
  eventually,
  halt,
  leaderOf,
  memberSettings,
  type Settings,
  serving,
  startBroker,
  until
} from '../helpers.ts'
import { PopClient } from '../popClient.ts'

const LIGHT = { enableLmq: 'true', enableMultiDispatch: 'true' }

function clientOf(t: Test, { address }: Broker): PopClient {
  return new PopClient(t, address)
}

/** Resolves when everything that is stored so far has expired, and has left the members' logs. */
async function trimAll(t: Test, leader: Broker, members = [leader]): Promise<void> {
  const { store } = leader
  const end = store.lookups.endPosition
  const client = clientOf(t, leader)
  for (let n = 0; n < 3; n++) await client.send('Filler', Buffer.alloc(store.segmentBytes / 2))
  store.configure({ fileReservedMs: 1 })
  await eventually(async () => {
    await store.cleanExpired()
    return members.every(member => member.store.raft.log.startPosition >= end)
  })
}

/** Makes the group G owe all messages of queue 0. */
async function subscribe(client: PopClient, topic: string): Promise<void> {
  const fields = { consumerGroup: 'G', topic, queueId: 0, commitOffset: 0 }
  const { code, remark } = await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  if (code !== 0) throw new Error(`${code} ${remark}`)
}

async function start(t: Test, settings = {}): Promise<Forking> {
  const site = await Forking.start(t, { ...smallSegments, ...settings })
  await site.topic('T')
  return site
}

/** Restarts the broker without its state database, so that it builds its queues anew. */
async function rebuild(site: Forking): Promise<void> {
  await site.restart(() => rm(join(site.directory, 'state'), { recursive: true }))
  await until(() => !site.broker.store.isIndexing)
}

/** Reads queue 0 as a client does, which follows corrections of its offset. */
async function bodiesOf(client: PopClient, topic: string): Promise<string[]> {
  const bodies: string[] = []
  for (let offset = 0; ; ) {
    const { code, remark, body, extFields } = await client.pull(topic, 0, offset)
    if (code === ResponseCode.PULL_NOT_FOUND) return bodies
    if (extFields?.['nextBeginOffset'] === undefined) throw new Error(`${code} ${remark}`)
    if (body !== null) bodies.push(...decodeStoredMessages(body).map(each => String(each.body)))
    offset = Number(extFields['nextBeginOffset'])
  }
}

t.test('a moved message is sent back by its position', async t => {
  const site = await start(t)
  const client = clientOf(t, site.broker)
  await site.send('T', ['job'])
  await subscribe(client, 'T')
  await trimAll(t, site.broker)
  const [job] = await client.read('T', 0)
  const fields = { group: 'G', offset: job!.physicalOffset, delayLevel: -1, unitMode: false }
  t.match(await client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, fields), { code: 0 })
  await trimAll(t, site.broker)
  t.strictSame(await bodiesOf(client, '%DLQ%G'), ['job'])
})

for (const order of [false, true])
  t.test(`moved messages are acknowledged and revived during trims, order: ${order}`, async t => {
    const site = await start(t)
    const client = clientOf(t, site.broker)
    await site.send('T', ['a', 'b', 'c'])
    await subscribe(client, 'T')
    await trimAll(t, site.broker)
    const [a, , c] = await client.popped('T', { order, invisibleMs: 600_000 })
    await trimAll(t, site.broker)
    t.match([await client.ack(a!), await client.ack(c!)], [{ code: 0 }, { code: 0 }])
    await trimAll(t, site.broker)
    site.platform.advance(700_000)
    const again = await eventually(async () => (await client.popped('T', { order }))[0])
    t.equal(again.body, 'b')
  })

t.test('a light message queue reads moved messages through its blocks on the disk', async t => {
  const site = await start(t, LIGHT)
  await until(() => site.broker.store.tables.light.isOn)
  const sent = named('m', 400)
  await site.send('T', sent, { INNER_MULTI_DISPATCH: '%LMQ%a' })
  await subscribe(clientOf(t, site.broker), '%LMQ%a')
  await trimAll(t, site.broker)
  t.equal(site.broker.store.queues.minOffset('T', 0), sent.length, 'nobody reads the topic')
  t.strictSame(await bodiesOf(clientOf(t, site.broker), '%LMQ%a'), sent)
  await rebuild(site)
  t.strictSame(await bodiesOf(clientOf(t, site.broker), '%LMQ%a'), sent)
  t.strictSame(await bodiesOf(clientOf(t, site.broker), 'T'), [])
})

t.test('a queue is rebuilt from moved messages across the gap of a fork', async t => {
  const site = await start(t)
  await site.send('T', ['a', 'b'])
  await subscribe(clientOf(t, site.broker), 'T')
  await site.restore(await site.backUp())
  await site.send('T', ['c', 'd'])
  t.notOk(site.broker.store.tables.gaps.isEmpty)
  await trimAll(t, site.broker)
  await site.send('T', ['e'])
  t.strictSame(await bodiesOf(clientOf(t, site.broker), 'T'), ['a', 'b', 'c', 'd', 'e'])
  await rebuild(site)
  t.strictSame(await bodiesOf(clientOf(t, site.broker), 'T'), ['a', 'b', 'c', 'd', 'e'])
})

t.test('moved messages stay when tiered storage is turned on', async t => {
  const site = await start(t)
  await site.send('T', ['k moved'])
  await subscribe(clientOf(t, site.broker), 'T')
  await trimAll(t, site.broker)
  await halt(site.broker)
  const bucket = new MemoryBucket()
  const settings = { ...SMALL_TIERED_STORE, storePathRootDir: site.directory }
  const broker = await startBroker(t, settings, { openTieredStore: bucket.history() })
  await serving(broker)
  await until(() => broker.store.tables.tiered.isOn)
  const client = clientOf(t, broker)
  await client.send('T', 'k stored', { props: { KEYS: 'k' } })
  await toBucket(broker)
  await client.send('T', 'k local', { props: { KEYS: 'k' } })
  t.strictSame(await bodiesOf(client, 'T'), ['k moved', 'k stored', 'k local'])
  const { lookups } = broker.store
  const query = { topic: 'T', key: 'k', maxMessages: 9 }
  t.equal((await lookups.query(query)).messages.length, 2)
  t.equal((await lookups.query({ ...query, includeTiered: true })).messages.length, 3)
  t.equal(await lookups.offsetByTime('T', 0, 1), 0)
})

t.test('a wiped member builds a queue from both the bucket and the moved messages', async t => {
  const members = await memberSettings(3, smallSegments)
  let brokers = await Promise.all(members.map(settings => startBroker(t, settings)))
  let leader = await leaderOf(brokers)
  await clientOf(t, leader).send('T', 'moved', { props: { KEYS: 'k' } })
  await subscribe(clientOf(t, leader), 'T')
  await trimAll(t, leader, brokers)
  await Promise.all(brokers.map(halt))
  const bucket = new MemoryBucket()
  const startTiered = (settings: Settings): Promise<Broker> =>
    startBroker(t, { ...settings, ...SMALL_TIERED_STORE }, { openTieredStore: bucket.history() })
  brokers = await Promise.all(members.map(startTiered))
  leader = await leaderOf(brokers)
  await until(() => leader.store.tables.tiered.isOn)
  await clientOf(t, leader).send('T', 'stored', { props: { KEYS: 'k' } })
  await toBucket(leader)
  const at = brokers.findIndex(broker => broker !== leader)
  await halt(brokers[at]!)
  await rm(members[at]!['storePathRootDir']!, { recursive: true })
  const { store } = await startTiered(members[at]!)
  const { appliedIndex } = leader.store.runtime()
  await until(() => store.runtime().appliedIndex >= appliedIndex && !store.isIndexing)
  const bodies = (await readAll(store, 'T', 0)).map(({ body }) => String(body))
  t.strictSame(bodies, ['moved', 'stored'])
  const query = { topic: 'T', key: 'k', maxMessages: 9, includeTiered: true }
  t.equal((await store.lookups.query(query)).messages.length, 2)
})
