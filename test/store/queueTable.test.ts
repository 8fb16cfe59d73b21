// tier: fast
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
