// tier: fast
/** R-D18: durable writes overlap, and the disk finishes them in any order. */
import { deepStrictEqual, ok } from 'node:assert'
import t from 'tap'
import type { Entry } from '../../../src/raft/log/index.ts'
import { inspectLog } from '../../../src/raft/log/recovery/inspect.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { sized } from '../../helpers/needs.ts'
import { NO_ITEMS } from '../../helpers/patterns.ts'
import { DATA, DIRECTORY, JOURNAL, Process, readAll, seededRandom } from './harness.ts'

/** Makes each sync of the segments take `ms`. */
function slowDown(disk: MemoryDisk, { clock }: Process, ms: number): void {
  disk.hook = ({ kind, path }) =>
    kind === 'sync' && path.startsWith(DATA)
      ? new Promise(resolve => clock.after(ms, resolve))
      : undefined
}

interface SlowLog {
  disk: MemoryDisk
  process: Process
  made: Entry[]
}

/** A log with two entries, whose writes have shown that the disk is slow. */
async function onSlowDisk(): Promise<SlowLog> {
  const disk = new MemoryDisk()
  const process = await Process.start(disk)
  await process.rest()
  slowDown(disk, process, 40)
  const made: Entry[] = []
  for (const _ of [1, 2]) {
    made.push(process.append(100))
    await process.written()
  }
  await process.rest(20)
  return { disk, process, made }
}

/** A log whose last acknowledged entry, the fourth, is only in the journal. */
async function journaled(): Promise<SlowLog> {
  const { disk, process, made } = await onSlowDisk()
  made.push(process.append(100), process.append(100))
  await process.rest(20)
  deepStrictEqual(process.told.written.lastIndex, 2, 'the fourth entry waits for the third')
  await process.until('it is acknowledged', () => process.told.written.lastIndex === 4)
  deepStrictEqual(process.log.writtenIndex, 3)
  return { disk, process, made }
}

const bytesOf = (entries: readonly Entry[]): Buffer[] => entries.map(({ bytes }) => bytes)

t.test('an entry that only the journal has survives a power loss', async t => {
  const { disk, made } = await journaled()
  disk.powerLoss('drop')
  disk.hook = null
  const again = await Process.start(disk, { bootId: 'boot-2' })
  t.strictSame(bytesOf(await readAll(again)), bytesOf(made))
  t.match(again.log.recovery, { recovering: null, cutFrom: 0, faults: NO_ITEMS })
  disk.powerLoss('drop')
  t.equal((await Process.start(disk, { bootId: 'boot-3' })).log.lastIndex, 4, 'and the next one')
})

t.test('tools that do not change a stopped log see the entries of its journal', async t => {
  const { disk } = await journaled()
  disk.powerLoss('drop')
  disk.hook = null
  const options = { clock: new FakeClock(), random: seededRandom(1), directory: DIRECTORY }
  const report = await inspectLog({ ...options, disk: disk.mount(), bootId: 'boot-2' })
  t.match(report, { lastIndex: 4, segments: [{ entries: 4, faults: NO_ITEMS }] })
})

t.test('the segments get the entries of the journal without further writes', async t => {
  const { process } = await journaled()
  await process.written()
  t.equal(process.told.synced, 4)
})

t.test('a clean stop leaves no entry that is only in the journal', async t => {
  const { disk, process } = await journaled()
  await process.stop()
  disk.hook = null
  disk.delete(JOURNAL)
  t.match((await Process.start(disk)).log, { lastIndex: 4, recovery: { recovering: null } })
})

for (const [end, bootId] of [
  ['kill', 'boot-1'],
  ['powerLoss', 'boot-2']
] as const) {
  t.test(`a node recovers if its journal is damaged after a ${end}`, async t => {
    const { disk } = await journaled()
    disk[end]('drop')
    disk.hook = null
    disk.corrupt(JOURNAL, 100)
    const { log } = await Process.start(disk, { bootId })
    t.equal(log.lastIndex, 3)
    t.type(log.recovery.recovering, 'string')
  })
}

t.test('a start that cannot restore the journal’s entry fails, and keeps it', async t => {
  const { disk } = await journaled()
  disk.powerLoss('drop')
  disk.hook = null
  disk.failNext('write', 'ENOSPC', { path: DATA })
  await t.rejects(Process.start(disk, { bootId: 'boot-2' }), { code: 'ENOSPC' })
  t.equal((await Process.start(disk, { bootId: 'boot-2' })).log.lastIndex, 4)
})

t.test('an entry whose space in the segment is not allocated waits for the segment', async t => {
  const disk = new MemoryDisk()
  const process = await Process.start(disk, { prepare: { aheadBytes: 0, spare: false } })
  slowDown(disk, process, 5)
  for (const _ of [1, 2, 3]) {
    for (const _ of [1, 2]) process.append(100)
    await process.written()
  }
  t.equal(disk.contents(JOURNAL).length, 0)
})

t.test('a truncation needs no space for a slot that the journal never got', async t => {
  const { disk, process } = await onSlowDisk()
  const { hook } = disk
  let failed = 0
  disk.hook = operation => {
    if (operation.kind === 'write' && operation.path === JOURNAL && ++failed > 0)
      throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
    return hook?.(operation)
  }
  for (const _ of [3, 4]) process.append(100)
  await process.written()
  t.equal(failed, 1)
  process.cut(4)
  await process.until('the truncation is reported', () => process.told.written.lastIndex === 3)
  t.strictSame(process.told.failures, [])
})

t.test('a truncated entry does not return from the journal', async t => {
  const { disk, process } = await journaled()
  process.cut(4)
  await process.until('the truncation is reported', () => process.told.written.lastIndex === 3)
  disk.powerLoss('drop')
  disk.hook = null
  t.equal((await Process.start(disk, { bootId: 'boot-2' })).log.lastIndex, 3)
})

t.test(
  'a journal without space delays no entry for good, and a broken one fails the log',
  async t => {
    const { disk, process } = await journaled()
    await process.written()
    disk.failNext('write', 'ENOSPC', { path: JOURNAL })
    for (const _ of [5, 6]) process.append(100)
    await process.written()
    t.match(process.told, { written: { lastIndex: 6 }, failures: NO_ITEMS })
    await process.rest(20)
    disk.failNext('write', 'EIO', { path: JOURNAL })
    for (const _ of [7, 8]) process.append(100)
    await process.rest(20)
    t.strictSame(process.told.failures, ['write'])
  }
)

t.test('a fast disk gets no second write', async t => {
  const disk = new MemoryDisk()
  const process = await Process.start(disk)
  for (const _ of [1, 2, 3]) process.append(100)
  await process.written()
  t.equal(disk.contents(JOURNAL).length, 0)
})

t.test('an unfinished write is no damage, and no acknowledged entry is lost', async t => {
  let restored = 0
  for (let seed = 1; seed <= sized(30, 300); seed++) {
    const { below } = seededRandom(seed)
    const disk = new MemoryDisk({ seed, killedAt: 'page' })
    let process = await Process.start(disk)
    const made: Entry[] = []
    for (let boot = 1, round = 0, term = 1; round < 3; round++) {
      const { clock, told, log } = process
      disk.hook = () => new Promise(resolve => clock.after(below(3) ** 3, resolve))
      let keptIndex = log.lastIndex
      let reports = 0
      for (let steps = 20 + below(80); steps > 0; steps--) {
        const choice = below(40)
        if (choice < 16) made.push(process.append(below(700), { term }))
        else if (choice === 16 && log.lastIndex > 0) {
          made.pop()
          process.cut(log.lastIndex)
          keptIndex = Math.min(keptIndex, log.lastIndex)
          term += 1
        }
        await process.rest(1)
        if (told.writes.length > reports) keptIndex = told.written.lastIndex
        reports = told.writes.length
      }
      const isKill = below(2) === 0
      if (isKill) disk.kill()
      else disk.powerLoss()
      disk.hook = null
      if (keptIndex > log.writtenIndex) restored += 1
      process = await Process.start(disk, { bootId: `boot-${isKill ? boot : ++boot}` })
      const { faults, recovering } = process.log.recovery
      deepStrictEqual([seed, faults, told.failures], [seed, [], []])
      ok(!isKill || recovering === null, `seed ${seed}: ${recovering}`)
      const read = await readAll(process)
      deepStrictEqual(
        bytesOf(read.slice(0, keptIndex)),
        bytesOf(made.slice(0, keptIndex)),
        `seed ${seed}`
      )
      made.splice(0, made.length, ...read)
      await process.wait(process.log.markIntact())
    }
  }
  t.ok(restored > 0, `${restored} starts needed the journal`)
})
