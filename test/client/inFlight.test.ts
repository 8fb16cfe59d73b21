// tier: default
import t from 'tap'
import { SendsInFlight } from '../../src/client/send/inFlight.ts'

const LIMITS = { inFlightMax: 2, inFlightBytesMax: 100, waitsWhenFull: true }

t.test('a send that throws synchronously releases its permit', async t => {
  const inFlight = new SendsInFlight(LIMITS)
  const rejected = inFlight.run(1, 1, undefined, () => {
    throw new Error('no such queue')
  })
  await t.rejects(rejected, /no such queue/)
  t.equal(inFlight.count, 0)
})

t.test('a new send does not overtake one that has just got its permit', async t => {
  const inFlight = new SendsInFlight(LIMITS)
  const started: string[] = []
  const send = (name: string) => inFlight.run(1, 1, undefined, async () => started.push(name))
  await Promise.all([send('a'), send('b').then(() => send('d')), send('c')])
  await inFlight.idle()
  t.strictSame(started, ['a', 'b', 'c', 'd'])
})
