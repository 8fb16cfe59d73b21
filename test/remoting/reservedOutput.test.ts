// tier: fast
import t from 'tap'
import { MemoryReservation, MemoryShare, StallDetector } from '../../src/platform/index.ts'
import { ReservedOutput } from '../../src/remoting/reservedOutput.ts'

const POOL = { headroom: 0, connectionBytesMax: Number.POSITIVE_INFINITY }

/** Returns a submitted response that holds all of a share, and a reservation that was denied. */
function submit(bytes: number) {
  const share = new MemoryShare(1)
  const reserve = (): MemoryReservation => {
    const memory = new MemoryReservation(share, { connection: {}, account: '' })
    memory.tryResize(bytes, POOL)
    return memory
  }
  const output = new ReservedOutput()
  output.add(reserve())
  output.submitted(bytes)
  output.flushed()
  output.release(bytes)
  return { output, other: reserve() }
}

t.test('a response that is too small for a drain event keeps no reservation', async t => {
  t.equal(submit(20_000).output.bytes, 0)
  t.equal(submit(100_000).output.bytes, 100_000)
})

t.test('a client blocks only if it reads nothing while another waits', async t => {
  const { output, other } = submit(100_000)
  const stall = new StallDetector()
  const blocks = (...progress: number[]): boolean =>
    progress.some(sentBytes => {
      stall.observe(sentBytes)
      return stall.isStalled && output.isContended
    })
  t.notOk(blocks(1, 1, 1, 1, 1, 1, 1), 'nobody waits')
  void other.wait()
  t.notOk(blocks(2, 2, 4, 4, 6, 6), 'a slow link')
  t.ok(blocks(6, 6, 6, 6))
})
