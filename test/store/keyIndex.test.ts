// tier: fast
import { join } from 'node:path'
import t from 'tap'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import type { RunRecord } from '../../src/store/keys/indexRun.ts'
import { KeyIndex } from '../../src/store/keys/keyIndex.ts'
import { MemoryState } from './helpers.ts'

const { disk } = createRealPlatform()
const CHUNK = 64

async function openIndex(
  directory: string,
  state: MemoryState,
  summaryBytesMax?: number
): Promise<KeyIndex> {
  const index = new KeyIndex(disk, directory, state, silentLogger, CHUNK, summaryBytesMax)
  const runs = [...state.pairs].map(([, value]) => JSON.parse(value.toString()) as RunRecord)
  await index.open(runs)
  return index
}

/** Lets it write and merge until nothing is left to do. */
async function settle(index: KeyIndex, state: MemoryState, durableIndex: number): Promise<void> {
  for (;;) {
    const writes = state.writes
    index.maintain(durableIndex)
    await index.idle()
    if (state.writes === writes) return
  }
}

t.test('hashes that end alike are not mixed up', async t => {
  const index = await openIndex(join(t.testdir(), 'index'), new MemoryState())
  for (const [i, hash] of [7, 0xffff_0007, 7, 0x1_0007].entries()) index.add(hash, i, i, i + 1)
  t.strictSame(await index.search(7, 0, 9, 9, 9), [2, 0])
  t.strictSame(await index.search(0xffff_0007, 0, 9, 9, 9), [1])
  t.strictSame(await index.search(0x2_0007, 0, 9, 9, 9), [])
})

t.test('every key is found, wherever it has got to, and only within its time', async t => {
  const directory = join(t.testdir(), 'index')
  const state = new MemoryState()
  const index = await openIndex(directory, state)
  // Some hashes occur often, most once; 10 records per entry.
  const hashOf = (i: number): number => (i % 7 === 0 ? 42 : Math.imul(i, 2_654_435_761) >>> 0)
  const count = CHUNK * 4 * 21 + 5
  for (let i = 0; i < count; i++) {
    index.add(hashOf(i), i * 1_000, 1_700_000_000_000 + i, Math.floor(i / 10) + 1)
    if (i % 500 === 0) await settle(index, state, 1e9)
  }
  await settle(index, state, 1e9)
  t.ok(index.runs.length <= 12, `${index.runs.length} runs`)
  const check = async (searched: KeyIndex): Promise<void> => {
    for (const i of [0, 1, 63, 64, 65, 1_000, 2_500, count - 2, count - 1]) {
      const time = 1_700_000_000_000 + i
      t.strictSame(
        await searched.search(hashOf(i), time, time, 9, 1e15),
        [i * 1_000],
        `record ${i}`
      )
      t.strictSame(await searched.search(hashOf(i), time + 1, time + 1, 9, 1e15), [])
    }
    const often = await searched.search(42, 0, 1e15, 1e9, 1e15)
    t.equal(often.length, Math.ceil(count / 7))
    t.strictSame(
      often,
      [...often].sort((a, b) => b - a)
    )
    t.strictSame((await searched.search(42, 0, 1e15, 3, 1e15)).slice(0, 3), often.slice(0, 3))
    t.strictSame((await searched.search(42, 0, 1e15, 1e9, 70_000)).length, 10, 'below a position')
    t.strictSame(await searched.search(43, 0, 1e15, 9, 1e15), [])
  }
  await check(index)
  await index.flush()
  t.equal(index.completeIndex(7), 7, 'nothing is in memory only')
  await check(index)
  await index.close()
  const again = await openIndex(directory, state)
  await check(again)
  t.equal((await disk.list(directory)).length, again.runs.length)
  await again.close()
})

t.test(
  'keys reindexed at startup are found once, and the runs determine where to begin',
  async t => {
    const directory = join(t.testdir(), 'index')
    const state = new MemoryState()
    const index = await openIndex(directory, state)
    for (let i = 0; i < CHUNK * 5; i++) index.add(i, i, i, Math.floor(i / 10) + 1)
    await settle(index, state, 1e9)
    t.equal(index.runs.length, 1)
    // Four chunks: entry 26 (records 250 to 259) is cut by the last one's end.
    t.equal(index.completeIndex(1_000), 25)
    await index.close()
    const again = await openIndex(directory, state)
    for (let i = 250; i < CHUNK * 8; i++) again.add(i, i, i, Math.floor(i / 10) + 1)
    await again.flush()
    t.strictSame(await again.search(251, 0, 1e9, 9, 1e9), [251])
    t.strictSame(await again.search(249, 0, 1e9, 9, 1e9), [249])
    await again.close()
  }
)

t.test('nothing is written of entries that are not durable (R-D5)', async t => {
  const state = new MemoryState()
  const index = await openIndex(join(t.testdir(), 'index'), state)
  for (let i = 0; i < CHUNK * 5; i++) index.add(i, i, i, i + 1)
  await settle(index, state, CHUNK * 4 - 1)
  t.equal(index.runs.length, 0)
  await settle(index, state, CHUNK * 4)
  t.equal(index.runs.length, 1)
  await index.close()
})

t.test('runs below the beginning of the log go, and merges leave trimmed records out', async t => {
  const directory = join(t.testdir(), 'index')
  const state = new MemoryState()
  const index = await openIndex(directory, state)
  const run = CHUNK * 4
  for (let i = 0; i <= run * 3; i++) {
    index.add(i, i, i, i + 1)
    if (i % run === 0) await settle(index, state, 1e9)
  }
  const before = index.runs.length
  t.equal(before, 3)
  await index.trim(run + 5)
  t.equal(index.runs.length, 2)
  t.strictSame(await index.search(3, 0, 1e9, 9, 1e9), [])
  t.strictSame(
    await index.search(run + 4, 0, 1e9, 9, 1e9),
    [run + 4],
    'shares its run with what stays'
  )
  for (let i = run * 3 + 1; i <= run * 5; i++) index.add(i, i, i, i + 1)
  await settle(index, state, 1e9)
  t.strictSame(await index.search(run + 4, 0, 1e9, 9, 1e9), [], 'the merge dropped it')
  t.strictSame(await index.search(run + 5, 0, 1e9, 9, 1e9), [run + 5])
  t.equal((await disk.list(directory)).length, index.runs.length)
  await index.close()
})

t.test('a state database that fails delays runs, and loses no key', async t => {
  const state = new MemoryState()
  const index = await openIndex(join(t.testdir(), 'index'), state)
  state.failing = true
  for (let i = 0; i < CHUNK * 9; i++) index.add(i, i, i, i + 1)
  for (let i = 0; i < 5; i++) {
    index.maintain(1e9)
    await index.idle()
  }
  t.equal(index.runs.length, 0)
  t.strictSame(await index.search(5, 0, 1e9, 9, 1e9), [5])
  state.failing = false
  await settle(index, state, 1e9)
  t.equal(index.runs.length, 2)
  t.strictSame(await index.search(5, 0, 1e9, 9, 1e9), [5])
  for (let i = 0; !index.isBehind; i++) index.add(i, i, i, 1_000 + i)
  t.ok(index.isBehind, 'without maintenance it says so')
  await index.close()
})

t.test(
  'a missing, truncated or corrupted run is reported, and rebuilt from the keys of its messages',
  async t => {
    for (const kind of ['missing', 'cut', 'rotten', 'misplaced'] as const) {
      const directory = join(t.testdir(), 'index')
      const state = new MemoryState()
      const index = await openIndex(directory, state)
      for (let i = 0; i < CHUNK * 9; i++) index.add(i, i, i, i + 1)
      await settle(index, state, 1e9)
      await index.close()
      const [first, second] = await disk.list(directory)
      const path = join(directory, first!.name)
      const bytes = await disk.readFile(path)
      if (kind === 'missing') await disk.remove(path)
      else if (kind === 'cut') await disk.writeFileAtomic(path, bytes.subarray(0, bytes.length - 4))
      else if (kind === 'rotten') {
        // In the queried key, so that without a checksum it would simply be missing.
        bytes[0] = 0x40
        await disk.writeFileAtomic(path, bytes)
      } else await disk.writeFileAtomic(path, await disk.readFile(join(directory, second!.name)))
      const damaged: number[] = []
      const again = await openIndex(directory, state)
      again.onDamage = run => damaged.push(run.sequence)
      for (const run of again.lost) again.onDamage(run)
      await t.rejects(again.search(0, 0, 1e9, 9, 1e9), /rebuilt/, kind)
      t.ok(damaged.includes(1), kind)
      const run = again.runs.find(found => found.sequence === 1)!
      await again.replace(run, async (sink, capacity) => {
        for (let i = run.firstPosition; i <= run.lastPosition; i++) {
          sink.add(i, i, i, i + 1)
          await capacity()
        }
      })
      for (const i of [0, 1, CHUNK * 4 - 1, CHUNK * 4, CHUNK * 4 + 1]) {
        t.strictSame(await again.search(i, 0, 1e9, 9, 1e9), [i], `${kind}: key ${i}`)
      }
      t.notOk(await disk.exists(path), 'the damaged file is gone')
      again.add(1, 1, 1, 1e6)
      t.equal(again.completeIndex(1e6), CHUNK * 8, 'what is complete stays so')
      await again.close()
      const third = await openIndex(directory, state)
      t.strictSame(third.lost, [])
      t.strictSame(await third.search(0, 0, 1e9, 9, 1e9), [0])
      await third.close()
    }
  }
)

t.test('a merge of a rotten run waits until it is put back', async t => {
  const directory = join(t.testdir(), 'index')
  const state = new MemoryState()
  const index = await openIndex(directory, state)
  const damaged: RunRecord[] = []
  index.onDamage = run => damaged.push(run)
  const grow = async (from: number, to: number): Promise<void> => {
    for (let i = from; i < to; i++) index.add(i, i, i, i + 1)
    await settle(index, state, 1e9)
  }
  await grow(0, CHUNK * 13)
  t.equal(index.runs.length, 3)
  const path = join(directory, (await disk.list(directory))[1]!.name)
  const bytes = await disk.readFile(path)
  bytes[1000]! ^= 4
  await disk.writeFileAtomic(path, bytes)
  await grow(CHUNK * 13, CHUNK * 17)
  t.strictSame(
    damaged.map(run => run.sequence),
    [2]
  )
  t.equal(index.runs.length, 4, 'not merged')
  await index.replace(damaged[0]!, async sink => {
    for (let i = CHUNK * 4; i < CHUNK * 8; i++) sink.add(i, i, i, i + 1)
  })
  await settle(index, state, 1e9)
  t.equal(index.runs.length, 1, 'merged')
  t.ok(await index.verify(index.runs[0]!, async () => {}))
  for (const i of [0, CHUNK * 4, CHUNK * 5, CHUNK * 16]) {
    t.strictSame(await index.search(i, 0, 1e9, 9, 1e9), [i])
  }
  await index.close()
})

/** Returns an index whose three runs have the keys from 0 on, in order. */
async function withThreeRuns(directory: string, state = new MemoryState()): Promise<KeyIndex> {
  const index = await openIndex(directory, state)
  for (let i = 0; i <= CHUNK * 12; i++) index.add(i, i, i, i + 1)
  await settle(index, state, 1e9)
  return index
}

t.test('a run that is trimmed during a search or a check is not taken for damaged', async t => {
  const directory = join(t.testdir(), 'index')
  const state = new MemoryState()
  await (await withThreeRuns(directory, state)).close()
  const index = await openIndex(directory, state)
  const damaged: RunRecord[] = []
  index.onDamage = run => damaged.push(run)
  const [first] = index.runs
  // The search begins with the newest run, and reaches the first after its file is deleted.
  const open = disk.open.bind(disk)
  const restore = t.capture(disk, 'open', async (...file: Parameters<typeof open>) => {
    restore()
    await index.trim(CHUNK * 4)
    return await open(...file)
  }).restore
  t.strictSame(await index.search(3, 0, 1e9, 9, 1e9), [])
  t.ok(await index.verify(first!, async () => {}))
  t.strictSame(await index.search(CHUNK * 4, 0, 1e9, 9, 1e9), [CHUNK * 4])
  t.strictSame(damaged, [])
  await index.close()
})

t.test('a rebuild that fails, or whose run is trimmed meanwhile, leaves no file', async t => {
  const directory = join(t.testdir(), 'index')
  const state = new MemoryState()
  const index = await withThreeRuns(directory, state)
  const [first, ...others] = index.runs as [RunRecord, ...RunRecord[]]
  const rebuild = (meanwhile: () => Promise<void>): Promise<void> =>
    index.replace(first, async (sink, capacity) => {
      for (let i = 0; i <= CHUNK * 4; i++) sink.add(i, i >> 1, i, i + 1)
      await capacity()
      t.equal((await disk.list(directory)).length, 4, 'a new run is written')
      await meanwhile()
    })
  await t.rejects(
    rebuild(() => Promise.reject(new Error('the log is unreadable'))),
    /unreadable/
  )
  t.equal((await disk.list(directory)).length, 3)
  await rebuild(() => index.trim(CHUNK * 4))
  await rebuild(() => Promise.reject(new Error('a trimmed run is not rebuilt')))
  t.strictSame(index.runs, others)
  t.strictSame([(await disk.list(directory)).length, state.pairs.size], [2, 2])
  await index.close()
})

t.test('a run that is missing at a merge is reported as damaged', async t => {
  const directory = join(t.testdir(), 'index')
  const state = new MemoryState()
  const index = await withThreeRuns(directory, state)
  const damaged: number[] = []
  index.onDamage = run => damaged.push(run.sequence)
  await disk.remove(join(directory, (await disk.list(directory))[1]!.name))
  for (let i = CHUNK * 12 + 1; i <= CHUNK * 16; i++) index.add(i, i, i, i + 1)
  await settle(index, state, 1e9)
  t.strictSame([damaged, index.runs.length], [[2], 4])
  await index.close()
})

t.test('keys that could not be saved do not count as saved, before a trim or a stop', async t => {
  const state = new MemoryState()
  const index = await openIndex(join(t.testdir(), 'index'), state)
  for (let i = 0; i < 10; i++) index.add(i, i, i, i + 1)
  await t.rejects(
    index.saveBefore(6, 5, async () => 9),
    /entry 10 is not durable yet/
  )
  state.failing = true
  t.equal(await index.tryFlush(), false)
  t.strictSame([index.completeIndex(10), state.pairs.size], [0, 0])
  await index.close()
})

const spread = (i: number): number => Math.imul(i, 2_654_435_761) >>> 0

/** Returns how many of the keys `from` to `to` would need a search. */
function suspects(index: KeyIndex, from: number, to: number): number {
  let count = 0
  for (let i = from; i < to; i++) if (index.mayContain(spread(i), 0, 0)) count++
  return count
}

t.test('filters rule out new keys and never a stored one, also after a restart', async t => {
  const directory = join(t.testdir(), 'index')
  const state = new MemoryState()
  const index = await openIndex(directory, state)
  const count = CHUNK * 4 * 21 + 5
  t.notOk(index.mayContain(1, 0, 0))
  for (let i = 0; i < count; i++) index.add(spread(i), i, i, i + 1)
  t.equal(suspects(index, 0, count), count, 'while they are in memory')
  await settle(index, state, 1e9)
  t.equal(suspects(index, 0, count), count)
  t.ok(suspects(index, count, count + 10_000) < 150)
  t.ok(index.summaryBytes < 2.1 * count, `${index.summaryBytes} bytes`)
  await index.flush()
  await index.close()
  const again = await openIndex(directory, state)
  t.equal(again.summaryBytes, 0, 'nothing is built before it is searched')
  t.equal(suspects(again, count, count + 100), 100)
  t.notOk(again.mayContain(spread(0), count, 0), 'older runs do not count')
  for (let i = 0; i < 2; i++) await again.search(1, 0, 1e9, 9, 1e9)
  await again.idle()
  t.equal(suspects(again, 0, count), count)
  t.ok(suspects(again, count, count + 10_000) < 150)
  for (let i = 0; i < count; i += 97)
    t.strictSame(await again.search(spread(i), 0, 1e9, 9, 1e9), [i])
  await again.close()
})

t.test('beyond the memory limit the oldest runs lose their filters, but no key', async t => {
  const state = new MemoryState()
  const index = await openIndex(join(t.testdir(), 'index'), state, 1_200)
  index.mayContain(1, 0, 0)
  const count = CHUNK * 4 * 7 + 1
  for (let i = 0; i < count; i++) index.add(spread(i), i, i, i + 1)
  await settle(index, state, 1e9)
  for (let i = 0; i < count; i += 97)
    t.strictSame(await index.search(spread(i), 0, 1e9, 9, 1e9), [i])
  await index.idle()
  t.ok(index.summaryBytes > 1_000 && index.summaryBytes <= 1_200, `${index.summaryBytes} bytes`)
  t.notOk(index.mayContain(spread(count), CHUNK * 4 * 5, 0), 'the newest two have filters')
  t.ok(index.mayContain(spread(count), 0, 0))
  await index.close()
})

t.test('one round of maintenance writes the whole backlog', async t => {
  const index = await openIndex(join(t.testdir(), 'index'), new MemoryState())
  const count = CHUNK * 4 * 6
  for (let i = 0; i <= count; i++) index.add(spread(i), i, i, i + 1)
  index.maintain(1e9)
  await index.idle()
  t.equal(
    index.runs.reduce((sum, { records }) => sum + records, 0),
    count
  )
  await index.close()
})
