// tier: fast
/** Trips each assertion of the log (docs/internals/coverage.md). */
import t from 'tap'
import { assertOwnHeader, type Entry } from '../../../src/raft/log/index.ts'
import { Segments } from '../../../src/raft/log/segments.ts'
import { SegmentWriter } from '../../../src/raft/log/segmentWriter.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { chain } from './chain.ts'
import { DATA, Process, SEGMENT_BYTES } from './harness.ts'

t.test('an entry must agree with its header in index, term, position, size and CRC', async t => {
  const entry = chain(2)[1]!
  assertOwnHeader(entry)
  const flipped = Buffer.from(entry.bytes)
  flipped[50]! ^= 1
  const changes: Partial<Entry>[] = [
    { index: entry.index + 1 },
    { term: entry.term + 1 },
    { position: entry.position + 1 },
    { bytes: entry.bytes.subarray(0, -1) },
    { bytes: flipped }
  ]
  for (const change of changes)
    t.throws(() => assertOwnHeader({ ...entry, ...change }), /has its own header/)
})

t.test('an entry whose memory is reused while it waits does not reach the disk', async t => {
  const disk = new MemoryDisk()
  const a = await Process.start(disk)
  a.append(100)
  a.append(100).bytes.fill(7)
  await a.until('the log fails', () => a.told.failures.length > 0)
  t.equal(a.told.written.lastIndex, 1)
  disk.kill()
  const { log } = await Process.start(disk)
  t.strictSame([log.lastIndex, log.recovery.cutFrom, log.recovery.faults], [1, 0, []])
})

t.test('an entry is written only at the end of the log', async t => {
  const segments = new Segments(new MemoryDisk().mount(), DATA, SEGMENT_BYTES)
  const writer = new SegmentWriter(segments, new FakeClock(), 'sync', 1000)
  for (const position of [999, 1001, SEGMENT_BYTES])
    await t.rejects(writer.append(chain(1, 5, position)), /is written at the end, 1000/)
})

t.test('a sync does not count for an entry that is no longer written', async t => {
  const a = await Process.start(new MemoryDisk(), { flushMode: 'async' })
  a.append(100)
  await a.written()
  Object.assign(a.log, { writtenIndex: 0 })
  await a.until('the log fails', () => a.told.failures.length > 0)
  t.strictSame([a.told.failures, a.told.synced], [['sync'], 0])
})

t.test('the saved term never decreases, and its vote never changes', async t => {
  const a = await Process.start(new MemoryDisk())
  const save = (term: number, vote: string) => a.wait(a.log.saveHardState({ term, vote }))
  await save(5, '')
  await save(5, 'n1')
  await save(5, 'n1')
  await t.rejects(save(4, 'n1'), /term 5 never decreases/)
  for (const vote of ['n2', '']) await t.rejects(save(5, vote), /votes once in term 5/)
  t.match(a.log.hardState, { term: 5, vote: 'n1' })
  await save(6, 'n2')
})
