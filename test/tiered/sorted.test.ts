// tier: thorough (segments of hundreds of MiB)
import t from 'tap'
import { MemoryBudget } from '../../src/platform/index.ts'
import type { Manifest } from '../../src/raft/index.ts'
import { StoredBytes } from '../../src/store/backup/storedBytes.ts'
import { WINDOW_BYTES } from '../../src/store/parts.ts'
import { PART_BYTES, partName } from '../../src/tiered/layout.ts'
import { SortedObjects } from '../../src/tiered/sorted/sortedObjects.ts'
import { ForeignPartError, removeChunks } from '../../src/tiered/uploadSegment.ts'
import { targetOf } from '../programs/sim/tiered.ts'
import { MemoryBucket } from './memoryBucket.ts'
import { BODY_AT, MIB, QUEUES, sortedSegment } from './sortedSegment.ts'

type Stored = Awaited<ReturnType<typeof sortedSegment>>

/** Resolves to whether a restore, which has only the listing, gets the bytes of the log. */
async function restores({ bucket, segment, log }: Stored): Promise<boolean> {
  const manifest = { segments: [segment], segmentBytes: log.length } as unknown as Manifest
  const restored = await StoredBytes.ofLog(targetOf(bucket, 'f'), manifest, [])
  for (let at = 0; at < log.length; at += MIB)
    if (!(await restored.readAll(at, MIB)).equals(log.subarray(at, at + MIB))) return false
  return true
}

/** Resolves to whether a scan gets the entries of the log. */
async function scans(
  { open, entries, log }: Stored,
  from = 0,
  until = log.length
): Promise<boolean> {
  const left = entries.filter(
    ({ position, bytes }) => position + bytes.length > from && position < until
  )
  for await (const found of open().reader.entries(from, until))
    if (!found.every(({ bytes }) => left.shift()?.bytes.equals(bytes))) return false
  return left.length === 0
}

for (const [topics, size, windows, queueCounts] of [
  [100, 1200, 1, [1, QUEUES, 100 * QUEUES]],
  [100, 250, 0.25, [1, QUEUES]],
  [1000, 1200, 3, [QUEUES]],
  [1, 1200, 0.25, [1, QUEUES]]
] as const)
  t.test(`a replay downloads little of ${topics} topics with ${size} bytes (R-H14)`, async t => {
    const segmentBytes = windows * WINDOW_BYTES
    const { replay, queues, open, bucket } = await sortedSegment({ segmentBytes, topics, size })
    for (const count of queueCounts) {
      const { factor, perRequest, bytes, throttledBytes } = await replay(queues.slice(0, count))
      t.ok(factor <= 3, `${count} queues: ${factor} times their bytes`)
      t.ok(perRequest >= 20, `${perRequest} messages for a request`)
      t.equal(throttledBytes, bytes, 'the throttle counts what is downloaded')
    }
    const { reader, gets } = open()
    for (const length of [BODY_AT, size]) await reader.read(queues[3]![7]!, length, 'lookUp')
    t.ok(gets.done === 3 && gets.bytes < 160_000, `a lookup downloads ${gets.bytes} bytes`)
    const stored = [...bucket.objects.values()].reduce((sum, { length }) => sum + length, 0)
    t.ok(stored < 1.06 * segmentBytes, 'the bucket has one copy')
  })

t.test('messages that cross parts and windows are read, scanned and restored exactly', async t => {
  const shape = { segmentBytes: WINDOW_BYTES + 20 * MIB, topics: 3, size: 300_001 }
  const stored = await sortedSegment(shape)
  t.ok((await stored.replay(stored.queues)).factor < 1.5)
  t.ok(await restores(stored))
  t.ok(await scans(stored))
  t.ok(await scans(stored, WINDOW_BYTES + 5, WINDOW_BYTES + MIB))
  const reads = t.capture(SortedObjects.prototype, 'readLog', SortedObjects.prototype.readLog)
  const open = () => stored.open(new MemoryBudget('tieredBroker', 256 * MIB))
  t.ok(await scans({ ...stored, open }, WINDOW_BYTES), 'with little memory')
  t.equal(Math.max(...reads.calls.map(({ args: [range] }) => range.end - range.first)), 16 * MIB)
})

t.test('a member with little memory uploads the same bytes, without holding a window', async t => {
  const { uploadTo } = await sortedSegment({
    segmentBytes: WINDOW_BYTES + 20 * MIB,
    topics: 3,
    size: 7_001
  })
  const [usual, small] = [new MemoryBucket(), new MemoryBucket()]
  await uploadTo(usual, true)
  const allocations = t.capture(Buffer, 'allocUnsafeSlow', Buffer.allocUnsafeSlow)
  const memory = new MemoryBudget('tieredBroker', 512 * MIB)
  await uploadTo(small, true, memory)
  t.ok(allocations().every(({ args }) => args[0] <= PART_BYTES))
  t.equal(memory.shares.caches.usedBytes, 0)
  t.equal(small.objects.size, usual.objects.size)
  for (const [name, bytes] of usual.objects) t.ok(small.objects.get(name)?.equals(bytes), name)
})

t.test('any range of the log can be read, and a lookup is limited', async t => {
  const { open, log } = await sortedSegment({ segmentBytes: MIB, topics: 5, size: 250 })
  t.ok((await open().reader.read(7, MIB - 7, 'consume')).equals(log.subarray(7)))
  await t.rejects(open().reader.read(7, MIB - 7, 'lookUp'), /no message of/)
})

t.test('a flipped bit is found by pulls, lookups, scans and restores (R-H6)', async t => {
  const size = 1200
  const stored = await sortedSegment({ segmentBytes: MIB, topics: 5, size })
  const { bucket, log, queues, open } = stored
  const objectIn = (folder: string): Buffer =>
    bucket.objects.get(`f/sorted/${folder}/${bucket.names(`f/sorted/${folder}`)[0]}`)!
  const position = queues[0]![3]!
  const messageAt = objectIn('log').indexOf(log.subarray(position, position + size))
  for (const [what, folder, at] of [
    ['header', 'log', messageAt + 19],
    ['body', 'log', messageAt + BODY_AT],
    ['properties', 'log', messageAt + size - 2],
    ['key of a block', 'directories', 25],
    ['row', 'positions', 15]
  ] as const) {
    const { reader } = open()
    objectIn(folder)[at]! ^= 1
    for (const purpose of ['consume', 'lookUp'] as const)
      await t.rejects(reader.read(position, size, purpose), /damaged/, what)
    t.equal(reader.peek(position, size), null)
    await t.rejects(scans(stored), /damaged/)
    await t.rejects(restores(stored), /damaged/)
    objectIn(folder)[at]! ^= 1
    t.same(await reader.read(position, size, 'consume'), log.subarray(position, position + size))
  }
})

t.test('a clone with the other layout is detected, and removes no parts', async t => {
  const original = await sortedSegment({ segmentBytes: MIB, topics: 5, size: 250 })
  const clone = await sortedSegment({ segmentBytes: MIB, topics: 4, size: 250 })
  for (const isSorted of [false, true]) {
    const shared = new MemoryBucket()
    await original.uploadTo(shared, isSorted)
    await t.rejects(clone.uploadTo(shared, !isSorted), ForeignPartError)
  }
  const bucket = new MemoryBucket()
  await original.uploadTo(bucket, false)
  const { segment } = await original.uploadTo(bucket, true)
  await removeChunks(bucket.open(), { first: 0, end: MIB }, segment, 9)
  t.equal(bucket.names('f/log').length, 1, 'a clone with equal bytes leaves the part')
})

t.test('groups at different offsets of the same queues do not thrash the cache', async t => {
  const shape = { segmentBytes: 2 * WINDOW_BYTES, topics: 1, size: 4000 }
  const { replay, queues } = await sortedSegment(shape)
  const groups = 6
  const pulled = queues.flatMap(queue => {
    const count = Math.ceil(queue.length / groups)
    return Array.from({ length: groups }, (_, i) => queue.slice(i * count, (i + 1) * count))
  })
  const { factor } = await replay(pulled)
  t.ok(factor < 2, `${factor} times their bytes`)
})

t.test(
  'a restore finds the intact attempt on either side of a block that crosses parts',
  async t => {
    const stored = await sortedSegment({ segmentBytes: PART_BYTES + MIB, topics: 3, size: 300_001 })
    const { objects } = stored.bucket
    for (const [part, attempt, at] of [
      [{ first: 0, end: PART_BYTES }, 1, PART_BYTES - 1],
      [{ first: PART_BYTES, end: PART_BYTES + MIB }, 2, 0]
    ] as const) {
      const damaged = Buffer.from(objects.get(partName('f/sorted', part, attempt))!)
      damaged[at]! ^= 1
      for (const other of [0, 9]) objects.set(partName('f/sorted', part, other), damaged)
      t.ok(await restores(stored))
    }
  }
)
