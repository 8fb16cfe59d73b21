// tier: fast
import t from 'tap'
import {
  discardBefore,
  EntryKind,
  finishDiscard,
  logPart,
  type Manifest
} from '../../../src/raft/log/index.ts'
import { continuesFrom } from '../../../src/raft/node/snapshots/installPlan.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'
import { DIRECTORY, Process, readAll, SEGMENT_BYTES } from './harness.ts'

const CONFIGURATION = { kind: EntryKind.configuration }

/** Writes a configuration, and then entries of `term`, two per segment. */
async function logOf(disk: MemoryDisk, count: number, term: number): Promise<Process> {
  const process = await Process.start(disk)
  process.append(3_000, CONFIGURATION)
  // The branch of term 2 begins with a change of the members.
  for (let index = 2; index <= count; index++)
    process.append(3_000, { term, ...(term === 2 && index === 2 ? CONFIGURATION : {}) })
  await process.written()
  await process.wait(process.log.saveHardState({ term: 7, vote: 'n1' }))
  return process
}

async function trimFourEntries(process: Process): Promise<void> {
  process.log.commitTo(process.log.lastIndex)
  process.log.release(process.log.lastIndex)
  await process.wait(process.log.trimPrefix(5, 2 * SEGMENT_BYTES))
}

const leader = await logOf(new MemoryDisk(), 8, 3)
await trimFourEntries(leader)
const manifest: Manifest = {
  version: 1,
  snapshotId: 's1',
  index: 8,
  segmentBytes: SEGMENT_BYTES,
  stateBytes: 0,
  stateCrc: 0,
  configurationIndex: 1,
  configuration: { version: 1, clusterId: 'c1', members: [] },
  ...(await leader.wait(logPart(leader.log, 8, SEGMENT_BYTES)))
}

/** Discards on a full disk. Resolves to false if the power was lost after that many operations. */
function discard(disk: MemoryDisk, continues: boolean, operations: number): Promise<boolean> {
  const options = { disk: disk.mount(), clock: new FakeClock(), directory: DIRECTORY }
  const lastOperation = disk.operations + operations
  disk.capacityBytes = disk.usedBytes()
  return new Promise<boolean>((resolve, reject) => {
    disk.hook = () => void (disk.operations > lastOperation && resolve(false))
    discardBefore(
      { ...options, unitsPerIndexFile: 64, configurationBody: Buffer.alloc(1) },
      manifest,
      continues
    )
      .then(() => finishDiscard(options.disk, options.clock, DIRECTORY))
      .then(resolve, reject)
  }).finally(() => {
    disk.hook = null
    disk.powerLoss('random')
    disk.capacityBytes = Number.MAX_SAFE_INTEGER
  })
}

for (const [name, count, term, lastIndex] of [
  ['ends before the snapshot', 3, 3, 4],
  ['is on another branch', 7, 2, 4],
  ['continues from the snapshot', 7, 3, 7]
] as const) {
  t.test(`a log that ${name} makes space atomically, and keeps its vote`, async t => {
    for (let operations = 0, isDone = false; !isDone; operations += 2) {
      const disk = new MemoryDisk({ seed: operations })
      const before = await logOf(disk, count, term)
      const continues = await before.wait(continuesFrom(before.log, manifest))
      await before.stop()
      isDone = await discard(disk, continues!, operations)
      const after = await Process.start(disk, { bootId: 'boot-2' })
      const { log } = after
      const isOld = !isDone && log.firstIndex === 1
      t.strictSame(
        [
          log.lastIndex,
          log.lastTerm,
          (await readAll(after)).length,
          log.hardState.vote,
          log.recovery.recovering
        ],
        [...(isOld ? [count, term, count] : [lastIndex, 3, lastIndex - 4]), 'n1', null]
      )
      if (isDone)
        t.strictSame(
          log.known.inLog.map(({ index }) => index),
          [1]
        )
    }
  })
}

t.test('a truncated configuration does not return when the log is trimmed beyond it', async t => {
  const disk = new MemoryDisk()
  const before = await logOf(disk, 2, 2)
  before.cut(2)
  for (let index = 2; index <= 8; index++) before.append(3_000, { term: 3 })
  await before.written()
  await trimFourEntries(before)
  await before.stop()
  const { log } = await Process.start(disk)
  t.strictSame(
    log.known.inLog.map(({ index }) => index),
    [1]
  )
})

t.test('a log closes although its last write finds no space', async t => {
  const disk = new MemoryDisk()
  const process = await logOf(disk, 1, 1)
  disk.failNext('write', 'ENOSPC', { times: Number.MAX_SAFE_INTEGER, path: '/data/' })
  process.append(100)
  await process.stop()
  t.equal(process.log.writtenIndex, 1)
})
