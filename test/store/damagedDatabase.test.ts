// tier: fast
/** Damage in the files of the state database, and in the state file of a snapshot. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createRealPlatform, type Disk, pause, silentLogger } from '../../src/platform/index.ts'
import { LocalSnapshot } from '../../src/store/checkpoint/localSnapshot.ts'
import { dumpState, loadState } from '../../src/store/checkpoint/stateDump.ts'
import type { KeyValueStore } from '../../src/store/database/keyValueStore.ts'
import { checkLevel } from '../../src/store/database/levelCheck.ts'
import { crc32c, maskedCrc } from '../../src/store/database/levelFormat.ts'
import { openLevelStore } from '../../src/store/database/levelStore.ts'
import {
  fingerprint,
  MemoryState,
  message,
  openFake,
  openLeader,
  openReal,
  send
} from './helpers.ts'

const platform = createRealPlatform()
const open = (directory: string): Promise<KeyValueStore> =>
  openLevelStore(directory, platform, silentLogger)
const keyOf = (n: number): Buffer => Buffer.from(`key ${String(n).padStart(5, '0')}`)
const keysOf = (count: number): Buffer[] => Array.from({ length: count }, (_, n) => keyOf(n))

function fileIn(directory: string, name: RegExp): string {
  return join(directory, readdirSync(directory).findLast(each => name.test(each))!)
}

function change(path: string, how: (bytes: Buffer) => Buffer): void {
  writeFileSync(path, how(readFileSync(path)))
}

const flipped = (at: number) => (bytes: Buffer) => {
  bytes[at < 0 ? bytes.length + at : at]! ^= 0x40
  return bytes
}

t.test("after damage in LevelDB's log, the state is one that once existed", async t => {
  const directory = t.testdir()
  const intact = join(directory, 'intact')
  const state = await open(intact)
  // The log has blocks of 32 KiB. LevelDB would skip a damaged one, and apply those after it.
  const keys = keysOf(10)
  for (const key of keys) await state.write([{ key, value: Buffer.alloc(10_000) }], { sync: false })
  await state.close()
  const DAMAGE: [string, (bytes: Buffer) => Buffer, number][] = [
    ['none', bytes => bytes, 10],
    ['a flipped bit', flipped(25_000), 2],
    ['a block of zeros', bytes => bytes.fill(0, 32_768, 65_536), 3],
    ['a flipped bit in the last write', flipped(-10), 9],
    ['a torn write', bytes => bytes.subarray(0, 45_000), 4]
  ]
  for (const [what, how, kept] of DAMAGE) {
    const copy = join(directory, what)
    cpSync(intact, copy, { recursive: true })
    change(fileIn(copy, /\.log$/), how)
    const reopened = await open(copy)
    const found = (await reopened.getMany(keys)).map(value => value !== undefined)
    await reopened.close()
    t.strictSame(
      found,
      keys.map((_, at) => at < kept),
      what
    )
  }
})

/** Moves the last of the equally long batches to a new log, as LevelDB does after 4 MiB. */
function beginLog(directory: string, batches: number): string {
  const [older, newer] = [fileIn(directory, /\.log$/), join(directory, '000099.log')]
  const bytes = readFileSync(older)
  const cut = bytes.length - bytes.length / batches
  writeFileSync(newer, bytes.subarray(cut))
  writeFileSync(older, bytes.subarray(0, cut))
  return older
}

/** Appends an edit to the manifest, as a compaction does that ends after change `sequence`. */
function recordSequence(directory: string, sequence: number): void {
  const record = Buffer.from([0, 0, 0, 0, 2, 0, 1, 4, sequence])
  record.writeUInt32LE(maskedCrc(crc32c(record, 6)))
  change(fileIn(directory, /^MANIFEST/), bytes => Buffer.concat([bytes, record]))
}

t.test('the batches after a lost log are dropped', async t => {
  const directory = t.testdir()
  const intact = join(directory, 'intact')
  const keys = keysOf(4)
  // The second opening turns the first key into a table.
  for (const part of [keys.slice(0, 1), keys.slice(1)]) {
    const state = await open(intact)
    for (const key of part) await state.write([{ key, value: key }], { sync: false })
    await state.close()
  }
  const LOSSES: [string, (older: string) => void, number][] = [
    ['none', () => {}, 4],
    ['empty', older => writeFileSync(older, ''), 1],
    ['zeros', older => change(older, bytes => bytes.fill(0)), 1],
    ['missing', older => rmSync(older), 1],
    ['torn in its first batch', older => change(older, bytes => bytes.subarray(0, 10)), 1],
    ['without its last batch', older => change(older, all => all.subarray(0, all.length / 2)), 2]
  ]
  for (const [what, lose, kept] of LOSSES) {
    for (const sequence of [1, 3, 4]) {
      const copy = join(directory, `${what} ${sequence}`)
      cpSync(intact, copy, { recursive: true })
      const older = beginLog(copy, 3)
      recordSequence(copy, sequence)
      lose(older)
      const reopened = await open(copy)
      const found = (await reopened.getMany(keys)).map(value => value !== undefined)
      await reopened.close()
      const expected = keys.map((_, at) => at < kept)
      t.strictSame(found, expected, `${what}; the manifest counts ${sequence} changes`)
    }
  }
  for (const name of readdirSync(intact)) if (!name.endsWith('.log')) rmSync(join(intact, name))
  await t.rejects(open(intact), { name: 'StateDamagedError' }, 'a log alone is no database')
})

t.test('a synced write also syncs the previous log, and then the directory', async t => {
  const directory = join(t.testdir(), 'state')
  const synced: string[] = []
  const disk: Disk = {
    ...platform.disk,
    async open(path, options) {
      const file = await platform.disk.open(path, options)
      return Object.assign(file, { datasync: async () => void synced.push(path) })
    },
    syncDirectory: async path => void synced.push(path)
  }
  const state = await openLevelStore(directory, { ...platform, disk }, silentLogger)
  const previous = join(directory, '000001.log')
  writeFileSync(previous, '')
  const changes = [{ key: keyOf(0), value: keyOf(0) }]
  await state.write(changes, { sync: false })
  t.strictSame(synced, [])
  await state.write(changes, { sync: true })
  t.strictSame([synced[0], synced.at(-1)], [previous, directory])
  await state.close()
})

t.test('a damaged table or manifest is reported, and a compacted database is not', async t => {
  const directory = t.testdir()
  const intact = join(directory, 'intact')
  const state = await open(intact)
  for (const fill of [1, 2]) {
    const changes = keysOf(500).map(key => ({ key, value: Buffer.alloc(2000, fill) }))
    await state.write(changes, { sync: false })
    await state.compact(keyOf(0), keyOf(500))
  }
  await state.close()
  t.strictSame((await checkLevel(platform.disk, intact)).faults, [])
  const DAMAGE: [RegExp, ((bytes: Buffer) => Buffer) | null, RegExp][] = [
    [/\.ldb$/, null, /\.ldb is missing/],
    [/\.ldb$/, bytes => bytes.subarray(1), /\.ldb has \d+ bytes, not/],
    [/\.ldb$/, flipped(10), /\.ldb is damaged at byte 0$/],
    [/\.ldb$/, flipped(-60), /\.ldb is damaged at byte [1-9]/],
    [/\.ldb$/, flipped(-1), /\.ldb is damaged at byte [1-9]/],
    [/\.ldb$/, bytes => bytes.fill(0xff, bytes.length - 48, bytes.length - 8), /\.ldb is damaged$/],
    [/^MANIFEST/, flipped(10), /MANIFEST-\d+ is damaged at byte 0/],
    [/^MANIFEST/, () => Buffer.alloc(0), /MANIFEST-\d+ is empty/],
    [/^CURRENT/, flipped(0), /CURRENT does not name a manifest/]
  ]
  for (const [at, [name, how, message]] of DAMAGE.entries()) {
    const copy = join(directory, String(at))
    cpSync(intact, copy, { recursive: true })
    if (how === null) rmSync(fileIn(copy, name))
    else change(fileIn(copy, name), how)
    await t.rejects(open(copy), { name: 'StateDamagedError', message })
  }
})

t.test('a database that is open elsewhere is not reported as damaged', async t => {
  const directory = join(t.testdir(), 'state')
  const state = await open(directory)
  await t.rejects(open(directory), { name: 'StateOpenError', message: /held by another process/ })
  await state.close()
})

async function stateWith(meta: object | null, keys = 0): Promise<MemoryState> {
  const state = new MemoryState()
  const changes = keysOf(keys).map(key => ({ key, value: Buffer.alloc(100, key) }))
  if (meta !== null)
    changes.push({ key: Buffer.from('M'), value: Buffer.from(JSON.stringify(meta)) })
  await state.write(changes, { sync: false })
  return state
}

t.test("a snapshot's state file is loaded as a whole, or leaves no valid state", async t => {
  const statePath = join(t.testdir(), 'state')
  const source = await stateWith({ version: 4, appliedIndex: 7 }, 12_000)
  const { bytes } = await dumpState(platform.disk, source, statePath)
  const intact = readFileSync(statePath)
  t.equal(bytes, intact.length)
  let target = new MemoryState()
  const load = (index = 7): Promise<void> => {
    target = new MemoryState()
    const install = { snapshotId: 's', index, firstIndex: 1, firstPosition: 0, statePath }
    return loadState(platform.disk, target, install, 'boot')
  }
  await load()
  const values = async (state: MemoryState) => (await state.getMany(keysOf(12_000))).join()
  t.ok((await values(target)) === (await values(source)))
  await t.rejects(load(8), /is not the state of snapshot s/)
  for (const [how, error] of [
    [flipped(0), /is not a snapshot state file/],
    [flipped(8), /record 0 is damaged/],
    [flipped(-1), /has 12001 records, not/],
    [(all: Buffer) => all.subarray(0, -1), /ends too early/]
  ] as const) {
    writeFileSync(statePath, how(Buffer.from(intact)))
    await t.rejects(load(), error)
    t.strictSame(await target.getMany([Buffer.from('M')]), [undefined])
  }
})

t.test('no snapshot is made of a state that is unwritten or being rebuilt', async t => {
  const path = join(t.testdir(), 'state')
  await t.rejects(dumpState(platform.disk, await stateWith(null), path), /not been written yet/)
  const rebuilding = await stateWith({ version: 1, appliedIndex: 7, queuesIndex: 3 })
  await t.rejects(dumpState(platform.disk, rebuilding, path), /being rebuilt/)
})

t.test('the state of a newer version stops the start', async t => {
  const state = await stateWith({ version: 99 })
  await t.rejects(openFake(t.testdir(), { state }), /written by a newer version/)
})

t.test('a restart that replays nothing continues at the log time of its checkpoint', async t => {
  const directory = t.testdir()
  const { store, state, log } = await openLeader(directory)
  await store.stop()
  const restarted = await openFake(directory, { state, log })
  t.strictSame(
    [restarted.store.counters.appliedEntries, restarted.store.tables.timeMs],
    [0, log.timeMs]
  )
  await restarted.store.stop()
})

t.test('a stop abandons a checkpoint whose entries never become durable', async t => {
  const { store, node, state } = await openLeader(t.testdir())
  node.durableLimit = 0
  const rejected = t.rejects(store.checkpoint(), /could not be written yet/)
  await store.stop()
  await rejected
  t.strictSame(await state.getMany([Buffer.from('M')]), [undefined])
})

t.test('an open database finds a flipped bit in any block of a table', async t => {
  const directory = join(t.testdir(), 'state')
  const state = await open(directory)
  await state.write(
    keysOf(20).map(key => ({ key, value: key })),
    { sync: false }
  )
  await state.compact(keyOf(0), keyOf(20))
  const verify = (): Promise<void> => state.verify!(async () => {})
  await verify()
  const path = fileIn(directory, /\.ldb$/)
  const intact = readFileSync(path)
  // The footer has unused bytes.
  for (let at = 0; at < intact.length - 48; at += 16) {
    writeFileSync(path, flipped(at)(Buffer.from(intact)), { flag: 'r+' })
    await t.rejects(verify(), /is damaged/, `byte ${at}`)
  }
  await state.close()
})

t.test('damage that a compaction has copied is found, also by the next start', async t => {
  const directory = join(t.testdir(), 'state')
  const state = await open(directory)
  const verify = (): Promise<void> => state.verify!(async () => {})
  const compact = async (numbers: number[]): Promise<void> => {
    await state.write(
      numbers.map(n => ({ key: keyOf(n), value: Buffer.from(n === 1 ? 'offset' : '') })),
      { sync: false }
    )
    await state.compact(keyOf(0), keyOf(3))
  }
  await compact([0, 1, 2])
  writeFileSync(join(directory, '000000.ldb'), 'the output of a failed compaction')
  await verify()
  await compact([0, 2])
  await t.resolves(verify(), 'an intact input and an incomplete output are no damage')
  const path = fileIn(directory, /\.ldb$/)
  const bytes = readFileSync(path)
  writeFileSync(path, flipped(bytes.indexOf('offset'))(bytes), { flag: 'r+' })
  await compact([0, 2])
  t.strictSame((await checkLevel(platform.disk, directory)).faults, [], 'all checksums are valid')
  await t.rejects(verify(), /is damaged at byte/)
  await state.close()
  await t.rejects(open(directory), /a compaction has copied/)
})

t.test('a single broker with a trimmed log rebuilds its state from its own snapshot', async t => {
  const directory = t.testdir()
  const path = join(directory, 'state.snapshot')
  let store = await openReal(directory)
  t.teardown(() => store.stop())
  const fill = async (topic: string): Promise<void> => {
    for (let n = 0; n < 3; n++) await send(store, message(topic, 0, 'x'.repeat(400_000)))
  }
  const trim = async (segments: number): Promise<void> => {
    const position = segments * 1024 * 1024
    await store.execute({
      type: 'trimPrefix',
      index: await store.raft.log.indexAt(position),
      position
    })
    while (store.raft.log.startPosition < position) await pause(platform.clock, 5)
  }
  await fill('Trimmed')
  await fill('T')
  await trim(1)
  const first = readFileSync(path)
  await fill('Later')
  for (const segments of [2, 3]) {
    await trim(segments)
    t.equal(readFileSync(path).equals(first), segments === 2, 'only a trim beyond it renews it')
    const expected = { ...((await fingerprint(store)) as object), timeMs: 0 }
    await store.stop()
    change(fileIn(join(directory, 'state'), /^MANIFEST/), flipped(10))
    store = await openReal(directory)
    t.strictSame({ ...((await fingerprint(store)) as object), timeMs: 0 }, expected)
  }
  await store.stop()
  const otherLog = { firstIndex: 2, startPosition: 0, headerCrcAt: async () => 1 }
  t.equal(await new LocalSnapshot(platform.disk, directory, otherLog).install(), null)
  rmSync(join(directory, 'state'), { recursive: true })
  change(path, flipped(30))
  await t.rejects(openReal(directory), /Restore a backup/, 'a damaged snapshot is not loaded')
})
