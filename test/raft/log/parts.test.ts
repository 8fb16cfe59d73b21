// tier: fast
/** The limits of the log's small parts. */
import { crc32 } from 'node:zlib'
import t from 'tap'
import { Faults } from '../../../src/raft/core/index.ts'
import { findHeader } from '../../../src/raft/log/entry.ts'
import {
  DamagedEntryError,
  EntryKind,
  isHeaderValid,
  sealEntry
} from '../../../src/raft/log/index.ts'
import { ConfigurationFile } from '../../../src/raft/log/metadata/configurationFile.ts'
import { restoreConfigurations } from '../../../src/raft/log/metadata/configurations.ts'
import { SlotFile } from '../../../src/raft/log/metadata/slotFile.ts'
import { fileName } from '../../../src/raft/log/names.ts'
import { isOtherFile } from '../../../src/raft/log/recovery/fileIdentity.ts'
import { inspectLog } from '../../../src/raft/log/recovery/inspect.ts'
import { LogBytes } from '../../../src/raft/log/recovery/logBytes.ts'
import { LostEntries } from '../../../src/raft/log/repair/lostEntries.ts'
import { RepairWaits } from '../../../src/raft/log/repair/repairWaits.ts'
import { Segments } from '../../../src/raft/log/segments.ts'
import { TailCache } from '../../../src/raft/log/tailCache.ts'
import { DiskTrace, idle } from '../../helpers/diskTrace.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { chain } from './chain.ts'
import { DATA, flip, INDEX, logOptions, Process } from './harness.ts'

t.test('a header has each field at its documented place', async t => {
  const fields = { index: 2 ** 32 + 1, term: 2, position: 3, flags: 4, count: 5, timeMs: 6 }
  const { bytes, ...decoded } = sealEntry(Buffer.alloc(65, 0xff), {
    ...fields,
    kind: EntryKind.commands,
    prevCrc: 7
  })
  t.strictSame(decoded, { ...fields, kind: EntryKind.commands })
  t.strictSame(
    Array.from({ length: 15 }, (_, word) => bytes.readUInt32BE(4 * word)),
    [0x4c444d51, 65, 1, 1, 0, 2, 0, 3, 0x02010004, 5, crc32(bytes.subarray(64)), 7, 0, 6, 0]
  )
})

t.test('a header with a valid CRC is valid only with a known version, kind and size', async t => {
  for (const [at, bytes, valid, invalid] of [
    [4, 4, [64, 2 ** 24], [63, 2 ** 24 + 1]],
    [32, 1, [1, 4], [0, 5]],
    [33, 1, [1], [0, 2]]
  ] as const)
    for (const value of [...valid, ...invalid]) {
      const header = chain(1)[0]!.bytes
      header.writeUIntBE(value, at, bytes)
      header.writeUInt32BE(crc32(header.subarray(0, 60)), 60)
      t.equal(
        isHeaderValid(header),
        (valid as readonly number[]).includes(value),
        `${at}: ${value}`
      )
    }
  const { bytes, position } = chain(1)[0]!
  const twice = Buffer.concat([bytes, bytes])
  t.strictSame(
    [0, 64, 1].map(back => findHeader(twice, position - back)),
    [0, 64, -1]
  )
})

t.test('a file is another one if its inode differs, or two known birth times do', async t => {
  const pairs = [
    ['', '1.5'],
    ['1.5', ''],
    ['1.5', '1.5'],
    ['1.0', '1.5'],
    ['1.5', '1'],
    ['1.5', '1.6'],
    ['1.0', '2.0']
  ] as const
  const others = pairs.filter(([saved, found]) => isOtherFile(saved, found))
  t.strictSame(others, pairs.slice(-2))
})

t.test('the tail cache keeps exactly its limit, over thousands of entries', async t => {
  const tail = new TailCache(1, 3 * (64 + 256))
  const [template] = chain(1)
  for (let index = 1; index <= 3000; index++) {
    tail.push({ ...template!, index, position: 64 * index })
    tail.evict(index)
  }
  const found = [2997, 2998, 3000, 3001].map(at => tail.entryAtPosition(64 * at)?.index)
  t.strictSame([found, tail.entries, tail.bytes], [[undefined, 2998, 3000, undefined], 3, 192])
})

t.test('the tail cache limits the blocks that its entries retain, and their age', async t => {
  const MIB = 2 ** 20
  const [template] = chain(1)
  const filled = (bytesOf: () => Buffer, periodMs: number): TailCache => {
    const tail = new TailCache(1, 4 * MIB)
    for (let index = 1; index <= 30; index++) {
      tail.push({ ...template!, index, bytes: bytesOf(), timeMs: index * periodMs })
      tail.shrink(index, index)
    }
    return tail
  }
  const sparse = filled(() => Buffer.allocUnsafeSlow(MIB).subarray(0, 64), 0)
  t.equal(sparse.memoryBytes, 11 * (MIB + 256))
  sparse.truncate(25)
  sparse.trim(25)
  t.equal(sparse.memoryBytes, 0)
  const entriesAt = (periodMs: number) => filled(() => Buffer.alloc(100_000), periodMs).entries
  t.strictSame([1, 300_000, 86_400_000].map(entriesAt), [30, 13, 10])
})

t.test('a shrinking tail cache reuses only the memory of applied entries', async t => {
  const tail = new TailCache(5, 0)
  const released = t.capture(tail.blocks, 'release')
  for (const entry of chain(3)) tail.push({ ...entry, bytes: Buffer.allocUnsafeSlow(2 ** 24) })
  tail.shrink(7, 5)
  t.strictSame([tail.first, released().length], [7, 1])
})

t.test('a lost range is not confirmed while the term of its first entry is unknown', async t => {
  const lost = new LostEntries({ firstIndex: 5, termAt: () => null } as never, {} as never)
  const trimmed = { firstIndex: 4, lastIndex: 4, term: 2, from: 0, to: 64 }
  t.strictSame(await lost.lacking([trimmed]), [trimmed])
  await t.rejects(lost.lacking([{ ...trimmed, firstIndex: 5, lastIndex: 5 }]), /term of entry 5/)
})

t.test('a payload may fill its slot', async t => {
  const disk = new MemoryDisk().mount()
  const open = () => SlotFile.open(disk, '.', { names: ['slots'], slotBytes: 64, magic: 1 })
  await (await open()).save(Buffer.alloc(44, 1))
  await t.rejects((await open()).save(Buffer.alloc(45)), RangeError)
  t.strictSame((await open()).payload, Buffer.alloc(44, 1))
})

t.test(
  'the membership file keeps the entries that may take effect, as far as they fit',
  async t => {
    const disk = new MemoryDisk().mount()
    const file = await ConfigurationFile.open(disk, '.')
    const add = (index: number, commitIndex: number, bytes = 0): number[] => {
      file.add({ index, term: 1, body: Buffer.alloc(bytes) }, commitIndex)
      return file.items.map(item => item.index)
    }
    t.strictSame([add(1, 0), add(3, 2), add(5, 2), add(5, 3)], [[1], [1, 3], [1, 3, 5], [3, 5]])
    file.truncate(5)
    t.strictSame([add(6, 0, 65_476), add(6, 0, 65_477), add(7, 0, 70_000)], [[3, 6], [6], [7]])
    await t.rejects(file.save(), RangeError)
    t.ok(file.dirty)
    const terms = [1, 1, 1, 2, 1, 1, 1]
    file.replace(
      [2, 3, 4, 5, 6, 7, 8].map((index, at) => ({ index, term: terms[at]!, body: Buffer.alloc(0) }))
    )
    await file.save()
    const log = {
      firstIndex: 4,
      lastIndex: 7,
      termAt: (index: number) => (index === 6 ? null : 1),
      readEntries: async () => []
    }
    const known = await restoreConfigurations(await ConfigurationFile.open(disk, '.'), log, false, {
      logger: new RecordingLogger()
    })
    t.strictSame(
      [known.inLog, known.lost].map(items => items.map(({ index }) => index)),
      [
        [3, 4, 6, 7],
        [5, 8]
      ]
    )
  }
)

t.test('4096 readers wait for a repair; each wait ends once, and leaves no timer', async t => {
  const clock = new FakeClock()
  const faults = new Faults()
  const fault = { index: 1, position: 0, sizeBytes: null, term: null, headerCrc: null }
  const error = new DamagedEntryError(fault)
  const waits = new RepairWaits(clock, faults)
  const read = (timeoutMs: number): Promise<string> =>
    waits
      .awaitingRepair(async () => (faults.has(1) ? Promise.reject(error) : 'read'), timeoutMs)
      .catch(() => 'damaged')
  faults.add(fault)
  t.equal(await read(0), 'damaged')
  const early = read(5)
  const waiting = Array.from({ length: 4095 }, () => read(10))
  t.equal(await read(10), 'damaged')
  waits.changed()
  clock.advance(5)
  t.equal(await early, 'damaged')
  waiting.push(read(10))
  await new Promise(resolve => setImmediate(resolve))
  t.equal(clock.timers, 4096)
  waits.close()
  t.strictSame([...new Set(await Promise.all([...waiting, read(10)]))], ['damaged'])
  t.equal(clock.timers, 0)
})

t.test('64 segments stay open, among them those that are used, unsynced or last', async t => {
  const disk = new MemoryDisk()
  const trace = new DiskTrace('/')
  const segments = new Segments(trace.wrap(disk.mount()), '.', 4096)
  const [used, dirty] = [await segments.grow(), await segments.grow()]
  await segments.acquire(used)
  dirty.dirty = true
  disk.failNext('open', 'EMFILE')
  await t.rejects(segments.grow(), { code: 'EMFILE' })
  await segments.growTo(65 * 4096)
  await idle(disk)
  t.equal(trace.openFiles.size, 64)
  t.strictSame(
    segments.list.flatMap(({ file }, at) => (file === null ? at : [])),
    [2, 3]
  )
  const dropped = segments.dropBelow(4096, async () => {})
  await idle(disk)
  t.equal(trace.openFiles.size, 64, 'a trimmed one is closed after its last use')
  segments.release(used)
  await dropped
  await t.rejects(segments.acquire(used), /no longer part of the log/)
  await segments.retireLast()
  await segments.growTo(66 * 4096)
  t.equal(trace.openFiles.size, 64)
})

t.test('an inspection counts what each segment contains, and changes nothing', async t => {
  const disk = new MemoryDisk()
  const process = await Process.start(disk)
  process.append(0, { kind: EntryKind.noop })
  const made = [1, 2, 2, 3, 4].map(term => process.append(3000, { term }))
  await process.stop()
  flip(disk, made[2]!, 100)
  await disk.mount().writeFileAtomic(`${DATA}/stray`, Buffer.alloc(1))
  const trace = new DiskTrace('/')
  const progress: number[] = []
  const found = await inspectLog({
    ...logOptions(trace.wrap(disk.mount()), new FakeClock()),
    progress: doneBytes => progress.push(doneBytes)
  })
  t.strictSame(
    found.segments.map(({ name, faults, ...counts }) =>
      [...Object.values(counts), faults.length].join()
    ),
    // Position, entries, messages, placeholders, first and last index and term, bytes, faults.
    ['0,3,2,0,1,3,1,2,6192,0', '8192,1,1,0,5,5,3,3,6128,1', '16384,1,1,0,6,6,4,4,3064,0']
  )
  t.strictSame([found.badUnits, found.unexpectedFiles, progress], [0, ['data/stray'], [19_448]])
  t.strictSame([trace.lines, trace.openFiles.size], [[], 0])
})

t.test('the CRC of an entry is unknown once its header and its unit are damaged', async t => {
  const disk = new MemoryDisk()
  const before = await Process.start(disk)
  const made = [100, 100, 100].map(size => before.append(size))
  await before.stop()
  const { log, told } = await Process.start(disk)
  flip(disk, made[1]!, 20)
  disk.corrupt(`${INDEX}/${fileName(0)}`, 2 * 32)
  t.equal(await log.headerCrcAt(2), null)
  t.strictSame(
    told.damaged.map(({ index, position }) => [index, position]),
    [[2, 164]]
  )
})

t.test('a segment closes although a reader has just failed to open it', async t => {
  const disk = new MemoryDisk()
  const segments = new Segments(disk.mount(), '.', 4096)
  const segment = await segments.grow()
  await segments.closeFile(segment)
  disk.failNext('open', 'EMFILE')
  const [opened, closed] = [segments.acquire(segment), segments.closeFile(segment)]
  await t.rejects(opened, { code: 'EMFILE' })
  t.not(await Promise.race([closed, idle(disk).then(() => 'waits')]), 'waits')
})

t.test('a scan sees the requested bytes as far as they exist, and reads them once', async t => {
  const segments = new Segments(new MemoryDisk().mount(), '.', 4096)
  const contents = Buffer.alloc(4096 + 100, 'abcdefg')
  for (const at of [0, 4096]) {
    const file = await segments.acquire(await segments.grow())
    await file.write([contents.subarray(at, at + 4096)], 0)
  }
  const bytes = new LogBytes(segments)
  for (const [position, length, end, bytesRead] of [
    [10, 10, 20, 4086],
    [10, 9999, 4096, 4086],
    [9, 1, 10, 8173],
    [4096, 200, 4196, 8273],
    [8192, 1, 8192, 8273]
  ] as const) {
    const view = await bytes.view(position, length)
    t.ok(view.equals(contents.subarray(position, end)), `${length} at ${position}`)
    t.equal(bytes.bytesRead, bytesRead)
  }
  const found = [
    [4095, 1],
    [4096, 100],
    [4096, 101]
  ].map(([at, length]) => bytes.peek(at!, length!)?.length)
  t.strictSame(found, [undefined, 100, undefined])
})
