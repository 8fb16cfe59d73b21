// tier: fast
import t from 'tap'
import { silentLogger } from '../../../src/platform/index.ts'
import { Remover } from '../../../src/raft/log/remover.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { MemoryDisk } from '../../helpers/memoryDisk.ts'

const MIB = 1024 * 1024

async function turns(): Promise<void> {
  for (let i = 0; i < 20; i++) await new Promise(resolve => setImmediate(resolve))
}

async function filled(files: Record<string, number>): Promise<MemoryDisk> {
  const disk = new MemoryDisk()
  for (const [path, bytes] of Object.entries(files)) {
    const file = await disk.mount().open(path, { create: true })
    await file.truncate(bytes)
    await file.close()
  }
  return disk
}

t.test('a large file goes a part at a time, and then the next one', async t => {
  const disk = await filled({ a: 50 * MIB, b: 10 })
  const clock = new FakeClock()
  const remover = new Remover(disk.mount(), clock, silentLogger)
  t.notOk(remover.isBusy)
  remover.remove('a')
  remover.remove('b')
  const sizes: number[] = []
  for (let i = 0; i < 10 && disk.paths().includes('a'); i++) {
    t.ok(remover.isBusy)
    await turns()
    if (disk.paths().includes('a')) sizes.push(disk.contents('a').length / MIB)
    clock.advance(1)
  }
  t.same(sizes, [34, 18, 2])
  await turns()
  t.same(disk.paths(), [])
  t.notOk(remover.isBusy)
})

t.test('a stop leaves what is not gone yet', async t => {
  const disk = await filled({ a: 50 * MIB, b: 50 * MIB })
  const clock = new FakeClock()
  const remover = new Remover(disk.mount(), clock, silentLogger)
  remover.remove('a')
  remover.remove('b')
  await turns()
  const stopped = remover.stop()
  clock.advance(1)
  await stopped
  t.same(
    disk.paths().map(path => disk.contents(path).length / MIB),
    [34, 50]
  )
})

t.test('a file that cannot be deleted keeps no other from it', async t => {
  const disk = await filled({ b: 10 })
  const remover = new Remover(disk.mount(), new FakeClock(), silentLogger)
  remover.remove('missing')
  remover.remove('b')
  await turns()
  t.same(disk.paths(), [])
})
