// tier: default
import t from 'tap'
import { ReusedBlocks } from '../../../src/platform/index.ts'
import { SentBytes } from '../../../src/raft/node/transport/sentBytes.ts'

t.test('bytes passed to a socket are retained until the socket has written them', async t => {
  const blocks = new ReusedBlocks()
  const sent = new SentBytes(blocks)
  const views = [1, 2, 3].map(() => blocks.take(1000))
  sent.written(views)
  sent.releaseSent(2500)
  t.equal(blocks.freeBytes, 0, 'half of the first is taken')
  sent.releaseSent(1000)
  t.equal(blocks.freeBytes, 2000)
  sent.written([Buffer.from('a header, which is in no block')])
  sent.releaseSent(0)
  t.equal(blocks.freeBytes, 3000)
  const lost = blocks.take(1000)
  sent.written([lost])
  sent.abandon()
  sent.written([blocks.take(1000)])
  sent.releaseSent(0)
  t.equal(blocks.freeBytes, 2000, 'what a broken connection had is not used again')
})
