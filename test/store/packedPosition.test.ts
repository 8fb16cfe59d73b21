// tier: fast
import t from 'tap'
import { putUint48 } from '../../src/protocol/index.ts'
import { type EntryHeader, sealEntry } from '../../src/raft/log/entry.ts'
import { IndexChunk, searchSorted } from '../../src/store/keys/indexChunk.ts'

t.test('the key index keeps positions up to 2^53, and its old format below 2^48', async t => {
  const positions = [2 ** 48 - 1, 2 ** 48, Number.MAX_SAFE_INTEGER]
  const timeMs = 0x0199_0000_0001
  const chunk = new IndexChunk(4)
  for (const position of positions) chunk.add(7, position, timeMs)
  const [bytes] = chunk.sortedBlocks()
  const found: number[] = []
  searchSorted(
    bytes!,
    3,
    { hash: 7, beginTime: timeMs, endTime: timeMs, belowPosition: Infinity },
    3,
    found
  )
  t.strictSame(found.reverse(), positions)
  t.equal(bytes!.toString('hex', 0, 16), '00000007ffffffffffff019900000001')
})

t.test('a number that does not fit is rejected', async t => {
  t.throws(() => putUint48(Buffer.alloc(6), 0, 2 ** 48), RangeError)
  t.throws(() => sealEntry(Buffer.alloc(64), { position: 2 ** 53 - 64 } as EntryHeader), /8 PiB/)
})
