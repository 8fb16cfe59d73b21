// tier: thorough (restores a store for each case)
import { rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import t, { type Test } from 'tap'
import { createRealPlatform, silentLogger } from '../../../src/platform/index.ts'
import { PART_BYTES } from '../../../src/store/backup/backupFiles.ts'
import {
  type BackupOptions,
  type BackupSource,
  checkStore,
  folderTarget,
  planBackupRestore,
  restoreBackup,
  takeBackup
} from '../../../src/store/index.ts'
import { message, raftOptions, send } from '../helpers.ts'
import { keep, moveAll, unlistEmpty, until } from './helpers.ts'
import { flipByte, movedPaths, openSmall, payments, sendPayments } from './stores.ts'

const platform = createRealPlatform()
const ALL = { '*': 0 }

/** Starts a store with an empty backup location. */
async function start(t: Test, segmentBytes?: number) {
  const root = t.testdir()
  const directory = join(root, 'store')
  const more = segmentBytes === undefined ? {} : { raft: { ...raftOptions(0), segmentBytes } }
  let store = await openSmall(directory, more)
  t.teardown(() => store.stop())
  const location = join(root, 'backups')
  const target = folderTarget(platform.disk, location)
  /** The files of moved messages that the last backup has requested. */
  const requested = new Set<string>()
  const source: BackupSource = {
    make: async () => ({
      manifest: await store.raft.snapshotForBackup(),
      timeMs: store.storeClock.maxStoreTimeMs()
    }),
    async read(snapshotId, name, offset, length) {
      if (name.startsWith('moved/')) requested.add(name)
      const bytes = await store.raft.readForBackup({ snapshotId, name, offset, length })
      if (bytes === null) throw new Error('the snapshot is no longer available')
      return bytes
    }
  }
  let restores = 0
  return {
    store: () => store,
    directory,
    target,
    source,
    requested,
    partPaths: async () => (await target.list('moved')).map(name => join(location, 'moved', name)),
    async backUp(options: Partial<BackupOptions> = {}) {
      requested.clear()
      const report = await takeBackup({ source, target, keepMs: null, progress() {}, ...options })
      // The snapshot would delay the next trim by a minute.
      await store.stop()
      store = await openSmall(directory, more)
      await until(() => store.storeClock.storeMs() > report.point.timeMs)
      return report
    },
    /** Resolves to the payments of a restored store, which must be intact. */
    async restore(untilMs: number | null = null): Promise<string[]> {
      const restored = { platform, directory: join(root, `restored${++restores}`) }
      const plan = await planBackupRestore(target, untilMs)
      const member = { logger: silentLogger, selfId: 'n0', raftAddress: '127.0.0.1:1' }
      await restoreBackup({ ...restored, ...member, target, plan, progress() {} })
      t.strictSame((await checkStore(restored)).moved.problems, [])
      const opened = await openSmall(restored.directory, more)
      return await payments(opened).finally(() => opened.stop())
    }
  }
}

t.test('a backup restores the moved messages, and copies each file once', async t => {
  const { store, target, requested, backUp, restore } = await start(t)
  const sent = await sendPayments(store(), 24)
  await moveAll(store(), { Payments: ALL })
  const first = await backUp()
  t.equal(requested.size, 3)
  t.equal(first.copiedBytes, first.allBytes)
  t.equal((await planBackupRestore(target, null)).manifest.version, 2, '0.6.0 rejects it')
  sent.push(...(await sendPayments(store(), 6)))
  await moveAll(store(), {})
  await backUp()
  t.equal(requested.size, 1)
  t.strictSame(await restore(), sent)
  t.strictSame(await restore(first.point.timeMs), sent.slice(0, 24))
})

t.test('a file of several parts is restored', async t => {
  const { store, partPaths, backUp, restore } = await start(t, PART_BYTES + 4 * 1024 * 1024)
  for (let n = 0; n < 21; n++) await send(store(), message('Large', 0, 'l'.repeat(1_000_000)))
  const sent = await sendPayments(store(), 2)
  await moveAll(store(), { Large: ALL, Payments: ALL })
  await backUp()
  t.equal((await partPaths()).length, 2)
  t.strictSame(await restore(), sent)
})

t.test('a restore to a time has the messages that retention has deleted since', async t => {
  const { store, backUp, restore } = await start(t)
  const sent = await sendPayments(store(), 24)
  await moveAll(store(), { Payments: ALL })
  // These fill a segment, which only the first backup has in its log.
  sent.push(...(await sendPayments(store(), 8)))
  await backUp()
  sent.push(...(await sendPayments(store(), 1)))
  const untilMs = store().storeClock.storeMs() + 1
  await until(() => store().storeClock.storeMs() > untilMs + 5)
  const later = await sendPayments(store(), 1)
  const { physicalOffset } = (await store().lookups.unit('Payments', 0, 17))!
  await moveAll(store(), { Payments: { '*': physicalOffset } })
  await until(() => store().moved.emptySegments().length === 2)
  await unlistEmpty(store())
  await backUp()
  t.strictSame(await restore(untilMs), sent)
  t.strictSame(await restore(), [...sent.slice(17), ...later])
})

t.test('a file is removed with the last backup that has it', async t => {
  const { store, target, backUp, restore } = await start(t)
  const sent = await sendPayments(store(), 24)
  await moveAll(store(), { Payments: ALL, Clicks: ALL })
  await backUp()
  const large = await target.list('moved')
  await keep(store(), { Clicks: null })
  await until(() => store().moved.fileBytes < 10_000)
  const second = await backUp({ keepCount: 2 })
  t.equal((await target.list('moved')).length, 6, 'each file before and after its rewrite')
  const orphan = `moved/${large[0]!.replace(/\d{20}(-\d{20})$/, `${'7'.padStart(20, '0')}$1`)}`
  await target.write(orphan, Buffer.from('of an interrupted run'))
  await keep(store(), { Payments: null })
  await until(() => store().moved.emptySegments().length === 3)
  await unlistEmpty(store())
  await until(() => store().moved.fileBytes === 0)
  await backUp({ keepCount: 2 })
  const left = await target.list('moved')
  t.equal(left.length, 4)
  t.notOk(left.some(name => large.includes(name)))
  t.strictSame(await restore(second.point.timeMs), sent)
  await backUp({ keepCount: 2 })
  t.strictSame(await target.list('moved'), [])
})

t.test('a damaged part fails a restore, until the next backup has copied it again', async t => {
  const { store, requested, partPaths, backUp, restore } = await start(t)
  const sent = await sendPayments(store(), 24)
  await moveAll(store(), { Payments: ALL })
  const { point } = await backUp()
  const [changed, missing] = (await partPaths()) as [string, string]
  await flipByte(changed, 50)
  await t.rejects(restore(), /the file of moved messages .* is damaged/)
  await rm(missing)
  t.equal((await backUp()).repaired.length, 2)
  t.equal(requested.size, 2)
  t.strictSame(await restore(point.timeMs), sent)
})

t.test('a restore finds the files without a catalog', async t => {
  const { store, target, backUp, restore } = await start(t)
  const sent = await sendPayments(store(), 24)
  await moveAll(store(), { Payments: ALL })
  await backUp()
  for (const name of await target.list('catalogs')) await target.remove(`catalogs/${name}`)
  t.strictSame(await restore(), sent)
})

t.test('an interrupted run is continued', async t => {
  const { store, source, backUp } = await start(t)
  await sendPayments(store(), 24)
  await moveAll(store(), { Payments: ALL })
  const read: BackupSource['read'] = (id, name, ...range) =>
    name.startsWith('moved/') ? source.read(id, name, ...range) : Promise.reject(new Error('lost'))
  await t.rejects(backUp({ source: { ...source, read } }), /lost/)
  const { allBytes, copiedBytes } = await backUp()
  t.equal(allBytes - copiedBytes, store().moved.fileBytes)
})

t.test("a backup fails if the member's file is damaged", async t => {
  const { store, directory, target, backUp } = await start(t)
  await sendPayments(store(), 24)
  await moveAll(store(), { Payments: ALL })
  const path = (await movedPaths(directory))[1]!
  await flipByte(path, 50)
  await t.rejects(backUp(), new RegExp(`${basename(path)} is damaged`))
  t.strictSame(await target.list('points'), [])
})
