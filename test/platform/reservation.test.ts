// tier: fast
import t from 'tap'
import { MemoryReservation, MemoryShare } from '../../src/platform/index.ts'
import { platform } from '../helpers/platform.ts'

const FAST = { headroom: 0, connectionBytesMax: 50 }
const SLOW = { headroom: 1 / 2, connectionBytesMax: 50 }

const open = (share: MemoryShare, account = '', connection = {}) =>
  new MemoryReservation(share, { connection, account }, 0)

/** Reserves until that is denied. */
function fill(next: () => MemoryReservation, bytes: number, pool = FAST): MemoryReservation[] {
  const all = []
  for (let each = next(); each.tryResize(bytes, pool); each = next()) all.push(each)
  return all
}

t.test('stalled reservations leave memory for other pools and for smaller sizes', async t => {
  const share = new MemoryShare(1_000)
  const fills = [
    [100, SLOW],
    [100, FAST],
    [10, FAST]
  ] as const
  const held = fills.map(([bytes, pool]) => fill(() => open(share), bytes, pool))
  t.strictSame(
    held.map(({ length }) => length),
    [5, 6, 9]
  )
  t.equal(share.usedBytes, 1_190, 'each pool has one overdraft')
  for (const each of held.flat()) each.release()
  t.equal(share.usedBytes, 0)
})

t.test('one connection or account cannot take the share', async t => {
  const share = new MemoryShare(1_050)
  const connection = {}
  t.equal(fill(() => open(share, '', connection), 10).length, 5)
  t.equal(fill(() => open(share, 'a'), 10).length, 51)
  t.equal(fill(() => open(share, 'b'), 10).length, 25)
})

t.test('the slow connections of an account leave memory for its others', async t => {
  const share = new MemoryShare(1_000_000)
  const pool = { headroom: 0, connectionBytesMax: Number.POSITIVE_INFINITY }
  const connections = Array.from({ length: 24 }, () => ({}))
  const take = (connection: object): boolean => {
    const memory = open(share, 'a', connection)
    return memory.tryResize(Math.max(100, memory.fairBytes(pool)), pool)
  }
  while (connections.filter(take).length > 0);
  t.ok(take({}))
  const waiting = open(share, 'a', connections[0])
  t.notOk(waiting.tryResize(500_000, pool))
  void waiting.wait()
  t.notOk(share.allocator.isContended(pool, connections[1]!), 'it holds memory, and evicts nobody')
})

t.test('the wait of a connection with unread output closes no other', async t => {
  const share = new MemoryShare(10)
  fill(() => open(share), 20)
  for (const toleratesStalls of [true, false]) {
    const memory = Object.assign(open(share), { toleratesStalls })
    memory.tryResize(20, FAST)
    void memory.wait()
    t.equal(share.allocator.isContended(FAST, {}), !toleratesStalls)
  }
})

t.test('sizes above the limit are granted one at a time, by connection in turn', async t => {
  const share = new MemoryShare(10)
  const [first] = fill(() => open(share), 20)
  const [a, b] = [{}, {}]
  const order: number[] = []
  const waits = [a, a, b].map(async (connection, at) => {
    const memory = open(share, '', connection)
    t.notOk(memory.tryResize(20, FAST))
    await memory.wait()
    t.equal(share.usedBytes, 20)
    order.push(at)
    memory.release()
  })
  const late = open(share)
  late.tryResize(20, FAST)
  t.equal(await late.wait({ clock: platform.clock, ms: 1 }), false)
  first!.release()
  await Promise.all(waits)
  t.strictSame([order, share.usedBytes], [[0, 2, 1], 0])
})
