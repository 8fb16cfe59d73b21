// tier: fast
import t from 'tap'
import { Linger } from '../../src/store/append/linger.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

/** A leader whose commits have taken 2 ms so far. */
function leader() {
  const clock = new FakeClock()
  const woken = { count: 0 }
  const linger = new Linger(clock, () => void woken.count++)
  /** Commits an entry while `sends` are pending. */
  const commit = (tookMs: number, sends = 1, promptSends = sends): void => {
    const takenMs = linger.taken()
    clock.advance(tookMs)
    linger.responding(takenMs, sends, promptSends)
  }
  for (let n = 0; n < 50; n++) commit(2)
  const holds = (promptSends: number, entries = 0, bytesHeld = 1024): boolean =>
    linger.holds({ bytesHeld, promptSends }, entries)
  return { clock, woken, linger, commit, holds }
}

t.test('a batch waits neither for entries in flight nor for a few threads', async t => {
  const { linger, commit, holds } = leader()
  commit(2, 4)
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

t.test('threads whose entry is still in flight are awaited too', async t => {
  const { clock, linger, woken, commit, holds } = leader()
  commit(2, 20)
  clock.advance(1.5)
  t.ok(holds(10, 1))
  linger.responding(clock.monotonicMs() - 2, 20, 20)
  t.equal(woken.count, 1)
  t.strictSame([holds(10), holds(20)], [true, false])
})

t.test('producers that send rarely are not awaited', async t => {
  const { commit, holds } = leader()
  commit(2, 20, 0)
  t.notOk(holds(0))
})

t.test('entries are spaced by the time for which commits queue', async t => {
  const { clock, linger, woken, commit, holds } = leader()
  for (let n = 0; n < 20; n++) commit(12)
  linger.taken()
  t.strictSame([holds(1, 0), holds(1, 1)], [false, true], 'only behind an entry in flight')
  clock.advance(5)
  t.ok(holds(1, 1))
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
