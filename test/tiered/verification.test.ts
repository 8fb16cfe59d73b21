// tier: thorough (a long series of cases)
/** Stores that confirm what they have not kept, lose objects, or hang. */
import t from 'tap'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { Admin } from '../../src/client/index.ts'
import { RequestCode } from '../../src/protocol/index.ts'
import { StoredBytes } from '../../src/store/backup/storedBytes.ts'
import { type GroupSettings, planBackupRestore } from '../../src/store/index.ts'
import { folderToRestore } from '../../src/tiered/index.ts'
import { targetOf } from '../programs/sim/tiered.ts'
import { message, send } from '../store/helpers.ts'
import { A_SEGMENT, type Fixture, names, onCluster, readAll, SEGMENT_BYTES } from './onCluster.ts'

const MANY = 3 * A_SEGMENT
/** Fewer heartbeats, for tests that wait for minutes. */
const TIMINGS = { tickMs: 500, heartbeatMs: 1_000, electionTimeoutMs: 4_000 }

/** Stores three segments, which stay on the disks. Resolves to the name of the first part. */
async function stored(fixture: Fixture): Promise<string> {
  fixture.store.configure({ fileReservedMs: Number.POSITIVE_INFINITY })
  await fixture.send('T', MANY + 2)
  await fixture.until('stored', () => fixture.store.tables.tiered.head!.stored >= 3 * SEGMENT_BYTES)
  const { folder } = fixture.store.tables.tiered.head!
  const name = fixture.bucket.names(`${folder}/sorted/log`).find(each => each.includes('65536'))
  return `${folder}/sorted/log/${name}`
}

async function mustReadFromBucket(fixture: Fixture, count: number): Promise<void> {
  fixture.store.configure({ fileReservedMs: 1 })
  await fixture.offload()
  const read = await readAll(fixture.store, 'T')
  if (String(read) !== String(names('T', 0, count))) throw new Error(`read: ${read}`)
}

/** Reads the newest point from a store whose listings are empty. Resolves to its last entry. */
async function restoreUnlisted({ bucket }: Fixture): Promise<number> {
  const unlisted = { names: () => [], objects: bucket.objects }
  const folder = await folderToRestore('g', null, async name => targetOf(unlisted, name))
  const target = targetOf(unlisted, folder)
  const { manifest, points } = await planBackupRestore(target, null)
  const log = await StoredBytes.ofLog(target, manifest, points)
  for (const { firstPosition, bytes } of manifest.segments) await log.readAll(firstPosition, bytes)
  const state = await StoredBytes.ofState(target, points[0]!, manifest.stateBytes)
  await state.readAll(0, manifest.stateBytes)
  return manifest.index
}

t.test('a segment stays on the disks while the store keeps other bytes than it confirms', t =>
  onCluster(
    t,
    {},
    async fixture => {
      const { bucket, store } = fixture
      await fixture.until('a point', () => store.tables.tiered.head!.point !== null)
      bucket.kept = (name, bytes) => (name.includes('/log/') ? Buffer.alloc(bytes.length) : bytes)
      await fixture.send('T', MANY)
      await fixture.until(
        'the operator is told',
        async () => 'tieredUploadLag' in (await fixture.conditions())
      )
      t.match(await fixture.conditions(), {
        tieredUploadLag: /confirmed a write, but .* other bytes/
      })
      t.equal(store.tables.trim.position, 0)
      t.ok(
        bucket.names(`${store.tables.tiered.head!.folder}/sorted/log`).length <= 3,
        'attempts do not pile up'
      )
      bucket.kept = (_name, bytes) => bytes
      await mustReadFromBucket(fixture, MANY)
    },
    TIMINGS
  )
)

t.test('no part is written twice, by one leader or by two', t =>
  onCluster(
    t,
    { pointMs: 5_000 },
    async fixture => {
      const { bucket, cluster } = fixture
      await fixture.send('T', MANY)
      await fixture.offload()
      bucket.faults.add('stalls')
      await fixture.send('T', MANY)
      await cluster.scheduler.delay(10_000)
      await fixture.store.raft.transferLeadership()
      await fixture.until('a leader', () => cluster.leader() !== null && fixture.store.ready)
      await cluster.scheduler.delay(3_000)
      bucket.faults.clear()
      await fixture.offload()
      await cluster.scheduler.delay(20_000)
      const writes = bucket.requests.filter(request =>
        /^PUT .*\/(log|sums|directories|positions)\//.test(request)
      )
      t.equal(new Set(writes).size, writes.length)
      t.strictSame(await readAll(fixture.store, 'T'), names('T', 0, 2 * MANY))
      t.equal(await restoreUnlisted(fixture), fixture.store.tables.tiered.head!.point!.index)
    },
    TIMINGS
  )
)

t.test('an object that is damaged after its upload is replaced before the trim', t =>
  onCluster(t, {}, async fixture => {
    fixture.bucket.objects.get(await stored(fixture))![9_999]! ^= 1
    await mustReadFromBucket(fixture, MANY + 2)
    for (const machine of fixture.cluster.brokers)
      t.strictSame(await readAll(fixture.storeOf(machine), 'T'), names('T', 0, MANY + 2))
  })
)

t.test('so is an object whose downloads always break off', t =>
  onCluster(t, {}, async fixture => {
    fixture.bucket.unreadable.add(await stored(fixture))
    await mustReadFromBucket(fixture, MANY + 2)
  })
)

t.test('full disks keep a segment that the bucket has lost and does not take again', t =>
  onCluster(t, {}, async fixture => {
    fixture.bucket.objects.delete(await stored(fixture))
    fixture.bucket.faults.add('full')
    for (const { disk } of fixture.cluster.brokers)
      disk.shownBytes = Math.ceil((disk.usedBytes() - 0.5 * SEGMENT_BYTES) / 0.85)
    await fixture.until('the operator is told', () => fixture.store.tiered.blocker !== null)
    await fixture.cluster.scheduler.delay(5_000)
    t.match(await fixture.conditions(), {
      tieredBacklogFillsDisk: /has lost/,
      tieredObjectsLost: /missing/
    })
    t.equal(fixture.store.tables.trim.position, 0)
  })
)

t.test('a bucket that loses everything is filled again from the disks', t =>
  onCluster(
    t,
    {},
    async fixture => {
      await stored(fixture)
      fixture.bucket.objects.clear()
      await fixture.until('it can be restored', async () => {
        const index = await restoreUnlisted(fixture).catch(() => 0)
        return index > 0
      })
      t.notOk('tieredObjectsLost' in (await fixture.conditions()))
      await mustReadFromBucket(fixture, MANY + 2)
    },
    TIMINGS
  )
)

t.test('a lost object without a copy is reported before anybody reads it, until it is back', t =>
  onCluster(
    t,
    {},
    async fixture => {
      const name = await stored(fixture)
      fixture.store.configure({ fileReservedMs: 1 })
      await fixture.offload()
      const bytes = fixture.bucket.objects.get(name)!
      fixture.bucket.objects.delete(name)
      const isReported = async (): Promise<boolean> =>
        'tieredObjectsLost' in (await fixture.conditions())
      await fixture.until('it is reported', isReported)
      t.match(await fixture.conditions(), {
        tieredObjectsLost: `on the disks: 1; ${name} is missing`
      })
      fixture.bucket.objects.set(name, bytes)
      await fixture.until('it is not', async () => !(await isReported()))
    },
    TIMINGS
  )
)

t.test('old messages in a bucket that hangs delay neither other keys nor other retries', t =>
  onCluster(t, {}, async fixture => {
    const { cluster, bucket, store, leader } = fixture
    const { scheduler, nameServerAddresses: nameServers } = cluster
    const admin = new Admin({ nameServers, platform: cluster.spawnClient(0).platform })
    const pop = async (topic: string, invisibleTime: number): Promise<boolean> => {
      const fields = { consumerGroup: topic, topic, queueId: -1, maxMsgNums: 1, invisibleTime }
      const all = { ...fields, pollTime: 0, bornTime: 0, initMode: 0 }
      const response = await admin
        .invoke(fixture.leader.address, RequestCode.POP_MESSAGE, all)
        .catch(() => null)
      return (response?.body?.length ?? 0) > 0
    }
    const msUntilPopped = async (topic: string, invisibleMs: number): Promise<number> => {
      const fromMs = scheduler.nowMs
      await fixture.until(`a message of ${topic}`, () => pop(topic, invisibleMs))
      return scheduler.nowMs - fromMs
    }
    const sendKey = (key: string) =>
      send(fixture.store, message('Keyed', 0, key, { __SHARDINGKEY: key }))
    await store.execute({ type: 'beginLight' })
    const attributes = { 'order.by': 'KEY' }
    await store.execute({ type: 'putTopic', topic: { ...newTopic('Keyed', 1), attributes } })
    for (const topic of ['Keyed', 'Old', 'Fresh']) {
      await leader.topics.ensure(newTopic(topic, 1))
      const group = { groupName: topic, consumeEnable: true, retryMaxTimes: 16 }
      await store.execute({ type: 'putGroup', group: group as GroupSettings })
    }
    const dueMs = scheduler.nowMs + 30_000
    for (const key of ['a', 'b', 'c']) {
      await sendKey(key)
      await msUntilPopped('Keyed', 30_000)
    }
    await fixture.send('Old', 3)
    await fixture.send('Filler', MANY)
    await fixture.offload()
    for (let i = 0; i < 3; i++) await msUntilPopped('Old', Math.round(dueMs - scheduler.nowMs))
    // The next leader has nothing in its cache.
    await store.raft.transferLeadership()
    await fixture.until('a leader', () => cluster.leader() !== null && fixture.store.ready)
    bucket.faults.add('hangs')
    await scheduler.delay(dueMs + 500 - scheduler.nowMs)
    await fixture.send('Fresh', 1)
    await msUntilPopped('Fresh', 1_000)
    for (const key of ['x', 'y']) {
      t.ok((await msUntilPopped('Fresh', 1_000)) < 2_000, 'a retry of another group')
      await sendKey(key)
      t.ok((await msUntilPopped('Keyed', 600_000)) < 1_500, 'a new key')
    }
    bucket.faults.clear()
    for (const topic of ['Old', 'Keyed']) await msUntilPopped(topic, 600_000)
    await admin.close()
  })
)
