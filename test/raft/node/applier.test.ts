// tier: default
import t from 'tap'
import type { Entry, RaftLog } from '../../../src/raft/log/index.ts'
import { Applier } from '../../../src/raft/node/applier.ts'
import { HandClock } from '../../helpers/manualClock.ts'
import { chain } from '../log/chain.ts'

t.test('entries that were read before a cut are not applied after it', async t => {
  const clock = new HandClock()
  const [a, b, c] = chain(3, 1) as [Entry, Entry, Entry]
  const other: Entry = { ...b, term: 3 }
  let respondRead: (entries: Entry[]) => void = () => {}
  let inMemory: Entry[] | null = null
  const log = {
    committedPosition: c.position + c.bytes.length,
    recentEntries: () => inMemory,
    readEntries: () => new Promise<Entry[]>(resolve => (respondRead = resolve)),
    release: () => {}
  }
  const applied: string[] = []
  const applier = new Applier(log as unknown as RaftLog, clock, 0, {
    apply: entries => {
      for (const { index, term } of entries) applied.push(`${index} of term ${term}`)
    },
    applied: () => {},
    mustWait: () => false,
    failed: error => t.fail(error.message)
  })
  applier.commitTo(1)
  // The read saw 2 and 3 as well; they are cut, and another 2 is committed before it returns.
  applier.commitTo(2)
  respondRead([a, b, c])
  await null
  t.strictSame(applied, ['1 of term 2'])
  inMemory = [other]
  clock.endTick()
  t.strictSame(applied, ['1 of term 2', '2 of term 3'])
})
