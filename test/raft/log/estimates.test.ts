// tier: fast
/** Entries that have lost both headers and index units (R-D17). */
import t from 'tap'
import { isPlaceholder } from '../../../src/raft/log/index.ts'
import { UNIT_BYTES } from '../../../src/raft/log/indexFile.ts'
import { fileName } from '../../../src/raft/log/names.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { flip, INDEX, Process, readAll } from './harness.ts'

/** Four segments, of which the first is exactly full and the second half empty. */
const BODY_BYTES = [3000, 10, 4982, 2000, 2000, 6000, 10, 500, 3000, 10]
const OPTIONS = { prepare: { aheadBytes: 0 }, isLastMember: true }

/** Damages the headers from `first` to `last`, and the units up to `lastUnit`. */
async function damaged(first: number, last: number, lastUnit = BODY_BYTES.length) {
  const disk = new MemoryDisk()
  const before = await Process.start(disk, OPTIONS)
  const made = BODY_BYTES.map((bytes, at) => before.append(bytes, { term: 1 + (at >> 1) }))
  await before.written()
  before.log.commitTo(8)
  await before.stop()
  const flipAll = (): void => {
    for (const entry of made.slice(first - 1, last)) flip(disk, entry, 12)
  }
  flipAll()
  disk.overwrite(`${INDEX}/${fileName(0)}`, UNIT_BYTES, Buffer.alloc(lastUnit * UNIT_BYTES))
  return { disk, made, flipAll }
}

for (const [first, last, lastUnit] of [
  [1, 8, 10],
  [1, 7, 4],
  [2, 2, 8],
  [3, 4, 10],
  [6, 6, 10],
  [6, 8, 10]
] as const)
  t.test(`only entries ${first} to ${last} are replaced, without units to ${lastUnit}`, async t => {
    const { disk, made } = await damaged(first, last, lastUnit)
    const node = await Process.start(disk, OPTIONS)
    const { faults, lost } = node.log
    faults.appliedIndex = 8
    await node.wait(node.log.verify(1, 100_000))
    t.equal(faults.firstBlocking, null)
    for (const range of await node.wait(lost.find())) await node.wait(lost.replace(range, 1))
    await node.stop()
    disk.delete(`${INDEX}/${fileName(0)}`)
    const after = await Process.start(disk, { ...OPTIONS, isLastMember: false })
    t.strictSame(
      (await readAll(after)).map((entry, at) =>
        isPlaceholder(entry) ? 'lost' : entry.bytes.equals(made[at]!.bytes)
      ),
      made.map(({ index }) => (index >= first && index <= last ? 'lost' : true))
    )
  })

t.test('entries that a peer may have, or that may be uncommitted, are not estimated', async t => {
  const { disk } = await damaged(2, 2)
  t.equal((await Process.start(disk, { ...OPTIONS, isLastMember: false })).log.termAt(2), null)
  const { log } = await Process.start((await damaged(8, 9)).disk, OPTIONS)
  t.notOk(log.termAt(8))
})

t.test('estimates do not hide entries of the bucket, or files that are put back', async t => {
  const { disk, made, flipAll } = await damaged(1, 5)
  const node = await Process.start(disk, OPTIONS)
  node.log.faults.appliedIndex = 8
  const [range] = await node.wait(node.log.lost.find())
  async function* copies() {
    yield* made
  }
  await t.rejects(node.wait(node.log.lost.restore(range!, copies())), /the bucket has entry 1/)
  await node.stop()
  flipAll()
  t.equal((await readAll(await Process.start(disk, OPTIONS))).length, made.length)
})

t.test('entries with units are restored only from their own copies', async t => {
  const { disk, made } = await damaged(1, 2, 0)
  const node = await Process.start(disk, OPTIONS)
  const { faults, lost } = node.log
  faults.appliedIndex = 8
  await node.wait(node.log.verify(1, 100_000))
  const [range] = await node.wait(lost.find())
  async function* copies() {
    yield made[0]!
  }
  await node.wait(lost.restore(range!, copies()))
  t.match(await node.wait(lost.find()), [{ firstIndex: 2, lastIndex: 2 }])
})
