// tier: fast
/**
 * The order of the log's writes, syncs and reports, as recorded in `testdata`. After an intended
 * change, run this file with `REWRITE=1`, and check the difference against raft-design.md.
 */
import t from 'tap'
import { EntryKind, type LogOptions } from '../../../src/raft/log/index.ts'
import { Preallocator } from '../../../src/raft/log/preallocator.ts'
import { Segments } from '../../../src/raft/log/segments.ts'
import type { PrepareOptions } from '../../../src/raft/log/types.ts'
import { DiskTrace, idle } from '../../helpers/diskTrace.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { DATA, DIRECTORY, flip, INDEX, notReported, Process } from './harness.ts'

const TESTDATA = 'test/raft/log/testdata'
const KIB = 1024

/** A disk whose operations and log lines go to one trace. */
class Script {
  readonly disk = new MemoryDisk()
  readonly trace = new DiskTrace(DIRECTORY)
  readonly logger = new RecordingLogger()
  process!: Process
  #state = ''

  start(title: string, options: Partial<LogOptions> = {}): Promise<void> {
    const { disk, trace, logger } = this
    return this.step(title, async () => {
      this.process = await Process.start(disk, {
        disk: trace.wrap(disk.mount()),
        logger,
        indexDelayMs: 10,
        unitsPerIndexFile: 4,
        prepare: { aheadBytes: 0 },
        ...options
      })
      const { log } = this.process
      log.listen({
        written: done => trace.note(`→ written ${Object.values(done).join('/')}`),
        synced: index => trace.note(`→ synced ${index}`),
        failed: operation => trace.note(`→ failed ${operation}`),
        diskFull: isFull => trace.note(`→ diskFull ${isFull}`),
        damaged: ({ index }) => trace.note(`→ damaged ${index}`),
        repaired: index => trace.note(`→ repaired ${index}`),
        trimmed: index => trace.note(`→ trimmed ${index}`)
      })
      const { powerLoss, cutFrom, faults } = log.recovery
      trace.note(`powerLoss ${powerLoss}, cutFrom ${cutFrom}, faults ${faults.length}`)
    })
  }

  /** Records an action, all work that it causes without a timer, and the state if it changed. */
  async step(title: string, action: () => unknown): Promise<void> {
    this.trace.step(title)
    await action()
    await idle(this.disk)
    for (const { level, message } of this.logger.lines.splice(0))
      this.trace.note(`${level}: ${message}`)
    const { log, clock } = this.process
    const { watermark, commit, clean, recovering, bootId } = log.hardState
    const state =
      `= entries ${log.firstIndex}..${log.lastIndex}, watermark ${watermark}, commit ${commit}, ` +
      `boot '${bootId}'${clean ? ', clean' : ''}${recovering ? ', recovering' : ''}, ` +
      `${clock.timers} timers`
    if (state !== this.#state) this.trace.note(state)
    this.#state = state
  }

  pass(ms: number): Promise<void> {
    return this.step(`${ms} ms pass`, () => this.process.clock.advance(ms))
  }

  append(title: string, ...sizes: number[]) {
    return this.step(title, () => sizes.map(size => this.process.append(size)))
  }

  kill(): void {
    this.disk.kill()
    this.trace.openFiles.clear()
  }
}

for (const flushMode of ['sync', 'async'] as const)
  t.test(`a log writes, syncs and reports in the recorded order (${flushMode})`, async t => {
    const script = new Script()
    await script.start('create', { flushMode })
    const { process, disk } = script
    const { log } = process
    await script.step("append a term's first entry", () =>
      process.append(0, { kind: EntryKind.noop })
    )
    await script.append('append three: the first is written at once, two wait', 1000, 1000, 1000)
    for (const ms of [10, 40, 50]) await script.pass(ms)
    await script.append('append into two more segments', 5000, 4000, 4000)
    await script.step('commit 5', () => log.commitTo(5))
    for (const ms of [100, 100]) await script.pass(ms)
    await script.step('truncate from 6, below the watermark', () => process.cut(6))
    await script.step('append a configuration', () =>
      process.append(10, { term: 2, kind: EntryKind.configuration })
    )
    await script.step('truncate it, above the watermark', () => process.cut(6))
    await script.step('append on a full disk', () => {
      disk.failNext('write', 'ENOSPC', { path: DATA })
      process.append(100)
    })
    for (const ms of [250, 100]) await script.pass(ms)
    await script.step('trim the first segment', () => {
      log.release(5)
      return log.trimPrefix(5, 8192)
    })
    await script.step('the same trim again', () => log.trimPrefix(5, 8192))
    await script.step('stop during an append', () => {
      process.append(100)
      return log.close({ orderly: true })
    })
    await script.start('start after a clean stop', { flushMode })
    await script.step('a write fails', () => {
      disk.failNext('write', 'EIO', { path: DATA })
      script.process.append(100)
    })
    await script.step('stop', () => script.process.log.close({ orderly: true }))
    script.trace.check(t, `${TESTDATA}/${flushMode}.txt`)
  })

t.test('a start makes what it finds durable, in the recorded order', async t => {
  const script = new Script()
  const { disk, trace } = script
  await script.start('create')
  const made = [5000, 5000, 500].map(size => script.process.append(size))
  await script.process.rest(150)
  made.push(...[5000, 500].map(size => script.process.append(size)))
  await idle(disk)
  trace.lines.length = 0
  script.kill()
  await script.start('start after a kill: 4 and 5 are above the watermark, and have no units')
  const torn = [500, 500].map(size => script.process.append(size))
  await script.step('append 6 and 7', () => {})
  script.kill()
  flip(disk, torn[1]!, 100)
  await notReported(disk, 6)
  await script.start('start after a kill that tore 7')
  const last = script.process.append(7000)
  await script.step('append 7 in a new segment', () => {})
  script.kill()
  flip(disk, last, 100)
  await script.start('start after a power loss that tore 7', { bootId: 'boot-2' })
  await script.step('recovered', () => script.process.log.markIntact())
  await script.step('stop', () => script.process.log.close({ orderly: true }))
  for (const path of disk.paths()) if (path.startsWith(INDEX)) disk.delete(path)
  flip(disk, made[1]!, 100)
  await script.start('start without an index, and with 2 damaged')
  await script.step('repair 2', () => script.process.log.writeRepair(2, made[1]!.bytes))
  await script.step('truncate 6, which may have been acknowledged', () =>
    script.process.cut(6, true)
  )
  await script.step('stop', () => script.process.log.close({ orderly: true }))
  trace.check(t, `${TESTDATA}/starts.txt`)
})

t.test('zeros are written in the recorded places, and at the recorded times', async t => {
  const trace = new DiskTrace(DATA)
  const runs: [string, Partial<PrepareOptions>, isSync: boolean, capacityBytes?: number][] = [
    ['sync', {}, true],
    ['async, without a spare', { spare: false }, false],
    ['warm', { warm: true, aheadBytes: 32 * KIB }, false],
    ['on a disk of 200 KiB', {}, true, 200 * KIB]
  ]
  for (const [title, more, isSync, capacityBytes] of runs) {
    const disk = new MemoryDisk(capacityBytes === undefined ? {} : { capacityBytes })
    disk.makeDirectory(DATA)
    const clock = new FakeClock()
    const logger = new RecordingLogger()
    const segments = new Segments(trace.wrap(disk.mount()), DATA, 64 * KIB)
    const options = { aheadBytes: 16 * KIB, bytesPerSecond: 1600 * KIB, spare: true, warm: false }
    let end = 0
    trace.step(`# ${title}`)
    await segments.grow()
    const preallocator = new Preallocator(
      { ...options, ...more },
      segments,
      clock,
      logger,
      () => end,
      isSync
    )
    // Each pause goes to the trace, and is over once the disk is idle.
    const pauses: number[] = []
    const after = clock.after.bind(clock)
    clock.after = (ms, callback) => {
      trace.note(`pause ${Math.round(ms)} ms`)
      pauses.push(ms)
      return after(ms, callback)
    }
    const step = async (title: string, grownKiB: number, ms: number, action = async () => {}) => {
      trace.step(title)
      end += grownKiB * KIB
      clock.advance(ms)
      await segments.growTo(end)
      await action()
      preallocator.wake()
      for (await idle(disk); pauses.length > 0; await idle(disk)) clock.advance(pauses.shift()!)
      for (const { message } of logger.lines.splice(0)) trace.note(message)
    }
    const trim = () =>
      segments.dropBelow(segments.last().firstPosition, path => preallocator.recycleOrDelete(path))
    await step('start', 0, 0)
    await step('8 KiB in a second', 8, 1000)
    await step('4 KiB in a second', 4, 1000)
    await step('40 KiB in 100 ms', 40, 100)
    await step('a new segment', 16, 1000)
    await step('another one; two are trimmed', 64, 1000, trim)
    await step('another one; one is trimmed', 64, 1000, trim)
    await step('another one', 64, 1000)
    await step('another one, on a full disk', 64, 1000, async () => {
      disk.failNext('write', 'ENOSPC')
    })
    await step('the disk fails', 0, 1000, async () => void disk.failNext('write', 'EIO'))
    await step('nothing follows', 64, 1000)
    await preallocator.stop()
    await segments.closeAll()
  }
  trace.check(t, `${TESTDATA}/preallocation.txt`)
})

t.test('a log stops only when the write of zeros has ended', async t => {
  const disk = new MemoryDisk()
  const trace = new DiskTrace(DIRECTORY)
  const { log } = await Process.start(disk, { disk: trace.wrap(disk.mount()) })
  const isHeld = new Promise<() => void>(held => {
    disk.hook = ({ kind }) => (kind === 'write' ? new Promise<void>(held) : undefined)
  })
  const release = await isHeld
  disk.hook = null
  const closed = log.close({ orderly: false })
  t.equal(await Promise.race([closed, idle(disk).then(() => 'waiting')]), 'waiting')
  release()
  await closed
  t.equal(trace.openFiles.size, 0)
})
