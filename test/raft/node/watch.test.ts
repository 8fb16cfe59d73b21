// tier: fast
import t from 'tap'
import type { Platform } from '../../../src/platform/index.ts'
import type { RaftLog } from '../../../src/raft/log/index.ts'
import { DiskWatch } from '../../../src/raft/node/watch.ts'

t.test('a follower that fills its disk quickly pauses while it may free space', async t => {
  const log = { endPosition: 0, queuedBytes: 0, latencyMs: () => 0 }
  const space = async () => ({ totalBytes: 1_000, freeBytes: 1_000 - log.endPosition })
  let mayFree = true
  let reported = 'ok'
  const platform = { clock: { monotonicMs: () => 0 }, disk: { space } } as unknown as Platform
  const watch = new DiskWatch({ platform, directory: '' }, log as RaftLog, {
    mayFreeSpace: () => mayFree,
    awaitsState: () => !mayFree,
    isBehind: () => true,
    storageLatency: () => {},
    diskPressure: level => {
      reported = level
    }
  })
  async function levelAt(endPosition: number): Promise<string> {
    log.endPosition = endPosition
    watch.tick([])
    await new Promise(setImmediate)
    return reported
  }
  t.equal(await levelAt(850), 'ok')
  Object.assign(log, { endPosition: 950, queuedBytes: 100 })
  watch.beforeAppend(100)
  t.equal(reported, 'freeing', 'entries that are not written yet count (seed 2000001019)')
  log.queuedBytes = 0
  watch.beforeAppend(10)
  t.equal(await levelAt(910), 'freeing')
  mayFree = false
  t.equal(await levelAt(910), 'reject', 'the next trim is in a later entry')
  mayFree = true
  t.equal(await levelAt(999), 'full', 'no checkpoint fits')
  mayFree = false
  t.equal(await levelAt(999), 'full', 'a member without a state keeps the reserve too')
})
