// tier: thorough (fills each table of a small budget)

import t, { type Test } from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import { cleanUp } from '../../../src/broker/metadata/groups/groupCleanup.ts'
import { precedesTopic } from '../../../src/broker/metadata/groups/index.ts'
import { newGroup } from '../../../src/broker/metadata/groups/unusedGroups.ts'
import { offsetWithoutLeader } from '../../../src/broker/metadata/offsets/index.ts'
import { LanguageCode, LockBatchRequestBody, RequestCode } from '../../../src/protocol/index.ts'
import { CLUSTER } from '../../../src/store/index.ts'
import { TABLE_NAMES, TABLE_SETTINGS, Tables } from '../../programs/production/tables.ts'
import {
  halt,
  leaderOf,
  memberSettings,
  movedPlatform,
  platform,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

const tiny = { ...platform, host: { ...platform.host, memoryBytes: () => 20 * 2 ** 20 } }

function fullness({ platform }: Broker): number {
  const { usedBytes, limitBytes } = platform.memory.shares.state
  return usedBytes / limitBytes
}

/** Occupies most of the smallest share, so that few requests fill the rest. */
function occupy({ platform }: Broker): void {
  const { state } = platform.memory.shares
  const bytes = 0.76 * 2 ** 22 - state.usedBytes
  state.track(() => bytes)
}

// The test after these restarts all tables together, and the suite `full-tables` each alone.
for (const name of TABLE_NAMES)
  t.test(`${name} are rejected before the memory is full`, async t => {
    const broker = await startBroker(t, TABLE_SETTINGS, { platform: tiny })
    await serving(broker)
    occupy(broker)
    const tables = new Tables(t, broker.address)
    const counts = await tables.fill([name])
    t.ok(fullness(broker) > 0.8 && fullness(broker) < 1, `${fullness(broker)}, ${counts[name]}`)
    await tables.consume(broker.address)
    await tables.verify()
  })

t.test('all tables together fit into the smallest member, and survive a failover', async t => {
  const settings = await memberSettings(3, { ...TABLE_SETTINGS, raftElectionTimeoutMillis: '2000' })
  const start = (at: number, on = tiny) => startBroker(t, settings[at], { platform: on })
  const brokers = await Promise.all([0, 1, 2].map(at => start(at, platform)))
  const smallest = (brokers.indexOf(await leaderOf(brokers)) + 1) % 3
  await halt(brokers[smallest]!)
  brokers[smallest] = await start(smallest)
  const leader = await leaderOf(brokers)
  await until(
    () => leader.limits.all.find(({ name }) => name === 'memory of topics')!.max < 2 ** 22
  )
  for (const { platform } of brokers) platform.memory.shares.state.track(() => 2 * 2 ** 20)
  const tables = new Tables(t, leader.address)
  await tables.fill(TABLE_NAMES, 16)
  t.ok(fullness(brokers[smallest]!) < 1, `${fullness(brokers[smallest]!)}`)
  await halt(leader)
  const others = brokers.filter(broker => broker !== leader)
  await tables.consume((await leaderOf(others)).address)
  await Promise.all(others.map(broker => halt(broker)))
  await tables.consume((await leaderOf(await Promise.all([0, 1, 2].map(at => start(at))))).address)
  await tables.verify()
})

t.test('a group whose commit was rejected skips no message', async t => {
  const broker = await startBroker(t, {}, { platform: tiny })
  await serving(broker)
  const tables = new Tables(t, broker.address)
  await tables.createTopic('T', 512)
  await tables.createGroup('G')
  // More than the table's guaranteed part, of which commits would leave some to other groups.
  const offsets = Array.from({ length: 500 }, (_, queueId) => ({
    group: 'G',
    topic: 'T',
    queueId,
    offset: 0
  }))
  await broker.term.execute({ type: 'setOffsets', offsets }, CLUSTER)
  broker.platform.memory.shares.state.track(() => 2 ** 30)
  // Only a large request is certain to measure the share again.
  t.equal((await tables.createTopic('Large', 512)).code, 1)
  const commit = (queueId: number, commitOffset = 0, consumerGroup = 'G') =>
    tables.client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, {
      consumerGroup,
      topic: 'T',
      queueId,
      commitOffset,
      bname: 'b'
    })
  t.match(await commit(511), { code: 1, remark: /memory for tables is full/ })
  t.equal((await commit(0, 1)).code, 0, 'an existing offset still moves')
  await until(() => precedesTopic(broker.store, 'G', 'T'))

  // A lock keeps each group from being evicted.
  for (let n = 0; await broker.groups.ensure(`${n}`.padEnd(100, 'x')).catch(() => null); n++)
    await broker.term.execute(
      {
        type: 'lockQueues',
        group: `${n}`.padEnd(100, 'x'),
        clientId: 'c',
        queues: [{ topic: 'T', queueId: 0 }]
      },
      CLUSTER
    )
  const unstored = 'U'.repeat(100)
  t.match(await commit(0, 0, unstored), { code: 1, remark: /memory for tables is full/ })
  await until(() => precedesTopic(broker.store, unstored, 'T'))
  t.equal(broker.groups.find(unstored), undefined, 'also a group that could not be created')
})

t.test('removed groups leave no expired offsets or locks, and resume where they were', async t => {
  const moved = movedPlatform()
  const broker = await startBroker(t, {}, { platform: moved })
  await serving(broker)
  const { store, term } = broker
  await new TestClient(t, broker.address).send('T', 'x')
  await term.upgradeFeatureLevel()
  await broker.groups.ensure('Living')
  const queue = { topic: 'T', queueId: 0 }
  const offsets = Object.entries({ Expired: 0, Living: 0, Recent: 1 }).map(([group, offset]) => ({
    ...queue,
    group,
    offset
  }))
  await term.execute({ type: 'setOffsets', offsets }, CLUSTER)
  await term.execute(
    { type: 'lockQueues', group: 'Living', clientId: 'c', queues: [queue] },
    CLUSTER
  )
  moved.advance(61_000)
  store.configure({ protectsAllGroups: true })
  await cleanUp(term, broker)
  t.equal(
    store.tables.groupsOf('T').length,
    3,
    'a protected backlog may begin at the first message'
  )
  store.configure({ protectsAllGroups: false, fileReservedMs: 1_000 })
  await cleanUp(term, broker)
  t.equal(store.tables.groupsOf('T').length, 3, 'so may that of a group which has left')
  broker.config.update([['autoCreateSubscriptionGroup', 'false']])
  await cleanUp(term, broker)
  t.strictSame(store.tables.groupsOf('T'), ['Living', 'Recent'])
  t.strictSame([store.tables.offsetBytes.of('Expired'), store.tables.lockBytes.total], [0, 0])
  t.strictSame(
    ['Expired', 'New'].map(group => precedesTopic(store, group, 'T')),
    [true, false]
  )
})

const namesOf = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, n) => `${prefix}${n}`)

/** Starts a broker whose share is overfull, with 100 groups that have an offset in the topic T. */
async function overfull(t: Test, { areEvictable = false } = {}) {
  const broker = await startBroker(t, TABLE_SETTINGS, { platform: tiny })
  await serving(broker)
  const tables = new Tables(t, broker.address)
  await tables.createTopic('T', 512)
  const names = namesOf('Old', 100)
  const settings = areEvictable ? {} : { retryMaxTimes: 3 }
  await Promise.all(
    names.map(name =>
      broker.term.execute({ type: 'putGroup', group: { ...newGroup(name), ...settings } }, CLUSTER)
    )
  )
  const offsets = names.map(group => ({ group, topic: 'T', queueId: 0, offset: 0 }))
  await broker.term.execute({ type: 'setOffsets', offsets }, CLUSTER)
  broker.platform.memory.shares.state.track(() => 2 ** 30)
  // Only a large request is certain to measure the share again.
  t.equal((await tables.createTopic('Large', 512)).code, 1)
  const isMarked = (group: string): boolean => precedesTopic(broker.store, group, 'T')
  return { broker, client: tables.client, pops: tables.pops, isMarked }
}

t.test('any number of rejected commits is recorded, also after a failed write', async t => {
  const { broker, client, isMarked } = await overfull(t)
  const { term, groups } = broker
  const queue = { topic: 'T', queueId: 0 }
  const query = RequestCode.QUERY_CONSUMER_OFFSET
  await client.must(query, { ...queue, consumerGroup: 'Queried' })
  const { barrier } = term
  term.barrier = () => {
    term.barrier = barrier
    return Promise.reject(new Error('timeout'))
  }
  const names = namesOf('New', 1_100)
  t.notOk(names.some(group => groups.memory.admitsOffset({ ...queue, group })))
  await until(() => names.every(isMarked))
  t.notOk(isMarked('Queried'), 'a query writes no mark')
  client.language = LanguageCode.CPP
  const request = client.command(query, { ...queue, consumerGroup: 'New0' })
  t.equal(offsetWithoutLeader(request, broker)?.code, 0, 'a mark counts without a leader too')
})

t.test('a consumer that waits for memory skips no message', async t => {
  const { client, pops, isMarked } = await overfull(t)
  const full = { code: 1, remark: /memory for tables is full/ }
  const mqSet = Array.from({ length: 512 }, (_, queueId) => ({
    topic: 'T',
    brokerName: 'b',
    queueId
  }))
  const lock = (consumerGroup: string) => {
    const body = LockBatchRequestBody.of({ consumerGroup, clientId: 'c', mqSet })
    return client.invoke(RequestCode.LOCK_BATCH_MQ, {}, LockBatchRequestBody.encode(body))
  }
  t.match(await pops.pop('T', { group: 'Popping', initMode: 1 }), full)
  t.match(await client.heartbeat('Joining', { T: { expression: 'x'.repeat(20_000) } }), full)
  t.match(await lock('Locking'), full)
  await lock('Old0')
  await until(() => ['Popping', 'Joining', 'Locking', 'Old0'].every(isMarked))
})

t.test('offsets that fill the whole share admit no further group', async t => {
  const { broker } = await overfull(t)
  const queue = { topic: 'T', queueId: 0 }
  await broker.term.execute({ type: 'putGroup', group: newGroup('New') }, CLUSTER)
  t.ok(broker.groups.memory.admitsOffset({ ...queue, group: 'New' }))
  const offsets = namesOf('Evicted', 8_000).map(group => ({ ...queue, group, offset: 0 }))
  await broker.term.execute({ type: 'setOffsets', offsets }, CLUSTER)
  t.notOk(broker.groups.memory.admitsOffset({ ...queue, group: 'New' }))
})

t.test('a full share admits one producer for the checks of a transaction', async t => {
  const { broker, client } = await overfull(t)
  t.equal((await client.send('T', 'x', { props: { TRAN_MSG: 'true', PGROUP: 'PG' } })).code, 0)
  for (const each of [client, new TestClient(t, broker.address, 'second')])
    await each.heartbeat('Old0', {}, { producers: [...namesOf('P', 100), 'PG'] })
  t.strictSame(
    ['P99', 'PG'].map(group => broker.producers.members(group).length),
    [0, 1]
  )
})

t.test('in an overfull share, groups replace idle ones instead of evicting them all', async t => {
  const { broker } = await overfull(t, { areEvictable: true })
  const { groups } = broker.store.tables
  const { size } = groups
  for (const name of ['New', ...namesOf('Old', 100)]) await broker.groups.ensure(name)
  t.ok(Math.abs(groups.size - size) < 32, `${groups.size} of ${size}`)
})
