// tier: fast
import t from 'tap'
import { Linger } from '../../src/store/append/linger.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

function opened(): { clock: FakeClock; gathering: Linger; completed: () => number } {
  const clock = new FakeClock()
  let count = 0
  const gathering = new Linger(clock, () => {
    count += 1
  })
  return { clock, gathering, completed: () => count }
}

t.test(
  'a batch waits until as many senders are back as were in flight at the last responses',
  async t => {
    const { gathering, completed } = opened()
    gathering.responding(20)
    t.ok(gathering.holds(1))
    for (let waiting = 2; waiting < 20; waiting += 1) gathering.joined(waiting)
    t.equal(completed(), 0)
    t.ok(gathering.holds(19), 'also when it is asked for again')
    gathering.joined(20)
    t.equal(completed(), 1)
    t.notOk(gathering.holds(20), 'then it may go')
    gathering.joined(21)
    t.equal(completed(), 1, 'which is said once')
  }
)

t.test('senders that do not return are awaited briefly, and only once', async t => {
  const { clock, gathering, completed } = opened()
  gathering.responding(20)
  t.ok(gathering.holds(3))
  clock.advance(5)
  t.equal(completed(), 1)
  t.notOk(gathering.holds(3))
})

t.test('a batch does not wait for few senders, nor for those acknowledged long ago', async t => {
  const { clock, gathering } = opened()
  t.notOk(gathering.holds(1), 'nobody was answered')
  gathering.responding(3)
  t.notOk(gathering.holds(1), 'few')
  gathering.responding(20)
  clock.advance(5)
  t.notOk(gathering.holds(1), 'long ago')
})

t.test('a batch is proposed when no more senders can arrive', async t => {
  const { clock, gathering, completed } = opened()
  gathering.responding(20)
  t.ok(gathering.holds(1))
  gathering.end()
  t.equal(completed(), 1)
  gathering.responding(20)
  t.notOk(gathering.holds(1))
  clock.advance(5)
  t.equal(completed(), 1)
})

/** Returns a linger whose 100 senders have returned after `turnMs`, and get responses again. */
function withSenders(turnMs: number): ReturnType<typeof opened> {
  const result = opened()
  result.gathering.responding(100)
  result.clock.advance(turnMs)
  result.gathering.joined(1)
  result.gathering.responding(100)
  return result
}

t.test('commands wait for senders that return in time, and delay no send', async t => {
  const { clock, gathering, completed } = withSenders(5)
  t.ok(gathering.holds(0))
  clock.advance(5)
  t.equal(completed(), 0)
  gathering.joined(1)
  clock.advance(1)
  t.equal(completed(), 1, 'a send waits no longer than usual')
})

t.test('commands do not wait for senders that come in bursts', async t => {
  const { clock, gathering, completed } = withSenders(500)
  gathering.holds(0)
  clock.advance(1)
  t.equal(completed(), 1)
})

t.test('commands that the senders wait for are not held again', async t => {
  const { clock, gathering, completed } = withSenders(5)
  t.ok(gathering.holds(0))
  clock.advance(10)
  t.equal(completed(), 1)
  gathering.responding(100)
  gathering.joined(1)
  gathering.responding(100)
  gathering.holds(0)
  clock.advance(1)
  t.equal(completed(), 2)
})

t.test('8 senders hold a batch for 1 ms, and 32 that were in time commands for 10', async t => {
  for (const [senders, returnMs, waiting, expectedMs] of [
    [7, 0, 1, 0],
    [8, 0, 7, 1],
    [8, 0, 8, 0],
    [31, 0, 0, 1],
    [32, 9, 0, 10],
    [32, 10, 0, 1],
    [32, 0, 1, 1]
  ] as const) {
    const { clock, gathering, completed } = opened()
    gathering.responding(senders)
    clock.advance(returnMs)
    gathering.joined(1)
    gathering.responding(senders)
    let heldMs = 0
    for (; gathering.holds(waiting); heldMs++) clock.advance(1)
    t.strictSame([heldMs, completed(), clock.timers], [expectedMs, Math.sign(expectedMs), 0])
  }
})
