// tier: fast
import t from 'tap'
import { EntryLocations, Faults, LogIndex, TermMap } from '../../../src/raft/core/index.ts'

/** Entries 1 to 5 of 100 bytes and term 1, whose header CRCs are 10 times their index. */
function filled(): LogIndex {
  const positions = new EntryLocations({ index: 0, position: 0, sizeBytes: 0, headerCrc: 0 })
  const index = new LogIndex(new TermMap(0, 0), positions, new Faults())
  for (let at = 1; at <= 5; at++) index.add(1, (at - 1) * 100, 100, at * 10)
  return index
}

const LOST_HEADER = { sizeBytes: null, term: null, headerCrc: null }

t.test('a truncation keeps its details when other entries have replaced the old ones', async t => {
  const index = filled()
  index.addFault({ index: 4, position: 300, ...LOST_HEADER })
  const cut = index.truncateFrom(3)
  for (const sizeBytes of [70, 80]) index.add(2, index.endPosition, sizeBytes, 0)
  t.strictSame(cut, {
    fromIndex: 3,
    lastTerm: 1,
    lastHeaderCrc: 20,
    end: 200,
    positions: [200, 300, 400]
  })
  t.same([index.lastIndex, index.endPosition, index.terms.termAt(3)], [4, 350, 2])
  t.equal(index.faults.size, 0)
})

t.test('an own entry gets its header CRC once it is sealed', async t => {
  const index = filled()
  index.add(2, 500, 64, 0)
  index.complete(6, 2, 500, 64, 99)
  t.same([index.lastIndex, index.locations.headerCrcAt(6)], [6, 99])
  index.complete(7, 2, 564, 64, 88)
  t.same([index.lastIndex, index.endPosition], [7, 628], 'without a core it is added')
})

t.test('damage and its repair count once, regardless of who reports them', async t => {
  const index = filled()
  const fault = { index: 3, position: 190, ...LOST_HEADER }
  t.ok(index.addFault(fault))
  t.notOk(index.addFault(fault))
  t.notOk(index.addFault({ ...fault, index: 6 }), 'there is no such entry')
  const position = { index: 3, term: 1, position: 200, sizeBytes: 100, headerCrc: 30 }
  t.ok(index.markRepaired(position, 20))
  t.notOk(index.markRepaired(position, 20))
  index.trimTo(3)
  index.trimTo(3)
  t.same([index.firstIndex, index.terms.termAt(2), index.terms.termAt(1)], [3, 1, 0])
})
