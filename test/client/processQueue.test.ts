// tier: default
import t from 'tap'
import { LOCK_VALIDITY_MS, ProcessQueue } from '../../src/client/consume/processQueue.ts'
import type { MessageQueue, ReceivedMessage } from '../../src/client/index.ts'

const queue0: MessageQueue = { topic: 'T', brokerName: 'b', queueId: 0 }

function message(queueOffset: number, bytes = 10): ReceivedMessage {
  return { queueOffset, body: Buffer.alloc(bytes) } as unknown as ReceivedMessage
}

t.test('the committed offset never passes an unfinished message', async t => {
  const queue = new ProcessQueue(queue0)
  const all = [3, 4, 5, 9].map(offset => message(offset))
  queue.put(all)
  t.equal(queue.count, 4)
  t.equal(queue.bytes, 40)
  t.equal(queue.span, 6)
  const [a, b] = queue.take(2, 0)
  const [c] = queue.take(1, 0)
  t.strictSame(
    [a, b, c].map(each => each!.queueOffset),
    [3, 4, 5]
  )
  t.equal(queue.finish([c!]), 3)
  t.equal(queue.finish([a!]), 4)
  t.equal(queue.finish([b!]), 9, 'and jumps over what was finished meanwhile')
  t.equal(queue.count, 1)
  t.equal(queue.finish(queue.take(5, 0)), 10)
  t.equal(queue.bytes, 0)
  t.notOk(queue.hasWaiting)
})

t.test('messages put back are handed out again, oldest first, and none twice', async t => {
  const queue = new ProcessQueue(queue0)
  queue.put([0, 1, 2, 3].map(offset => message(offset)))
  const first = queue.take(2, 0)
  queue.take(1, 0)
  queue.putBack(first)
  t.strictSame(
    queue.take(9, 0).map(each => each.queueOffset),
    [0, 1, 3]
  )
  queue.put([message(2), message(3), message(4)])
  t.equal(queue.count, 5, 'a repeated pull brings nothing twice')
  t.notOk(queue.isLocked(0))
  queue.lockedAtMs = 5
  t.ok(queue.isLocked(4 + LOCK_VALIDITY_MS))
  t.notOk(queue.isLocked(5 + LOCK_VALIDITY_MS))
})
