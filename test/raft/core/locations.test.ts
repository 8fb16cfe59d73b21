// tier: fast
import t from 'tap'
import { EntryLocations } from '../../../src/raft/core/locations.ts'

/** Known from entry 4 on, which ends at 100; `bytes` and `entries` limit the recent ones. */
function positions(bytes: number, entries: number): EntryLocations {
  const made = new EntryLocations({ index: 4, position: 60, sizeBytes: 40, headerCrc: 44 })
  made.limitRecent(bytes, entries)
  return made
}

t.test('the newest entries are recent, within the limits', async t => {
  const known = positions(1000, 3)
  known.add(100, 400, 55)
  known.add(500, 400, 66)
  t.same(
    [4, 5, 6, 7].map(index => known.isRecent(index)),
    [false, true, true, false]
  )
  known.add(900, 300, 77)
  t.notOk(known.isRecent(5), 'more than 1000 bytes')
  known.add(1200, 10, 88)
  known.add(1210, 10, 99)
  t.equal(known.recentFrom, 7, 'more than 3 entries')
  t.same([known.positionAt(5), known.endAt(6), known.headerCrcAt(4)], [100, 900, 44], 'known still')
  known.add(1220, 5000, 11)
  t.equal(known.recentFrom, 10, 'the newest one stays, however large')
})

t.test(
  'a truncation reports where the removed entries were, and the next entry takes their index',
  async t => {
    const known = positions(1000, 2)
    for (let at = 0; at < 4; at++) known.add(100 + at * 100, 100, at)
    t.same(known.truncateFrom(6), [200, 300, 400])
    t.equal(known.endAt(5), 200)
    t.notOk(known.isRecent(5), 'its bytes may have left the memory')
    known.add(200, 900, 1)
    known.add(1100, 50, 2)
    t.same([known.isRecent(6), known.isRecent(7), known.sizeAt(7)], [true, true, 50])
    t.same(known.truncateFrom(5), [100, 200, 1100])
    t.equal(known.endAt(4), 100, 'the first known one is never cut')
  }
)

t.test('entries that recovery found are known, and none of them is recent', async t => {
  const known = new EntryLocations({ index: 0, position: 0, sizeBytes: 0, headerCrc: 0 })
  known.addRecovered(0, 70, 7)
  known.addRecovered(70, 70, 8)
  known.limitRecent(1000, 10)
  t.same([known.recentFrom, known.endAt(2)], [3, 140])
  known.correct(1, 5, 65, 9)
  t.same([known.positionAt(1), known.sizeAt(1), known.headerCrcAt(1)], [5, 65, 9])
})

t.test('many entries go through without a growing list', async t => {
  const known = positions(1 << 30, 100)
  for (let index = 5; index <= 10_000; index++) {
    known.add(index * 64, 64, index)
    known.evictBefore(index - 10)
  }
  t.equal(known.recentFrom, 9901)
  t.same([known.positionAt(9901), known.headerCrcAt(9901)], [9901 * 64, 9901])
  t.equal(known.endAt(10_000), 10_001 * 64)
})
