// tier: fast
import t from 'tap'
import { createRealPlatform, withMemoryBudget } from '../../src/platform/index.ts'
import { encodeNumber } from '../../src/store/database/tablesCodec.ts'
import type { Command } from '../../src/store/index.ts'
import { idle } from '../helpers/diskTrace.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { MemoryDisk } from '../helpers/memoryDisk.ts'
import { openFake, openLeader } from './helpers.ts'

const real = withMemoryBudget(createRealPlatform(), 'broker', 64 * 2 ** 20)
const queue = { topic: 'T', queueId: 0, offset: 1 }
const MANY: Command = {
  type: 'setOffsets',
  offsets: Array.from({ length: 9_000 }, (_, n) => ({ ...queue, group: `G${n}` }))
}

for (const isIndexAhead of [false, true])
  t.test(
    `a replay waits while its records are saved; key index ahead: ${isIndexAhead}`,
    async t => {
      const disk = new MemoryDisk()
      const platform = () => ({ ...real, disk: disk.mount(), clock: new FakeClock() })
      const { store, node, log, state } = await openLeader('/store', { platform: platform() })
      await store.checkpoint()
      await store.execute(MANY)
      t.notOk(node.mustWait(), 'a leader that serves does not wait')
      const { commitIndex } = log
      await store.execute({ type: 'commitOffsets', offsets: [] })
      if (isIndexAhead)
        await state.write([encodeNumber('keysSaved', log.commitIndex)], { sync: true })

      disk.kill()
      log.commitIndex = commitIndex
      const next = await openFake('/store', { platform: platform(), log, state })
      t.ok(next.node.mustWait())
      await idle(disk)
      t.equal(next.store.runtime().checkpointIndex, commitIndex)
      t.notOk(next.node.mustWait())
    }
  )
