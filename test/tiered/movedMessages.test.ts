// tier: thorough (waits for uploads in real time)
/** Tests tiered storage that is turned on while a group has moved messages. */
import t, { type Test } from 'tap'
import { newTopic } from '../../src/broker/metadata/topics/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { planBackupRestore, restoreBackup } from '../../src/store/index.ts'
import {
  eventually,
  halt,
  movedPlatform,
  newDirectory,
  serving,
  startBroker,
  until
} from '../broker/helpers.ts'
import { targetOf } from '../programs/sim/tiered.ts'
import { keep, moveAll, unlistEmpty } from '../store/moved/helpers.ts'
import { payments, sendPayments } from '../store/moved/stores.ts'
import { MemoryBucket, SMALL_TIERED_STORE, toBucket } from './memoryBucket.ts'
import { SEGMENT_BYTES } from './onCluster.ts'

const HOUR_MS = 3_600_000

/** Moves 24 payments, and restarts the broker with a bucket. Resolves after the first point. */
async function turnedOn(t: Test) {
  const platform = movedPlatform()
  const own = { storePathRootDir: newDirectory(), mappedFileSizeCommitLog: String(SEGMENT_BYTES) }
  const before = await startBroker(t, own, { platform })
  await serving(before)
  for (const topic of ['Payments', 'Clicks']) await before.topics.ensure(newTopic(topic, 1))
  const backlog = { group: 'billing', topic: 'Payments', queueId: 0, offset: 0 }
  await before.store.execute({ type: 'commitOffsets', offsets: [backlog] })
  const sent = await sendPayments(before.store, 24)
  await moveAll(before.store, { Payments: { '*': 0 } })
  await halt(before)
  const bucket = new MemoryBucket()
  const changed: string[] = []
  const options = { platform, openTieredStore: bucket.history(changed) }
  const broker = await startBroker(t, { ...SMALL_TIERED_STORE, ...own }, options)
  await serving(broker)
  const { tiered } = broker.store.tables
  const pointOf = (): number => tiered.head?.point?.index ?? 0
  await until(() => pointOf() > 0)
  const { folder } = tiered.head!
  return {
    broker,
    bucket,
    sent,
    files: broker.store.tables.kept.segments.length,
    folder,
    pointOf,
    objects: () => bucket.names(`${folder}/moved`),
    uploads: () => changed.filter(name => name.startsWith(`${folder}/moved/`)).length,
    async nextPoint(): Promise<void> {
      const last = pointOf()
      platform.advance(2 * HOUR_MS)
      await until(() => pointOf() > last)
    },
    /** Resolves to the payments of a broker that is restored from the bucket. */
    async restore(untilMs: number | null = null): Promise<string[]> {
      const target = targetOf(bucket, folder)
      const directory = newDirectory()
      const { selfId } = broker.store.raft.status()
      const member = {
        platform,
        logger: silentLogger,
        directory,
        selfId,
        raftAddress: '127.0.0.1:1'
      }
      const plan = await planBackupRestore(target, untilMs)
      await restoreBackup({ ...member, target, plan, progress() {} })
      const settings = { ...SMALL_TIERED_STORE, storePathRootDir: directory }
      const restored = await startBroker(t, settings, options)
      await serving(restored)
      // Reads fail until the older messages are indexed.
      const found = await eventually(() => payments(restored.store).catch(() => null))
      await halt(restored)
      return found
    }
  }
}

t.test('every restore point has the moved messages, which are uploaded once', async t => {
  const { broker, sent, files, uploads, nextPoint, restore } = await turnedOn(t)
  t.strictSame(await restore(), sent)
  sent.push(...(await sendPayments(broker.store, 8)))
  await toBucket(broker)
  const untilMs = broker.store.storeClock.storeMs() + 1_000
  await nextPoint()
  t.strictSame(await restore(untilMs), sent, 'between two points')
  t.strictSame(await restore(), sent, 'from the moved files, the bucket and the log')
  t.equal(uploads(), files)
})

t.test('a file that the bucket has lost is uploaded again', async t => {
  const { bucket, folder, sent, files, objects, pointOf, restore } = await turnedOn(t)
  const lost = pointOf()
  bucket.objects.delete(`${folder}/moved/${objects()[0]}`)
  await until(() => pointOf() > lost)
  t.equal(objects().length, files)
  t.strictSame(await restore(), sent)
})

t.test('the objects of deleted files are removed with the last point that has them', async t => {
  const { broker, files, objects, nextPoint } = await turnedOn(t)
  const { store } = broker
  const consumed = { group: 'billing', topic: 'Payments', queueId: 0, offset: 24 }
  await store.execute({ type: 'commitOffsets', offsets: [consumed] })
  await keep(store, { Payments: null })
  await until(() => store.moved.keptBytes === 0)
  await unlistEmpty(store)
  await toBucket(broker)
  await nextPoint()
  t.equal(objects().length, files, 'the first point still has them')
  const position = store.tables.tiered.head!.point!.start
  await store.execute({ type: 'tiered', change: { kind: 'expire', position } })
  await until(() => objects().length === 0)
})
