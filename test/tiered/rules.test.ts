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
  names,
  onCluster,
  readAll,
  type Scene,
  SEGMENT_BYTES
} from './onCluster.ts'

const MANY = 3 * A_SEGMENT

/** Makes the disks so small that a segment must go. */
function shrinkDisks({ cluster }: Scene): void {
  for (const { disk } of cluster.brokers)
    disk.shownBytes = Math.ceil((disk.usedBytes() - 0.5 * SEGMENT_BYTES) / 0.85)
}

function healDisks({ cluster }: Scene): void {
  for (const { disk } of cluster.brokers) disk.shownBytes = SHOWN_DISK_BYTES
}

function commit(store: WritableStore, offset: number): Promise<unknown> {
  return store.execute({
    type: 'setOffsets',
    offsets: [{ group: 'G', topic: 'T', queueId: 0, offset }]
  })
}

/** Stores some segments, then fills others while the bucket is away. Returns the count of both. */
async function outage(scene: Scene): Promise<number> {
  await scene.send('T', MANY)
  await scene.offload()
  scene.bucket.faults.add('away')
  await scene.send('T', 2 * MANY)
  return 3 * MANY
}

async function loseFiles(scene: Scene, part: string): Promise<WritableStore> {
  const { cluster, follower } = scene
  await cluster.stopInOrder(follower)
  await follower.disk.mount().remove(`/store/${part}`)
  cluster.start(follower)
  await scene.until('it runs', () => cluster.running.has(follower))
  return scene.storeOf(follower)
}

t.test('a trim waits for the bucket, and a full disk costs no unconsumed message', t =>
  onCluster(t, {}, async scene => {
    const count = await outage(scene)
    const { position } = scene.store.tables.trim
    t.equal(await scene.store.cleanExpired(), false)
    await commit(scene.store, 0)
    shrinkDisks(scene)
    await scene.until('the operator is told', async () => {
      const found = await scene.conditions()
      return 'tieredBacklogFillsDisk' in found && 'tieredUploadLag' in found
    })
    t.match(await scene.conditions(), {
      tieredBacklogFillsDisk: /unconsumed messages of T \(G\)/,
      tieredUploadLag: /connection refused/
    })
    t.equal(scene.store.tables.trim.position, position)
    scene.bucket.faults.clear()
    await scene.until('room is made', () => scene.store.tables.trim.position > position)
    t.notOk('tieredBacklogFillsDisk' in (await scene.conditions()))
    t.strictSame(await readAll(scene.store, 'T'), names('T', 0, count))
  })
)

t.test('a full disk drops consumed segments; every member skips the gap', t =>
  onCluster(t, {}, async scene => {
    const count = await outage(scene)
    await commit(scene.store, count)
    shrinkDisks(scene)
    await scene.until('there is a gap', () => scene.store.losses.of('gap') !== null)
    healDisks(scene)
    t.ok('tieredGap' in (await scene.conditions()))
    t.equal(scene.store.losses.of('disk'), null)
    scene.bucket.faults.clear()
    await scene.offload()
    const joined = await scene.replace(async () => {
      await scene.send('T', MANY)
      await scene.offload()
    })
    const all = names('T', 0, count + MANY)
    const read = await readAll(scene.store, 'T')
    const lost = scene.store.losses.of('gap')!.total
    const first = all.findIndex((name, at) => read[at] !== name)
    t.ok(first > 0 && lost > 0)
    t.strictSame(read, all.toSpliced(first, lost), 'exactly the reported messages are missing')
    t.strictSame(await readAll(await scene.indexed(joined), 'T'), read)
    t.match(await pull(scene.store, { offset: first }), { nextBeginOffset: first + lost })
    t.strictSame(await readAll(await loseFiles(scene, 'consumequeue'), 'T'), read)
  })
)

t.test('the operator may choose sends over unconsumed messages, or tiered storage over sends', t =>
  onCluster(t, {}, async scene => {
    await commit(scene.store, await outage(scene))
    scene.leader.config.update([['tieredStoreDiskFullPolicy', 'REJECT_SENDS']])
    shrinkDisks(scene)
    await scene.until('it is rejected', () => scene.store.tiered.blocker !== null)
    t.match(scene.store.tiered.blocker, /REJECT_SENDS/)
    t.equal(scene.store.losses.of('gap'), null)
    await commit(scene.store, 0)
    scene.leader.config.update([['tieredStoreDiskFullPolicy', 'DELETE_ANY']])
    await scene.until('there is a gap', () => scene.store.losses.of('gap') !== null)
    t.match(scene.store.losses.of('disk')?.topics, [{ topic: 'T', groups: ['G'] }])
  })
)

t.test('lost queues and key index are built from the bucket, without a deleted topic', t =>
  onCluster(t, {}, async scene => {
    await scene.send('T', 20, 'old')
    await scene.recreate('T')
    await scene.send('T', MANY)
    await scene.offload()
    t.strictSame(await readAll(await loseFiles(scene, 'consumequeue'), 'T'), names('T', 0, MANY))
    const store = await loseFiles(scene, 'index')
    await scene.until('the keys are back', () => store.runtime().damage.indexRuns === 0)
    t.ok(store.runtime().damage.rebuiltRuns > 0)
    t.equal((await byKey(store, 'T', 'all')).messages.length, MANY)
  })
)

t.test('tiered messages in flight pin no segment on the disks', t =>
  onCluster(t, {}, async scene => {
    await scene.send('T', MANY)
    await scene.offload()
    const [first] = messagesOf(await pull(scene.store, {}))
    const { store } = scene
    await scene.leader.topics.ensure(newTopic('T', 1))
    await store.execute({ type: 'putGroup', group: { groupName: 'G' } as GroupSettings })
    const take = {
      ...{ group: 'G', topic: 'T', queueId: 0, startOffset: 0, offsets: [0] },
      ...{ popTime: store.storeClock.wallMs(), invisibleMs: 3_600_000 },
      ...{ expectedOffset: -1, nextOffset: 1, position: first!.physicalOffset }
    }
    t.ok((await scene.store.execute({ type: 'popTake', take })).changed)
    await scene.send('T', MANY)
    await scene.offload()
    const [checkpoint] = scene.store.tables.pops.all()
    t.equal(checkpoint!.oldestPosition, first!.physicalOffset, 'it was not copied either')
  })
)

t.test('a compacted topic keeps its last values on the disks, and needs no bucket', t =>
  onCluster(t, {}, async scene => {
    const attributes = { 'cleanup.policy': 'COMPACTION' }
    await scene.store.execute({ type: 'beginLight' })
    await scene.store.execute({ type: 'putTopic', topic: { ...newTopic('Table', 1), attributes } })
    for (const value of ['old', 'new'])
      await send(scene.store, message('Table', 0, value, { KEYS: 'k' }))
    const joined = await scene.replace(async () => {
      await scene.send('T', MANY)
      await scene.offload()
      scene.bucket.faults.add('away')
    })
    for (const store of [scene.store, scene.storeOf(joined)])
      t.strictSame(await readAll(store, 'Table'), ['new'])
    scene.bucket.faults.clear()
    t.strictSame(await readAll(await scene.indexed(joined), 'T'), names('T', 0, MANY))
  })
)

t.test('expired segments are removed from queues and bucket, and the operator is notified', t =>
  onCluster(t, { reservedMs: 20_000, pointMs: 2_000 }, async scene => {
    const { cluster, bucket } = scene
    await commit(scene.store, 0)
    await scene.send('T', MANY)
    await scene.offload()
    const { position } = scene.store.tables.trim
    const { folder } = scene.store.tables.tiered.head!
    await cluster.scheduler.delay(15_000)
    await scene.send('T', MANY)
    await scene.offload()
    const isCleared = (name: string): boolean =>
      Number(bucket.names(`${folder}/${name}`)[0]!.slice(0, 20)) >= position
    await scene.until('the objects are gone', async () => {
      await scene.store.cleanExpired()
      return isCleared('log') && isCleared('sums')
    })
    const first = scene.store.losses.of('expired')!.total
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

t.test('objectStoreBucket=none abandons tiered storage, and reports what was lost', t =>
  onCluster(t, {}, async scene => {
    await commit(scene.store, 0)
    await scene.send('T', MANY + 2)
    await scene.offload()
    const { store } = scene
    store.configure({ tieredEnds: true })
    const { folder } = store.tables.tiered.head!
    await scene.until('it is given up', async () => {
      await store.cleanExpired()
      // These members still have a bucket, so they begin a new one.
      return store.tables.tiered.head?.folder !== folder && store.queues.minOffset('T', 0) > 0
    })
    const first = store.losses.of('expired')!.total
    t.strictSame(await readAll(store, 'T'), names('T', first, MANY + 2))
  })
)

t.test('a restore reaches a moment whose segments left the disks between two points', t =>
  onCluster(t, { pointMs: 20_000 }, async scene => {
    const { head } = scene.store.tables.tiered
    const target = targetOf(scene.bucket, head!.folder)
    await scene.until('a point', async () => (await readPoints(target)).length === 1)
    await scene.send('T', 2 * MANY)
    await scene.offload()
    await scene.until('another', async () => (await readPoints(target)).length === 2)
    const [last] = messagesOf(await pull(scene.store, { offset: 51 }))
    const [next] = messagesOf(await pull(scene.store, { offset: 52 }))
    const { manifest, timeMs } = await planBackupRestore(target, last!.storeTimestamp)
    t.equal(timeMs, last!.storeTimestamp)
    t.equal(manifest.endPosition, last!.physicalOffset + last!.totalSize)
    t.ok(next!.storeTimestamp > timeMs)
  })
)

t.test('a leader with another bucket uploads nothing, and one with a twin moves out', t =>
  onCluster(t, {}, async scene => {
    const { bucket, cluster } = scene
    await scene.send('T', MANY)
    await scene.offload()
    const { folder, stored } = scene.store.tables.tiered.head!
    const objects = [...bucket.objects]
    await scene.store.raft.transferLeadership()
    await scene.until('a leader', () => cluster.leader() !== null)
    bucket.faults.add('away')
    await scene.send('T', MANY)
    bucket.objects.clear()
    bucket.faults.clear()
    await scene.until('it says so', () =>
      /same objectStoreBucket/.test(scene.store.tiered.status!.uploadProblem ?? '')
    )
    t.equal(bucket.objects.size, 0)
    for (const [name, bytes] of objects) bucket.objects.set(name, bytes)
    const name = sumsName(folder, stored, 0)
    bucket.objects.set(name, encodeSums(name, { entryPosition: stored, crcs: [1] }))
    await scene.offload()
    t.not(scene.store.tables.tiered.head!.folder, folder)
    t.strictSame(await readAll(scene.store, 'T'), names('T', 0, 2 * MANY))
  })
)
