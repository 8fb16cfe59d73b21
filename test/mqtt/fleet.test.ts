// tier: default
/** The work for a fleet's messages does not grow with its sessions that are away. */
import t from 'tap'
import { CatchUp } from '../../src/mqtt/delivery/catchUp.ts'
import { Router } from '../../src/mqtt/delivery/router.ts'
import { Source, type SourceHost } from '../../src/mqtt/delivery/source.ts'
import type { Subscription } from '../../src/mqtt/delivery/subscription.ts'
import type { MqttMessage } from '../../src/mqtt/packets/message.ts'
import type { MqttSession } from '../../src/mqtt/sessions/session.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const MESSAGE = { topic: 'Fleet/all' } as MqttMessage
const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** A source at `position` that passes its messages to a router. */
function routedSource(position: number) {
  const clock = new FakeClock()
  const sender = { catchUp: new CatchUp<MqttSession>(clock) }
  const router = new Router({ known: () => true, check: async () => true })
  const host = {
    backend: { closed: false },
    arrived: router.arrived.bind(router),
    hasSubscriber: router.hasSubscriber.bind(router),
    missed: router.missed.bind(router)
  } as SourceHost<MqttSession>
  const queue = { topic: 'Fleet', brokerName: 'b', queueId: 0 }
  const source = new Source(queue, position, host, sender as never)
  /** Adds a session that is late at offset 0. `got` collects the offsets of its messages. */
  const subscribe = (filter: string, got: number[]): MqttSession => {
    const offer = (_: unknown, offset: number): boolean => got.push(offset) > 0
    const session = { changed() {}, offer } as unknown as MqttSession
    router.add(session, { filter } as Subscription)
    source.continueAt(session, 0, false)
    return session
  }
  return { clock, router, source, subscribe }
}

/** A thousand sessions that are late at offset 0, and one that is not. Reads wait for the test. */
function fleet() {
  const { clock, router, source } = routedSource(10)
  const reads: (() => void)[] = []
  source.readPast = offset =>
    new Promise(resolve =>
      reads.push(() => resolve({ offset, messages: [], bytes: 0, nextOffset: 10 }))
    )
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
    const checks = t.capture(source, 'isLate', source.isLate)
    router.arrived(source, 11, MESSAGE)
    t.equal(checks().length, 2)
    source.advance(sessions[7]!, 10)
    router.arrived(source, 12, MESSAGE)
    t.strictSame(offered, [1_000, 1_000, 7, 1_000])
  }
)

t.test('a missed message visits only those that are back', async t => {
  const { source, router, offered, sessions } = fleet()
  source.resume(sessions[7]!)
  const checks = t.capture(source, 'hasMissed', source.hasMissed)
  router.missed(
    source,
    0,
    MESSAGE,
    () => true,
    () => {}
  )
  t.strictSame([offered, checks().length], [[7], 1])
})

t.test('a single resumed session is served immediately, a burst once it is complete', async t => {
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

t.test('sessions that trickle in do not send the reading back, and miss nothing', async t => {
  const { source, subscribe } = routedSource(12_000)
  const got: number[][] = []
  const comeBack = (): void => {
    const own: number[] = []
    subscribe(`Fleet/${got.push(own) - 1}`, own)
  }
  const topics = Array.from({ length: 1_000 }, (_, n) => `Fleet/${n}`)
  let pulls = 0
  source.readOld = async offset => {
    await turn()
    if (++pulls % 2 === 0 && got.length < 15) comeBack()
    const messages = topics.map((topic, n) => {
      const at = offset + n
      return { topic, queueOffset: at, commitLogOffset: at, storeSizeBytes: 2_000 }
    })
    return { messages, nextOffset: offset + topics.length } as never
  }
  const advances = t.capture(source, 'advance', source.advance)
  for (let n = 0; n < 10; n++) comeBack()
  while (source.returns < 15) await turn()
  const expected = (n: number): number[] => Array.from({ length: 12 }, (_, i) => i * 1_000 + n)
  t.strictSame(
    got.map(String),
    got.map((_, n) => String(expected(n)))
  )
  t.equal(pulls, 3 + 12 + 12, 'the first round, and two passes')
  t.equal(advances().length, 1 + 15 * 4, 'a round has three pulls')
})

t.test('a crowd that has far to read is awaited through a lull', async t => {
  const { clock, source, reads, sessions } = fleet()
  source.position = 300_000
  source.advance = () => {}
  for (const session of sessions.slice(0, 100)) source.resume(session)
  reads[0]!()
  await turn()
  const pass = async (ms: number): Promise<void> => {
    for (let at = 0; at < ms; at += 50) {
      clock.advance(50)
      await turn()
    }
  }
  await pass(1_000)
  for (const session of sessions.slice(100)) source.resume(session)
  await pass(1_000)
  t.equal(reads.length, 1)
  await pass(500)
  t.strictSame([reads.length, source.catchingUp.size], [2, 1_000])
})

t.test('a crowd is served in shifts, and misses nothing that arrives between two', async t => {
  const { clock, source, subscribe } = routedSource(2)
  const messages = [0, 1, 2].map(at => ({ ...MESSAGE, queueOffset: at, commitLogOffset: at }))
  // The first round has a single reader. The second one reads beyond the source's position.
  source.readOld = async () => ({ messages, nextOffset: 3 }) as never
  const got = Array.from({ length: 3_000 }, (): number[] => [])
  const sessions = got.map(own => subscribe(MESSAGE.topic, own))
  const shifts: (() => void)[] = []
  clock.atTickEnd = shift => void shifts.push(shift)
  while (shifts.length === 0) {
    await turn()
    clock.advance(50)
  }
  t.equal(source.returns, 1 + 1_024)
  source.pass(messages[2] as never)
  source.removeReader(sessions[2_999]!)
  for (const shift of shifts) {
    shift()
    await turn()
  }
  t.strictSame(got.pop(), [], 'one has left meanwhile')
  t.strictSame([...new Set(got.map(String))], ['0,1,2'])
})
