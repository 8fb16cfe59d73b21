/** The work for a fleet's messages does not grow with its sessions that are away. */
import t from 'tap'
import { CatchUp } from '../../src/mqtt/catchUp.ts'
import type { MqttMessage } from '../../src/mqtt/message.ts'
import { Router } from '../../src/mqtt/router.ts'
import type { MqttSession } from '../../src/mqtt/session.ts'
import { Source, type SourceHost } from '../../src/mqtt/source.ts'
import type { Subscription } from '../../src/mqtt/subscription.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const MESSAGE = { topic: 'Fleet/all' } as MqttMessage
const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** A thousand sessions that are late at offset 0, and one that is not. Reads wait for the test. */
function fleet() {
  const clock = new FakeClock()
  const lane = { catchUp: new CatchUp<MqttSession>(clock) }
  const queue = { topic: 'Fleet', brokerName: 'b', queueId: 0 }
  const host = { backend: { closed: false } } as SourceHost<MqttSession>
  const source = new Source(queue, 10, host, lane as never)
  const reads: (() => void)[] = []
  source.readPast = offset =>
    new Promise(resolve => reads.push(() => resolve({ offset, messages: [], nextOffset: 10 })))
  const router = new Router({ known: () => true, ask: async () => {} })
  const offered: number[] = []
  const sessions = Array.from({ length: 1_001 }, (_, n) => {
    const session = { changed() {}, offer: () => offered.push(n) > 0 } as unknown as MqttSession
    router.add(session, { filter: 'Fleet/all' } as Subscription)
    if (n < 1_000) source.continueAt(session, 0, true)
    return session
  })
  return { clock, source, reads, router, offered, sessions }
}

t.test(
  'a new message visits only those that are not late, also after one has caught up',
  async t => {
    const { source, router, offered, sessions } = fleet()
    router.arrived(source, 10, MESSAGE)
    const looks = t.capture(source, 'isLate', source.isLate)
    router.arrived(source, 11, MESSAGE)
    t.equal(looks().length, 2)
    source.advance(sessions[7]!, 10)
    router.arrived(source, 12, MESSAGE)
    t.strictSame(offered, [1_000, 1_000, 7, 1_000])
  }
)

t.test('a missed message visits only those that are back', async t => {
  const { source, router, offered, sessions } = fleet()
  source.resume(sessions[7]!)
  const looks = t.capture(source, 'hasMissed', source.hasMissed)
  router.missed(
    source,
    0,
    MESSAGE,
    () => true,
    () => {}
  )
  t.strictSame([offered, looks().length], [[7], 1])
})

t.test('one session that comes back is served at once, a crowd when it is complete', async t => {
  const { clock, source, reads, sessions } = fleet()
  source.resume(sessions[0]!)
  t.equal(reads.length, 1)
  for (const session of sessions.slice(1, 500)) source.resume(session)
  // All stay late.
  source.advance = () => {}
  reads[0]!()
  await turn()
  for (const session of sessions.slice(500)) source.resume(session)
  clock.advance(50)
  await turn()
  t.equal(reads.length, 1, 'more are coming')
  clock.advance(50)
  await turn()
  t.equal(reads.length, 2)
})
