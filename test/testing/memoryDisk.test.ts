// tier: default
import t from 'tap'
import { createRealPlatform } from '../../src/platform/index.ts'
import { MemoryDisk } from '../../src/testing/memoryDisk.ts'
import { diskSuite } from '../helpers/diskSuite.ts'

t.test('the disk of test clusters behaves as a real one', async t => {
  diskSuite(t, async () => {
    const disk = new MemoryDisk(createRealPlatform().clock)
    await disk.makeDirectory('/root')
    return { disk, root: '/root' }
  })
})
