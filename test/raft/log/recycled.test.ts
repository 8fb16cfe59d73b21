// tier: fast
import t from 'tap'
import type { Entry } from '../../../src/raft/log/index.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { NO_ITEMS } from '../../helpers/patterns.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { DATA, isClearBehind, JOURNAL, location, notReported, Process, readAll } from './harness.ts'

/** Space for many old entries after the new ones. */
const ROUND_BYTES = 65_536

/** A log whose last segment is one that was trimmed, with `entries` in it, and no index unit of them; and what it has. */
async function inRecycled(entries: number): Promise<{ disk: MemoryDisk; made: Entry[] }> {
  const disk = new MemoryDisk()
  const a = await Process.start(disk, { segmentBytes: ROUND_BYTES, indexDelayMs: 1e9 })
  const made: Entry[] = []
  const roll = async (): Promise<void> => {
    for (const before = a.log.segments().length; a.log.segments().length === before; ) {
      made.push(a.append(600))
      await a.written()
    }
    await a.rest()
  }
  await roll()
  await roll()
  a.log.commitTo(a.log.lastIndex)
  a.log.release(a.log.lastIndex)
  const { firstIndex, firstPosition } = a.log.segments()[1]!
  await a.wait(a.log.trimPrefix(firstIndex, firstPosition))
  // The spare that was there before is taken first.
  while (disk.paths().includes(`${DATA}/spare.kept`)) await roll()
  await roll()
  for (let i = 1; i < entries; i++) made.push(a.append(600))
  await a.written()
  disk.kill()
  return { disk, made }
}

t.test('a trimmed segment is reused as is, and none of its old entries reappears', async t => {
  for (const loss of ['keep', 'drop', 'random', null] as const) {
    const { disk, made } = await inRecycled(5)
    const { position } = made.at(-5)!
    t.equal(position % ROUND_BYTES, 0)
    const file = disk.contents(location(position, ROUND_BYTES).path)
    t.ok(
      file.subarray(12_000).some(byte => byte !== 0),
      'old entries'
    )
    if (loss !== null) disk.powerLoss(loss)
    const bootId = loss === null ? 'boot-1' : 'boot-2'
    const b = await Process.start(disk, { segmentBytes: ROUND_BYTES, bootId })
    t.match(b.log, {
      lastIndex: made.length,
      recovery: { recovering: null, faults: NO_ITEMS, cutFrom: 0 }
    })
    t.ok(isClearBehind(disk, b.log.endPosition, ROUND_BYTES))
    await b.stop()
  }
})

t.test('a last entry that is lost is missed in a segment with old entries too', async t => {
  for (const damage of ['header', 'body', 'block'] as const) {
    const { disk, made } = await inRecycled(5)
    const { path, at } = location(made.at(-1)!.position, ROUND_BYTES)
    if (damage === 'block') disk.overwrite(path, at, Buffer.alloc(80))
    else disk.corrupt(path, at + (damage === 'header' ? 12 : 300))
    disk.delete(JOURNAL)
    // After a power loss the mark may be an older one.
    await notReported(disk, made.length - 1)
    disk.powerLoss('keep')
    const b = await Process.start(disk, { segmentBytes: ROUND_BYTES, bootId: 'boot-2' })
    t.equal(b.log.lastIndex, made.length - 1)
    t.type(b.log.recovery.recovering, 'string', damage)
    t.ok(isClearBehind(disk, b.log.endPosition, ROUND_BYTES))
    await b.stop()
  }
})

t.test('a segment that is trimmed while the one before becomes the spare is deleted', async t => {
  const disk = new MemoryDisk()
  const a = await Process.start(disk)
  for (let i = 0; i < 60; i++) a.append(600)
  await a.written()
  a.log.commitTo(60)
  a.log.release(60)
  let go = (): void => {}
  let isRenamed = false
  disk.hook = ({ kind, path }) => {
    if (kind !== 'directory' || !path.endsWith('/spare.kept') || isRenamed) return undefined
    isRenamed = true
    return new Promise<void>(resolve => {
      go = resolve
    })
  }
  const [, second, third] = a.log.segments()
  await a.wait(a.log.trimPrefix(second!.firstIndex, second!.firstPosition))
  while (!isRenamed) {
    a.append(600)
    await a.rest(20)
  }
  const trimmed = a.log.trimPrefix(third!.firstIndex, third!.firstPosition)
  await a.rest(20)
  go()
  await a.wait(trimmed)
  for (let i = 0; i < 60; i++) a.append(600)
  await a.written()
  await a.rest()
  t.same(a.told.failures, [])
  t.equal((await a.wait(a.log.verify(third!.firstIndex, 10_000_000))).damagedEntries, 0)
  await a.stop()
})

t.test('a trim frees all its segments although one cannot become the spare', async t => {
  for (const kind of ['write', 'directory'] as const) {
    const disk = new MemoryDisk()
    const logger = new RecordingLogger()
    const a = await Process.start(disk, { logger })
    for (let i = 0; i < 4; i++) a.append(5_000)
    await a.written()
    await a.rest(50)
    a.log.commitTo(4)
    a.log.release(4)
    const { firstIndex, firstPosition } = a.log.segments().at(-1)!
    const trim = a.log.trimPrefix(firstIndex, firstPosition)
    disk.failNext(kind, 'ENOSPC', { path: location(0).path })
    await a.wait(trim)
    await a.until('the files are deleted', () => !a.log.isFreeing)
    t.strictSame(
      disk.paths().filter(path => path.startsWith(`${DATA}/0`)),
      [location(firstPosition).path]
    )
    t.match(logger.messages('warn').join(), /^LMQ1033/, kind)
    await a.stop()
  }
})

t.test('a failed preallocation fails no write, and is retried only after a shortage', async t => {
  for (const code of ['ENOSPC', 'EIO']) {
    const disk = new MemoryDisk()
    const logger = new RecordingLogger()
    const spares = (): string[] => disk.paths().filter(path => path.includes('spare'))
    disk.failNext('write', code, { path: 'spare.unfinished' })
    const a = await Process.start(disk, { logger })
    const made = [a.append(5_000)]
    await a.until('the failure is logged', () => logger.messages('warn').length > 0)
    await a.rest(20)
    t.match(logger.messages('warn').join(), /^LMQ1033[^,]*$/)
    t.strictSame(spares(), [], 'the unfinished spare is removed')
    a.clock.advance(5_000)
    await a.rest(20)
    made.push(a.append(5_000))
    await a.written()
    await a.rest(600)
    t.equal(spares().length, code === 'ENOSPC' ? 1 : 0, code)
    t.strictSame([a.told.failures, a.told.full], [[], []])
    await a.stop()
    const b = await Process.start(disk)
    t.ok(
      Buffer.concat((await readAll(b)).map(e => e.bytes)).equals(
        Buffer.concat(made.map(e => e.bytes))
      )
    )
    await b.stop()
  }
})

t.test('a warm log under load goes round in the segments that were trimmed', async t => {
  const disk = new MemoryDisk()
  const prepare = { aheadBytes: 4096, bytesPerSecond: 10_000_000, spare: true, warm: true }
  const a = await Process.start(disk, { prepare })
  let made = 0
  let unfinished = false
  disk.hook = () => {
    const now = disk.paths().includes(`${DATA}/spare.unfinished`)
    if (now && !unfinished) made += 1
    unfinished = now
    return undefined
  }
  const turn = async (): Promise<void> => {
    const { firstPosition } = a.log.segments().at(-1)!
    while (a.log.segments().at(-1)!.firstPosition === firstPosition) {
      a.append(600)
      await a.rest(2)
    }
    a.log.commitTo(a.log.lastIndex)
    a.log.release(a.log.lastIndex)
    // Some time later, when the next spare has long been begun.
    await a.rest(10)
    const keep = a.log.segments().at(-2)!
    await a.wait(a.log.trimPrefix(keep.firstIndex, keep.firstPosition))
  }
  for (let i = 0; i < 4; i++) await turn()
  made = 0
  for (let i = 0; i < 8; i++) await turn()
  t.equal(made, 0, 'new files')
  t.same(a.told.failures, [])
  t.equal((await a.wait(a.log.verify(a.log.firstIndex, 10_000_000))).damagedEntries, 0)
  await a.stop()
  const b = await Process.start(disk)
  t.equal(b.log.lastIndex, a.log.lastIndex)
  t.notOk(disk.paths().includes(`${DATA}/spare.kept`))
  await b.stop()
})
