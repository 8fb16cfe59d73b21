// tier: fast
import t from 'tap'
import { IndexFile, putUnit, type Unit } from '../../../src/raft/log/indexFile.ts'
import { DiskTrace, idle } from '../../helpers/diskTrace.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'

t.test('a truncation drops the pending units from its index on, and invents none', async t => {
  for (const [fromIndex, writtenIndex] of [
    [2, 1],
    [9, 3]
  ] as const) {
    const disk = new MemoryDisk().mount()
    const options = { disk, clock: new FakeClock(), directory: '.', unitsPerFile: 64, delayMs: 10 }
    const units = new IndexFile(options)
    for (const index of [1, 2, 3])
      units.add(index, { position: 64 * index, term: 1, sizeBytes: 64, headerCrc: 0, bodyCrc: 0 })
    await units.zeroFrom(fromIndex)
    await units.flush()
    t.equal(units.writtenIndex, writtenIndex)
  }
})

const unit = (index: number, term = 1): Unit => ({
  position: 64 * index,
  term,
  sizeBytes: 64,
  headerCrc: 2,
  bodyCrc: 3
})

function opened(unitsPerFile = 128) {
  const disk = new MemoryDisk()
  const trace = new DiskTrace('/')
  const clock = new FakeClock()
  const options = { clock, directory: '.', unitsPerFile, delayMs: 10 }
  const units = new IndexFile({ ...options, disk: trace.wrap(disk.mount()) })
  return { disk, trace, clock, units }
}

t.test('a unit reads as its latest change left it, also if a read overlaps that', async t => {
  const raw = Buffer.alloc(32)
  putUnit(raw, 0, 100, unit(100, 2))
  const changes: [(units: IndexFile) => Promise<void>, Unit | null, writtenIndex: number][] = [
    [units => units.rewrite(100, unit(100, 2)), unit(100, 2), 100],
    [units => units.writeRaw(100, raw), unit(100, 2), 100],
    [units => units.zeroFrom(100), null, 99],
    [units => units.trimBefore(127), unit(100), 100],
    [units => units.trimBefore(128), null, 100]
  ]
  for (const [change, expected, writtenIndex] of changes)
    for (const overlaps of [false, true]) {
      const { units } = opened()
      for (let index = 1; index <= 100; index++) units.add(index, unit(index))
      await units.flush()
      const readRaw = units.readRaw.bind(units)
      if (overlaps)
        units.readRaw = (first, count) => {
          units.readRaw = readRaw
          return readRaw(first, count).finally(() => change(units))
        }
      t.strictSame(await units.unit(100), unit(100))
      if (!overlaps) await change(units)
      t.strictSame([await units.unit(100), units.writtenIndex], [expected, writtenIndex])
    }
})

t.test('units that arrive during a write, or meet a full disk, are written later', async t => {
  const { disk, clock, units } = opened()
  const written: number[] = []
  units.onWritten = () => written.push(units.writtenIndex)
  units.add(1, unit(1))
  t.throws(() => units.add(3, unit(3)), /unit 3 does not follow 1$/)
  clock.advance(10)
  for (const index of [2, 3]) units.add(index, unit(index))
  await idle(disk)
  disk.failNext('write', 'ENOSPC')
  for (const ms of [10, 250]) {
    t.strictSame(written, [1])
    clock.advance(ms)
    await idle(disk)
  }
  t.strictSame([written, clock.timers], [[1, 3], 0])
  for (const index of [4, 5]) units.add(index, unit(index))
  await units.zeroFrom(5)
  clock.advance(10)
  await idle(disk)
  const read = await Promise.all([1, 2, 3, 4, 5].map(index => units.unit(index)))
  t.strictSame(read, [unit(1), unit(2), unit(3), unit(4), null])
  units.add(5, unit(5))
  await units.close()
  units.add(6, unit(6))
  t.equal(clock.timers, 0, 'nothing is written after the close')
})

t.test('the 256 pages that were used last are cached', async t => {
  const { trace, units } = opened(65_536)
  const raw = Buffer.alloc(257 * 4096)
  for (let page = 0; page <= 256; page++) putUnit(raw, page * 4096, page * 128, unit(page))
  await units.writeRaw(0, raw)
  const isCached = async (page: number): Promise<boolean> => {
    const { readBytes } = trace
    await units.unit(page * 128)
    return trace.readBytes === readBytes
  }
  for (let page = 0; page < 256; page++) await isCached(page)
  const found: boolean[] = []
  for (const page of [0, 256, 0, 2, 1]) found.push(await isCached(page))
  t.strictSame(found, [true, false, true, true, false])
})
