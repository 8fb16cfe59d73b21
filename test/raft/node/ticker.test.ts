// tier: default
import t from 'tap'
import { Ticker } from '../../../src/raft/node/clocks/ticker.ts'
import { HandClock } from '../../helpers/manualClock.ts'

t.test('ticks', async t => {
  const clock = new HandClock()
  const ticks: number[] = []
  const ticker = new Ticker(clock, 50, count => ticks.push(count))
  ticker.start()
  clock.pass(50)
  clock.fire()
  t.strictSame(ticks, [1])
  clock.pass(30)
  clock.fire()
  t.strictSame(ticks, [1], 'a part of a period is none')
  clock.pass(70)
  clock.fire()
  t.strictSame(ticks, [1, 2])
  clock.pass(5000)
  clock.fire()
  t.strictSame(ticks, [1, 2], 'after a stall the sockets are read first')
  clock.endTick()
  t.strictSame(ticks, [1, 2])
  clock.endTick()
  t.strictSame(ticks, [1, 2, 2], 'a stall is two ticks, however long it was')
  clock.pass(5000)
  clock.fire()
  ticker.stop()
  clock.endTick()
  clock.endTick()
  t.strictSame(ticks, [1, 2, 2], 'nothing comes after the stop')
})
