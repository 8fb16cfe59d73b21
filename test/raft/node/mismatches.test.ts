// tier: thorough (waits for timeouts in real time)
import t from 'tap'
import { Cluster, type TestNode, until } from './cluster.ts'

const MIB = 1024 * 1024
const REJECTION_LOG_PERIOD_MS = 30_000

function linesOf(node: TestNode, pattern: RegExp): number {
  return node.lines.filter(({ message }) => pattern.test(message)).length
}

t.test('a member with segments of another size is rejected, the others go on', async t => {
  const cluster = await Cluster.of(t, 3)
  const [odd, ...others] = cluster.nodes as [TestNode, TestNode, TestNode]
  const { clock } = odd.platform
  const beganMs = clock.monotonicMs()
  await Promise.all([odd.start({ segmentBytes: 2 * MIB }), ...others.map(node => node.start())])
  const leader = await cluster.leader()
  t.not(leader, odd)
  const texts = Array.from({ length: 30 }, (_, at) => `m${at}`)
  for (const text of texts) leader.propose(text, 100_000)
  await cluster.agreeOn(texts, others)
  t.ok(leader.raft.segments().length > 2, 'beyond the end of a segment')
  for (const node of cluster.nodes) t.same(node.fatals, [])
  const sentence = /mappedFileSizeCommitLog is 2097152 at n0 and 1048576 at n[12], and must be/
  for (const node of others) await until(() => linesOf(node, sentence) > 0, `${node.id} to say so`)
  const own = /mappedFileSizeCommitLog is \d+ at n\d and \d+ at n\d/
  await until(() => linesOf(odd, own) > 0, 'n0 to say so')
  const periods = Math.ceil((clock.monotonicMs() - beganMs) / REJECTION_LOG_PERIOD_MS)
  t.ok(linesOf(odd, /refuse/i) < 12 * periods, 'but not at each attempt')
})

t.test('of two processes with one identity the younger is rejected', async t => {
  // Ports are reused, and a node of another test with this group's name would count as a copy.
  const cluster = await Cluster.of(t, 3, { group: 'copied' })
  await cluster.start()
  const leader = await cluster.leader()
  const [original, third] = cluster.followersOf(leader) as [TestNode, TestNode]
  await original.kill()
  const copy = await cluster.copyOf(original)
  t.teardown(() => copy.raft?.stop({ transfer: false }))
  await original.start(original.kept())
  await until(() => leader.raft.status().peers.every(peer => peer.connected), 'the original')
  // Processes that started within a second of each other are ordered at random. A Hello that is
  // read late makes its sender seem younger.
  await cluster.pass(1_400)
  const breaks = linesOf(leader, /Lost connection/)
  await copy.start()
  const sentence = `an older process runs as ${original.id} already`
  await until(() => leader.logged(sentence) && third.logged(sentence), 'the rejection')
  await until(() => copy.logged(sentence), 'the copy to hear of it')
  await new Promise(resolve => setTimeout(resolve, 1_500))
  t.equal(linesOf(leader, /Lost connection/), breaks, 'the original keeps its connections', {
    logs: cluster.nodes.map(node => node.lines)
  })
  t.equal(linesOf(leader, /an older process/), 1, 'it is said once')

  // A restarted node may hear the copy first.
  await third.kill()
  await third.start(third.kept())
  await until(() => third.logged(`Connected to ${original.id}`), 'a connection')
  leader.propose('a')
  await cluster.agreeOn(['a'])
  t.same(copy.texts, [])
})

t.test('a member of another group with the same id harms no connection', async t => {
  const cluster = await Cluster.of(t, 3, { group: 'own' })
  await cluster.start()
  const leader = await cluster.leader()
  const member = cluster.followersOf(leader)[0]!
  await member.kill()
  const outsider = await cluster.copyOf(member)
  t.teardown(() => outsider.raft?.stop({ transfer: false }))
  await outsider.start({ group: 'other' })
  await until(() => leader.logged(`${member.id} belongs to group other`), 'the rejection')
  // The older one of two processes would be kept.
  await new Promise(resolve => setTimeout(resolve, 1_100))
  await member.start(member.kept())
  leader.propose('a')
  await cluster.agreeOn(['a'])
  await new Promise(resolve => setTimeout(resolve, 1_000))
  for (const node of cluster.nodes) t.equal(linesOf(node, /an older process/), 0)
  await until(() => leader.raft.status().peers.every(peer => peer.connected), 'all connections')
})
