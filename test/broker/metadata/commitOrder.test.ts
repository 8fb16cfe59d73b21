// tier: fast
import t from 'tap'
import type { Caller } from '../../../src/broker/core/handler.ts'
import { CommitOrder } from '../../../src/broker/metadata/offsets/index.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

t.test('a commit is known to be in order when no older one can arrive after it', async t => {
  const clock = new FakeClock()
  const order = new CommitOrder(clock, () => 120_000)
  const by = (forwarded: boolean, openedMs: number): boolean =>
    order.isInOrder(
      { forwarded, heldMs: 0, connection: { openedMs } } as unknown as Caller,
      'T@G@0'
    )
  /** The event loop tick ends. */
  const turn = (): Promise<void> => new Promise(resolve => setImmediate(resolve))
  const first = clock.monotonicMs()
  clock.advance(1_000)
  t.equal(by(false, first), true, 'there was no other leader')
  order.onBecameLeader()
  t.equal(by(false, first), false, 'sent to this member when it did not lead yet, perhaps')
  const waited = clock.monotonicMs() + 1
  clock.advance(1)
  t.equal(by(false, waited), false, 'opened while this loop did not look, perhaps')
  await turn()
  t.equal(by(false, clock.monotonicMs()), false, 'what waited is only looked at now')
  await turn()
  t.equal(by(false, waited), false)
  t.equal(by(false, clock.monotonicMs() + 1), true)
  const held = { forwarded: false, heldMs: 1, connection: { openedMs: clock.monotonicMs() } }
  t.equal(order.isInOrder(held as Caller, 'T@G@0'), false, 'it waited here for a leader')
  const second = clock.monotonicMs()
  clock.advance(120_001)
  t.equal(by(false, first), true, 'a connection that was silent for so long is closed')
  t.equal(by(true, clock.monotonicMs()), false, 'by way of a member it never is')
  clock.advance(10)
  t.equal(by(false, second), false, 'the client may have gone to that member after it sent this')
  t.equal(
    order.isInOrder(
      { forwarded: false, heldMs: 0, connection: { openedMs: second } } as Caller,
      'T@G@1'
    ),
    true,
    'another queue'
  )
  await turn()
  t.equal(by(true, clock.monotonicMs()), false)
  await turn()
  t.equal(by(false, clock.monotonicMs() + 1), false, 'one came by way of a member since')
  await turn()
  t.equal(by(false, clock.monotonicMs() + 1), true)
  clock.advance(120_001)
  t.equal(by(false, second), true)
})
