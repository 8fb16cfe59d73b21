// tier: default
import t from 'tap'
import { type DatedProposal, ENTRY_HEADER_BYTES, EntryKind } from '../../../src/raft/index.ts'
import { writeNewLog } from '../../../src/raft/node/newLog.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { logOptions, SEGMENT_BYTES } from '../log/harness.ts'

const ENTRIES = 50
const TICKS_MAX = 100_000

const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** `ticksBetween` = how long the next entry takes to make. */
async function* entries(ticksBetween: number): AsyncGenerator<DatedProposal> {
  for (let i = 0; i < ENTRIES; i++) {
    for (let j = 0; j < ticksBetween; j++) await turn()
    const bytes = Buffer.alloc(ENTRY_HEADER_BYTES + 1000, i + 1)
    yield { kind: EntryKind.commands, flags: 0, count: 1, bytes, timeMs: i, seal: () => {} }
  }
}

async function write(disk: MemoryDisk, ticksBetween: number): Promise<string> {
  const clock = new FakeClock()
  let outcome = ''
  writeNewLog(logOptions(disk.mount(), clock), entries(ticksBetween)).then(
    () => {
      outcome = 'written'
    },
    (error: Error) => {
      outcome = error.message
    }
  )
  for (let i = 0; i < TICKS_MAX && outcome === ''; i++) {
    clock.advance(1)
    await turn()
  }
  return outcome
}

for (const ticksBetween of [0, 40]) {
  t.test(`a new log ends when the disk is full, ${ticksBetween} turns between entries`, async t => {
    const large = new MemoryDisk()
    t.equal(await write(large, ticksBetween), 'written')
    const small = new MemoryDisk({ capacityBytes: large.usedBytes() - 3 * SEGMENT_BYTES })
    t.equal(await write(small, ticksBetween), 'the disk is full')
  })
}
