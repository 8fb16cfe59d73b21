// tier: fast
import { join } from 'node:path'
import t from 'tap'
import { createRealPlatform, type Disk } from '../../src/platform/index.ts'
import { UNIT_BYTES } from '../../src/store/queues/consumeQueue.ts'
import { BlockGeometry, QueueChecksums } from '../../src/store/queues/queueChecks.ts'
import { QueueFiles } from '../../src/store/queues/queueFiles.ts'
import { QueueTable } from '../../src/store/queues/queueTable.ts'
import { MemoryState } from './helpers.ts'

t.test("the retry of a failed sync covers a new file's directories", async t => {
  const platform = createRealPlatform()
  const directory = join(t.testdir(), 'consumequeue')
  const synced = new Set<string>()
  let isFailing = true
  const disk: Disk = {
    ...platform.disk,
    async syncDirectory(path) {
      if (isFailing) throw Object.assign(new Error('too many open files'), { code: 'EMFILE' })
      synced.add(path)
    }
  }
  const checks = new QueueChecksums(new MemoryState(), new BlockGeometry(6_000_000))
  const files = new QueueFiles({ ...platform, disk }, directory, checks)
  t.teardown(() => files.close())
  await files.write(new QueueTable().obtain('Orders', 0), 0, Buffer.alloc(UNIT_BYTES))
  await t.rejects(files.syncAll(), { code: 'EMFILE' })
  isFailing = false
  await files.syncAll()
  t.equal(synced.size, 3, 'those of the queue, of the topic, and of all topics')
})
