// tier: default
import t from 'tap'
import { createRealPlatform, pause } from '../../../src/platform/index.ts'
import { compareText } from '../../../src/protocol/index.ts'
import { leaderlessReason } from '../../../src/raft/node/leaderless.ts'
import type { MemberStatus } from '../../../src/raft/types.ts'
import { Cluster, until } from './cluster.ts'

function member(id: string, changes: Partial<MemberStatus> = {}): MemberStatus {
  return {
    id,
    uid: `${id} disk`,
    role: 'voter',
    raftAddress: '',
    brokerAddress: '',
    priority: 0,
    connected: true,
    matchIndex: 0,
    lagEntries: 0,
    catchUp: null,
    active: false,
    diskFull: false,
    paused: false,
    unfit: false,
    clockAheadMs: 0,
    syncMs: null,
    roundTripMs: null,
    backoffMs: 0,
    problem: null,
    ...changes
  }
}

t.test('why nobody leads', async t => {
  t.equal(leaderlessReason([]), null)
  t.equal(leaderlessReason(['n0', 'n1', 'n2'].map(id => member(id))), 'an election is in progress')
  const twoOfThree = [member('n0'), member('n1'), member('n2', { connected: false })]
  t.equal(leaderlessReason(twoOfThree), 'an election is in progress')
  t.match(leaderlessReason(twoOfThree, 'n1'), /^n1 may have lost.*raftForceRecover -i n2 /)
  t.equal(leaderlessReason(twoOfThree.slice(0, 2), 'n1'), 'an election is in progress')
  const gone = { connected: false, problem: 'certificate has expired' }
  t.equal(
    leaderlessReason([
      member('n0', gone),
      member('n1'),
      member('n2', gone),
      member('n2', { uid: 'new disk', role: 'learner' })
    ]),
    '2 of 3 voters are needed: n0 is not connected (certificate has expired); n2 has a new disk, which cannot vote until a leader promotes it'
  )
})

t.test('the last of three members reports which ones are unreachable', async t => {
  const cluster = await Cluster.of(t, 3)
  await cluster.start()
  const leader = await cluster.leader()
  t.equal(leader.raft.status().leaderless, null)
  const [last, other] = cluster.followersOf(leader)
  await Promise.all([leader.kill(), other!.kill()])
  await until(() => last!.raft.leaderId === null, 'the leader to be missed')
  const missed = [leader.id, other!.id].sort(compareText).map(id => `${id} is not connected`)
  await until(
    () => last!.raft.status().leaderless === `2 of 3 voters are needed: ${missed.join('; ')}`,
    () => `both to be named, not ${last!.raft.status().leaderless}`
  )
  const attempts = (): string[] =>
    last!.lines.filter(({ message }) => message.includes('pre-vote')).map(({ level }) => level)
  await until(() => attempts().length > 0, 'it to campaign')
  const before = attempts().length
  await pause(createRealPlatform().clock, 1_000)
  t.equal(last!.raft.status().role, 'preCandidate', 'it goes on trying')
  t.equal(attempts().length, before, 'without more log lines')
})
