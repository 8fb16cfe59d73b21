// tier: fast
import t from 'tap'
import { createRealPlatform } from '../../src/platform/index.ts'
import { lockError, lockStore } from '../../src/store/storeLock.ts'

t.test("a store is one process's at a time", async t => {
  const { disk } = createRealPlatform()
  const directory = t.testdir()
  const lock = await lockStore(disk, directory)
  await t.rejects(lockStore(disk, directory), { message: /is held by another process/ })
  await lock.release()
  await (await lockStore(disk, directory)).release()
})

t.test('a full disk at the start is named, with what to do', t => {
  const reason = 'IO error: /data/store/lock/000002.dbtmp: No space left on device'
  const error = new Error('Database failed to open', { cause: new Error(reason) })
  t.equal(
    lockError('/data/store', error).message,
    'the disk is full at /data/store: free up space, then start again'
  )
  t.match(lockError('/data/store', new Error('other')).message, /cannot be locked: Error: other$/)
  t.end()
})
