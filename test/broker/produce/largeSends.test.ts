// tier: fast
import t from 'tap'
import { LargeSends } from '../../../src/broker/produce/send/largeSends.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

const MIB = 1024 * 1024

t.test("large sends are slowed only while they delay another connection's small ones", async t => {
  const clock = new FakeClock()
  const store = { pendingBytes: 8 * MIB }
  const sends = new LargeSends(clock, store)
  /** Returns the arguments with which the connection is muted, if it is. */
  const send = (id: number, bytes: number) => {
    const mutes: { ms: number; isOver: (() => boolean) | undefined }[] = []
    sends.arrived({ id, mute: (ms, isOver) => void mutes.push({ ms, isOver }) }, bytes)
    return mutes[0]
  }
  t.notOk(send(1, MIB) ?? send(2, MIB), 'only large sends')
  t.notOk(send(1, 100) ?? send(1, MIB), 'its own small send')
  t.notOk(send(2, 100), 'a small send never waits')
  const { ms, isOver } = send(1, MIB)!
  t.equal(Math.round(ms), 20, 'a slow disk does not prolong the wait')
  t.equal(isOver!(), false)
  store.pendingBytes = MIB
  t.equal(isOver!(), true)
  t.notOk(send(1, MIB), 'the log keeps up')
  store.pendingBytes = 8 * MIB
  t.ok(send(1, MIB))
  clock.advance(1_000)
  t.notOk(send(1, MIB), 'the other producer has stopped')
})
