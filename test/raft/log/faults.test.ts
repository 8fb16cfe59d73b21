// tier: thorough (starts a log hundreds of times; recovery.test.ts has one case of each kind)
/** Damages each entry of a small log in turn, and checks exactly what a start concludes. */
import { deepStrictEqual } from 'node:assert'
import t from 'tap'
import { type Entry, entryHeaderCrc } from '../../../src/raft/log/index.ts'
import { UNIT_BYTES } from '../../../src/raft/log/indexFile.ts'
import { fileName } from '../../../src/raft/log/names.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { flip, INDEX, location, Process, readAll, SEGMENT_BYTES } from './harness.ts'

/** Three segments, of which the first is exactly full. Terms change within them and between. */
const BODY_BYTES = [3000, 10, 4982, 2000, 2000, 2000, 3000, 10, 500]
const TERMS = [1, 1, 2, 2, 2, 3, 4, 4, 5]
const LAST = TERMS.length
const MIB = 1024 * 1024
const OPTIONS = { prepare: { aheadBytes: 0 } }

type Part = 'header' | 'body'
/** The damage of consecutive entries. */
const PATTERNS: Part[][] = [['header'], ['body'], ['header', 'header'], ['header', 'body']]

/** How the process ended: after a save of the watermark, before the first one, or cleanly. */
type End = 'kill' | 'early kill' | 'stop'

interface Damage {
  readonly part: Part
  readonly entry: Entry
}

const segmentOf = ({ position }: Entry): number => Math.floor(position / SEGMENT_BYTES)

/** Without an index, a start does not search a segment whose first header is damaged. */
function lostEntries(made: Entry[], damaged: Damage[], hasIndex: boolean): Damage[] {
  const first = damaged.find(
    ({ part, entry }) => part === 'header' && entry.position % SEGMENT_BYTES === 0
  )?.entry
  if (hasIndex || first === undefined || first.index === 1) return damaged
  const hidden = made.filter(entry => segmentOf(entry) === segmentOf(first))
  return [
    ...damaged.filter(({ entry }) => entry.index < first.index),
    ...hidden.map(entry => ({ part: 'header' as const, entry }))
  ]
}

/** Whether the search for a later header succeeds. It covers the first one of later segments. */
function hasHeaderAfter(made: Entry[], first: number, { part, entry }: Damage): boolean {
  const beginsLast = entry.position === segmentOf(made.at(-1)!) * SEGMENT_BYTES
  return entry.index < LAST && (!beginsLast || (part === 'body' && first < entry.index))
}

async function check(end: End, hasIndex: boolean, first: number, parts: readonly Part[]) {
  const disk = new MemoryDisk()
  const watermarkIntervalMs = end === 'early kill' ? 1e9 : 1
  const before = await Process.start(disk, { ...OPTIONS, watermarkIntervalMs })
  const made = BODY_BYTES.map((bytes, at) => before.append(bytes, { term: TERMS[at]! }))
  await before.written()
  await before.rest(20)
  const segments = before.log.segments()
  if (end === 'stop') await before.stop()
  disk.kill()
  if (!hasIndex) for (const path of disk.paths()) if (path.startsWith(INDEX)) disk.delete(path)
  const damaged = parts.map((part, at) => ({ part, entry: made[first - 1 + at]! }))
  for (const { part, entry } of damaged) flip(disk, entry, part === 'header' ? 20 : 70)
  // A damaged blank record hides no entry.
  const blank = location(made[5]!.position + made[5]!.bytes.length)
  if (first < 4) disk.corrupt(blank.path, blank.at)

  const process = await Process.start(disk, OPTIONS)
  const { log } = process
  const lost = lostEntries(made, damaged, hasIndex)
  // Without a unit or a later header, only the watermark shows that an entry was acknowledged.
  const isKnown = ({ part, entry }: Damage): boolean =>
    hasIndex ||
    (part === 'body' && end !== 'early kill') ||
    hasHeaderAfter(made, first, { part, entry })
  const lastIndex = isKnown(lost.at(-1)!) ? LAST : first - 1
  deepStrictEqual(log.lastIndex, lastIndex)
  const isEndDamaged = lost.at(-1)!.entry.index === LAST && end !== 'stop'
  deepStrictEqual(log.recovery.recovering !== null, lastIndex < LAST || isEndDamaged)
  const faults = lost.filter(({ entry }) => entry.index <= lastIndex)
  const { damagedEntries, repairedUnits } = await process.wait(log.verify(1, 1e9))
  deepStrictEqual([damagedEntries, repairedUnits], [faults.length, 0])
  deepStrictEqual(
    [...log.faults.values()].map(f => (f.sizeBytes === null ? [f.index, f.headerCrc] : f)),
    faults.map(({ part, entry: { index, position, term, bytes } }, at) => {
      const headerCrc = entryHeaderCrc(bytes)
      if (hasIndex || part === 'body')
        return { index, position, sizeBytes: bytes.length, term, headerCrc }
      // Only the next entry's header names the CRC of a lost one.
      return [index, faults[at + 1]?.part === 'header' ? null : headerCrc]
    })
  )
  const kept: Entry[] = made.slice(0, lastIndex)
  deepStrictEqual(
    kept.map(({ index }) => log.termAt(index)),
    kept.map(({ index, term }) => (log.faults.get(index)?.term === null ? null : term))
  )
  for (const { entry } of faults.toReversed())
    await process.wait(log.writeRepair(entry.index, entry.bytes))
  deepStrictEqual(await readAll(process), kept)
  for (const { index, position, term } of kept)
    deepStrictEqual([await process.wait(log.indexAt(position)), log.termAt(index)], [index, term])
  await process.wait(log.markIntact())
  await process.stop()

  const after = await Process.start(disk, OPTIONS)
  deepStrictEqual([after.log.recovery.faults, after.log.recovery.recovering], [[], null])
  deepStrictEqual((await after.wait(after.log.verify(1, 1e9))).repairedUnits, 0)
  if (lastIndex === LAST) deepStrictEqual(after.log.segments(), segments)
}

for (const end of ['kill', 'early kill', 'stop'] as const)
  for (const hasIndex of [true, false])
    for (const parts of PATTERNS) {
      const found = `after ${end}, ${hasIndex ? 'with' : 'without'} an index`
      t.test(`a damaged ${parts.join(' and ')} is found at any entry: ${found}`, async t => {
        for (let first = 1; first + parts.length - 1 <= LAST; first++)
          await t.resolves(check(end, hasIndex, first, parts), `from entry ${first}`)
      })
    }

for (const [field, at] of Object.entries({ position: 7, term: 15, size: 19, CRC: 23 }))
  t.test(`a damaged ${field} in any index unit costs no entry`, async t => {
    for (let index = 1; index <= LAST; index++) {
      const disk = new MemoryDisk()
      const before = await Process.start(disk, OPTIONS)
      const made = BODY_BYTES.map((bytes, at) => before.append(bytes, { term: TERMS[at]! }))
      await before.written()
      before.log.commitTo(6)
      await before.stop()
      disk.corrupt(`${INDEX}/${fileName(0)}`, index * UNIT_BYTES + at, 1)
      const process = await Process.start(disk, OPTIONS)
      const { log } = process
      const terms = made.map(entry => log.termAt(entry.index))
      deepStrictEqual([terms, await readAll(process), log.faults.size], [TERMS, made, 0])
      for (const entry of made.toReversed())
        deepStrictEqual(await log.indexAt(entry.position), entry.index)
      t.equal((await log.verify(1, 1e9)).repairedUnits, 0, `unit ${index} has been rewritten`)
    }
  })

t.test('a start crosses the limits of its buffers: 2 MiB of log, and 4096 units', async t => {
  const disk = new MemoryDisk()
  const options = { ...OPTIONS, segmentBytes: 8 * MIB, unitsPerIndexFile: 5000 }
  const before = await Process.start(disk, options)
  const made = Array.from({ length: 9000 }, (_, at) => before.append(at === 4500 ? 3 * MIB : 300))
  await before.written()
  await before.stop()
  for (const path of disk.paths()) if (path.startsWith(INDEX)) disk.delete(path)
  // The search for the next header takes several steps.
  disk.corrupt(location(0).path, made[4500]!.position + 20)
  const { log } = await Process.start(disk, options)
  t.strictSame([log.lastIndex, [...log.faults.keys()]], [9000, [4501]])
  t.match(await log.verify(1, 1e9), { nextIndex: 9001, damagedEntries: 1, repairedUnits: 0 })
})

t.test('an older entry that a lost write has left is found by the chain, anywhere', async t => {
  for (let index = 1; index < LAST; index++) {
    const disk = new MemoryDisk()
    const before = await Process.start(disk, { ...OPTIONS, watermarkIntervalMs: 1e9 })
    const entries = BODY_BYTES.map((bytes, at) => ({
      older: before.make(bytes, { term: TERMS[at]!, fill: 0xff }),
      made: before.append(bytes, { term: TERMS[at]! })
    }))
    await before.written()
    await before.rest(20)
    disk.kill()
    const { older, made } = entries[index - 1]!
    const { path, at } = location(older.position)
    disk.overwrite(path, at, older.bytes)
    const { log } = await Process.start(disk, OPTIONS)
    const faults = [...log.faults.values()].map(fault => [fault.index, fault.headerCrc])
    t.strictSame([log.lastIndex, faults], [LAST, [[index, entryHeaderCrc(made.bytes)]]])
  }
})
