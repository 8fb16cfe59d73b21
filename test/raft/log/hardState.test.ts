// tier: fast
import t from 'tap'
import { AcknowledgedMark } from '../../../src/raft/log/metadata/acknowledgedMark.ts'
import { HardStateFile } from '../../../src/raft/log/metadata/hardState.ts'
import { SlotFile } from '../../../src/raft/log/metadata/slotFile.ts'
import { idle } from '../../helpers/diskTrace.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { DIRECTORY, Process } from './harness.ts'

const SLOTS = { names: ['hardstate', 'hardstate.copy'], slotBytes: 4096, magic: 0x4c444853 }

t.test('a hard state of another layout is rejected with the way forward', async t => {
  const memory = new MemoryDisk()
  await (await Process.start(memory)).stop()
  const disk = memory.mount()
  const open = (): Promise<HardStateFile> => HardStateFile.open(disk, new FakeClock(), DIRECTORY)
  for (const [version, message] of [
    [2, /before the first release/],
    [4, /newer version .* start the newer version/]
  ] as const) {
    const slots = await SlotFile.open(disk, DIRECTORY, SLOTS)
    slots.payload!.writeUInt32BE(version, 4)
    await slots.save(slots.payload!)
    await t.rejects(open(), { message })
  }
})

t.test(
  'saves that wait share a write, outlast a full disk, and all end with a failure',
  async t => {
    const disk = new MemoryDisk()
    await (await Process.start(disk)).stop()
    const clock = new FakeClock()
    const open = (): Promise<HardStateFile> => HardStateFile.open(disk.mount(), clock, DIRECTORY)
    const file = await open()
    const save = (...terms: number[]): Promise<unknown[]> =>
      Promise.all(terms.map(term => file.update({ term }).catch(error => error.code)))
    await save(1, 2, 3)
    t.equal(file.latency.summary().count, 2)
    disk.failNext('write', 'ENOSPC')
    const waiting = save(4, 5)
    await idle(disk)
    clock.advance(250)
    t.strictSame(await waiting, [undefined, undefined])
    t.equal((await open()).state?.term, 5)
    const failures = t.capture(file, 'onFailure')
    disk.failNext('write', 'EIO')
    t.strictSame([await save(6, 7), await save(8), failures().length], [['EIO', 'EIO'], ['EIO'], 1])

    const closing = await open()
    disk.failNext('write', 'ENOSPC')
    await Promise.all([t.rejects(closing.update({ term: 9 }), { code: 'ENOSPC' }), closing.close()])
  }
)

t.test('a mark counts only with its magic and its CRC, and is lowered durably', async t => {
  const disk = new MemoryDisk()
  const open = (fresh = false) => AcknowledgedMark.open(disk.mount(), '.', fresh)
  const mark = await open(true)
  mark.raise(5)
  mark.raise(4)
  await mark.lower(6)
  t.equal((await open()).index, 5)
  await mark.lower(3)
  disk.powerLoss('drop')
  t.equal((await open()).index, 3)
  for (const at of [0, 4, 15]) {
    disk.corrupt('./acknowledged', at)
    t.equal((await open()).index, null)
    disk.corrupt('./acknowledged', at)
  }
})
