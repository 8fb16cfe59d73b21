// tier: default
import t from 'tap'
import type { AppendMessage } from '../../../src/raft/core/index.ts'
import { CommitNotices } from '../../../src/raft/node/commitNotices.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'

function updates(commit: number): AppendMessage {
  return {
    type: 'append',
    term: 1,
    leaderId: 'n0',
    prevIndex: commit,
    prevTerm: 1,
    commit,
    count: 0,
    payloadBytes: 0,
    readSeq: 0,
    logStart: 1,
    streamSeq: commit,
    toIncarnation: 1,
    unlisted: false,
    toUid: 'u1'
  }
}

t.test('a commit notice waits to piggyback on an append', async t => {
  const clock = new FakeClock()
  const sent: string[] = []
  const waiting = new CommitNotices(clock, (to, { commit }) => sent.push(`${to} ${commit}`))

  waiting.defers('n1', updates(7))
  waiting.defers('n2', updates(7))
  waiting.supersede('n1')
  t.same(sent, [], 'not at once')
  clock.advance(10)
  t.same(sent, ['n2 7'], 'and goes alone when none comes')

  for (let commit = 8; commit < 20; commit += 1) {
    waiting.defers('n1', updates(commit))
    clock.advance(1)
    waiting.supersede('n1')
  }
  t.same(sent, ['n2 7'], 'nothing is sent while appends follow each other')

  waiting.defers('n1', updates(20))
  waiting.defers('n1', updates(21))
  clock.advance(10)
  t.same(sent, ['n2 7', 'n1 21'], 'the newest is enough')

  waiting.expedite()
  t.notOk(waiting.defers('n1', updates(22)), 'not where followers are asked')
  clock.advance(1_000)
  t.ok(waiting.defers('n1', updates(22)))
  waiting.stop()
  clock.advance(10)
  t.equal(sent.length, 2, 'nothing leaves a node that has stopped')
})
