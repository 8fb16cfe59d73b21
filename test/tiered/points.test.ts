// tier: thorough (a simulated group for each case; reading.test.ts has the main ones)
/** Tests point-in-time restores from tiered storage. */
import t from 'tap'
import { readPoints } from '../../src/store/backup/backupPoints.ts'
import { StoredBytes } from '../../src/store/backup/storedBytes.ts'
import { planBackupRestore } from '../../src/store/index.ts'
import { targetOf } from '../programs/sim/tiered.ts'
import { onCluster } from './onCluster.ts'

t.test('a point is whole in a bucket that lacks the one before', t =>
  onCluster(t, { pointMs: 20_000 }, async fixture => {
    const target = targetOf(fixture.bucket, fixture.store.tables.tiered.head!.folder)
    await fixture.until('a point', () => fixture.store.tables.tiered.head!.point !== null)
    // The operator corrects the name of the bucket before the first segment is full.
    fixture.bucket.objects.clear()
    await fixture.store.raft.transferLeadership()
    await fixture.until('a leader', () => fixture.cluster.leader() !== null && fixture.store.ready)
    await fixture.send('T', 1)
    await fixture.until('another', async () => (await readPoints(target)).length === 1)
    const { manifest, points } = await planBackupRestore(target, null)
    const log = await StoredBytes.ofLog(target, manifest, points)
    await t.resolves(log.readAll(0, manifest.endPosition))
  })
)

t.test('a restore leaves out later commands, also if no message lies between', t =>
  onCluster(t, { pointMs: 60_000 }, async fixture => {
    const { store, cluster } = fixture
    const target = targetOf(fixture.bucket, store.tables.tiered.head!.folder)
    const moments: [timeMs: number, index: number][] = []
    const note = async (): Promise<void> => {
      await cluster.scheduler.delay(2_000)
      moments.push([store.storeClock.storeMs(), store.runtime().appliedIndex])
      await cluster.scheduler.delay(2_000)
    }
    await fixture.until('a point', async () => (await readPoints(target)).length === 1)
    await fixture.recreate('Early')
    await note()
    await fixture.recreate('T')
    await fixture.send('T', 1)
    await note()
    await fixture.recreate('Other')
    await note()
    await store.execute({ type: 'deleteTopic', topic: 'T' })
    await fixture.until('another', async () => (await readPoints(target)).length === 2)
    for (const [timeMs, index] of moments)
      t.equal((await planBackupRestore(target, timeMs)).manifest.index, index)
  })
)
