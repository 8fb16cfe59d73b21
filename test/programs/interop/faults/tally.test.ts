// tier: fast
import t from 'tap'
import { Tally } from './tally.ts'

/** Each event is `EVENT NUMBER MS`. */
function tallyOf(...events: string[]): Tally {
  const tally = new Tally()
  for (const [event, number, atMs] of events.map(each => each.split(' ')))
    tally.add(event!, Number(number), Number(atMs))
  return tally
}

t.test('a refused message that never returns is lost, and a failed send is not', async t => {
  const tally = tallyOf('sent 0 1', 'refused 0 2', 'failed 1 3', 'sent 2 4', 'sent 3 11')
  t.match(tally.figures(0, 10), { sent: 2, failed: 1, lost: 2 })
})

t.test('a second completion is a duplicate, and a retry is not', async t => {
  const tally = tallyOf('sent 0 1', 'refused 0 2', 'sent 1 3', 'got 1 4', 'got 1 5', 'got 0 50')
  t.match(tally.figures(0, 5), { lost: 0, duplicated: 1, reordered: 0, deliveryMs: 1 })
})

t.test('a stalled queue delays deliveries, and failing sends cause a silence', async t => {
  const stalled = tallyOf('sent 0 1', 'sent 1 2', 'got 1 3', 'got 0 31')
  t.match(stalled.figures(0, 5), { reordered: 1, deliveryMs: 30, stallMs: 2, silenceMs: 3 })
  const failing = tallyOf('failed 0 1', 'sent 1 19', 'got 1 20')
  t.match(failing.figures(0, 21), { deliveryMs: 1, silenceMs: 20 })
})

t.test('a new tag is optional until it is required, and each release has its order', async t => {
  const tally = tallyOf('sent 1000000 1', 'sent 0 1')
  tally.requireNewTag()
  for (let number = 1_000_001; number <= 1_000_005; number++) tally.add('sent', number, 2)
  for (const number of [1_000_001, 1_000_005, 0]) tally.add('got', number, 3)
  t.equal(tally.skipped, 3)
  t.match(tally.figures(0, 5), { sent: 3, lost: 1, reordered: 0 })
})

t.test('after a rewind, a message is lost unless it arrives again', async t => {
  const tally = tallyOf('sent 0 1', 'got 0 2', 'sent 1 3', 'got 1 4', 'sent 2 5')
  t.strictSame(tally.backlog, [2])
  t.strictSame(tally.requireAgain(), [0, 1, 2])
  tally.add('got', 0, 6)
  t.match(tally.figures(0, 10), { lost: 2, duplicated: 0 })
})
