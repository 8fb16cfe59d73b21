// tier: fast; needs: own-process
import process from 'node:process'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { QueueTable } from '../../src/store/queues/queueTable.ts'

/** Both have the same FNV-1a hash. */
const COLLIDING = ['costarring', 'liquid']

for (const removed of COLLIDING)
  t.test(`topics with the same hash keep their own queues, also without ${removed}`, async t => {
    const table = new QueueTable()
    const range = (topic: string) => [Buffer.from(topic), 0, topic.length, 0] as const
    const queues = COLLIDING.map(topic => table.obtainByBytes(...range(topic)))
    t.strictSame(
      queues.map(({ topic }) => topic),
      COLLIDING
    )
    for (const queue of queues) t.equal(table.obtainByBytes(...range(queue.topic)), queue)
    table.remove(removed)
    for (const queue of queues)
      t.equal(table.findByBytes(...range(queue.topic)), queue.topic === removed ? null : queue)
  })

t.test('the name of a topic does not retain a pooled buffer', async t => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const bufferBytes = (): number => {
    // V8 frees buffers in the background, and the next collection waits for that.
    collect()
    collect()
    return process.memoryUsage().arrayBuffers
  }
  const table = new QueueTable()
  const before = bufferBytes()
  for (let topic = 0; topic < 1_000; topic++) {
    const name = Buffer.from(`Topic${topic}`)
    if (topic % 2 === 0) table.obtain(String(name), 0)
    else table.obtainByBytes(name, 0, name.length, 0)
    // Other work uses up the pooled buffer before the next topic is created.
    for (let i = 0; i < 4; i++) Buffer.allocUnsafe(Buffer.poolSize / 4)
  }
  const bytes = (bufferBytes() - before) / table.count
  t.ok(bytes < 1_000, `${bytes} bytes for each topic`)
})
