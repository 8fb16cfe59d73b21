// tier: fast
import { crc32 } from 'node:zlib'
import t from 'tap'
import { encodeMeta, type MetaRecord } from '../../src/store/checkpoint/metaRecord.ts'
import { FIRST_KEY, LAST_KEY } from '../../src/store/checkpoint/restore.ts'
import { dumpState, loadState } from '../../src/store/checkpoint/stateDump.ts'
import { DiskTrace } from '../helpers/diskTrace.ts'
import { MemoryDisk } from '../helpers/memoryDisk.ts'
import { MemoryState } from './helpers.ts'

const INSTALL = { snapshotId: 's', index: 9, firstIndex: 4, firstPosition: 100, statePath: 'dump' }

/** Dumps a checkpoint of entry 9 with records of these sizes, over a longer file. */
async function dumped(meta: Partial<MetaRecord>, sizes: readonly number[] = [1]) {
  const memory = new MemoryDisk()
  const trace = new DiskTrace('/')
  const disk = trace.wrap(memory.mount())
  await disk.writeFileAtomic('dump', Buffer.alloc(1000))
  const state = new MemoryState()
  const records = sizes.map((size, at) => ({
    key: Buffer.from(`~${String(at).padStart(4, '0')}`),
    value: Buffer.alloc(size, `${at} `)
  }))
  const checkpoint = encodeMeta({ version: 4, appliedIndex: 9, ...meta } as MetaRecord)
  await state.write([checkpoint, ...records], { sync: false })
  return { memory, trace, disk, records, saved: await dumpState(disk, state, 'dump') }
}

t.test('a dump of a newer version is rejected with the way forward', async t => {
  const { memory, disk, saved } = await dumped({})
  const bytes = Buffer.from(memory.contents('dump'))
  t.strictSame(saved, { index: 9, bytes: bytes.length, crc: crc32(bytes) })
  await t.resolves(loadState(disk, new MemoryState(), INSTALL, 'boot'))
  bytes.writeUInt32BE(6, 4)
  await disk.writeFileAtomic('dump', bytes)
  await t.rejects(
    loadState(disk, new MemoryState(), INSTALL, 'boot'),
    /newer version .*start the newer version/
  )
  await t.rejects(dumped({ queuesIndex: 3 }), /being rebuilt/)
})

t.test('a dump of several blocks is loaded in batches, of which the last is synced', async t => {
  const sizes = [700_000, 1_200_000, ...Array<number>(998).fill(3)]
  const { trace, disk, records } = await dumped({}, sizes)
  t.equal(trace.lines.filter(line => line.startsWith('  write ')).length, 2)
  const state = new MemoryState()
  await loadState(disk, state, INSTALL, 'boot')
  t.strictSame([state.writes, state.syncs, trace.openFiles.size], [2, 1, 0])
  const values: Buffer[] = []
  for await (const block of state.entries(FIRST_KEY, LAST_KEY))
    values.push(...block.map(([, value]) => value))
  t.equal(Number(values.shift()!.readBigInt64BE()), INSTALL.firstPosition, 'to be backfilled')
  const { appliedIndex, queuesIndex, syncedIndex, indexedIndex } = JSON.parse(String(values[0]))
  t.strictSame([appliedIndex, queuesIndex, syncedIndex, indexedIndex], [9, 3, 3, 3])
  t.ok(records.every(({ value }, at) => value.equals(values[at + 1]!)))
})

t.test('large records are not collected in one batch', async t => {
  const { disk } = await dumped({}, [1_200_000, 1_200_000])
  const state = new MemoryState()
  await loadState(disk, state, INSTALL, 'boot')
  t.equal(state.writes, 3)
})

t.test('a damaged dump is rejected before any of it counts', async t => {
  for (const [at, value, error] of [
    [0, 0, /not a snapshot state file/],
    [4, 0, /layout 0/],
    [4, 6, /layout 6/],
    [8, 0, /record 0 is damaged/],
    [12, 64 * 1024 * 1024, /record 0 is damaged/],
    [12, 1000, /ends too early/],
    [-4, 3, /has 2 records, not 3/]
  ] as const) {
    const { memory, disk, saved } = await dumped({})
    const bytes = Buffer.alloc(4)
    bytes.writeUInt32BE(value)
    memory.overwrite('dump', at < 0 ? saved.bytes + at : at, bytes)
    const state = new MemoryState()
    await t.rejects(loadState(disk, state, INSTALL, 'boot'), error)
    t.equal(state.writes, 0)
  }
  const { disk } = await dumped({ appliedIndex: 8 })
  await t.rejects(
    loadState(disk, new MemoryState(), INSTALL, 'boot'),
    /not the state of snapshot s/
  )
})
