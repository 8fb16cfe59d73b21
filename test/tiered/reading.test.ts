// tier: thorough (takes seconds)
import t from 'tap'
import { messagesOf, pull } from '../store/helpers.ts'
import { A_SEGMENT, byKey, names, onCluster, readAll, uploadInLogOrder } from './onCluster.ts'

const MANY = 3 * A_SEGMENT

t.test('every member serves tiered messages, also after a snapshot and a power loss', t =>
  onCluster(t, {}, async fixture => {
    const { cluster, bucket } = fixture
    await fixture.send('Idle', 2)
    await fixture.send('Gone', 5, 'old')
    await fixture.send('T', MANY)
    await fixture.offload()
    const joined = await fixture.replace(async () => {
      await fixture.recreate('Gone')
      await fixture.send('Gone', 2, 'new')
      await fixture.send('T', MANY)
      await fixture.offload()
      await fixture.send('T', 3)
      bucket.faults.add('away')
    })
    const late = fixture.storeOf(joined)
    t.equal(late.queues.minOffset('T', 0), 0, 'the start is known before the bucket was read')
    await t.rejects(pull(late, {}), /still indexing/, 'a consumer is not moved on')
    await t.rejects(late.lookups.offsetByTime('T', 0, 0), /still indexing/)
    t.match(await byKey(late, 'T', 'T0'), { incomplete: /still indexing/ })
    t.ok('tieredIndexing' in (await fixture.conditions(cluster.running.get(joined)!)))
    bucket.faults.clear()
    await fixture.indexed(joined)
    for (const machine of cluster.brokers) cluster.powerLoss(machine)
    cluster.startAll()
    await fixture.until('all run', () => cluster.running.size === 3 && cluster.leader() !== null)
    const { appliedIndex } = fixture.store.runtime()
    for (const machine of cluster.brokers) {
      const store = await fixture.indexed(machine)
      await fixture.until('applied', () => store.runtime().appliedIndex >= appliedIndex)
      t.strictSame(await readAll(store, 'T'), names('T', 0, 2 * MANY + 3))
      t.strictSame(await readAll(store, 'Idle'), names('Idle', 0, 2))
      t.equal((await byKey(store, 'T', 'all')).messages.length, 2 * MANY + 3)
      t.strictSame(await readAll(store, 'Gone'), names('new', 0, 2))
      t.equal((await byKey(store, 'Gone', 'all')).messages.length, 2, 'none of the deleted topic')
      const [one] = messagesOf(await pull(store, { offset: 20 }))
      t.equal(await store.lookups.offsetByTime('T', 0, one!.storeTimestamp), 20)
      t.equal(await store.lookups.offsetByTime('T', 0, one!.storeTimestamp, 'upper'), 23)
      t.ok(await store.lookups.messageAt(one!.physicalOffset))
      t.equal(await store.lookups.messageAt(one!.physicalOffset + 1), null)
      t.match(store.runtime().damage, { queueBlocks: 0, rebuiltBlocks: 0, rebuiltRuns: 0 })
    }
    t.equal(fixture.store.losses.of('noGroup'), null, 'no message counts as lost')
  })
)

t.test('the keys of uploaded messages survive a power loss, without the bucket', t =>
  onCluster(t, {}, async fixture => {
    const { cluster, bucket } = fixture
    await fixture.send('T', MANY)
    await fixture.offload()
    bucket.faults.add('away')
    for (const machine of cluster.brokers) cluster.powerLoss(machine)
    cluster.startAll()
    await fixture.until('all run', () => cluster.running.size === 3 && cluster.leader() !== null)
    for (const { store } of cluster.running.values()) {
      t.equal(store.tiered.unindexedBytes, 0, 'nothing has to be indexed again')
      t.ok(store.lookups.mayHaveKey({ topic: 'T', key: 'T0' }), 'the first key is known')
    }
  })
)

t.test('a leader that lacks indexes hands over to a member that has them (R-H8)', t =>
  onCluster(t, {}, async fixture => {
    const { cluster, bucket } = fixture
    const joined = await fixture.replace(async () => {
      await fixture.send('T', MANY)
      await fixture.offload()
      bucket.faults.add('away')
    })
    const { selfId } = fixture.storeOf(joined).raft.status()
    await fixture.until('it leads', () => fixture.store.raft.transferLeadership(selfId))
    await fixture.until('it is ready', () => cluster.leader() === joined)
    await fixture.send('T', 1)
    await fixture.until('it hands over', () => ![null, joined].includes(cluster.leader()))
    t.ok(fixture.storeOf(joined).tiered.unindexedBytes > 0)
    bucket.faults.clear()
    await fixture.indexed(joined)
    t.ok(await fixture.store.raft.transferLeadership(selfId))
    await cluster.scheduler.delay(10_000)
    t.equal(cluster.leader(), joined, 'with its indexes it stays')
  })
)

t.test('the small limits for old messages on the disk do not hold for the bucket', t =>
  onCluster(t, {}, async fixture => {
    const { cluster, store, leader } = fixture
    t.capture(cluster.leader()!.process!.platform.host, 'memoryBytes', () => 100)
    leader.config.update([
      ['accessMessageInMemoryMaxRatio', '1'],
      ['maxTransferCountOnMessageInDisk', '8']
    ])
    fixture.bucket.faults.add('away')
    await fixture.send('T', A_SEGMENT + 4)
    t.equal((await pull(store, { maxMessages: 12 })).messageCount, 8)
    fixture.bucket.faults.clear()
    await fixture.offload()
    t.equal((await pull(store, { maxMessages: 12 })).messageCount, 12)
  })
)

for (const parts of ['log', 'sorted/log'])
  t.test(
    `a damaged object in ${parts} is never delivered or skipped, and statistics do without it`,
    t => {
      if (parts === 'log') uploadInLogOrder(t)
      return onCluster(t, {}, async fixture => {
        await fixture.send('Gone', 1)
        const [gone] = messagesOf(await pull(fixture.store, { topic: 'Gone' }))
        await fixture.send('T', MANY)
        await fixture.store.execute({ type: 'deleteTopic', topic: 'Gone' })
        await fixture.offload()
        const { store, bucket } = fixture
        const { folder } = store.tables.tiered.head!
        const name = bucket.names(`${folder}/${parts}`).find(each => each.endsWith('65536'))
        const object = bucket.objects.get(`${folder}/${parts}/${name}`)!
        const at = object.indexOf('T0  ')
        object[at]! ^= 1
        await t.rejects(pull(store, {}), /is damaged/)
        t.match(await byKey(store, 'T', 'T0'), { incomplete: /is damaged/ })
        t.match(await fixture.conditions(), { objectStoreUnavailable: /is damaged/ })
        t.ok((await store.lookups.storeTimeAt('T', 0, 0)) > 0)
        await store.sizes.measure()
        const first = await store.lookups.offsetByPosition('T', 0, store.raft.log.startPosition)
        t.match(
          store.sizes.of('T'),
          { messages: MANY - first, isEstimate: false },
          'only the local log counts'
        )
        t.ok((await fixture.leader.metrics()).some(({ name }) => name === 'ledgermq_tiered_bytes'))
        object[at]! ^= 1
        t.strictSame(await readAll(store, 'T'), names('T', 0, MANY))
        t.equal(await store.lookups.messageAt(gone!.physicalOffset), null, 'its topic is deleted')
      })
    }
  )

t.test('a member without a bucket serves tiered messages after a restart with one', t =>
  onCluster(t, {}, async fixture => {
    const { cluster, follower } = fixture
    await fixture.send('T', MANY)
    await fixture.offload()
    const restart = async (): Promise<void> => {
      cluster.kill(follower)
      cluster.start(follower)
      await fixture.until('it runs', () => cluster.running.has(follower))
    }
    const { restore } = t.intercept(cluster.plan, 'history', { value: null })
    await restart()
    restore()
    await t.rejects(pull(fixture.storeOf(follower), {}), /this member has no objectStoreBucket/)
    t.match(await fixture.conditions(cluster.running.get(follower)!), {
      objectStoreUnavailable: /no objectStoreBucket/
    })
    await restart()
    t.strictSame(await readAll(await fixture.indexed(follower), 'T'), names('T', 0, MANY))
  })
)
