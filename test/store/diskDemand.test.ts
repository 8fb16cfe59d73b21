// tier: fast
import t from 'tap'
import type { LogReader } from '../../src/raft/index.ts'
import { DiskDemand } from '../../src/store/pages/diskDemand.ts'
import { BLOCK_BYTES, type PageBlock } from '../../src/store/pages/pageBlock.ts'
import type { SegmentRead } from '../../src/store/pages/readPlan.ts'

/** Returns a read of one message in each of these blocks. */
function readOf(...numbers: number[]): SegmentRead {
  const blocks = numbers.map(
    n => ({ first: n * BLOCK_BYTES, end: (n + 1) * BLOCK_BYTES }) as PageBlock
  )
  const spans = blocks.map(({ first }) => ({
    position: first,
    length: 4_096,
    seed: 0,
    crc: 0,
    parts: [0, 1]
  }))
  return { segment: 0, spans, blocks, bytes: spans.length, parts: spans.length }
}

t.test('whole blocks are read for many readers and for one just ahead of them', async t => {
  const prefetched: number[] = []
  const log = {
    prefetch: async (at: number, _: number): Promise<void> => void prefetched.push(at / BLOCK_BYTES)
  }
  const demand = new DiskDemand(() => log as LogReader)
  const prefetchedFor = async (read: SegmentRead): Promise<number[]> => {
    demand.add(read, '')
    demand.prefetchIfShared(read, '')
    await demand.pendingPrefetch(read)
    return prefetched.splice(0)
  }
  for (let i = 0; i < 22; i++) demand.add(readOf(0, 1), '')
  t.strictSame(await prefetchedFor(readOf(0, 1)), [])
  t.strictSame(await prefetchedFor(readOf(0, 1)), [0, 1], 'the 24th reader')
  t.strictSame(await prefetchedFor(readOf(1, 2, 3)), [2, 3])
  t.strictSame(await prefetchedFor(readOf(3, 4, 5)), [], 'it has left the others behind')
  t.strictSame(await prefetchedFor(readOf(1, 10, 20, 30, 40)), [], 'a sparse queue')
})
