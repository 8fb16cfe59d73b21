// tier: default
import { crc32 } from 'node:zlib'
import t from 'tap'
import { MemoryBudget, ReusedBlocks } from '../../src/platform/index.ts'
import type { StoredSegment, TieredView } from '../../src/store/parts.ts'
import { type Bucket, scatter } from '../../src/tiered/bucket.ts'
import { DownloadLimiter, type LimiterHost } from '../../src/tiered/downloadLimiter.ts'
import { BLOCK_BYTES, encodeSums } from '../../src/tiered/layout.ts'
import { TieredReader } from '../../src/tiered/reader.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const MIB = BLOCK_BYTES
/** Fills the memory that the pool takes back. */
const FREED = 0xff

function turn(): Promise<void> {
  return new Promise(resolve => setImmediate(resolve))
}

/** Resolves when the downloads that have begun are in the cache. */
async function settled(): Promise<void> {
  for (let i = 0; i < 8; i++) await turn()
}

/**
 * Returns a reader of an endless tiered store. Each block of a segment is filled with its number.
 */
function readerOf(segmentBytes: number, cacheBytes: number, memoryBytes = 4096 * MIB) {
  const segment = Buffer.alloc(segmentBytes)
  const crcs: number[] = []
  for (let at = 0; at < segmentBytes; at += MIB)
    crcs.push(crc32(segment.subarray(at, at + MIB).fill(at / MIB)))
  const history = {
    segmentAt: (position: number) =>
      position < 0
        ? undefined
        : { folder: 'f', firstPosition: position - (position % segmentBytes) },
    endOf: ({ firstPosition }: StoredSegment) => firstPosition + segmentBytes
  } as unknown as TieredView
  /** Blocks of each request. */
  const requests: number[] = []
  const bucket = {
    read: async name => encodeSums(name, { entryPosition: 0, crcs }),
    readInto: async (_name, at, buffers) => {
      requests.push(buffers.length)
      return scatter(segment.subarray(at), buffers)
    }
  } as Bucket
  const clock = new FakeClock()
  const blocks = new ReusedBlocks(MIB, memory => memory.fill(FREED))
  const member = { ready: true, limit: 10 * MIB }
  const counters = { putMessages: 0, putBytes: 0 }
  const host = { counters, node: () => member, platform: { clock } } as unknown as LimiterHost
  const rate = new DownloadLimiter(host, () => member.limit)
  const memory = new MemoryBudget('tieredBroker', memoryBytes)
  const reader = new TieredReader({ clock, blocks, memory }, history, bucket, rate, cacheBytes)
  return {
    ...{ reader, requests, clock, blocks, member },
    /** Lets a second pass with so many sends. */
    send(messages: number, bytes = 0): void {
      // Begins a new sample.
      clock.advance(1000)
      rate.delayMs(0, 1)
      counters.putMessages += messages
      counters.putBytes += bytes
      clock.advance(1000)
    },
    /** Reads the start of a block twice, as a consumer's pulls do. */
    async consume(block: number): Promise<void> {
      for (let i = 0; i < 2; i++) blocks.release(await reader.read(block * MIB, 8, 'consume', true))
      await settled()
    }
  }
}

t.test(
  'a flood of lookups neither rejects a consumer nor makes it wait for all of them',
  async t => {
    const { reader, requests } = readerOf(64, 0)
    const lookups = Promise.allSettled(
      Array.from({ length: 1000 }, (_, i) => reader.read(128 * (i + 1), 8, 'lookUp'))
    )
    t.same(await reader.read(0, 8, 'consume'), Buffer.alloc(8))
    t.ok(requests.length < 100, `it came after ${requests.length} downloads`)
    t.match((await lookups).at(-1), { reason: { message: /too many reads wait/ } })
  }
)

t.test('memory is reused only when no reader needs it', async t => {
  const { reader, blocks } = readerOf(8 * MIB, MIB)
  const held = await reader.read(MIB, 2, 'consume', true)
  const peeked = reader.peek(MIB + 2, 2, true)!
  const kept = await reader.read(3 * MIB, 2, 'lookUp')
  const across = await reader.read(4 * MIB - 1, 2 * MIB + 2, 'consume', true)
  await reader.read(7 * MIB, 2, 'lookUp')
  await settled()
  t.same([...held, ...kept], [1, 1, 3, 3])
  t.same([across[0], across[1], across[MIB + 1], across.at(-1)], [3, 4, 5, 6])
  blocks.release(held)
  t.same([...peeked], [1, 1])
  blocks.release(peeked)
  t.same([...peeked], [FREED, FREED])
})

t.test('a consumer in order costs a request for 4 MiB', async t => {
  const { consume, requests } = readerOf(8 * MIB, 16 * MIB)
  for (let block = 0; block < 12; block++) await consume(block)
  t.same(requests, [1, 1, 2, 4, 4, 4, 4])
})

t.test('consumers that do not fit into the cache read less ahead', async t => {
  const { consume, requests } = readerOf(8 * MIB, 24 * MIB)
  const advance = async (from: number, until: number): Promise<void> => {
    for (let block = from; block < until; block++)
      for (const first of [0, 800, 1600, 2400]) await consume(first + block)
  }
  await advance(0, 12)
  requests.length = 0
  await advance(12, 20)
  t.same(requests, Array(32).fill(1), 'each block once')
})

t.test('sends take priority over downloads', async t => {
  const { reader, requests, clock, member, send } = readerOf(MIB, 0)
  /** Asks for blocks at once. Resolves to the time until the last one is requested, ms. */
  const tookMs = async (count: number, purpose: 'consume' | 'lookUp' = 'consume') => {
    const goal = requests.length + count
    const reads = Array.from({ length: count }, (_, i) => reader.read(i * MIB, 8, purpose))
    let ms = 0
    for (await turn(); requests.length < goal; await turn()) {
      clock.advance(50)
      ms += 50
    }
    await Promise.all(reads)
    return ms
  }
  send(10)
  t.equal(await tookMs(5), 0, 'a few sends do not count')
  send(1000)
  t.equal(await tookMs(5, 'lookUp'), 0)
  const before = requests.length
  reader.prefetch([10 * MIB, 20 * MIB, 30 * MIB], 'lookUp')
  await settled()
  t.equal(requests.length - before, 3, 'nor do those that a query by key expects')
  t.equal(await tookMs(5), 400, 'at the limit')
  send(1000, 5 * MIB)
  t.equal(await tookMs(30), 200, 'each consumer gets two blocks while the log grows by one')
  send(1000)
  t.equal(await tookMs(30), 1000, 'no pull waits until it fails')
  member.ready = false
  send(1000)
  t.equal(await tookMs(5), 0, 'a follower')
  Object.assign(member, { ready: true, limit: 0 })
  t.equal(await tookMs(5), 0, 'without a limit')
})

t.test('downloads that wait for sends count towards the limit', async t => {
  const { reader, clock, member, send } = readerOf(64, 0)
  member.limit = 64
  send(1000)
  const reads = Promise.allSettled(
    Array.from({ length: 300 }, (_, i) => reader.read(128 * i, 8, 'consume'))
  )
  clock.advance(1000)
  const rejected = (await reads).filter(({ status }) => status === 'rejected')
  t.equal(rejected.length, 300 - 1 - 256, 'one starts at once, and 256 wait')
  t.match(rejected[0], { reason: { message: /too many reads wait/ } })
})

t.test('downloads in flight are limited by the memory, and counted', async t => {
  const { reader, requests } = readerOf(MIB, 0, 256 * MIB)
  const reads = Array.from({ length: 16 }, (_, i) => reader.read(2 * i * MIB, 8, 'lookUp'))
  t.strictSame([requests.length, reader.memoryBytes], [8, 8 * MIB])
  await Promise.all(reads)
  t.strictSame([requests.length, reader.memoryBytes], [16, 0])
})
