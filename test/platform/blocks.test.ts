// tier: default
import t from 'tap'
import { ReusedBlocks } from '../../src/platform/index.ts'

const BYTES = 1024 * 1024

t.test('a block is reused when its last reference is released', async t => {
  const blocks = new ReusedBlocks()
  const a = blocks.take(BYTES)
  blocks.hold(a.subarray(10, 20))
  blocks.release(a)
  t.not(blocks.take(BYTES).buffer, a.buffer, 'somebody still holds it')
  blocks.release(a.subarray(500))
  t.equal(blocks.take(BYTES).buffer, a.buffer)
  t.not(blocks.take(BYTES).buffer, a.buffer, 'once')
})

t.test('a block of another size is not reused', async t => {
  const blocks = new ReusedBlocks()
  blocks.release(blocks.take(BYTES))
  t.equal(blocks.take(4 * BYTES).length, 4 * BYTES)
  t.equal(blocks.freeBytes, BYTES)
})

t.test('a permanently retained block is never reused, even after a release', async t => {
  const blocks = new ReusedBlocks()
  const a = blocks.take(BYTES)
  blocks.hold(a)
  blocks.keep(a.subarray(1, 2))
  for (let i = 0; i < 3; i++) blocks.release(a)
  t.equal(blocks.freeBytes, 0)
})

t.test('retaining an already released block does not prevent its reuse', async t => {
  const blocks = new ReusedBlocks()
  const block = blocks.take(4096)
  blocks.release(block)
  blocks.hold(block)
  t.equal(blocks.take(4096), block)
  blocks.hold(block)
  blocks.release(block)
  t.equal(blocks.freeBytes, 0)
  blocks.release(block)
  t.equal(blocks.freeBytes, 4096)
})

t.test('a double release does not hand a block to two users', async t => {
  const blocks = new ReusedBlocks()
  const a = blocks.take(BYTES)
  for (let i = 0; i < 3; i++) blocks.release(a)
  t.not(blocks.take(BYTES).buffer, blocks.take(BYTES).buffer)
})

t.test('memory that is not from the pool is ignored', async t => {
  const blocks = new ReusedBlocks()
  const small = Buffer.from('not a block')
  blocks.hold(small)
  blocks.release(small)
  blocks.keep(small)
  t.equal(blocks.freeBytes, 0)
  t.equal(small.toString(), 'not a block')
})

t.test('at most 32 MiB stay pooled after a burst', async t => {
  const blocks = new ReusedBlocks()
  const taken = Array.from({ length: 100 }, () => blocks.take(BYTES))
  for (const block of taken) blocks.release(block)
  t.equal(blocks.freeBytes, 32 * BYTES)
})
