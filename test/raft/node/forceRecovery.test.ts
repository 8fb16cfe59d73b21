// tier: fast
import t from 'tap'
import type { Raft } from '../../../src/raft/core/index.ts'
import { forceRecoveryRejection } from '../../../src/raft/node/forceRecovery.ts'

const MEMBERS = ['n0', 'n1', 'n2'].map(id => ({ id, role: 'voter' }))

function rejectionOf(withoutIds: string[], recovering = true, leaderId: string | null = null) {
  const core = { configuration: { members: MEMBERS }, possibleMembers: MEMBERS, recovering }
  const node = { selfId: 'n0', leaderId }
  return forceRecoveryRejection(core as unknown as Raft, node, withoutIds)?.refusal ?? null
}

t.test(
  'only a recovering member without a leader is forced, and only without a minority',
  async t => {
    t.equal(rejectionOf(['n2']), null)
    for (const ids of [[], ['n0'], ['n7']]) t.equal(rejectionOf(ids), 'unknownMember')
    t.equal(rejectionOf(['n2'], false), 'notNeeded')
    t.equal(rejectionOf(['n2'], true, 'n1'), 'notNeeded')
    t.equal(rejectionOf(['n1', 'n2']), 'majorityLost')
  }
)
