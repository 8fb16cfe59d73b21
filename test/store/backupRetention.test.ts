// tier: fast
import t from 'tap'
import {
  decodeManifest,
  encodeManifest,
  type Manifest
} from '../../src/raft/log/snapshots/manifest.ts'
import { logPart } from '../../src/store/backup/backupFiles.ts'
import { StoredBytes } from '../../src/store/backup/storedBytes.ts'
import {
  type BackupSource,
  type BackupTarget,
  planBackupRestore,
  takeBackup
} from '../../src/store/index.ts'
import { BucketError, scatter } from '../../src/tiered/bucket.ts'

const SEGMENT_BYTES = 1_000
const ENTRY_BYTES = 100

/** A member whose log has the segments `first` to `last`, with one entry each. */
function member(first: number, last: number, timeMs: number): BackupSource {
  const segments = Array.from({ length: last - first + 1 }, (_, at) => ({
    firstPosition: (first + at) * SEGMENT_BYTES,
    firstIndex: first + at + 1,
    lastIndex: first + at + 1,
    lastHeaderCrc: 0,
    bytes: ENTRY_BYTES
  }))
  const manifest: Manifest = {
    version: 1,
    snapshotId: 's',
    index: last + 1,
    indexTerm: 1,
    headerCrc: 0,
    segmentBytes: SEGMENT_BYTES,
    start: { index: first, term: 1, headerCrc: 0, position: first * SEGMENT_BYTES },
    endPosition: last * SEGMENT_BYTES + ENTRY_BYTES,
    segments,
    stateBytes: 1,
    stateCrc: 0,
    configurationIndex: 0,
    configuration: { version: 1, clusterId: 'c', members: [] }
  }
  return {
    make: async () => ({ manifest: encodeManifest(manifest), timeMs }),
    read: async (_id, _name, _offset, length) => Buffer.alloc(length)
  }
}

class MemoryTarget implements BackupTarget {
  readonly files = new Map<string, Buffer>()
  /** Names that listings leave out. */
  hidden = /^$/
  /** Runs instead of a write. */
  store = (name: string, bytes: Buffer): void => void this.files.set(name, bytes)

  async list(folder: string): Promise<string[]> {
    const names = [...this.files.keys()].filter(
      name => name.startsWith(`${folder}/`) && !this.hidden.test(name)
    )
    return names.map(name => name.slice(folder.length + 1)).sort((a, b) => (a < b ? -1 : 1))
  }

  async read(name: string): Promise<Buffer> {
    const file = this.files.get(name)
    if (file === undefined) throw new BucketError(`${name} is missing`, 404)
    return file
  }

  async readInto(name: string, at: number, buffers: readonly Buffer[]): Promise<number> {
    return scatter((await this.read(name)).subarray(at), buffers)
  }

  async write(name: string, bytes: Buffer): Promise<void> {
    this.store(name, bytes)
  }

  async remove(name: string): Promise<void> {
    this.files.delete(name)
  }

  backUp(source: BackupSource, keepCount: number | null): ReturnType<typeof takeBackup> {
    return takeBackup({ source, target: this, keepMs: null, keepCount, progress: () => {} })
  }

  /** Reads the log of a point, as a restore does. Resolves to the point's time. */
  async restore(untilMs: number | null = null): Promise<number> {
    const { manifest, points, timeMs } = await planBackupRestore(this, untilMs)
    const log = await StoredBytes.ofLog(this, manifest, points)
    for (const { firstPosition, bytes } of manifest.segments)
      if (!(await log.readAll(firstPosition, bytes)).equals(Buffer.alloc(bytes)))
        throw new Error(`other bytes at ${firstPosition}`)
    const state = await StoredBytes.ofState(this, points[0]!, manifest.stateBytes)
    await state.readAll(0, manifest.stateBytes)
    return timeMs
  }

  /** Returns the first number in each name. */
  async numbers(folder: string): Promise<number[]> {
    return (await this.list(folder)).map(name => Number.parseInt(name, 10))
  }
}

t.test('a backup of a member that has trimmed less keeps its log', async t => {
  const target = new MemoryTarget()
  for (const source of [member(0, 2, 10), member(2, 3, 20), member(1, 4, 30)])
    await target.backUp(source, 2)
  t.strictSame(await target.numbers('points'), [4, 5])
  t.strictSame(await target.numbers('log'), [1_000, 2_000, 3_000, 4_000])
})

t.test('a backup keeps its state after the clocks were set back', async t => {
  const target = new MemoryTarget()
  for (const source of [member(0, 0, 10), member(0, 1, 900), member(0, 2, 30)])
    await target.backUp(source, 2)
  t.strictSame(await target.numbers('state'), [2, 3])
})

t.test('a backup fails if another run has removed its parts', async t => {
  const target = new MemoryTarget()
  const slow = member(0, 1, 10)
  const read: BackupSource['read'] = async (id, name, ...range) => {
    if (Number(name) === SEGMENT_BYTES)
      for (const other of [member(2, 2, 20), member(2, 3, 30)]) await target.backUp(other, 1)
    return await slow.read(id, name, ...range)
  }
  await t.rejects(target.backUp({ ...slow, read }, null), /another run has removed/)
  t.strictSame(await target.numbers('points'), [4])
})

const DAMAGES: Record<string, Buffer | null> = {
  cut: Buffer.alloc(ENTRY_BYTES / 2),
  longer: Buffer.alloc(ENTRY_BYTES + 1),
  changed: Buffer.alloc(ENTRY_BYTES, 1),
  gone: null
}

for (const [how, bytes] of Object.entries(DAMAGES)) {
  t.test(`a part that is ${how} is copied again, whichever run has left it`, async t => {
    for (const isComplete of [true, false]) {
      const target = new MemoryTarget()
      await target.backUp(member(0, 1, 10), null)
      const name = `log/${(await target.list('log'))[0]}`
      if (!isComplete)
        for (const key of target.files.keys()) if (!key.startsWith('log/')) target.files.delete(key)
      if (bytes === null) target.files.delete(name)
      else target.files.set(name, bytes)
      const { copiedBytes } = await target.backUp(member(0, 1, 20), null)
      t.equal(copiedBytes, ENTRY_BYTES + 1, 'that part and the state')
      t.equal(await target.restore(), 20)
    }
  })

  t.test(`a backup fails if the store confirms a part that is ${how}`, async t => {
    const target = new MemoryTarget()
    target.store = (name, written) => {
      const kept = name.startsWith('log/') ? bytes : written
      if (kept !== null) target.files.set(name, kept)
    }
    await t.rejects(target.backUp(member(0, 1, 10), null), /the store confirmed a write, but/)
    t.strictSame(await target.list('points'), [])
  })
}

t.test('uploads that time out, and delete their object later, cost no backup', async t => {
  const target = new MemoryTarget()
  const stalled: string[] = []
  target.store = (name, bytes) => {
    if (name.startsWith('log/') && stalled.length < 6 && stalled.push(name) > 0)
      throw new Error('no answer')
    target.files.set(name, bytes)
  }
  await t.rejects(target.backUp(member(0, 1, 10), null), /no answer/)
  await target.backUp(member(0, 1, 20), null)
  for (const name of stalled) target.files.delete(name)
  t.equal(await target.restore(), 20)
})

t.test('restores and retention do not depend on listings', async t => {
  const target = new MemoryTarget()
  for (const at of [1, 2, 3, 4]) await target.backUp(member(2 * at, 2 * at, 10 * at), null)
  target.hidden = /^(log|state)\/|^points\/.*[234]0$/
  t.equal(await target.restore(), 40)
  t.equal((await planBackupRestore(target, 25)).timeMs, 20)
  target.hidden = /^points\/.*[234]0$/
  await target.backUp(member(10, 10, 50), 3)
  target.hidden = /^$/
  t.strictSame(await target.numbers('points'), [7, 9, 11])
  t.strictSame(await target.numbers('log'), [6_000, 8_000, 10_000])
})

t.test('a lost newest point fails the restore; half of an unfinished one does not', async t => {
  const target = new MemoryTarget()
  for (const timeMs of [10, 20]) await target.backUp(member(0, 0, timeMs), null)
  const newest = `points/${(await target.list('points'))[1]}`
  target.files.set(newest.replace(/20$/, '30'), target.files.get(newest)!.subarray(0, 50))
  t.equal(await target.restore(), 20)
  target.files.delete(newest)
  await t.rejects(target.restore(), /is missing or damaged: specify an earlier time with -t/)
  t.equal((await planBackupRestore(target, 10)).timeMs, 10)
  await target.backUp(member(0, 0, 40), 2)
  t.equal(await target.restore(), 40)
})

t.test('a restore of an earlier point finds the copy that has replaced a damaged part', async t => {
  for (const isListed of [true, false]) {
    const target = new MemoryTarget()
    await target.backUp(member(0, 1, 10), null)
    target.files.set(`log/${(await target.list('log'))[0]}`, DAMAGES['changed']!)
    await t.rejects(target.restore(), /lacks the byte 0: log.* is damaged/)
    await target.backUp(member(0, 1, 20), null)
    // Either the listing or the newest catalog names the copy.
    if (isListed) target.files.delete(`catalogs/${(await target.list('catalogs'))[1]}`)
    else target.hidden = /^log/
    t.equal(await target.restore(10), 10)
  }
})

t.test('a restore finds the parts of a point whose catalog is damaged', async t => {
  const target = new MemoryTarget()
  for (const timeMs of [10, 20]) await target.backUp(member(0, 1, timeMs), null)
  for (const name of await target.list('catalogs')) target.files.get(`catalogs/${name}`)!.fill(1)
  t.equal(await target.restore(), 20)
  target.files.delete(`state/${(await target.list('state'))[1]}`)
  await t.rejects(target.restore(), /lacks the byte 0/, 'the state of another point is not used')
})

t.test(
  'a restore finds a sealed segment that has replaced its chunks, without a listing',
  async t => {
    const target = new MemoryTarget()
    await target.backUp(member(0, 0, 10), null)
    target.files.delete(`log/${(await target.list('log'))[0]}`)
    target.hidden = /^log/
    await t.rejects(target.restore(), /lacks the byte 0: log.* is missing/)
    target.files.set(logPart(0, SEGMENT_BYTES, 0, null).name, Buffer.alloc(SEGMENT_BYTES))
    t.equal(await target.restore(), 10)
  }
)

t.test('a backup of another log, or of a member that is behind, changes nothing', async t => {
  const target = new MemoryTarget()
  await target.backUp(member(0, 1, 10), null)
  const before = new Map(target.files)
  const changed = (change: (manifest: Manifest) => object): BackupSource => {
    const source = member(0, 1, 20)
    const make: BackupSource['make'] = async () => {
      const manifest = decodeManifest((await source.make()).manifest)!
      return { manifest: encodeManifest({ ...manifest, ...change(manifest) }), timeMs: 20 }
    }
    return { ...source, make }
  }
  const forked = changed(({ segments }) => ({
    headerCrc: 1,
    segments: segments.map(segment => ({ ...segment, lastHeaderCrc: 1 }))
  }))
  for (const [source, error] of [
    [member(0, 0, 20), /entries up to 1, the last backup has 2/],
    [forked, /has another entry 2 than the last backup/],
    [changed(() => ({ version: 2 })), /does not understand the snapshot/],
    [{ ...member(0, 2, 20), read: async () => Buffer.alloc(0) }, /ends at byte 0/]
  ] as const) {
    await t.rejects(target.backUp(source, 1), error)
    t.strictSame(target.files, before)
  }
})

t.test('a restore rejects a time that the backups do not cover', async t => {
  const target = new MemoryTarget()
  for (const timeMs of [10, 20]) await target.backUp(member(2, 2, timeMs), null)
  await t.rejects(target.restore(5), /the first backup is from .*\(10\)/)
  const [first, second] = await target.list('points')
  target.files.get(`points/${first}`)!.fill(1)
  await t.rejects(target.restore(5), /the first backup is from .*\(20\)/)
  target.files.get(`points/${second}`)!.fill(1)
  await t.rejects(target.restore(5), /the manifests of all backups are missing or damaged/)
})

t.test('a restore to a time between two backups rejects a log without valid entries', async t => {
  const target = new MemoryTarget()
  for (const last of [0, 1]) await target.backUp(member(0, last, 10 + 10 * last), null)
  await t.rejects(target.restore(15), /the backup is damaged: no entry 2 at 1000/)
})
