// tier: fast
import t from 'tap'
import { Linger } from '../../src/store/append/linger.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

type Batch = Parameters<Linger['released']>[0]

/** A leader whose commits have taken `commitMs` so far. */
function leader(commitMs = 2) {
  const clock = new FakeClock()
  const woken = { count: 0 }
  const linger = new Linger(clock, () => void woken.count++)
  /** Runs `action` while a batch with `sends` is pending. */
  function withBatch<T>(sends: number, action: (batch: Batch) => T, thinkTimeMs = 0): T {
    const batch = { bytesHeld: 1024, promptSends: 0 }
    for (let n = 0; n < sends; n++) linger.joined(batch, thinkTimeMs)
    const result = action(batch)
    linger.released(batch)
    return result
  }
  const respond = (takenMs: number, sends: number, thinkTimeMs = 0): void =>
    withBatch(sends, () => linger.responding(takenMs, sends), thinkTimeMs)
  const commit = (tookMs: number, sends = 1, thinkTimeMs = 0): void => {
    const takenMs = linger.taken()
    clock.advance(tookMs)
    respond(takenMs, sends, thinkTimeMs)
  }
  for (let n = 0; n < 50; n++) commit(commitMs)
  /** Asks about a batch. Each entry in flight has ten prompt sends. */
  const holds = (promptSends: number, entries = 0, bytesHeld = 1024): boolean =>
    withBatch(10 * entries, () =>
      withBatch(promptSends, batch => linger.holds({ ...batch, bytesHeld }, entries))
    )
  return { clock, woken, linger, respond, commit, holds }
}

t.test('a batch waits neither for entries in flight nor for a few threads', async t => {
  const { linger, commit, holds } = leader()
  commit(2, 3)
  t.notOk(holds(1))
  linger.taken()
  t.notOk(holds(1, 3))
})

t.test('many waiting threads share the next entry', async t => {
  const { linger, woken, commit, holds } = leader()
  commit(2, 20)
  t.ok(holds(1))
  linger.changed()
  linger.changed()
  t.equal(woken.count, 1, 'further sends make the node ask again, once')
  t.strictSame([holds(19), holds(20)], [true, false])
  t.notOk(holds(1, 0, 64 * 1024), 'a large batch leaves')
})

t.test('threads that do not return are awaited for 1 ms, and only once', async t => {
  const { clock, woken, commit, holds } = leader()
  commit(2, 20)
  t.ok(holds(3))
  clock.advance(1)
  t.equal(woken.count, 1)
  t.strictSame([holds(3), holds(3, 1)], [false, false])
})

t.test('threads whose entry is in flight are not awaited if commits take long', async t => {
  const { commit, holds } = leader(30)
  commit(30, 100)
  t.strictSame([holds(9, 9), holds(10, 9)], [true, false])
})

t.test('a batch that was held during a stall does not keep its long timer', async t => {
  const { clock, linger, woken, respond, commit, holds } = leader()
  commit(3_000)
  const takenMs = linger.taken()
  t.ok(holds(1, 1))
  clock.advance(2)
  respond(takenMs, 200)
  t.ok(holds(1))
  clock.advance(1)
  t.strictSame([woken.count, holds(1)], [2, false])
})

t.test('threads whose entry is in flight are awaited if commits are short', async t => {
  const { clock, woken, respond, commit, holds } = leader(1.5)
  commit(1.5, 20)
  clock.advance(1.5)
  t.ok(holds(10, 1))
  respond(clock.monotonicMs() - 2, 20)
  t.equal(woken.count, 1)
  t.strictSame([holds(10), holds(20)], [true, false])
})

t.test('producers that send rarely are not awaited', async t => {
  const { commit, holds } = leader()
  commit(2, 20, 50)
  t.notOk(holds(0))
})

t.test('entries are spaced by the time for which commits queue', async t => {
  const { clock, linger, woken, commit, holds } = leader()
  for (let n = 0; n < 20; n++) commit(12)
  linger.taken()
  t.strictSame([holds(1, 0), holds(1, 1)], [false, true], 'only behind an entry in flight')
  clock.advance(5)
  t.ok(holds(1, 1))
  woken.count = 0
  clock.advance(5)
  t.equal(woken.count, 1)
  t.notOk(holds(1, 1))
})

t.test('a link that has become longer is not a queue for good', async t => {
  const { linger, commit, holds } = leader()
  for (let n = 0; n < 500; n++) commit(30)
  linger.taken()
  t.notOk(holds(1, 1))
})
