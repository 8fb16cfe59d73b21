// tier: fast
/** Messages that no correct member sends. The simulation never produces them. */
import t from 'tap'
import {
  type AppendMessage,
  type Effect,
  type EntrySummary,
  type Message,
  RepairResult
} from '../../../src/raft/core/index.ts'
import { Script } from './script.ts'

/** Returns a group that has committed entry 2, and the append of entry 3 on its way to n1. */
function group() {
  const script = new Script()
  script.run('add-nodes 3 led\npropose n0\nrun\nelapse 3\npropose n0')
  const { cluster } = script
  const { message, entries } = cluster.connection('n0', 'n1').requests.at(-1)!
  const receive = (id: string, from: string, message: Message, entries: EntrySummary[] = []) =>
    cluster.node(id).core!.step({ kind: 'receive', from, message, entries }).map(textOf).join('\n')
  return { script, receive, append: message as AppendMessage, entry: entries[0]! }
}

function textOf(effect: Effect): string {
  if (effect.kind === 'fatal') return `fatal: ${effect.reason}`
  return effect.kind === 'report' ? effect.text : effect.kind
}

const APPENDS: [string, Partial<AppendMessage>, Partial<EntrySummary>, RegExp][] = [
  ['that is correct is stored', {}, {}, /appendReceived/],
  ['in the name of another member is dropped', { leaderId: 'n2' }, {}, /^$/],
  ['that lacks an entry is dropped', { count: 2 }, {}, /^LMQ1002[^\n]*$/],
  ['with a gap is dropped', {}, { index: 4 }, /^LMQ1002[^\n]*$/],
  ['with an entry of a later term is dropped', {}, { term: 2 }, /^LMQ1002[^\n]*$/],
  ['whose terms decrease is dropped', {}, { term: 0 }, /^LMQ1002[^\n]*$/],
  ['for another position stops the member', {}, { positionBytes: 1 }, /fatal: .* is at position 1/],
  [
    'after another committed entry stops the member',
    { term: 2, prevTerm: 2 },
    { term: 2 },
    /fatal: conflict below the commit index 2: entry 2/
  ],
  [
    'that replaces a committed entry stops the member',
    { term: 2, prevIndex: 1 },
    { index: 2, term: 2 },
    /fatal: conflict below the commit index 2: .*header CRC/
  ]
]
for (const [what, message, change, expected] of APPENDS)
  t.test(`an append ${what}`, async t => {
    const { receive, append, entry } = group()
    t.match(receive('n1', 'n0', { ...append, ...message }, [{ ...entry, ...change }]), expected)
  })

t.test('a second leader in a term stops the first one and its follower', async t => {
  const { receive, append, entry } = group()
  const second = { ...append, leaderId: 'n2' }
  t.match(receive('n0', 'n2', second, [entry]), /fatal: n2 leads term 1, and so does this node/)
  t.match(receive('n1', 'n2', second, [entry]), /fatal: n2 and n0 both lead term 1/)
})

t.test(
  'a reply for another member, or for entries that the leader lacks, commits nothing',
  async t => {
    const { script, receive } = group()
    script.run('write n0\ndeliver n0 n1\nwrite n1')
    const reply = script.cluster.connection('n0', 'n1').replies.at(-1)!.message
    if (reply.type !== 'appendReply') throw new Error(`n1 has sent a ${reply.type}`)
    t.equal(receive('n0', 'n2', reply), '')
    t.match(receive('n0', 'n1', { ...reply, match: 4 }), /^LMQ1015[^\n]*$/)
    t.match(receive('n0', 'n1', reply), /committed/)
  }
)

t.test('only the leader of the current term starts an election or a copy', async t => {
  const offer = {
    type: 'snapshotOffer',
    snapshotId: 's',
    index: 9,
    indexTerm: 1,
    headerCrc: 9
  } as const
  const transfer = { type: 'timeoutNow', lastIndex: 2, degraded: false, congested: false } as const
  for (const message of [offer, transfer]) {
    const { receive } = group()
    t.equal(receive('n1', 'n2', { ...message, term: 1, leaderId: 'n0' }), '', message.type)
    t.equal(receive('n1', 'n0', { ...message, term: 0, leaderId: 'n0' }), '')
    t.not(receive('n1', 'n0', { ...message, term: 1, leaderId: 'n0' }), '')
  }
})

t.test('a vote is neither requested nor granted in the name of another member', async t => {
  const { script, receive } = group()
  script.run('run\ntransfer n0 n1\ndeliver n0 n1\nsave n1')
  const { cluster } = script
  const request = cluster.connection('n1', 'n2').requests.at(-1)!.message
  t.equal(receive('n2', 'n0', request), '')
  script.run('deliver n1 n2\nsave n2')
  const reply = cluster.connection('n1', 'n2').replies.at(-1)!.message
  t.equal(receive('n1', 'n0', reply), '')
  t.equal(cluster.node('n1').core!.role, 'candidate')
  receive('n1', 'n2', reply)
  t.equal(cluster.node('n1').core!.role, 'leader')
})

t.test('a damaged entry is repaired only with the same entry', async t => {
  const { script, receive, entry } = group()
  script.run('run\ndamage n1 3')
  const reply = {
    type: 'repairReply',
    index: 3,
    answer: RepairResult.have,
    term: 1,
    prevTerm: 1
  } as const
  t.equal(receive('n1', 'n2', reply), '')
  for (const change of [{ index: 2 }, { headerCrc: 1 }, { positionBytes: 1 }])
    t.equal(receive('n1', 'n2', reply, [{ ...entry, ...change }]), '')
  t.equal(receive('n1', 'n0', { ...reply, answer: RepairResult.leaders, prevTerm: 0 }, [entry]), '')
  t.match(receive('n1', 'n2', reply, [entry]), /rewrite/)
})
