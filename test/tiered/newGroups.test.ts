// tier: thorough (waits for uploads in real time)
/** Tests `siteTakeOver`, `raftRestore` and restores of groups with tiered storage. */
import t from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { planBackupRestore, restoreBackup } from '../../src/store/index.ts'
import { caughtUp } from '../broker/cluster/masterAndSlave.ts'
import { SLAVE, TwoSites } from '../broker/cluster/twoSites.ts'
import {
  halt,
  movedPlatform,
  newDirectory,
  serving,
  startBroker,
  until
} from '../broker/helpers.ts'
import { mqadmin } from '../launch/programs.ts'
import { targetOf } from '../programs/sim/tiered.ts'
import { message, messagesOf, pull, send } from '../store/helpers.ts'
import { MemoryBucket, SMALL_TIERED_STORE, toBucket } from './memoryBucket.ts'
import { readAll } from './onCluster.ts'

const HOUR_MS = 3_600_000

async function offload(broker: Broker, body: string): Promise<void> {
  await until(() => broker.admission.acceptsWrites())
  await send(broker.store, message('T', 0, body))
  await toBucket(broker)
}

async function bodies(broker: () => Broker): Promise<string[]> {
  await until(() => broker().store.tiered.unindexedBytes === 0)
  return await readAll(broker().store, 'T')
}

const folderOf = ({ store }: Broker): string => store.tables.tiered.head!.folder

t.test('tiered storage follows a failover and the failback', async t => {
  const bucket = new MemoryBucket()
  const options = { openTieredStore: bucket.history() }
  const sites = await TwoSites.start(t, 1, () => SMALL_TIERED_STORE, options)
  await serving(sites.of('n0'))
  await caughtUp(sites.of(SLAVE), sites.of('n0'))
  await offload(sites.of('n0'), 'both')
  await caughtUp(sites.of(SLAVE), sites.of('n0'))
  const old = folderOf(sites.of('n0'))

  sites.cut(true)
  await until(() => sites.of(SLAVE).lacksMaster())
  // The old folder gets segments at positions that the second site will use too.
  await offload(sites.of('n0'), 'first site only')
  const taken = await sites.mqadmin('siteTakeOver', '-b', sites.of(SLAVE).address, '-y')
  t.equal(taken.status, 0, taken.text)
  await offload(sites.of(SLAVE), 'second site')
  const successor = folderOf(sites.of(SLAVE))
  t.not(successor, old)
  t.strictSame(await bodies(() => sites.of(SLAVE)), ['both', 'second site'])
  t.strictSame(await bodies(() => sites.of('n0')), ['both', 'first site only'])

  sites.cut(false)
  const back = await sites.mqadmin('siteFailback', '-b', sites.of('n0').address)
  t.equal(back.status, 0, back.text)
  await offload(sites.of('n0'), 'back')
  t.equal(folderOf(sites.of('n0')), successor)
  t.strictSame(await bodies(() => sites.of('n0')), ['both', 'second site', 'back'])
  const [, directory = ''] = /n0 has quarantined .*: (\S+)/.exec(back.text) ?? []
  const aside = await startBroker(
    t,
    { ...SMALL_TIERED_STORE, storePathRootDir: directory },
    options
  )
  await serving(aside)
  t.strictSame(await bodies(() => aside), ['both', 'first site only'])
})

t.test('tiered storage follows raftRestore', async t => {
  const bucket = new MemoryBucket()
  const changed: string[] = []
  const settings = { ...SMALL_TIERED_STORE, storePathRootDir: newDirectory() }
  const first = await startBroker(t, settings, { openTieredStore: bucket.history() })
  await serving(first)
  await offload(first, 'before')
  const old = folderOf(first)
  const { selfId } = first.store.raft.status()
  await halt(first)
  const where = ['-p', settings.storePathRootDir, '-i', selfId, '-a', '127.0.0.1:1']
  const made = await mqadmin('raftRestore', ...where, '-y')
  t.equal(made.status, 0, made.text)
  const successor = await startBroker(t, settings, { openTieredStore: bucket.history(changed) })
  await serving(successor)
  await offload(successor, 'after')
  t.strictSame(await bodies(() => successor), ['before', 'after'])
  t.notMatch(changed.join(' '), old.slice('g/'.length), 'the old folder is left alone')
})

t.test('a reader lives through a restore from the bucket to a point in time', async t => {
  const bucket = new MemoryBucket()
  const platform = movedPlatform()
  const options = { platform, openTieredStore: bucket.history() }
  const old = await startBroker(t, SMALL_TIERED_STORE, options)
  await serving(old)
  await offload(old, 'offloaded')
  const pointOf = (): number => old.store.tables.tiered.head?.point?.index ?? 0
  const nextPoint = async (): Promise<void> => {
    const before = pointOf()
    platform.advance(2 * HOUR_MS)
    await until(() => pointOf() > before)
  }
  await nextPoint()
  await send(old.store, message('T', 0, 'kept'))
  const untilMs = old.store.storeClock.storeMs() + 1_000
  platform.advance(2_000)
  for (const body of ['lost', 'lost too']) await send(old.store, message('T', 0, body))
  const offset = old.store.queues.maxOffset('T', 0)
  await nextPoint()
  const target = targetOf(bucket, folderOf(old))
  const { selfId } = old.store.raft.status()
  await halt(old)

  const directory = newDirectory()
  const bootstrapMember = {
    platform,
    logger: silentLogger,
    directory,
    selfId,
    raftAddress: '127.0.0.1:1'
  }
  const plan = await planBackupRestore(target, untilMs)
  await restoreBackup({ ...bootstrapMember, target, plan, progress() {} })
  const successor = await startBroker(
    t,
    { ...SMALL_TIERED_STORE, storePathRootDir: directory },
    options
  )
  await serving(successor)
  const fresh = ['a', 'b', 'c']
  for (const body of fresh) await send(successor.store, message('T', 0, body))
  const read = messagesOf(await pull(successor.store, { topic: 'T', offset }))
  t.strictSame(
    read.map(({ body }) => String(body).trim()),
    fresh
  )
  t.strictSame(await bodies(() => successor), ['offloaded', 'kept', ...fresh])
})

t.test('a restored group drops what the old one has expired since the restore point', async t => {
  const bucket = new MemoryBucket()
  const platform = movedPlatform()
  const options = { platform, openTieredStore: bucket.history() }
  const settings = { ...SMALL_TIERED_STORE, tieredStoreFileReservedTime: '2' }
  const old = await startBroker(t, settings, options)
  await serving(old)
  await offload(old, 'expired')
  const { position } = old.store.tables.trim
  platform.advance(1.5 * HOUR_MS)
  await until(() => (old.store.tables.tiered.head?.point?.start ?? 0) >= position)
  await offload(old, 'kept')
  await offload(old, 'kept too')
  const { index } = old.store.tables.tiered.head!.point!
  old.config.update([['tieredStoreFileReservedTime', '0']])
  platform.advance(HOUR_MS)
  await until(() => old.store.tables.tiered.head!.point!.index > index)
  const target = targetOf(bucket, folderOf(old))
  const plan = await planBackupRestore(target, null)
  old.config.update([['tieredStoreFileReservedTime', '2']])
  await old.store.cleanExpired()
  await until(() => Number.parseInt(bucket.names(`${folderOf(old)}/sorted/sums`)[0]!, 10) > 0)
  const { selfId } = old.store.raft.status()
  await halt(old)

  const directory = newDirectory()
  const bootstrapMember = {
    platform,
    logger: silentLogger,
    directory,
    selfId,
    raftAddress: '127.0.0.1:1'
  }
  await restoreBackup({ ...bootstrapMember, target, plan, progress() {} })
  const successor = await startBroker(
    t,
    { ...SMALL_TIERED_STORE, storePathRootDir: directory },
    options
  )
  await serving(successor)
  await until(() => /is missing/.test(successor.store.tiered.status?.indexProblem ?? ''))
  await t.rejects(readAll(successor.store, 'T'), /still indexing/)
  successor.config.update([['tieredStoreFileReservedTime', '2']])
  await successor.store.cleanExpired()
  await until(() => successor.store.tiered.status?.indexProblem === null)
  t.strictSame(await bodies(() => successor), ['kept', 'kept too'])
})
