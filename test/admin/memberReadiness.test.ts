// tier: default
import t from 'tap'
import { type GroupView, hasCaughtUp, mayStop } from '../../src/admin/index.ts'
import type { RaftStatus } from '../../src/client/index.ts'

type Member = Partial<RaftStatus['members'][number]>

const UP = { role: 'voter', connected: true, active: true, problem: '', lagEntries: 0, priority: 0 }
const DOWN = { connected: false, active: false }

/** Returns a group that n0 leads. `own` changes what the members report about themselves. */
function group(changes: Member[], own: Record<string, Partial<RaftStatus>> = {}): GroupView {
  const members = changes.map((change, at) => ({ id: `n${at}`, ...UP, ...change }))
  const common = { group: 'g', leaderId: 'n0', trouble: '', configurationCommitted: true, members }
  const statuses = new Map(
    members
      .filter(({ connected }) => connected)
      .map(({ id }) => {
        const role = id === 'n0' ? 'leader' : 'follower'
        return [id, { ...common, selfId: id, role, membership: 'voter', ...own[id] } as RaftStatus]
      })
  )
  const leader = [...statuses.values()].find(({ role }) => role === 'leader') ?? null
  return { statuses, leader, failures: [], rejecting: [] }
}

t.test('a member may stop only if a majority of ready voters remains', async t => {
  t.ok(mayStop(group([{}, {}, {}]), 'n0').isYes)
  t.ok(mayStop(group([{}, {}, DOWN, {}, {}]), 'n1').isYes)
  t.ok(mayStop(group([{}, {}, DOWN]), 'n2').isYes, 'it is down already')
  t.ok(mayStop(group([{}, {}, DOWN, { role: 'learner' }]), 'n3').isYes, 'it does not vote')
  const leaderless = { role: 'follower', leaderId: '', leaderless: 'n2 is missing' }
  for (const [view, reason] of [
    [group([{}, {}, DOWN]), /n2 is not connected/],
    [group([{}, {}, DOWN, { role: 'learner' }]), /n2 is not connected/],
    [group([{}, {}, DOWN, DOWN, {}]), /n2 .*; n3 /],
    [group([{}, {}, { active: false }]), /n2 is silent/],
    [group([{}, {}, { catchUpPercent: 5 }]), /n2 is catching up/],
    [group([{}, {}, { lagEntries: 5_000 }]), /n2 is 5000 entries behind/],
    [group([{}, {}, {}], { n2: { trouble: 'is recovering' } }), /n2 is recovering/],
    [group([{}, {}, {}], { n0: { configurationCommitted: false } }), /changing its members/],
    [group([{}, {}, DOWN], { n0: leaderless, n1: leaderless }), /no leader: n2 is missing/]
  ] as const)
    t.match(mayStop(view, 'n1', true), { isYes: false, reason })
  t.throws(() => mayStop(group([{}]), 'n7'), /g has no member n7/)
})

t.test('a group of one or two stops with each member, which the caller may accept', async t => {
  t.match(mayStop(group([{}, {}]), 'n0'), { isYes: false, reason: /fewer than three/ })
  t.ok(mayStop(group([{}]), 'n0', true).isYes)
  t.notOk(mayStop(group([{}, { catchUpPercent: 5 }]), 'n0', true).isYes)
})

t.test('a member has caught up when it has the log and its final role', async t => {
  t.ok(hasCaughtUp(group([{}, {}, DOWN]), 'n1').isYes)
  t.ok(hasCaughtUp(group([{}, { role: 'learner', priority: -1 }]), 'n1').isYes, 'a slave')
  for (const [view, reason] of [
    [group([{}, DOWN, {}]), /not connected/],
    [group([{}, { lagEntries: 5_000 }, {}]), /behind/],
    [group([{}, { role: 'learner' }, {}]), /not a voter yet/],
    [group([{}, DOWN, {}, { id: 'n1', role: 'learner' }]), /not a voter yet/],
    [group([{}]), /not a member/]
  ] as const)
    t.match(hasCaughtUp(view, 'n1'), { isYes: false, reason })
})
