// tier: fast
/** Unreadable sectors, foreign files and other faults that the simulation does not produce. */
import t, { type Test } from 'tap'
import { type Blocks, collectedBlocks, type Disk } from '../../../src/platform/index.ts'
import {
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  entryHeaderCrc,
  entryPrevCrc,
  type LogOptions,
  sealEntry
} from '../../../src/raft/log/index.ts'
import { logPart } from '../../../src/raft/log/snapshots/manifest.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import {
  DATA,
  DIRECTORY,
  flip,
  INDEX,
  isClearBehind,
  location,
  Process,
  readAll,
  SEGMENT_BYTES
} from './harness.ts'

const SECTOR_BYTES = 4096
const MEMBERSHIP = `${DIRECTORY}/membership`
const COLD: Partial<LogOptions> = { tailCacheBytes: 0 }

/** Returns a log of 40 entries, 14 in a segment, whose process was killed. Entry 3 is a configuration. */
async function killed(
  options: Partial<LogOptions> = {}
): Promise<{ disk: MemoryDisk; made: Entry[] }> {
  const disk = new MemoryDisk()
  const a = await Process.start(disk, options)
  const made = Array.from({ length: 40 }, (_, i) => {
    const entry = i === 2 ? resealed(a.make(500), { kind: EntryKind.configuration }) : a.make(500)
    a.log.append([entry], i + 1)
    return entry
  })
  await a.written()
  await a.rest()
  disk.kill()
  return { disk, made }
}

function resealed(entry: Entry, change: Partial<Parameters<typeof sealEntry>[1]>): Entry {
  const prevCrc = entryPrevCrc(entry.bytes)
  return sealEntry(Buffer.from(entry.bytes), { ...entry, prevCrc, ...change })
}

/** Returns a view of the disk in which reads of one sector fail with EIO until it is written. */
function withBadSector(disk: MemoryDisk, { path, at }: { path: string; at: number }): Disk {
  const mounted = disk.mount()
  const open = mounted.open.bind(mounted)
  const from = at - (at % SECTOR_BYTES)
  let isBad = true
  const touches = (position: number, length: number): boolean =>
    isBad && position < from + SECTOR_BYTES && position + length > from
  mounted.open = async (name, options) => {
    const file = await open(name, options)
    if (name !== path) return file
    const [read, write] = [file.read.bind(file), file.write.bind(file)]
    file.read = (target, offset, length, position) =>
      touches(position, length)
        ? Promise.reject(Object.assign(new Error('bad sector'), { code: 'EIO' }))
        : read(target, offset, length, position)
    file.write = (buffers, position) => {
      if (touches(position, Buffer.concat(buffers).length)) isBad = false
      return write(buffers, position)
    }
    return file
  }
  return mounted
}

async function repairAndCompare(t: Test, a: Process, made: readonly Entry[]): Promise<void> {
  for (const index of [...a.log.faults.keys()].sort((x, y) => y - x))
    await a.wait(a.log.writeRepair(index, made[index - 1]!.bytes))
  const crcs = (entries: readonly Entry[]): number[] => entries.map(e => entryHeaderCrc(e.bytes))
  t.strictSame(crcs(await readAll(a)), crcs(made))
  await a.stop()
}

t.test('a start finds the entries of an unreadable sector damaged, and no others', async t => {
  const { disk, made } = await killed()
  const a = await Process.start(disk, { disk: withBadSector(disk, location(made[28]!.position)) })
  t.strictSame([...a.log.faults.keys()], [29, 30, 31, 32, 33, 34, 35, 36])
  t.equal(a.log.lastIndex, 40)
  await repairAndCompare(t, a, made)
})

t.test(
  'a read returns the entries before an unreadable sector, and reports those in it',
  async t => {
    const { disk, made } = await killed()
    const bad = withBadSector(disk, location(made[10]!.position))
    const a = await Process.start(disk, { ...COLD, disk: bad })
    t.strictSame(await a.wait(a.log.read(made[1]!.position, 564)), made[1]!.bytes)
    t.strictSame(a.told.damaged, [])
    await t.rejects(a.wait(a.log.read(made[10]!.position, 64)), { code: 'LMQ_LOG_DAMAGED_ENTRY' })
    t.strictSame([...a.log.faults.keys()], [11])
    await repairAndCompare(t, a, made)
  }
)

t.test('an unreadable mark makes the member recover; the hard state has a copy', async t => {
  for (const [name, isRecovering] of [
    ['acknowledged', true],
    ['hardstate', false]
  ] as const) {
    const { disk } = await killed()
    const bad = withBadSector(disk, { path: `${DIRECTORY}/${name}`, at: 0 })
    const { log } = await Process.start(disk, { disk: bad })
    t.strictSame([log.recovery.recovering !== null, log.lastIndex], [isRecovering, 40], name)
  }
})

t.test('a damaged membership file is rebuilt from the intact entries of the log', async t => {
  const { disk, made } = await killed()
  disk.overwrite(MEMBERSHIP, 0, Buffer.alloc(disk.contents(MEMBERSHIP).length, 7))
  flip(disk, made[1]!, 200)
  for (const isLogged of [true, false]) {
    const logger = new RecordingLogger()
    const { log } = await Process.start(disk, { logger })
    const body = made[2]!.bytes.subarray(ENTRY_HEADER_BYTES)
    t.strictSame(log.known, { inLog: [{ index: 3, term: 1, body }], lost: [] })
    t.equal(
      logger.messages('warn').some(line => line.startsWith('LMQ1025')),
      isLogged
    )
    disk.kill()
  }
})

t.test('a damaged membership file whose entries are trimmed stops every start', async t => {
  const { disk, made } = await killed()
  const a = await Process.start(disk)
  a.log.commitTo(40)
  a.log.release(40)
  await a.wait(a.log.trimPrefix(15, made[14]!.position))
  await a.stop()
  disk.overwrite(MEMBERSHIP, 0, Buffer.alloc(disk.contents(MEMBERSHIP).length, 7))
  for (const start of ['first', 'second'])
    await t.rejects(Process.start(disk), /membership file is damaged/, start)
})

t.test('an entry is written only once the membership file is, also on a full disk', async t => {
  const disk = new MemoryDisk()
  const a = await Process.start(disk)
  disk.failNext('write', 'ENOSPC', { path: MEMBERSHIP })
  a.append(100)
  await a.written()
  t.strictSame(a.told.full, [true, false])
  t.ok(disk.contents(MEMBERSHIP).some(byte => byte !== 0))
})

t.test('a stop ends although the hard state cannot be saved, and loses no entry', async t => {
  const disk = new MemoryDisk()
  const a = await Process.start(disk)
  a.append(100)
  await a.written()
  disk.failNext('write', 'ENOSPC', { times: Number.MAX_SAFE_INTEGER, path: '/hardstate' })
  await a.stop()
  disk.failNoMore()
  const { log } = await Process.start(disk)
  t.strictSame([log.lastIndex, log.recovery.recovering], [1, null])
})

t.test('without an index, nothing after a break in the chain is trusted', async t => {
  // In the middle of a segment, and at its end.
  for (const index of [20, 28]) {
    const { disk, made } = await killed()
    for (const path of disk.paths()) if (path.startsWith(INDEX)) disk.delete(path)
    const { path, at } = location(made[index - 1]!.position)
    disk.overwrite(path, at, resealed(made[index - 1]!, { prevCrc: 1 }).bytes)
    const a = await Process.start(disk)
    t.strictSame([a.log.faults.first?.index, a.log.faults.size], [index, 29 - index])
    t.equal(a.log.recovery.recovering, 'the log ends at entry 28, and 40 was on the disk')
    await repairAndCompare(t, a, made.slice(0, 28))
  }
})

t.test('a log with more than 65 536 damaged entries is not started, nor truncated', async t => {
  for (const lost of [65_537, 10_000_000]) {
    const { disk, made } = await killed()
    const last = made.at(-1)!
    // A valid entry proves that all before it existed.
    const position = last.position + last.bytes.length
    const later = resealed(last, { index: 41 + lost, position })
    const { path, at } = location(position)
    disk.overwrite(path, at, later.bytes)
    const before = Buffer.from(disk.contents(path))
    await t.rejects(Process.start(disk), /more than 65536 entries .* beginning with entry 41:/)
    t.ok(disk.contents(path).equals(before))
  }
})

t.test('a repair rejects a valid entry that is not the damaged one', async t => {
  const { disk, made } = await killed({ indexDelayMs: 1e9, watermarkIntervalMs: 1e9 })
  for (const at of [9, 10]) flip(disk, made[at]!, 6)
  const a = await Process.start(disk)
  const repair = (entry: Entry): Promise<void> =>
    a.wait(a.log.writeRepair(entry.index, entry.bytes))
  await t.rejects(repair(resealed(made[10]!, { timeMs: 1 })), /its header has CRC/)
  await t.rejects(repair(resealed(made[10]!, { position: 1e9 })), /outside of this log/)
  await t.rejects(repair(resealed(made[9]!, { prevCrc: 1 })), /do not continue entry 9/)
  disk.failNext('write', 'EIO', { path: DATA })
  await t.rejects(repair(made[10]!), /EIO/)
  t.strictSame(a.told.failures, ['write'])
})

t.test('an append rejects another chain and a lower term', async t => {
  const a = await Process.start(new MemoryDisk())
  a.append(10, { term: 2 })
  for (const change of [{ prevCrc: 1 }, { term: 1 }])
    t.throws(() => a.log.append([resealed(a.make(10), change)], 2), /does not continue the chain/)
})

t.test('a read that a truncation overtakes finds its entry or nothing, never damage', async t => {
  const { disk, made } = await killed()
  for (const [fromIndex, outcome] of [
    [35, 'read'],
    [20, 'LMQ_LOG_NOT_THERE']
  ] as const) {
    const a = await Process.start(disk, COLD)
    let resume: (() => void) | null = null
    disk.hook = ({ kind, path }) =>
      kind === 'read' && path.startsWith(DATA) && resume === null
        ? new Promise(resolve => (resume = resolve))
        : undefined
    const read = a.log.read(made[24]!.position, 64).then(
      () => 'read',
      error => error.code
    )
    await a.until('the read has begun', () => resume !== null)
    a.cut(fromIndex)
    await a.until('the truncation is written', () => a.told.written.lastIndex === fromIndex - 1)
    resume!()
    t.strictSame([await a.wait(read), a.told.damaged], [outcome, []])
    await a.stop()
  }
})

t.test('a stop whose last sync fails counts as a power loss', async t => {
  const disk = new MemoryDisk()
  const options = { flushMode: 'async', flushIntervalMs: 1e9 } as const
  const a = await Process.start(disk, options)
  a.append(100)
  await a.written()
  await a.rest()
  disk.failNext('sync', 'EIO', { path: `${DATA}/0` })
  await a.stop()
  const { log } = await Process.start(disk, options)
  t.match(log.recovery, { powerLoss: true, recovering: /page cache/ })
})

t.test('a log that ends before its saved commit index is recovering', async t => {
  const { disk, made } = await killed()
  const a = await Process.start(disk)
  a.log.commitTo(40)
  await a.stop()
  for (const path of disk.paths()) if (path.startsWith(INDEX)) disk.delete(path)
  disk.delete(location(made[39]!.position).path)
  const logger = new RecordingLogger()
  const { log } = await Process.start(disk, { logger })
  t.equal(log.recovery.recovering, 'the log ends at entry 28, and 40 was committed')
  t.match(logger.messages('warn').join(), /LMQ1032: Recovering.*40 was committed/)
  t.equal(log.hardState.commit, 28)
})

t.test('a file that cannot be a segment stops the start', async t => {
  const { disk } = await killed()
  disk.overwrite(location(0).path, SEGMENT_BYTES, Buffer.alloc(1))
  await t.rejects(Process.start(disk), /8193 bytes is not a segment/)
  await t.rejects(Process.start(new MemoryDisk(), { segmentBytes: 4095 }), /too small/)
})

t.test("an entry that is larger than the scan's window survives a kill", async t => {
  const disk = new MemoryDisk()
  const options = { segmentBytes: 4 * 1024 * 1024, prepare: { aheadBytes: 0, spare: false } }
  const a = await Process.start(disk, options)
  const made = [100, 2_200_000, 100].map(bytes => a.append(bytes))
  await a.written()
  disk.kill()
  const b = await Process.start(disk, options)
  t.strictSame([...b.log.faults.keys()], [])
  await repairAndCompare(t, b, made)
})

t.test('a log of many segments keeps few files open', async t => {
  const disk = new MemoryDisk()
  const mounted = disk.mount()
  const open = mounted.open.bind(mounted)
  let files = 0
  mounted.open = async (path, options) => {
    const file = await open(path, options)
    if (!path.startsWith(`${DATA}/0`)) return file
    files += 1
    const close = file.close.bind(file)
    file.close = () => {
      files -= 1
      return close()
    }
    return file
  }
  const a = await Process.start(disk, { ...COLD, disk: mounted })
  const made = Array.from({ length: 80 }, () => a.append(5000))
  await a.written()
  await a.rest()
  t.equal(files, 64)
  await repairAndCompare(t, a, made)
  t.equal(files, 0)
})

t.test(
  'an index file that could not be opened for lack of descriptors is opened again',
  async t => {
    const disk = new MemoryDisk()
    const a = await Process.start(disk)
    disk.failNext('open', 'EMFILE', { path: INDEX })
    a.append(100)
    await a.rest()
    t.strictSame(
      [disk.paths().filter(path => path.startsWith(INDEX)).length, a.told.failures],
      [1, []]
    )
  }
)

t.test('a repair that a truncation overtakes does not bring its entry back', async t => {
  const { disk, made } = await killed()
  flip(disk, made[34]!, 200)
  const a = await Process.start(disk)
  await a.rest()
  let resume: (() => void) | null = null
  disk.hook = ({ kind, bytes }) =>
    kind === 'write' && bytes === 564 && resume === null
      ? new Promise(resolve => (resume = resolve))
      : undefined
  const repair = a.log.writeRepair(35, made[34]!.bytes)
  await a.until('the repair writes', () => resume !== null)
  a.cut(35)
  await a.rest()
  resume!()
  await a.wait(repair)
  await a.until('the truncation is written', () => a.told.written.lastIndex === 34)
  t.ok(isClearBehind(disk, a.log.endPosition))
})

t.test('the read cache returns its memory to the pool', async t => {
  const { disk, made } = await killed()
  let holds = 0
  const blocks: Blocks = {
    ...collectedBlocks,
    take: bytes => {
      holds += 1
      return Buffer.alloc(bytes)
    },
    hold: () => holds++,
    release: () => holds--
  }
  const a = await Process.start(disk, { blocks })
  blocks.release(await a.wait(a.log.read(made[34]!.position, 64, true)))
  t.equal(holds, 1)
  a.cut(30)
  t.equal(holds, 0)
})

t.test('a log offers a snapshot only up to its first damaged entry', async t => {
  const { disk, made } = await killed()
  flip(disk, made[34]!, 200)
  const a = await Process.start(disk)
  const offer = (index: number) => a.wait(logPart(a.log, index, SEGMENT_BYTES))
  t.equal((await offer(34)).endPosition, made[34]!.position)
  await t.rejects(offer(35), /its own entry 35 is damaged/)
  await t.rejects(offer(0), /contains nothing up to entry 0/)
})

t.test('a repair leaves each segment with the index of its first entry', async t => {
  const { disk, made } = await killed()
  flip(disk, made[34]!, 200)
  const a = await Process.start(disk)
  await a.wait(a.log.writeRepair(35, made[34]!.bytes))
  t.strictSame(
    a.log.segments().map(({ firstIndex }) => firstIndex),
    [1, 15, 29]
  )
})
