// tier: fast
import t from 'tap'
import { IndexFile } from '../../../src/raft/log/indexFile.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'

t.test('a truncation drops the pending units from its index on, and invents none', async t => {
  for (const [fromIndex, writtenIndex] of [
    [2, 1],
    [9, 3]
  ] as const) {
    const disk = new MemoryDisk().mount()
    const options = { disk, clock: new FakeClock(), directory: '.', unitsPerFile: 64, delayMs: 10 }
    const units = new IndexFile(options, 0)
    for (const index of [1, 2, 3])
      units.add(index, { position: 64 * index, term: 1, sizeBytes: 64, headerCrc: 0, bodyCrc: 0 })
    await units.zeroFrom(fromIndex)
    await units.flush()
    t.equal(units.writtenIndex, writtenIndex)
  }
})
