// tier: thorough (takes seconds)
/** Segments in log order and sorted ones, in a group. */
import t from 'tap'
import { StoredBytes } from '../../src/store/backup/storedBytes.ts'
import { planBackupRestore } from '../../src/store/index.ts'
import { isWhole, targetOf } from '../programs/sim/tiered.ts'
import { message, pull, send } from '../store/helpers.ts'
import {
  A_SEGMENT,
  names,
  onCluster,
  readAll,
  SEGMENT_BYTES,
  uploadInLogOrder
} from './onCluster.ts'

const MANY = 2 * A_SEGMENT

t.test('a folder with both layouts is repaired, restored, read and indexed', t => {
  const upgrade = uploadInLogOrder(t)
  return onCluster(t, { pointMs: 2_000 }, async fixture => {
    const { bucket, store } = fixture
    const { tiered } = store.tables
    const { folder } = tiered.head!
    const objects = (name: string): string[] =>
      bucket.names(`${folder}/${name}`).map(each => `${folder}/${name}/${each}`)
    const fill = async (): Promise<void> => {
      for (let i = 0; i < MANY / 2; i++)
        await Promise.all(['A', 'B'].map(topic => fixture.send(topic, 1)))
      const end = store.runtime().logEndPosition
      await fixture.until('a point', () => (tiered.head!.point?.position ?? 0) >= end)
    }
    store.configure({ fileReservedMs: Number.POSITIVE_INFINITY })
    await fill()
    t.strictSame(objects('sorted/log'), [], 'nothing is sorted before the upgrade')
    upgrade()
    await fill()
    const layouts = tiered.segments.map(({ layout }) => layout)
    t.strictSame([...new Set(layouts)], [undefined, 'sorted'])
    const target = targetOf({ names: () => [], objects: bucket.objects }, folder)
    const { manifest, points } = await planBackupRestore(target, null)
    t.ok(await isWhole(await StoredBytes.ofLog(target, manifest, points), manifest))

    const damaged = [
      objects('log')[0],
      objects('sorted/directories')[0],
      objects('sorted/positions')[1]
    ]
    for (const name of damaged) bucket.objects.get(name!)![15]! ^= 1
    const joined = await fixture.replace(async () => {
      await fixture.send('Filler', MANY)
      store.configure({ fileReservedMs: 1 })
      await fixture.offload()
      for (const name of objects('index')) bucket.objects.delete(name)
    })
    for (const member of [store, await fixture.indexed(joined)])
      for (const topic of ['A', 'B'])
        t.strictSame(await readAll(member, topic), names(topic, 0, MANY))
  })
})

t.test('a segment whose upload began in log order is sorted, in the same folder', t => {
  const upgrade = uploadInLogOrder(t)
  return onCluster(t, {}, async fixture => {
    const { bucket, store } = fixture
    const { folder } = store.tables.tiered.head!
    // The index is the last object of an upload.
    bucket.kept = (name, bytes) => (name.includes('/index/') ? Buffer.alloc(1) : bytes)
    await fixture.send('T', MANY)
    await fixture.until('a part', () => bucket.names(`${folder}/sums`).length > 0)
    upgrade()
    await fixture.until('a sorted one', () => bucket.names(`${folder}/sorted/sums`).length > 0)
    await store.raft.transferLeadership()
    await fixture.until('a leader', () => fixture.cluster.leader() !== null)
    bucket.kept = (_name, bytes) => bytes
    await fixture.offload()
    t.match(store.tables.tiered.segments[0], { folder, layout: 'sorted' })
    t.strictSame(await readAll(store, 'T'), names('T', 0, MANY))
  })
})

t.test('pulls need the rows of their first window only', t =>
  onCluster(t, {}, async fixture => {
    const { bucket, store } = fixture
    while (store.runtime().logEndPosition < 6 * SEGMENT_BYTES)
      await Promise.all(
        ['A', 'B', 'C', 'D'].map(topic => send(store, message(topic, 0, ''.padEnd(600))))
      )
    await fixture.offload()
    // The leader's audit reads rows too.
    const follower = fixture.storeOf(fixture.follower)
    for (const name of [...bucket.objects.keys()]
      .filter(each => each.includes('/positions/'))
      .slice(1))
      bucket.objects.delete(name)
    t.ok((await pull(follower, { topic: 'A', maxMessages: 32 })).messageCount > 1)
    t.equal((await readAll(follower, 'A')).length, store.queues.maxOffset('A', 0))
    t.equal(follower.tiered.status!.readProblem, null)
  })
)
