// tier: fast
import t from 'tap'
import { HardStateFile } from '../../../src/raft/log/metadata/hardState.ts'
import { SlotFile } from '../../../src/raft/log/metadata/slotFile.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { DIRECTORY, Process } from './harness.ts'

const SLOTS = { names: ['hardstate', 'hardstate.copy'], slotBytes: 4096, magic: 0x4c444853 }

t.test('each layout of the hard state is read with the fields that it has', async t => {
  const memory = new MemoryDisk()
  await (await Process.start(memory)).stop()
  const disk = memory.mount()
  const open = (): Promise<HardStateFile> => HardStateFile.open(disk, new FakeClock(), DIRECTORY)
  await (await open()).update({ install: 's1', fileIdentity: 'file' })
  for (const [version, ...fields] of [
    [1, '', ''],
    [2, 's1', ''],
    [3, 's1', 'file']
  ] as const) {
    const slots = await SlotFile.open(disk, DIRECTORY, SLOTS)
    slots.payload!.writeUInt32BE(version, 4)
    await slots.save(slots.payload!)
    const { state } = await open()
    t.strictSame([state?.install, state?.fileIdentity], fields)
  }
})
