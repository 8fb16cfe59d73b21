// tier: thorough (a simulated group for each case; reading.test.ts has the main ones)
/** Histories of logs that fork: by a takeover, `raftRestore` or `restore`. */
import { cp } from 'node:fs/promises'
import t from 'tap'
import { CopyReader } from '../../src/broker/admin/tracking/copies.ts'
import type { Broker } from '../../src/broker/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { decodeManifest, encodeManifest } from '../../src/raft/index.ts'
import { pointName } from '../../src/store/backup/backupFiles.ts'
import { readPoints } from '../../src/store/backup/backupPoints.ts'
import { StoredBytes } from '../../src/store/backup/storedBytes.ts'
import { promoteSlave } from '../../src/store/index.ts'
import { OpenedStore } from '../../src/store/openedStore.ts'
import { folderToRestore } from '../../src/tiered/index.ts'
import { halt, newDirectory, platform, serving, startBroker } from '../broker/helpers.ts'
import { targetOf } from '../programs/sim/tiered.ts'
import { message, send } from '../store/helpers.ts'
import { MemoryBucket, SMALL_TIERED_STORE, toBucket } from './memoryBucket.ts'
import { A_SEGMENT, names, onCluster, readAll, SEGMENT_BYTES } from './onCluster.ts'

const MANY = 3 * A_SEGMENT

t.test('both branches go on in one bucket, and each reads its own messages', async t => {
  const bucket = new MemoryBucket()
  const start = async (directory: string, changed: string[] = []): Promise<Broker> => {
    const settings = { ...SMALL_TIERED_STORE, storePathRootDir: directory }
    const broker = await startBroker(t, settings, { openTieredStore: bucket.history(changed) })
    await serving(broker)
    return broker
  }
  const offload = async (broker: Broker, name: string): Promise<void> => {
    for (const body of names(name, 0, MANY))
      await send(broker.store, message('T', 0, body.padEnd(4_000)))
    await toBucket(broker)
  }
  const [directory, copy] = [newDirectory(), newDirectory()]
  const first = await start(directory)
  await offload(first, 'both')
  const { folder } = first.store.tables.tiered.head!
  const { selfId } = first.store.raft.status()
  await halt(first)
  await cp(directory, copy, { recursive: true })
  const bootstrapMember = { platform, logger: silentLogger, selfId, raftAddress: '127.0.0.1:1' }
  await promoteSlave({ ...bootstrapMember, directory: copy })
  const changed: string[] = []
  const branches = Object.entries({ old: await start(directory), new: await start(copy, changed) })
  await Promise.all(branches.map(([name, broker]) => offload(broker, name)))
  for (const [name, { store }] of branches)
    t.strictSame(await readAll(store, 'T'), [...names('both', 0, MANY), ...names(name, 0, MANY)])
  t.ok(changed.length > 0)
  t.notMatch(changed.join(' '), folder.slice('g/'.length))
})

t.test('a full disk costs no segment that the folder before has', t =>
  onCluster(t, {}, async fixture => {
    const { cluster, bucket, store } = fixture
    fixture.leader.config.update([['cleanFileForciblyEnable', 'true']])
    await fixture.send('T', MANY)
    await fixture.until('stored', () => store.tables.tiered.head!.stored >= 3 * SEGMENT_BYTES)
    bucket.faults.add('away')
    const { folder: after, logId, segmentBytes } = store.tables.tiered.head!
    const change = { kind: 'begin', folder: 'g/heir', after, logId, segmentBytes } as const
    await store.execute({ type: 'tiered', change })
    t.equal(store.tables.trim.position, 0)
    const sizes = cluster.brokers.map(({ disk }) => disk.shownBytes)
    for (const { disk } of cluster.brokers)
      disk.shownBytes = Math.ceil((disk.usedBytes() - 0.5 * SEGMENT_BYTES) / 0.85)
    await fixture.until('room is made', () => store.tables.trim.position > 0)
    for (const [at, { disk }] of cluster.brokers.entries()) disk.shownBytes = sizes[at]!
    t.equal(store.losses.of('gap'), null)
    bucket.faults.clear()
    await fixture.until('a point', () => store.tables.tiered.head!.point !== null)
    // Members check their disks once a second.
    await cluster.scheduler.delay(3_000)
    await fixture.send('T', MANY)
    await fixture.offload()
    t.strictSame(await readAll(store, 'T'), names('T', 0, 2 * MANY))
    const { segments } = store.tables.tiered
    t.strictSame([segments[0]!.folder, segments.at(-1)!.folder], [after, 'g/heir'])
    t.ok(segments.every(({ firstPosition }, at) => firstPosition === at * SEGMENT_BYTES))
  })
)

t.test('the log of a backup starts at the position in its state', t =>
  onCluster(t, {}, async fixture => {
    const { store, cluster } = fixture
    await fixture.until('a point', () => store.tables.tiered.head!.point !== null)
    await fixture.send('T', MANY)
    await fixture.until('stored', () => store.tables.tiered.head!.stored >= 3 * SEGMENT_BYTES)
    const { saveState } = OpenedStore.prototype
    let known = -1
    OpenedStore.prototype.saveState = async function (path) {
      const saved = await saveState.call(this, path)
      known = this.tables.trim.position
      await store.cleanExpired()
      await cluster.scheduler.delay(500)
      return saved
    }
    const made = await store.raft.snapshotForBackup().finally(() => {
      OpenedStore.prototype.saveState = saveState
    })
    t.equal(decodeManifest(made)!.start.position, known)
  })
)

t.test('a restore takes the newest copy, also while its group goes on', t =>
  onCluster(t, {}, async fixture => {
    const { store, bucket } = fixture
    await fixture.until('a point', () => store.tables.tiered.head!.point !== null)
    const { folder } = store.tables.tiered.head!
    const target = targetOf(bucket, folder)
    const [point] = await readPoints(target)
    const manifest = decodeManifest(await target.read(pointName(point!)))!
    const timeMs = point!.timeMs - 1
    const choose = (clusterId: string, untilMs: number | null): Promise<string> => {
      const backup = { ...manifest, configuration: { ...manifest.configuration, clusterId } }
      bucket.objects.set(`g/${pointName({ index: 1, timeMs })}`, encodeManifest(backup))
      return folderToRestore('g', untilMs, async name => targetOf(bucket, name))
    }
    t.equal(await choose(manifest.configuration.clusterId, null), folder, 'not an old backup')
    t.equal(await choose(manifest.configuration.clusterId, timeMs), 'g')
    await t.rejects(choose('other', null), new RegExp(`-g: ${folder} .* -t ${timeMs}$`))

    const log = await StoredBytes.ofLog(target, manifest, [point!])
    const [piece] = bucket.names(`${folder}/log`)
    const bytes = await target.read(`log/${piece}`)
    await fixture.send('T', MANY)
    await fixture.until('it is replaced', () => !bucket.objects.has(`${folder}/log/${piece}`))
    t.strictSame(await log.readAll(0, bytes.length), bytes)
  })
)

t.test('a search that cannot read the bucket reports that it is incomplete', t =>
  onCluster(t, {}, async fixture => {
    await fixture.send('T', 1)
    await fixture.recreate('T')
    await fixture.send('T', MANY)
    await fixture.offload()
    const search = async (key: string): Promise<[number, boolean]> => {
      const reader = new CopyReader({ store: fixture.store, platform })
      return [(await reader.withKey('T', key, 9)).length, reader.isComplete]
    }
    fixture.bucket.faults.add('away')
    t.strictSame(await search('T1'), [0, false])
    t.strictSame(await search('T0'), [0, true], 'its topic was deleted')
    fixture.bucket.faults.clear()
    t.strictSame(await search('T1'), [1, true])
  })
)
