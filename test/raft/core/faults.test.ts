// tier: fast
import t from 'tap'
import { type Fault, Faults } from '../../../src/raft/core/faults.ts'

function fault(index: number, known: Partial<Fault> = {}): Fault {
  return {
    index,
    position: index * 100,
    sizeBytes: 100,
    term: 1,
    headerCrc: index,
    ...known
  }
}

const WITHOUT_HEADER = { sizeBytes: null, term: null, headerCrc: null }

t.test('faults are kept by rising index, one for each entry', async t => {
  const faults = new Faults([fault(7), fault(3), fault(5), fault(3, { sizeBytes: 60 })])
  t.same(faults.keys(), [3, 5, 7])
  t.equal(faults.first?.sizeBytes, 60, 'the later one counts')
  t.equal(faults.get(4), null)
  t.ok(faults.has(5))
  faults.trimTo(4)
  faults.truncateFrom(6)
  t.same(faults.keys(), [5])
})

t.test('a repaired entry reveals the header CRC of a damaged one before it', async t => {
  const faults = new Faults([4, 5, 6, 8].map(index => fault(index, WITHOUT_HEADER)))
  t.ok(faults.markRepaired(5, 44))
  t.notOk(faults.markRepaired(5, 44), 'it is whole already')
  t.same(
    faults.values().map(({ index, headerCrc }) => [index, headerCrc]),
    [
      [4, 44],
      [6, null],
      [8, null]
    ]
  )
})

t.test("a known header CRC is not replaced by a neighbour's value", async t => {
  const faults = new Faults([fault(4), fault(5)])
  faults.markRepaired(5, 99)
  t.equal(faults.first?.headerCrc, 4)
})
