// tier: fast
import t from 'tap'
import { entryPosition } from '../../../src/raft/core/index.ts'

t.test('an entry goes to the next segment if it leaves no space for a blank record', async t => {
  t.equal(entryPosition(0, 4088, 4096), 0, 'leaves exactly 8 bytes')
  t.equal(entryPosition(100, 3988, 4096), 100)
  t.equal(entryPosition(100, 3989, 4096), 4096)
  t.equal(entryPosition(4096 + 4000, 100, 4096), 8192)
})
