// tier: fast
import t from 'tap'
import { Pull } from '../../../src/broker/consume/pull/pull.ts'
import { PullScheduler } from '../../../src/broker/consume/pull/scheduler.ts'
import { PullHeader } from '../../../src/protocol/index.ts'
import type { Connection } from '../../../src/remoting/index.ts'
import { HandClock } from '../../helpers/manualClock.ts'

/** Pulls that take `tookMs` each; `done` has the offsets of those that were evaluated. */
function turnsOf(tookMs: number) {
  const clock = new HandClock()
  const done: number[] = []
  const turns = new PullScheduler(clock, 0.05, pull => {
    done.push(pull.offset)
    clock.pass(tookMs)
  })
  const take = (offset: number, subscription = '*', group = 'g', account = ''): void => {
    const header = new PullHeader()
    header.queueOffset = offset
    header.consumerGroup = group
    header.subscription = subscription
    turns.submit(new Pull(header, {} as Connection, clock.nowMs, null, account), true)
  }
  return { clock, done, turns, take }
}

t.test('pulls use their budget per event loop tick, and the rest follow in order', async t => {
  const { clock, done, take } = turnsOf(0.02)
  for (let offset = 0; offset < 8; offset++) take(offset)
  t.strictSame(done, [0, 1, 2], 'sends of this turn are next')
  clock.endTick()
  t.strictSame(done, [0, 1, 2, 3, 4, 5])
  take(8)
  t.equal(done.length, 6, 'nobody overtakes')
  while (clock.endTick() > 0);
  t.strictSame(done, [0, 1, 2, 3, 4, 5, 6, 7, 8])
  take(9)
  t.equal(done.length, 10, 'with nothing before it a pull does not wait')
})

t.test('a pull that takes longer than the share does not keep the next ones for ever', async t => {
  const { clock, done, take } = turnsOf(5)
  for (let offset = 0; offset < 3; offset++) take(offset)
  t.equal(done.length, 1)
  clock.endTick()
  t.equal(done.length, 2)
  clock.endTick()
  t.equal(done.length, 3)
})

t.test('a scheduler that yields pauses after its next budgets, and then no more', async t => {
  const { clock, done, turns, take } = turnsOf(5)
  const timers: (() => void)[] = []
  Object.assign(clock, { after: (_ms: number, fire: () => void) => timers.push(fire) })
  turns.yieldCpu()
  for (let offset = 0; offset < 9; offset++) take(offset)
  for (const count of [1, 2, 3, 4]) {
    while (clock.endTick() > 0);
    t.equal(done.length, count)
    timers.pop()!()
  }
  while (clock.endTick() > 0);
  t.same([done.length, timers], [9, []])
})

t.test('accounts take turns', async t => {
  const { clock, done, take } = turnsOf(5)
  for (let offset = 0; offset < 5; offset++) take(offset, '*', 'g', 'flooding')
  take(9, '*', 'g', 'other')
  while (clock.endTick() > 0);
  t.strictSame(done, [0, 1, 9, 2, 3, 4])
})

t.test('on shutdown, all pending and later pulls are evaluated', async t => {
  const { done, turns, take } = turnsOf(1)
  for (let offset = 0; offset < 5; offset++) take(offset)
  turns.end()
  t.strictSame(done, [0, 1, 2, 3, 4])
  take(5)
  t.equal(done.length, 6)
})

t.test('pending pulls are bounded by count and by size', async t => {
  const { clock, done, take } = turnsOf(1)
  for (let offset = 0; offset < 16_388; offset++) take(offset)
  t.strictSame(done, [0, 16_385, 16_386, 16_387])
  const long = turnsOf(1)
  for (let offset = 0; offset < 20; offset++) long.take(offset, 'a'.repeat(1_048_576))
  t.strictSame(long.done, [0, 17, 18, 19])
  for (const [which, count] of [
    [clock, 16_388],
    [long.clock, 20]
  ] as const) {
    while (which.endTick() > 0);
    t.equal(which === clock ? done.length : long.done.length, count)
  }
})
