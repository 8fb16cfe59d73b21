// tier: default
/** Retained messages and offline sessions are in the brokers' state database, not in a heap. */

import t, { type Test } from 'tap'
import { GatewayStorage, GatewayStorages } from '../../src/gateway/index.ts'
import { Source } from '../../src/mqtt/delivery/source.ts'
import { Reason } from '../../src/mqtt/packets/reasons.ts'
import { Retained } from '../../src/mqtt/retained.ts'
import { ReleasedSessions } from '../../src/mqtt/sessions/releasedSessions.ts'
import { MqttSession } from '../../src/mqtt/sessions/session.ts'
import { SessionMemory } from '../../src/mqtt/sessions/sessionMemory.ts'
import type { SessionRecord } from '../../src/mqtt/sessions/sessionRecord.ts'
import { MemoryBudget } from '../../src/platform/index.ts'
import { RequestCode } from '../../src/protocol/index.ts'
import { CLUSTER } from '../../src/store/index.ts'
import { DiskValues } from '../../src/store/values/diskValues.ts'
import { eventually, until } from '../broker/helpers.ts'
import { backendOf, startCluster } from '../client/cluster.ts'
import { followsChecklist } from '../helpers/checklist.ts'
import { platform } from '../helpers/platform.ts'
import { MqttClient, startGateway } from './mqttClient.ts'

const cluster = await startCluster(t, 1)
await cluster.settled()
const storages = await GatewayStorages.open(backendOf(t, cluster), 'MQTT_GATEWAY')
const MEMORY_BYTES = 16 * 1024 * 1024

/** Starts a gateway with little memory, whose time of day the test can advance. */
async function smallGateway(t: Test, settings = {}) {
  const time = { aheadMs: 0 }
  const clock = { ...platform.clock, wallMs: () => platform.clock.wallMs() + time.aheadMs }
  const host = { ...platform.host, memoryBytes: () => MEMORY_BYTES }
  const gateway = await startGateway(t, cluster.nameServer, settings, { ...platform, clock, host })
  const client = async (request: Parameters<MqttClient['connect']>[0]) => {
    const each = new MqttClient(t, gateway.port)
    return Object.assign(each, { connack: await each.connect(request) })
  }
  return { gateway, time, client }
}

function lasting(clientId: string, more = {}) {
  return { clientId, clean: false, properties: { sessionExpiryInterval: 1_000, ...more } }
}

/** Returns filters that take this part of the share `state`, at about 30 KB each. */
function deepFilters(topic: string, part: number): string[] {
  const { limitBytes } = new MemoryBudget('gateway', MEMORY_BYTES).shares.state
  const length = Math.ceil((limitBytes * part) / 30_000)
  return Array.from({ length }, (_, i) => `${topic}/${i}${'/x'.repeat(120)}`)
}

async function stored(clientId: string): Promise<SessionRecord | undefined> {
  const value = await storages.home.read('gateway:sessions', clientId)
  return value === undefined ? undefined : JSON.parse(value.slice(value.indexOf(' ')))
}

/** Disconnects a session that is too large to stay in memory. */
async function evict(client: MqttClient, clientId: string, topic: string): Promise<void> {
  await client.subscribe(...deepFilters(topic, 1 / 8))
  client.drop()
  await eventually(async () => (await stored(clientId))?.owner === '')
}

t.test(
  'retained messages are read as a client takes them, on any gateway, before newer ones',
  async t => {
    await cluster.topic('Paged', 1)
    const [first, second] = await Promise.all([smallGateway(t), smallGateway(t)])
    const camera = await first.client({ clientId: 'camera' })
    const topics = Array.from({ length: 30 }, (_, i) => `Paged/车间/${10 + i}`)
    const sizeOf = (at: number): number => (at % 10 === 4 ? 50_000 : 4_000)
    await Promise.all(
      topics.map((topic, at) => camera.publish(topic, Buffer.alloc(sizeOf(at)), { retain: true }))
    )
    await cluster.leader().store.checkpoint()
    const pages = t.capture(Retained.prototype, 'find', Retained.prototype.find)
    const request = lasting('viewer', { receiveMaximum: 1 })
    const before = await first.client(request)
    await before.subscribe('Paged/+/#')
    await before.next('publish')
    await camera.publish(topics.at(-1)!, 'newer')
    // A first page that is too late for the SUBACK is read again.
    t.strictSame([...new Set(pages().map(({ args }) => args[2]))], [undefined])
    const after = await second.client(request)
    const got: unknown[] = []
    while (got.length <= topics.length) {
      const { topic, payload, retain } = await after.message()
      got.push([topic, payload.length, retain])
    }
    t.strictSame(got, [
      ...topics.map((topic, at) => [topic, sizeOf(at), true]),
      [topics.at(-1), 5, false]
    ])
  }
)

t.test('a later page of retained messages overtakes no older message', async t => {
  await cluster.topic('Replaced', 1)
  const { client } = await smallGateway(t)
  const sender = await client({ clientId: 'replacer' })
  await sender.publish('Replaced/a', Buffer.alloc(20_000), { retain: true })
  await sender.publish('Replaced/b', Buffer.alloc(200_000), { retain: true })
  for (const key of 'cd') await sender.publish(`Replaced/${key}`, `${key}1`, { retain: true })
  const slow = await client({ clientId: 'slow', properties: { receiveMaximum: 1 } })
  await slow.subscribe('Replaced/#')
  for (const text of ['c2', 'c3']) await sender.publish('Replaced/c', text, { retain: true })
  const got: string[] = []
  while (got.length < 5) got.push((await slow.message()).text)
  t.strictSame(got.slice(2), ['d1', 'c2', 'c3'])
})

t.test('an evicted session gets all messages of a recreated topic, on any gateway', async t => {
  await cluster.topic('Again', 1)
  const first = await smallGateway(t)
  const sender = await first.client({ clientId: 'recreator' })
  for (const text of ['old', 'old']) await sender.publish('Again/a', text)
  for (const name of ['stays', 'moves']) {
    const device = await first.client(lasting(name))
    await device.subscribe('Again/a')
    await evict(device, name, 'Again')
  }
  await sender.publish('Again/a', 'deleted')
  const { address } = cluster.leader()
  await cluster.admin.invoke(address, RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'Again' })
  await cluster.topic('Again', 1)
  for (const text of '123') await sender.publish('Again/a', text)
  const second = await smallGateway(t)
  for (const each of [await first.client(lasting('stays')), await second.client(lasting('moves'))])
    for (const text of '123') t.equal((await each.message()).text, text)
})

t.test('only retained messages that have expired are removed', async t => {
  const device = await (await smallGateway(t)).client({ clientId: 'expiring' })
  for (const messageExpiryInterval of [100, 10_000])
    await device.publish(`Old/${messageExpiryInterval}`, 'x', {
      retain: true,
      properties: { messageExpiryInterval }
    })
  await device.publish('Old/never', 'x', { retain: true })
  const { brokerName } = storages.home
  const retained = new Retained('Old', storages)
  await retained.open(brokerName)
  const leftAfter = async (seconds: number): Promise<string[]> => {
    await retained.removeExpired(brokerName, Date.now() + seconds * 1_000)
    return (await retained.find(brokerName, '#', undefined)).values.map(({ key }) => key)
  }
  t.strictSame(await leftAfter(200), ['Old/10000', 'Old/never'])
  t.strictSame(await leftAfter(20_000), ['Old/never'])
})

t.test('a truncated response loses no key that waits between two reads of a large one', async t => {
  const space = 'gateway:retained:Large'
  await storages.home.change({ space, key: 'a', value: 'x'.repeat(2_200_000), account: '' })
  await storages.home.change({ space, key: 'b', value: 'x', account: '' })
  const values = await Promise.all(['a', 'b', 'a'].map(key => storages.home.read(space, key)))
  t.strictSame(
    values.map(value => value?.length),
    [2_200_000, 1, 2_200_000]
  )
})

t.test(
  "an evicted session gets its messages, and reads no other device's if it has none",
  async t => {
    await cluster.topic('Fleet', 1)
    const { client } = await smallGateway(t)
    for (const name of ['idle', 'busy']) {
      const device = await client(lasting(name))
      await device.subscribe(`Fleet/${name}/#`)
      await evict(device, name, 'Fleet')
    }
    const control = await client({ clientId: 'control' })
    await control.subscribe('Fleet/#')
    await control.publish('Fleet/busy/task', 'missed')
    await control.message()
    const reads = t.capture(Source.prototype, 'readPast', Source.prototype.readPast)
    const idle = await client(lasting('idle'))
    await control.publish('Fleet/idle', 'new')
    t.equal((await idle.message()).text, 'new')
    // With accounts, the device's own message at offset 1 is read again after the access check.
    t.equal(reads().filter(({ args }) => !followsChecklist || args[0] !== 1).length, 0)
    t.equal((await (await client(lasting('busy'))).message()).text, 'missed')
  }
)

t.test('the identifier of a removed retained message of QoS 2 is released', async t => {
  await cluster.topic('Removed', 1)
  const { client } = await smallGateway(t)
  const sender = await client({ clientId: 'remover' })
  await sender.publish('Removed/a', 'x', { retain: true, qos: 2 })
  const before = await client(lasting('holder'))
  await before.subscribe({ topic: 'Removed/a', qos: 2 })
  const { messageId } = await before.next('publish')
  await sender.publish('Removed/a', '', { retain: true })
  const after = await client(lasting('holder'))
  t.equal((await after.next('pubrel')).messageId, messageId)
})

t.test('a PUBREL that was not stored before an eviction leaves no marker', async t => {
  await cluster.topic('Marked', 1)
  const { client } = await smallGateway(t)
  const before = await client(lasting('marked'))
  await before.publish('Marked/a', 'x', { qos: 2, messageId: 77 })
  const { send } = GatewayStorage.prototype
  let isLost: boolean = false
  t.capture(
    GatewayStorage.prototype,
    'send',
    function (this: GatewayStorage, ...args: Parameters<typeof send>) {
      if (isLost || args[1][0]?.key !== 'marked') send.apply(this, args)
      else isLost = true
    }
  )
  before.send({ cmd: 'pubrel', messageId: 77 })
  await until(() => isLost)
  await evict(before, 'marked', 'Marked')
  const after = await client(lasting('marked'))
  after.send({ cmd: 'pubrel', messageId: 77 })
  await after.next('pubcomp')
  t.equal(await storages.home.read('gateway:received', 'marked'), undefined)
})

for (const isReplaced of [false, true])
  t.test(
    `an evicted session sends its will and expires${isReplaced ? ' without its gateway' : ''}`,
    async t => {
      await cluster.topic('Wills', 1)
      const first = await smallGateway(t)
      const { time, client } = isReplaced ? await smallGateway(t) : first
      const watcher = await client({ clientId: 'watcher' })
      await watcher.subscribe('Wills/gone')
      const will = {
        topic: 'Wills/gone',
        payload: Buffer.from('bye'),
        properties: { willDelayInterval: 500 }
      }
      await evict(await first.client({ ...lasting('gone'), will }), 'gone', 'Wills')
      if (isReplaced) await first.gateway.stop()
      t.ok((await stored('gone'))?.will)
      time.aheadMs = 500_000
      t.equal((await watcher.message()).text, 'bye')
      await eventually(async () => (await stored('gone'))?.will === null)
      time.aheadMs = 1_000_000
      await eventually(async () => (await stored('gone')) === undefined)
    }
  )

t.test('sessions expire although their deadlines do not fit into memory', async t => {
  const record = { owner: '', user: '', expirySeconds: 500, leftMs: Date.now(), will: null }
  const value = `1 ${JSON.stringify(record)}`
  const keys = Array.from({ length: 200 }, (_, i) => String(i).padEnd(1_000, 'x'))
  await Promise.all(
    keys.map(key => storages.home.change({ space: 'gateway:sessions', key, value, account: '' }))
  )
  const { prototype } = ReleasedSessions
  const watched = t.capture(prototype, 'watch', prototype.watch)
  const { time } = await smallGateway(t)
  await until(() => watched.calls.length >= keys.length)
  time.aheadMs = 500_000
  await t.resolves(eventually(async () => !(await Promise.all(keys.map(stored))).some(Boolean)))
})

t.test('subscriptions and sessions that do not fit are rejected until others leave', async t => {
  const { client } = await smallGateway(t)
  await evict(await client(lasting('large')), 'large', 'Fleet')
  const greedy = await client({ clientId: 'greedy' })
  const granted = await greedy.subscribe(...deepFilters('Fleet', 1))
  t.strictSame([granted[0], granted.at(-1)], [1, Reason.QUOTA_EXCEEDED])
  t.equal((await client(lasting('large'))).connack.reasonCode, Reason.QUOTA_EXCEEDED)
  await client({ clientId: 'greedy' })
  t.match((await client(lasting('large'))).connack, { reasonCode: 0, sessionPresent: true })
})

t.test("one user's sessions leave memory for others, and return all of theirs", async t => {
  const { state } = new MemoryBudget('gateway', MEMORY_BYTES).shares
  const memory = new SessionMemory(state)
  const sessions: MqttSession[] = []
  const admits = (user: string): boolean => {
    sessions.push(Object.assign(new MqttSession('device', {} as never), { user }))
    return memory.reserve(sessions.at(-1)!)
  }
  while (admits('alice')) memory.grow(sessions.at(-1)!, 10_000)
  t.ok(admits('bob'))
  for (const session of sessions) memory.release(session)
  t.equal(state.usedBytes, 0)
})

t.test('a broker writes values before they exceed their part of its memory', async t => {
  const limitBytes = 400_000
  const { attach, put } = DiskValues.prototype
  t.capture(DiskValues.prototype, 'attach', function (this: DiskValues, state) {
    attach.call(this, state, limitBytes)
  })
  let peakBytes = 0
  t.capture(DiskValues.prototype, 'put', function (this: DiskValues, space, key, value) {
    put.call(this, space, key, value)
    peakBytes = Math.max(peakBytes, this.unwrittenBytes)
  })
  const { term, store } = await (await startCluster(t, 1)).settled()
  const change = {
    type: 'putValue',
    room: 'gateway:retained:T',
    value: 'x'.repeat(300_000)
  } as const
  for (let i = 0; i < 10; i++) await term.execute({ ...change, key: String(i) }, CLUSTER)
  t.equal(store.tables.diskValues.retainedUsage.total, 3_000_010)
  t.ok(peakBytes < 2 * limitBytes, `${peakBytes} bytes`)
})

t.test("a gateway's lower expiry ends other sessions only when no gateway allows more", async t => {
  const lenient = await smallGateway(t)
  await evict(await lenient.client(lasting('kept')), 'kept', 'Fleet')
  const { start } = ReleasedSessions.prototype
  const started: ReleasedSessions[] = []
  t.capture(ReleasedSessions.prototype, 'start', function (this: ReleasedSessions) {
    started.push(this)
    start.call(this)
  })
  await smallGateway(t, { sessionExpiryMaxSeconds: 0 })
  await started[0]!.scan(null)
  t.ok(await stored('kept'))
  await lenient.gateway.stop()
  await eventually(async () => (await stored('kept')) === undefined)
})

t.test(
  'an evicted session gets the messages of a queue that its gateway learned of late',
  async t => {
    const { time, client } = await smallGateway(t)
    const device = await client(lasting('early'))
    await device.subscribe('Late/a')
    // The message's store time is before the disconnect, as if the route had been outdated.
    time.aheadMs = 500_000
    await evict(device, 'early', 'Late')
    await cluster.topic('Late', 1)
    const sender = await client({ clientId: 'late' })
    await sender.publish('Late/a', 'missed')
    const returned = await client(lasting('early'))
    await sender.publish('Late/a', 'new')
    t.equal((await returned.message()).text, 'missed')
  }
)

t.test('shared subscriptions and topic aliases count as memory of their session', async t => {
  await cluster.topic('Counted', 1)
  const { gateway, client } = await smallGateway(t, { topicAliasMaximum: 1_000 })
  const { state } = gateway.memory.shares
  const device = await client({ clientId: 'counted' })
  const before = state.available
  await device.subscribe('$share/s/Counted/a')
  t.ok(before - state.available > 10_000)
  await device.subscribe(...deepFilters('Counted', 1))
  const publish = {
    cmd: 'publish',
    topic: 'Counted/'.padEnd(1_000, 'x'),
    payload: '',
    qos: 0,
    dup: false,
    retain: false
  } as const
  for (let topicAlias = 1; topicAlias <= 50; topicAlias++)
    device.send({ ...publish, properties: { topicAlias } })
  t.equal((await device.next('disconnect')).reasonCode, Reason.QUOTA_EXCEEDED)
})

t.test('offline sessions are evicted in batches', async t => {
  const memory = new SessionMemory(new MemoryBudget('gateway', MEMORY_BYTES).shares.state)
  let evictions = 0
  for (let i = 0; i < 500; i++) {
    const session = new MqttSession('device', {} as never)
    memory.reserve(session)
    memory.setOffline(session, true)
    const surplus = memory.surplus(() => true)
    for (const each of surplus) memory.release(each)
    if (surplus.length > 0) evictions += 1
  }
  t.ok(evictions > 0 && evictions < 50, `${evictions} evictions`)
})

t.teardown(() => storages.close())
