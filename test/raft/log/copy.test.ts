// tier: default
import { crc32 } from 'node:zlib'
import t from 'tap'
import type { Disk } from '../../../src/platform/index.ts'
import {
  CopyDamagedError,
  decodeManifest,
  type Entry,
  encodeManifest,
  LogCopy,
  logPart,
  type Manifest,
  type OldTail,
  openLog,
  pendingInstall,
  STATE_NAME,
  switchToCopy
} from '../../../src/raft/log/index.ts'
import { removeStaleCopy } from '../../../src/raft/log/snapshots/switchLog.ts'
import { encodeConfiguration } from '../../../src/raft/wire/index.ts'
import { DiskTrace } from '../../helpers/diskTrace.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { generator } from '../../helpers/generator.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { sized, thorough } from '../../helpers/needs.ts'
import { DIRECTORY, location, logOptions, Process, readAll, SEGMENT_BYTES } from './harness.ts'

const UNITS = 64
const SEEDS = Number(process.env['CRASH_SEEDS'] ?? sized(3, 10))
const STATE = Buffer.from('what was derived from the log '.repeat(200))
const CONFIGURATION = {
  version: 1,
  clusterId: 'c1',
  members: ['n0', 'n1', 'n2'].map(id => ({
    id,
    uid: `${id}-uid`,
    role: 'voter' as const,
    raftAddress: `${id}:1`,
    brokerAddress: `${id}:2`,
    priority: 0
  }))
}

interface Source {
  process: Process
  /** All that it ever had, by index - 1. */
  entries: Entry[]
  manifest: Manifest
}

/** A log of several segments whose beginning is trimmed, and a snapshot of it up to entry `index`. */
async function source(count: number, index: number): Promise<Source> {
  const process = await Process.start(new MemoryDisk({ seed: 1 }))
  const { log } = process
  const entries: Entry[] = []
  for (let i = 0; i < count; i++) {
    entries.push(process.append(200 + ((i * 137) % 1500), { term: 1 + Math.floor(i / 20) }))
  }
  await process.written()
  log.commitTo(count)
  log.release(count)
  const keep = log.segments()[2]!
  await process.wait(log.trimPrefix(keep.firstIndex, keep.firstPosition))
  return { process, entries, manifest: await manifestOf(process, index, 's1') }
}

async function manifestOf(process: Process, index: number, snapshotId: string): Promise<Manifest> {
  return {
    version: 1,
    snapshotId,
    index,
    segmentBytes: SEGMENT_BYTES,
    stateBytes: STATE.length,
    stateCrc: crc32(STATE),
    configurationIndex: 1,
    configuration: CONFIGURATION,
    ...(await process.wait(logPart(process.log, index, SEGMENT_BYTES)))
  }
}

/** Fetches what is missing, `pieces` at most; true: all is there. */
async function fetch(
  from: Source,
  copy: LogCopy,
  pieces = Number.MAX_SAFE_INTEGER
): Promise<boolean> {
  for (let i = 0; i < pieces; i++) {
    const part = await copy.nextMissing(1500)
    if (part === null) return true
    const bytes =
      part.file === STATE_NAME
        ? STATE.subarray(part.offset, part.offset + part.bytes)
        : await from.process.log.readUnchecked(Number(part.file) + part.offset, part.bytes)
    await copy.write(part, bytes!)
  }
  return false
}

function openCopy(disk: Disk, manifest: Manifest): Promise<LogCopy> {
  return LogCopy.open(disk, new FakeClock(), DIRECTORY, manifest, UNITS)
}

function change(disk: Disk, manifest: Manifest, tail: OldTail | null): Promise<void> {
  const configurationBody = Buffer.from(encodeConfiguration(CONFIGURATION))
  const options = {
    disk,
    clock: new FakeClock(),
    directory: DIRECTORY,
    unitsPerIndexFile: UNITS,
    configurationBody
  }
  return switchToCopy(options, manifest, tail)
}

/** A follower that has the first entries of the source, has voted, and was closed in order. */
async function follower(disk: MemoryDisk, from: Source, count: number): Promise<void> {
  const process = await Process.start(disk)
  for (const [at, entry] of from.entries.slice(0, count).entries())
    process.log.append([entry], at + 1)
  await process.written()
  process.log.commitTo(Math.min(count, 5))
  await process.wait(process.log.saveHardState({ term: 7, vote: 'n1' }))
  await process.stop()
}

/** Checks a start after the copy has replaced the log. */
async function checkInstalled(
  disk: MemoryDisk,
  from: Source,
  lastIndex: number
): Promise<string | null> {
  const process = await Process.start(disk)
  const { log } = process
  const { hardState } = log
  const { start } = from.manifest
  if (log.faults.size > 0) return `faults ${JSON.stringify([...log.faults.values()][0])}`
  if (log.firstIndex !== start.index + 1) return `begins with ${log.firstIndex}`
  if (log.startPosition !== start.position) return `begins at ${log.startPosition}`
  if (log.lastIndex !== lastIndex) return `ends with ${log.lastIndex}`
  if (log.termAt(start.index) !== start.term) return `starts in term ${log.termAt(start.index)}`
  if (hardState.term !== 7 || hardState.vote !== 'n1') return 'forgot its vote'
  if (hardState.clusterId !== 'c1') return `belongs to ${hardState.clusterId}`
  if (hardState.install !== '') return 'the change is not done'
  if (hardState.commit < from.manifest.index) return `knows commit ${hardState.commit}`
  const entries = await readAll(process)
  for (const entry of entries)
    if (!entry.bytes.equals(from.entries[entry.index - 1]!.bytes))
      return `entry ${entry.index} differs`
  if (entries.length !== lastIndex - start.index) return `has ${entries.length} entries`
  const next = from.entries[lastIndex]
  if (next !== undefined) {
    log.append([next], 1)
    await process.written()
  }
  const left = await disk.mount().list(`${DIRECTORY}/copy`)
  await process.stop()
  return left.length === 0 ? null : 'the copy is still there'
}

t.test('a complete copy replaces the log, with its start, term, commit and members', async t => {
  const from = await source(60, 55)
  const disk = new MemoryDisk({ seed: 2 })
  await follower(disk, from, 12)
  const copy = await openCopy(disk.mount(), from.manifest)
  t.ok(await fetch(from, copy))
  t.equal(copy.doneBytes, copy.totalBytes)
  await copy.close()
  t.equal(await pendingInstall(disk.mount(), new FakeClock(), DIRECTORY), null)
  await change(disk.mount(), from.manifest, null)
  const pending = await pendingInstall(disk.mount(), new FakeClock(), DIRECTORY)
  t.match(pending, { snapshotId: 's1', index: 55, firstIndex: from.manifest.start.index + 1 })
  t.strictSame(await disk.mount().readFile(pending!.statePath), STATE)
  t.equal(await checkInstalled(disk, from, 55), null)
})

t.test(
  "entries of the old log after the snapshot's entry are kept: they may be acknowledged",
  async t => {
    const from = await source(60, 40)
    const disk = new MemoryDisk({ seed: 3 })
    await follower(disk, from, 58)
    const copy = await openCopy(disk.mount(), from.manifest)
    t.ok(await fetch(from, copy))
    await copy.close()
    const { position, bytes } = from.entries[57]!
    await change(disk.mount(), from.manifest, {
      lastIndex: 58,
      endPosition: position + bytes.length
    })
    t.equal(await checkInstalled(disk, from, 58), null)
  }
)

t.test('a copy goes on where it stopped, also under a newer manifest', async t => {
  const from = await source(60, 40)
  const disk = new MemoryDisk({ seed: 4 })
  await follower(disk, from, 12)
  const first = await openCopy(disk.mount(), from.manifest)
  t.notOk(await fetch(from, first, 10))
  const { doneBytes } = first
  t.ok(doneBytes > 0)
  await first.close()
  const again = await openCopy(disk.mount(), from.manifest)
  t.equal(again.doneBytes, doneBytes, 'nothing is fetched twice')
  const missing = await again.nextMissing(1000)
  t.ok(missing !== null && missing.file !== '0'.repeat(20), 'the first segment is complete')
  await again.close()
  from.manifest = await manifestOf(from.process, 56, 's2')
  const newer = await openCopy(disk.mount(), from.manifest)
  t.same(await newer.nextMissing(1000), missing, 'a segment of the same chain is the same segment')
  t.ok(await fetch(from, newer))
  await newer.close()
  await change(disk.mount(), from.manifest, null)
  t.equal(await checkInstalled(disk, from, 56), null)
})

t.test('a segment of thousands of entries gets the index of its source', thorough(), async t => {
  const [segmentBytes, count] = [1024 * 1024, 4_200]
  const [sourceDisk, disk] = [new MemoryDisk(), new MemoryDisk()]
  const process = await Process.start(sourceDisk, { segmentBytes })
  const entries = Array.from({ length: count }, () => process.append(1))
  await process.written()
  process.log.commitTo(count)
  const manifest = { ...(await manifestOf(process, count, 's1')), segmentBytes }
  const copy = await openCopy(disk.mount(), manifest)
  await fetch({ process, entries, manifest }, copy)
  await copy.close()
  await process.stop()
  const unitsOn = (of: MemoryDisk): Buffer =>
    Buffer.concat(of.paths().flatMap(path => (path.includes('/index/') ? of.contents(path) : [])))
  t.ok(unitsOn(disk).length > count)
  t.ok(unitsOn(disk).equals(unitsOn(sourceDisk)))
})

t.test('valid entries of another log than the offered one are rejected', async t => {
  const from = await source(60, 55)
  const { start, segments } = from.manifest
  const CHANGES: [Partial<Manifest>, RegExp][] = [
    [{ start: { ...start, headerCrc: 1 } }, /does not continue the log/],
    [
      { segments: segments.with(0, { ...segments[0]!, lastHeaderCrc: 1 }) },
      /differs from the offered/
    ]
  ]
  for (const [other, error] of CHANGES) {
    const copy = await openCopy(new MemoryDisk().mount(), { ...from.manifest, ...other })
    await t.rejects(fetch(from, copy), error)
  }
})

t.test('an older manifest cuts a longer copy', async t => {
  const from = await source(60, 58)
  const disk = new MemoryDisk({ seed: 5 })
  await follower(disk, from, 12)
  const longer = await openCopy(disk.mount(), from.manifest)
  await fetch(from, longer)
  await longer.close()
  from.manifest = await manifestOf(from.process, 50, 's2')
  const copy = await openCopy(disk.mount(), from.manifest)
  t.ok(await fetch(from, copy))
  await copy.close()
  await change(disk.mount(), from.manifest, null)
  t.equal(await checkInstalled(disk, from, 50), null)
})

t.test(
  'a part that is not what was offered is found when it is read back, and fetched again',
  async t => {
    const from = await source(60, 55)
    const disk = new MemoryDisk({ seed: 6 })
    const copy = await openCopy(disk.mount(), from.manifest)
    const part = (await copy.nextMissing(1500))!
    const bytes = (await from.process.log.readUnchecked(Number(part.file), part.bytes))!
    bytes[700] = bytes[700]! ^ 1
    await copy.write(part, bytes)
    await t.rejects(fetch(from, copy), CopyDamagedError)
    t.ok(await fetch(from, copy))
    await copy.close()
  }
)

t.test('a manifest that contradicts itself, or is damaged, is none', async t => {
  const { manifest } = await source(60, 55)
  const bytes = encodeManifest(manifest)
  const withFirst = (change: object): Manifest => ({
    ...manifest,
    segments: manifest.segments.with(0, { ...manifest.segments[0]!, ...change })
  })
  for (const valid of [manifest, withFirst({ bytes: 64 }), withFirst({ bytes: SEGMENT_BYTES })])
    t.strictSame(decodeManifest(encodeManifest(valid)), valid)
  for (const wrong of [
    { ...manifest, endPosition: manifest.endPosition + 1 },
    { ...manifest, index: 54 },
    { ...manifest, start: { ...manifest.start, position: manifest.start.position + 1 } },
    { ...manifest, segments: manifest.segments.slice(1) },
    { ...manifest, segments: [] },
    { ...manifest, stateBytes: -1 },
    { ...manifest, version: 2 },
    { ...manifest, version: 3 },
    { ...manifest, snapshotId: 1 },
    { ...manifest, headerCrc: manifest.headerCrc + 1 },
    { ...manifest, configuration: {} },
    withFirst({ firstPosition: 0 }),
    withFirst({ firstIndex: 1 }),
    withFirst({ lastHeaderCrc: 0.5 }),
    withFirst({ bytes: 63 }),
    withFirst({ bytes: SEGMENT_BYTES + 1 })
  ])
    t.equal(decodeManifest(encodeManifest(wrong as Manifest)), null)
  bytes[20] = bytes[20]! ^ 1
  t.equal(decodeManifest(bytes), null)
  t.equal(decodeManifest(Buffer.alloc(3)), null)
})

t.test('the remains of an obsolete copy are deleted at startup', async t => {
  const from = await source(60, 30)
  const disk = new MemoryDisk({ seed: 7 })
  await follower(disk, from, 12)
  const copy = await openCopy(disk.mount(), from.manifest)
  await fetch(from, copy, 6)
  await copy.close()
  const process = await Process.start(disk)
  t.ok((await disk.mount().list(`${DIRECTORY}/copy`)).length > 0, 'it may be gone on with')
  for (const [at, entry] of from.entries.slice(12, 40).entries())
    process.log.append([entry], at + 1)
  await process.written()
  process.log.commitTo(35)
  await process.stop()
  const again = await Process.start(disk)
  t.equal((await disk.mount().list(`${DIRECTORY}/copy`)).length, 0, 'its entry is committed here')
  await again.stop()
})

/**
 * Crashes at some operation, restarts and continues until the copy is installed. The log is always
 * either the old one or the new one.
 */
async function dieOnTheWay(seed: number, power: boolean): Promise<string | null> {
  const random = generator(seed)
  const index = 30 + Math.floor(random() * 25)
  const from = await source(60, index)
  const disk = new MemoryDisk({ seed })
  const had = random() < 0.5 ? 12 : Math.min(58, index + Math.floor(random() * 10))
  await follower(disk, from, had)
  let boot = 1
  for (let life = 0; life < 40; life++) {
    let dead = false
    const operations = 5 + Math.floor(random() * (200 + 60 * life))
    disk.killAt(operations, () => {
      dead = true
    })
    const mounted = disk.mount()
    let done = false
    const clock = new FakeClock()
    const work = (async (): Promise<void> => {
      const install = await pendingInstall(mounted, new FakeClock(), DIRECTORY)
      if (install !== null) {
        const state = await mounted.readFile(install.statePath)
        if (!state.equals(STATE)) throw new Error('the state is another one')
      }
      // Time passes in the loop below: what waits for it must not go on when the disk is dead.
      const log = await openLog({ ...logOptions(mounted, clock), bootId: `boot-${boot}` })
      const isNew = log.firstIndex > 1
      const tail = Math.max(had, index)
      const expected = isNew ? tail : had
      if (log.faults.size > 0) throw new Error(`faults in life ${life}`)
      if (log.lastIndex !== expected)
        throw new Error(`life ${life}: ends with ${log.lastIndex}, not ${expected}`)
      if (log.hardState.term !== 7) throw new Error(`life ${life}: term ${log.hardState.term}`)
      if (isNew) {
        await log.close({ orderly: true })
        done = true
        return
      }
      const own = await log.headerCrcAt(index)
      const isOwn = own === from.manifest.headerCrc && log.lastIndex > index
      const { lastIndex, endPosition } = log
      await log.close({ orderly: true })
      const copy = await openCopy(mounted, from.manifest)
      // Data half written at a power loss is found when it is read back.
      for (let whole = false; !whole; ) {
        whole = await fetch(from, copy).catch(error => {
          if (error instanceof CopyDamagedError) return false
          throw error
        })
      }
      await copy.close()
      await change(mounted, from.manifest, isOwn ? { lastIndex, endPosition } : null)
    })()
    let failure: Error | null = null
    let settled = false
    work.then(
      () => {
        settled = true
      },
      (error: Error) => {
        settled = true
        failure = error
      }
    )
    while (!settled && !dead) {
      clock.advance(1)
      await new Promise(resolve => setImmediate(resolve))
    }
    if (failure !== null && !dead) return (failure as Error).stack ?? 'failed'
    if (done) break
    if (!dead) {
      disk.killAt(Number.MAX_SAFE_INTEGER, () => {})
      continue
    }
    if (power) {
      disk.powerLoss('random')
      boot += 1
    } else disk.kill()
  }
  disk.killAt(Number.MAX_SAFE_INTEGER, () => {})
  return checkInstalled(disk, from, Math.max(had, index))
}

for (const power of [false, true]) {
  const what = power ? 'a power loss' : 'kill -9'
  t.test(
    `${what} at any step of the copy and of the change leaves the old log or the new one (${SEEDS} seeds)`,
    async t => {
      for (let seed = 1; seed <= SEEDS; seed++) {
        const wrong = await dieOnTheWay(seed, power)
        if (wrong !== null) t.fail(`seed ${seed}: ${wrong}`)
      }
      t.pass('all seeds')
    }
  )
}

t.test('a state file that differs from the offer is fetched again', async t => {
  const from = await source(60, 55)
  const disk = new MemoryDisk()
  const first = await openCopy(disk.mount(), from.manifest)
  await fetch(from, first)
  await first.close()
  disk.corrupt(`${first.directory}/${STATE_NAME}`, 10)
  const copy = await openCopy(disk.mount(), from.manifest)
  await t.rejects(copy.nextMissing(1000), CopyDamagedError)
  t.match(await copy.nextMissing(1000), { file: STATE_NAME, offset: 0 })
  t.ok(await fetch(from, copy))
  await copy.close()
})

t.test('a start removes an unfinished copy once its last entry is committed here', async t => {
  const from = await source(60, 55)
  for (const commit of [54, 55]) {
    const disk = new MemoryDisk()
    const copy = await openCopy(disk.mount(), from.manifest)
    await copy.close()
    await removeStaleCopy(disk.mount(), DIRECTORY, commit)
    t.equal(disk.exists(copy.directory), commit < 55)
  }
})

t.test('a copy is synced before it counts, in the recorded order (see order.test.ts)', async t => {
  const from = await source(45, 28)
  const memory = new MemoryDisk()
  await follower(memory, from, 40)
  const trace = new DiskTrace(DIRECTORY)
  const disk = trace.wrap(memory.mount())
  for (const [title, manifest, pieces] of [
    ['copy a part', await manifestOf(from.process, 31, 's0'), 11],
    ['continue with an older snapshot', from.manifest, 3],
    ['continue with the same one', from.manifest, 100]
  ] as const) {
    trace.step(title)
    const copy = await openCopy(disk, manifest)
    trace.note(`= ${copy.doneBytes} of ${copy.totalBytes} bytes`)
    trace.note(`= complete: ${await fetch(from, copy, pieces)}, ${copy.doneBytes} bytes`)
    await copy.close()
  }
  trace.step('switch, and keep the entries up to 40')
  const { position, bytes } = from.entries[39]!
  await change(disk, from.manifest, { lastIndex: 40, endPosition: position + bytes.length })
  t.ok(await pendingInstall(disk, new FakeClock(), DIRECTORY))
  trace.step('start')
  const process = await Process.start(memory, { disk, prepare: { aheadBytes: 0 } })
  t.strictSame(await readAll(process), from.entries.slice(from.manifest.start.index, 40))
  const body = Buffer.from(encodeConfiguration(CONFIGURATION))
  t.strictSame(process.log.known.inLog, [{ index: 1, term: 0, body }])
  t.match(process.log.hardState, { commit: 28, watermark: 40, recovering: false })
  await process.stop()
  trace.check(t, 'test/raft/log/testdata/copy.txt')
})

t.test('a manifest leaves out a segment whose first entry is still being written', async t => {
  const disk = new MemoryDisk()
  const process = await Process.start(disk, { prepare: { aheadBytes: 0 } })
  process.append(5000)
  await process.written()
  const before = await manifestOf(process, 1, 's')
  const { path } = location(process.append(5000).position)
  disk.failNext('write', 'ENOSPC', { path })
  await process.until('the write waits', () => process.told.full.length > 0)
  t.equal(process.log.segments().length, 2)
  t.strictSame(await manifestOf(process, 1, 's'), before)
})
