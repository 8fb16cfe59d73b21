// tier: default
import t from 'tap'
import { TopicStats } from '../../src/client/consume/consumeStats.ts'
import { ClientError } from '../../src/client/errors.ts'
import { compressorOf } from '../../src/client/message/compression.ts'
import { prepareMessage } from '../../src/client/message/outgoing.ts'
import { Batcher } from '../../src/client/send/batcher.ts'
import { Sleeper } from '../../src/client/sleeper.ts'
import { ResponseCode } from '../../src/protocol/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

t.test('a batch leaves when it is full by number, by bytes or by time', async t => {
  const clock = new FakeClock()
  const sizes: number[] = []
  const limits = {
    compressFromBytes: Number.POSITIVE_INFINITY,
    compressor: compressorOf('zlib', 5),
    messageBytesMax: 1_000
  }
  const prepared = (bytes: number): ReturnType<typeof prepareMessage> =>
    prepareMessage({ topic: 'T', body: Buffer.alloc(bytes, 1) }, 'K'.repeat(32), limits)
  const batcher = new Batcher(clock, { messagesMax: 3, bytesMax: 500, lingerMs: 20 }, async all => {
    sizes.push(all.length)
    if (all.length === 2) throw new Error('refused')
    const queue = { topic: 'T', brokerName: 'b', queueId: 0 }
    return {
      status: 'SEND_OK',
      messageId: 'a,b,c',
      offsetMessageId: 'x,y,z',
      queue,
      queueOffset: 7,
      recallHandle: null
    }
  })
  const full = await Promise.all([1, 2, 3].map(() => batcher.add(prepared(1))))
  t.strictSame(
    full.map(result => [result.messageId, result.offsetMessageId, result.queueOffset]),
    [
      ['a', 'x', 7],
      ['b', 'y', 8],
      ['c', 'z', 9]
    ]
  )
  const alone = batcher.add(prepared(400))
  const next = batcher.add(prepared(400))
  await alone
  t.strictSame(sizes, [3, 1], 'the second did not fit')
  clock.advance(19)
  t.strictSame(sizes, [3, 1])
  clock.advance(1)
  await next
  t.strictSame(sizes, [3, 1, 1])
  const both = [batcher.add(prepared(1)), batcher.add(prepared(1))]
  batcher.flush()
  for (const each of both) await t.rejects(each, { message: 'refused' })
})

t.test('figures of a topic cover the last minute', async t => {
  const clock = new FakeClock()
  const stats = new TopicStats(clock)
  stats.pulled(30, 4)
  stats.pulled(30, 2)
  stats.consumed(8, 4, 5)
  t.match(stats.body(), { pullTPS: 1, pullRT: 3, consumeFailedMsgs: 4, consumeRT: 5 })
  clock.advance(61_000)
  t.match(stats.body(), { pullTPS: 0, pullRT: 0, consumeFailedMsgs: 0, consumeRT: 0 })
})

t.test(
  'a sleeper wakes at its time, when it is woken, and at once after it was stopped',
  async t => {
    const clock = new FakeClock()
    const sleeper = new Sleeper(clock)
    const first = sleeper.sleep(10)
    clock.advance(10)
    await first
    const second = sleeper.sleep(10)
    sleeper.wake()
    await second
    t.equal(clock.timers, 0)
    sleeper.stop()
    await sleeper.sleep(10)
    t.equal(clock.timers, 0)
  }
)

t.test('a batch that is too large for the broker is sent in parts', async t => {
  const limits = {
    compressFromBytes: Number.POSITIVE_INFINITY,
    compressor: compressorOf('zlib', 5),
    messageBytesMax: 1_000
  }
  const sizes: number[] = []
  const options = { messagesMax: 5, bytesMax: 5_000, lingerMs: 0 }
  const batcher = new Batcher(new FakeClock(), options, async all => {
    sizes.push(all.length)
    const { MESSAGE_ILLEGAL } = ResponseCode
    if (all.reduce((sum, { body }) => sum + body.length, 0) > 800)
      throw new ClientError('REFUSED', 'too large', { responseCode: MESSAGE_ILLEGAL })
    const ids = all.map(({ body }) => String(body[0])).join(',')
    const queue = { topic: 'T', brokerName: 'b', queueId: 0 }
    return {
      status: 'SEND_OK',
      messageId: ids,
      offsetMessageId: ids,
      queue,
      queueOffset: 0,
      recallHandle: null
    }
  })
  const sent = [100, 100, 100, 100, 900].map((bytes, at) =>
    batcher.add(prepareMessage({ topic: 'T', body: Buffer.alloc(bytes, at) }, 'K', limits))
  )
  t.strictSame(
    (await Promise.all(sent.slice(0, 4))).map(({ messageId }) => messageId),
    ['0', '1', '2', '3']
  )
  await t.rejects(sent[4]!, { message: 'too large' }, 'only this one')
  t.equal(Math.max(...sizes), 5)
})
