// tier: fast
/** Bounds of the waits that slow or failing members cause (R-T3, R-T4, R-E14). Times are in ticks. */
import t from 'tap'
import type { Message, NodeId } from '../../../src/raft/core/index.ts'
import { Script } from './script.ts'

/** The election timeout. */
const T = 20

function ledGroup(): Script {
  const script = new Script()
  script.run('add-nodes 3 led')
  return script
}

/** Repeats `step` until it prints `text`, and returns the number of steps. */
function ticksUntil(script: Script, text: string, step = 'elapse 1'): number {
  for (let ticks = 1; ticks < 100 * T; ticks++) if (script.run(step).includes(text)) return ticks
  throw new Error(`in vain: ${text}`)
}

/** Begins a transfer to n1, whose write has been pending for 3 T. */
function slowTransfer(): Script {
  const script = ledGroup()
  script.run(`hold-writes n1\npropose n0\nelapse ${3 * T}\ntransfer n0 n1`)
  return script
}

t.test('a transfer waits longer only while its slow target catches up', async t => {
  const failed = 'transfer to n1 failed'
  t.ok(ticksUntil(slowTransfer(), failed) > 3 * T, 'it responds')
  const silent = slowTransfer()
  silent.run('mute n1 n0')
  t.ok(ticksUntil(silent, failed) <= T, 'it is silent')
  const declining = slowTransfer()
  drop(declining, (_, { type }) => type === 'timeoutNow')
  t.match(declining.run('release n1\nrun verbose'), 'n0 -> n1 timeoutNow')
  t.ok(ticksUntil(declining, failed) <= T, 'it has caught up, and does not campaign')
})

function drop({ cluster }: Script, isLost: (from: NodeId, message: Message) => boolean): void {
  const deliver = cluster.deliver.bind(cluster)
  cluster.deliver = packet => {
    if (!isLost(packet.from, packet.message)) deliver(packet)
  }
}

/**
 * Lets n0 fail in four terms, because only its vote requests arrive. No other member can win: n2 is
 * dead, and n1 lacks an entry. Returns n0's wait after the last term, and its timeout in the next.
 */
function failingLeader(hearsRival: boolean): { waitTicks: number; timeoutMs: number } {
  const script = ledGroup()
  drop(script, (from, { type }) =>
    from === 'n0' ? type !== 'vote' : type === 'vote' && !hearsRival
  )
  script.run('kill n2\npropose n0')
  for (let term = 1; term <= 4; term++) ticksUntil(script, 'stepping down')
  const waitTicks = ticksUntil(script, 'n0 is leader')
  script.run('elapse 1')
  return { waitTicks, timeoutMs: script.cluster.node('n0').core!.electionTimeoutMs }
}

t.test('a leader whose terms commit nothing leaves the others time to win', async t => {
  t.ok(failingLeader(false).waitTicks >= 16 * T)
})

t.test('it does not wait long for a rival that cannot win', async t => {
  t.ok(failingLeader(true).waitTicks < 10 * T)
})

t.test('its own wait is no outage, and raises the timeout', async t => {
  t.ok(failingLeader(false).timeoutMs > 1_000)
})

t.test('a slow election is no outage, and raises the timeout', async t => {
  const script = ledGroup()
  let isSlow = false
  // Vote requests show that the other member lives.
  drop(script, (_, { type }) => isSlow && type !== 'vote')
  script.run('kill n2')
  for (let gap = 0; gap < 2; gap++) {
    isSlow = true
    t.match(script.run(`elapse ${7 * T}`), 'stepping down')
    isSlow = false
    ticksUntil(script, ' ready')
    script.run('elapse 2')
  }
  t.ok(script.cluster.node('n1').core!.electionTimeoutMs > 1_000)
})

t.test('a follower whose disk hangs does not keep a leader whose entries get lost', async t => {
  const script = new Script()
  script.run(
    'add-nodes 5 led\nhold-writes n3\nsync-ms n3 60000\nmute n0 n1\nmute n0 n2\npropose n0'
  )
  t.notMatch(script.run(`elapse ${T / 2}`), /committed|transfer/)
  // Two connections end without progress.
  script.run('block n0 n1\nunblock n0 n1\nrun\nblock n0 n1')
  t.ok(ticksUntil(script, 'transferring leadership to n4') <= 2 * T)
})

/** Returns a group of four whose leader reaches only n2, and n3, whose disk hangs. */
function partitionedLeader(): Script {
  const script = new Script()
  script.run('add-nodes 4 led\nblock n0 n1\nhold-writes n3\nsync-ms n3 9000')
  return script
}

t.test('a follower whose disk hangs does not keep a partitioned leader', async t => {
  for (const syncMs of [0, 2000]) {
    const script = partitionedLeader()
    t.notMatch(script.run(`sync-ms n2 ${syncMs}\nelapse ${5 * T}`), 'transfer', 'it is idle')
    script.run('propose n0')
    t.ok(ticksUntil(script, 'n2 committed') <= 6 * T, `the successor syncs in ${syncMs} ms`)
  }
})

t.test('a follower whose disk is full does not keep a partitioned leader', async t => {
  for (const freePermille of [900, 99]) {
    const script = new Script()
    script.run('add-nodes 5 led\nblock n0 n1\nblock n0 n2\ndisk n3 full')
    script.run(`disk n4 ok ${freePermille}\npropose n0`)
    t.ok(ticksUntil(script, 'n4 committed') <= 6 * T, `the successor has ${freePermille} ‰ free`)
  }
})

t.test('a leader stays beside a full disk if the other voters are down', async t => {
  const script = new Script()
  script.run('add-nodes 5 led\nkill n1\nkill n2\ndisk n3 full\npropose n0')
  t.notMatch(script.run(`elapse ${20 * T}`), 'candidate')
})

t.test('a leader that reaches a majority with space keeps leading beside a full disk', async t => {
  const script = new Script()
  script.run('add-nodes 5 led\nblock n0 n1\ndisk n3 full')
  for (let entry = 0; entry < 3; entry++)
    t.notMatch(script.run(`propose n0\nelapse ${5 * T}`), /transfer|is candidate/)
})

/** Returns a group whose leader is cut off from n2, and cannot read an entry that n1 lacks. */
function leaderWithDamagedEntry(): Script {
  const script = new Script()
  script.run('add-nodes 3 led tail=1\nblock n0 n1\npropose n0 100 count=3\nrun')
  script.run('block n0 n2\ndamage n0 2\nunblock n0 n1\npropose n0')
  return script
}

t.test('a follower elects another member if its leader cannot read what it lacks', async t => {
  t.ok(ticksUntil(leaderWithDamagedEntry(), 'n1 committed') <= 3 * T)
})

t.test('that leader stays while the other member is down', async t => {
  const script = leaderWithDamagedEntry()
  t.notMatch(script.run(`kill n2\nelapse ${20 * T}`), /n0 is follower|committed/)
})

t.test('that leader stays if the other copy is damaged too', async t => {
  const script = leaderWithDamagedEntry()
  t.notMatch(script.run(`damage n2 2\nelapse ${20 * T}`), 'is candidate')
})

t.test('a follower that still lacks a repaired entry keeps its leader', async t => {
  const script = new Script()
  script.run('add-nodes 3 led\ndisk n1 full\npropose n0 100 count=3\nrun\ndamage n0 3')
  t.match(script.run(`elapse ${2 * T}`), 'n0 rewrite 3')
  t.notMatch(script.run(`block n0 n2\nelapse ${5 * T}`), 'is candidate')
})

t.test('a follower that has the damaged entry keeps its leader', async t => {
  const script = ledGroup()
  script.run('propose n0\nrun\nblock n0 n2\ndamage n0 2')
  t.notMatch(script.run(`elapse ${5 * T}`), 'is candidate')
})

t.test('a partitioned leader stays while it commits, and longer after failures', async t => {
  for (const [failures, waitTicks] of [
    [0, 3 * T],
    [2, 15 * T]
  ] as const) {
    const script = partitionedLeader()
    recordFailures(script, 'n0', failures)
    for (let entry = 0; entry < 3; entry++)
      t.notMatch(script.run(`propose n0\nelapse ${waitTicks}\nwrite n3\nrun`), 'transfer')
  }
})

/** Makes n0 remember failed terms of a member. */
function recordFailures({ cluster }: Script, id: NodeId, count: number): void {
  const { backoff, nowTick } = cluster.node('n0').state!
  for (let i = 0; i < count; i++) backoff.failed(id, nowTick, true)
}

t.test('a member in backoff replaces a leader whose disk hangs, but not a slow one', async t => {
  const script = ledGroup()
  for (const id of ['n1', 'n2']) recordFailures(script, id, 2)
  t.notMatch(script.run(`sync-ms n0 7900\nelapse ${2 * T}`), 'transfer')
  t.match(script.run('sync-ms n0 8000\nelapse 1'), 'transferring leadership to n1')
})

t.test('a raised election timeout delays a recovery only once', async t => {
  const script = new Script()
  script.run('add-nodes 3 led flush=async\nsync all\nmute n0 n1\npropose n0\nrun\nsync n2')
  const appends: Message[] = []
  drop(script, (_, message) => message.type === 'append' && appends.push(message) > 0)
  script.run(`propose n0\nelapse ${T / 2}`)
  script.run('power-loss all\nunmute n0 n1\nunmute n0 n2\nstart all\nrun')
  // The only member that can win learns of a leader that no longer leads.
  const node = script.cluster.node('n2')
  node.step({ kind: 'receive', from: 'n0', message: appends.at(-1)!, entries: [] })
  t.match(node.core, { leaderId: 'n0', recovering: true })
  node.state!.electionTimeout.ticks = 3 * T
  t.ok(ticksUntil(script, 'n2 is leader') <= 6 * T)
})

/** Returns a group of five without a leader, in which n1 and n2 each need both other members. */
function bareMajority(): Script {
  const script = new Script()
  script.run('add-nodes 5 led\nelapse 1\nkill n0\nkill n4\ngone n1 n0\ngone n2 n0\ngone n3 n0')
  return script
}

/** Stalls n3 for longer than n2 yields to n1. It then reads n1's messages before n2's. */
function stall(script: Script): void {
  const { cluster } = script
  const deliver = cluster.deliver.bind(cluster)
  const waiting: Parameters<typeof deliver>[0][] = []
  cluster.deliver = packet => (packet.to === 'n3' ? void waiting.push(packet) : deliver(packet))
  for (let tick = 0; tick < 4 * T; tick++) script.run('tick n1 1\ntick n2 1\nrun')
  cluster.deliver = deliver
  for (const packet of waiting.sort((a, b) => a.from.localeCompare(b.from))) deliver(packet)
  script.run('run\ntick n3 1')
}

t.test('a voter that has stalled grants the waiting pre-votes to one candidate', async t => {
  const script = bareMajority()
  stall(script)
  t.match(script.run('status'), 'n1 leader t2')
})

t.test('a candidate that cannot win does not take them after each stall', async t => {
  const script = bareMajority()
  drop(script, (from, { type }) => from === 'n2' && type === 'voteReply')
  stall(script)
  stall(script)
  t.match(script.run('status'), 'n2 leader t2')
})

/** Returns a group whose leader n1 has won the last of three terms that began together. */
function unstableGroup(): Script {
  const script = new Script()
  script.run('add-nodes 3 led preferred=n0')
  script.run('transfer n0 n1\nrun\ntransfer n1 n2\nrun\ntransfer n2 n1\nrun')
  return script
}

t.test('a failback waits after several terms in a row', async t => {
  const ticks = ticksUntil(unstableGroup(), 'n0 is leader')
  t.ok(ticks >= 20 * T && ticks <= 30 * T, `${ticks} ticks`)
})

t.test('it does not wait if a restart explains them', async t => {
  const script = unstableGroup()
  script.run('kill n0\nstart n0')
  t.ok(ticksUntil(script, 'n0 is leader') <= 8 * T)
})

t.test('after several terms in a row, a slow leader stays unless its disk hangs', async t => {
  const script = unstableGroup()
  t.notMatch(script.run(`sync-ms n1 3000\nelapse ${10 * T}`), 'transferring')
  t.match(script.run('sync-ms n1 9000\nelapse 2'), 'transferring')
})

t.test('old terms that a member has missed do not keep it as a slow leader', async t => {
  const script = ledGroup()
  script.run('block n2 n0\nblock n2 n1')
  for (let round = 0; round < 3; round++) script.run('transfer n0 n1\nrun\ntransfer n1 n0\nrun')
  script.run(`unblock n2 n0\nunblock n2 n1\nelapse ${30 * T}`)
  t.match(script.run('transfer n0 n2\nrun'), 'n2 is leader')
  t.match(script.run('sync-ms n2 3000\nelapse 2'), 'transferring')
})
