// tier: thorough (a simulated group for each case; reading.test.ts has the main ones)
import t from 'tap'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { readPoints } from '../../src/store/backup/backupPoints.ts'
import { type GroupSettings, planBackupRestore, type WritableStore } from '../../src/store/index.ts'
import { encodeSums, sumsName } from '../../src/tiered/layout.ts'
import { SHOWN_DISK_BYTES } from '../programs/sim/machine.ts'
import { targetOf } from '../programs/sim/tiered.ts'
import { message, messagesOf, pull, send } from '../store/helpers.ts'
import {
  A_SEGMENT,
  byKey,
  type Fixture,
  names,
  onCluster,
  readAll,
  SEGMENT_BYTES
} from './onCluster.ts'

const MANY = 3 * A_SEGMENT

/** Makes the disks so small that a segment must go. */
function shrinkDisks({ cluster }: Fixture): void {
  for (const { disk } of cluster.brokers)
    disk.shownBytes = Math.ceil((disk.usedBytes() - 0.5 * SEGMENT_BYTES) / 0.85)
}

function healDisks({ cluster }: Fixture): void {
  for (const { disk } of cluster.brokers) disk.shownBytes = SHOWN_DISK_BYTES
}

function commit(store: WritableStore, offset: number): Promise<unknown> {
  return store.execute({
    type: 'setOffsets',
    offsets: [{ group: 'G', topic: 'T', queueId: 0, offset }]
  })
}

/** Stores some segments, then fills others while the bucket is away. Returns the count of both. */
async function outage(fixture: Fixture): Promise<number> {
  await fixture.send('T', MANY)
  await fixture.offload()
  fixture.bucket.faults.add('away')
  await fixture.send('T', 2 * MANY)
  return 3 * MANY
}

async function loseFiles(fixture: Fixture, part: string): Promise<WritableStore> {
  const { cluster, follower } = fixture
  await cluster.stopInOrder(follower)
  await follower.disk.mount().remove(`/store/${part}`)
  cluster.start(follower)
  await fixture.until('it runs', () => cluster.running.has(follower))
  return fixture.storeOf(follower)
}

t.test('a trim waits for the bucket, and a full disk costs not even a consumed message', t =>
  onCluster(t, {}, async fixture => {
    const count = await outage(fixture)
    const { position } = fixture.store.tables.trim
    t.equal(await fixture.store.cleanExpired(), false)
    await commit(fixture.store, count)
    shrinkDisks(fixture)
    await fixture.until('the operator is told', async () => {
      const found = await fixture.conditions()
      return 'tieredBacklogFillsDisk' in found && 'tieredUploadLag' in found
    })
    t.match(await fixture.conditions(), {
      tieredBacklogFillsDisk: /only copy: .* cleanFileForciblyEnable=true/,
      tieredUploadLag: /connection refused/
    })
    t.equal(fixture.store.tables.trim.position, position)
    fixture.bucket.faults.clear()
    await fixture.until('room is made', () => fixture.store.tables.trim.position > position)
    t.notOk('tieredBacklogFillsDisk' in (await fixture.conditions()))
    t.strictSame(await readAll(fixture.store, 'T'), names('T', 0, count))
  })
)

t.test('with cleanFileForciblyEnable a full disk makes a gap, which every member skips', t =>
  onCluster(t, {}, async fixture => {
    fixture.leader.config.update([['cleanFileForciblyEnable', 'true']])
    const count = await outage(fixture)
    await commit(fixture.store, count)
    shrinkDisks(fixture)
    await fixture.until('there is a gap', () => fixture.store.losses.of('gap') !== null)
    healDisks(fixture)
    t.ok('tieredGap' in (await fixture.conditions()))
    t.equal(fixture.store.losses.of('disk'), null)
    fixture.bucket.faults.clear()
    await fixture.offload()
    const joined = await fixture.replace(async () => {
      await fixture.send('T', MANY)
      await fixture.offload()
    })
    const all = names('T', 0, count + MANY)
    const read = await readAll(fixture.store, 'T')
    const lost = fixture.store.losses.of('gap')!.total
    const first = all.findIndex((name, at) => read[at] !== name)
    t.ok(first > 0 && lost > 0)
    t.strictSame(read, all.toSpliced(first, lost), 'exactly the reported messages are missing')
    t.strictSame(await readAll(await fixture.indexed(joined), 'T'), read)
    t.match(await pull(fixture.store, { offset: first }), { nextBeginOffset: first + lost })
    t.strictSame(await readAll(await loseFiles(fixture, 'consumequeue'), 'T'), read)
  })
)

t.test('the operator may choose sends over unconsumed messages', t =>
  onCluster(t, {}, async fixture => {
    await outage(fixture)
    await commit(fixture.store, 0)
    shrinkDisks(fixture)
    await fixture.until('it is rejected', () => fixture.store.tiered.blocker !== null)
    t.equal(fixture.store.losses.of('gap'), null)
    t.notOk('backlogFillsDisk' in (await fixture.conditions()), 'releasing G would not help')
    fixture.leader.config.update([['cleanFileForciblyEnable', 'true']])
    await fixture.until('there is a gap', () => fixture.store.losses.of('gap') !== null)
    t.match(fixture.store.losses.of('disk')?.topics, [{ topic: 'T', groups: ['G'] }])
  })
)

t.test("a full disk deletes what has outlived the bucket's retention, unless it is owed", t =>
  onCluster(t, { reservedMs: 20_000 }, async fixture => {
    fixture.leader.config.update([['protectUnconsumedMessages', 'true']])
    await commit(fixture.store, 0)
    const count = await outage(fixture)
    await fixture.cluster.scheduler.delay(21_000)
    shrinkDisks(fixture)
    await fixture.until('it is rejected', () => fixture.store.tiered.blocker !== null)
    t.equal(fixture.store.tiered.blocker, 'they have the backlog of T (G)')
    t.equal(fixture.store.losses.of('gap'), null)
    await commit(fixture.store, count)
    await fixture.until('there is a gap', () => fixture.store.losses.of('gap') !== null)
    t.equal(fixture.store.losses.of('disk'), null)
  })
)

t.test('lost queues and key index are built from the bucket, without a deleted topic', t =>
  onCluster(t, {}, async fixture => {
    await fixture.send('T', 20, 'old')
    await fixture.recreate('T')
    await fixture.send('T', MANY)
    await fixture.offload()
    t.strictSame(await readAll(await loseFiles(fixture, 'consumequeue'), 'T'), names('T', 0, MANY))
    const store = await loseFiles(fixture, 'index')
    await fixture.until('the keys are back', () => store.runtime().damage.indexRuns === 0)
    t.ok(store.runtime().damage.rebuiltRuns > 0)
    t.equal((await byKey(store, 'T', 'all')).messages.length, MANY)
  })
)

t.test('tiered messages in flight pin no segment on the disks', t =>
  onCluster(t, {}, async fixture => {
    await fixture.send('T', MANY)
    await fixture.offload()
    const [first] = messagesOf(await pull(fixture.store, {}))
    const { store } = fixture
    await fixture.leader.topics.ensure(newTopic('T', 1))
    await store.execute({ type: 'putGroup', group: { groupName: 'G' } as GroupSettings })
    const take = {
      ...{ group: 'G', topic: 'T', queueId: 0, startOffset: 0, offsets: [0] },
      ...{ popTime: store.storeClock.wallMs(), invisibleMs: 3_600_000 },
      ...{ expectedOffset: -1, nextOffset: 1, position: first!.physicalOffset }
    }
    t.ok((await fixture.store.execute({ type: 'popTake', take })).changed)
    await fixture.send('T', MANY)
    await fixture.offload()
    const [checkpoint] = fixture.store.tables.pops.all()
    t.equal(checkpoint!.oldestPosition, first!.physicalOffset, 'it was not copied either')
  })
)

t.test('a compacted topic keeps its last values on the disks, and needs no bucket', t =>
  onCluster(t, {}, async fixture => {
    const attributes = { 'cleanup.policy': 'COMPACTION' }
    await fixture.store.execute({ type: 'beginLight' })
    await fixture.store.execute({
      type: 'putTopic',
      topic: { ...newTopic('Table', 1), attributes }
    })
    for (const value of ['old', 'new'])
      await send(fixture.store, message('Table', 0, value, { KEYS: 'k' }))
    const joined = await fixture.replace(async () => {
      await fixture.send('T', MANY)
      await fixture.offload()
      fixture.bucket.faults.add('away')
    })
    for (const store of [fixture.store, fixture.storeOf(joined)])
      t.strictSame(await readAll(store, 'Table'), ['new'])
    fixture.bucket.faults.clear()
    t.strictSame(await readAll(await fixture.indexed(joined), 'T'), names('T', 0, MANY))
  })
)

t.test('expired segments are removed from queues and bucket, and the operator is notified', t =>
  onCluster(t, { reservedMs: 20_000, pointMs: 2_000 }, async fixture => {
    const { cluster, bucket } = fixture
    const released = { groupName: 'G', attributes: { 'backlog.released.topics': 'T' } }
    await fixture.store.execute({ type: 'putGroup', group: released as unknown as GroupSettings })
    await commit(fixture.store, 0)
    await fixture.send('T', MANY)
    await fixture.offload()
    const { position } = fixture.store.tables.trim
    const { folder } = fixture.store.tables.tiered.head!
    await cluster.scheduler.delay(15_000)
    await fixture.send('T', MANY)
    await fixture.offload()
    const isCleared = (name: string): boolean =>
      Number(bucket.names(`${folder}/${name}`)[0]!.slice(0, 20)) >= position
    await fixture.until('the objects are gone', async () => {
      await fixture.store.cleanExpired()
      return ['log', 'sums', 'directories', 'positions'].every(name => isCleared(`sorted/${name}`))
    })
    const first = fixture.store.losses.of('expired')!.total
    t.ok(first > 0 && first <= MANY)
    for (const { store } of cluster.running.values()) {
      t.equal(store.queues.minOffset('T', 0), first)
      t.strictSame(await readAll(store, 'T'), names('T', first, 2 * MANY))
    }
    const target = targetOf(bucket, folder)
    const [oldest] = await readPoints(target)
    t.ok((await planBackupRestore(target, oldest!.timeMs)).manifest.start.position >= position)
    t.equal(Number(bucket.names(`${folder}/state`)[0]!.slice(0, 20)), oldest!.index)
  })
)

t.test('segments stay in the bucket for a backlog, and for a longer reserve.time', t =>
  onCluster(t, { reservedMs: 5_000, pointMs: 2_000 }, async fixture => {
    const { store, cluster } = fixture
    const setHours = (name: string, hours: number): Promise<unknown> => {
      const topic = { ...newTopic(name, 1), attributes: { 'reserve.time': String(hours) } }
      return store.execute({ type: 'putTopic', topic })
    }
    const startOf = async (topic: string): Promise<number> => {
      await cluster.scheduler.delay(10_000)
      await store.cleanExpired()
      return store.queues.minOffset(topic, 0)
    }
    for (const topic of ['Empty', 'Audit']) await setHours(topic, 24)
    await commit(store, 0)
    for (const topic of ['T', 'Audit', 'Filler']) await fixture.send(topic, MANY)
    await fixture.offload()
    t.equal(await startOf('T'), 0)
    t.match(await fixture.conditions(), { backlogHoldsLog: /^T \(G\)$/ })
    await commit(store, MANY)
    t.ok((await startOf('T')) > 0)
    t.strictSame(await readAll(store, 'Audit'), names('Audit', 0, MANY))
    t.notOk('backlogHoldsLog' in (await fixture.conditions()))
    await store.execute({ type: 'deleteTopic', topic: 'Audit' })
    t.ok((await startOf('Filler')) > 0, 'a topic without messages holds nothing')
  })
)

t.test('objectStoreBucket=none abandons tiered storage, and reports what was lost', t =>
  onCluster(t, {}, async fixture => {
    await commit(fixture.store, 0)
    await fixture.send('T', MANY + 2)
    await fixture.offload()
    const { store } = fixture
    store.configure({ tieredEnds: true })
    const { folder } = store.tables.tiered.head!
    await fixture.until('it is given up', async () => {
      await store.cleanExpired()
      // These members still have a bucket, so they begin a new one.
      return store.tables.tiered.head?.folder !== folder && store.queues.minOffset('T', 0) > 0
    })
    const first = store.losses.of('expired')!.total
    t.strictSame(await readAll(store, 'T'), names('T', first, MANY + 2))
  })
)

t.test('a restore reaches a moment whose segments left the disks between two points', t =>
  onCluster(t, { pointMs: 20_000 }, async fixture => {
    const { head } = fixture.store.tables.tiered
    const target = targetOf(fixture.bucket, head!.folder)
    await fixture.until('a point', async () => (await readPoints(target)).length === 1)
    await fixture.send('T', 2 * MANY)
    await fixture.offload()
    await fixture.until('another', async () => (await readPoints(target)).length === 2)
    const [last] = messagesOf(await pull(fixture.store, { offset: 51 }))
    const [next] = messagesOf(await pull(fixture.store, { offset: 52 }))
    const { manifest, timeMs } = await planBackupRestore(target, last!.storeTimestamp)
    t.equal(timeMs, last!.storeTimestamp)
    t.equal(manifest.endPosition, last!.physicalOffset + last!.totalSize)
    t.ok(next!.storeTimestamp > timeMs)
  })
)

t.test('a leader with another bucket uploads nothing, and one with a twin moves out', t =>
  onCluster(t, {}, async fixture => {
    const { bucket, cluster } = fixture
    await fixture.send('T', MANY)
    await fixture.offload()
    const { folder, stored } = fixture.store.tables.tiered.head!
    const objects = [...bucket.objects]
    await fixture.store.raft.transferLeadership()
    await fixture.until('a leader', () => cluster.leader() !== null)
    bucket.faults.add('away')
    await fixture.send('T', MANY)
    bucket.objects.clear()
    bucket.faults.clear()
    await fixture.until('it says so', () =>
      /same objectStoreBucket/.test(fixture.store.tiered.status!.uploadProblem ?? '')
    )
    t.equal(bucket.objects.size, 0)
    for (const [name, bytes] of objects) bucket.objects.set(name, bytes)
    const name = sumsName(`${folder}/sorted`, stored, 0)
    bucket.objects.set(name, encodeSums(name, { entryPosition: stored, crcs: [1] }))
    await fixture.offload()
    t.not(fixture.store.tables.tiered.head!.folder, folder)
    t.strictSame(await readAll(fixture.store, 'T'), names('T', 0, 2 * MANY))
  })
)
