// tier: thorough (waits for elections in real time)
import { setImmediate } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { Cluster, type TestNode, until } from './cluster.ts'

async function three(t: Test): Promise<{ cluster: Cluster; leader: TestNode }> {
  const cluster = await Cluster.of(t, 3)
  await cluster.start()
  const leader = await cluster.leader()
  leader.propose('a')
  await cluster.agreeOn(['a'])
  // Two disks commit it. A fault that is planted next must not hit the third one's write.
  await until(
    () => cluster.nodes.every(({ raft }) => raft.durableIndex >= raft.appliedIndex),
    'all disks to have it'
  )
  return { cluster, leader }
}

function systemError(code: string): Error {
  return Object.assign(new Error(`${code}: planted`), { code })
}

t.test(
  'a leader whose disk is full hands over, and is a normal follower once there is space',
  async t => {
    const { cluster, leader } = await three(t)
    let full = true
    // The hard state's blocks were written when its file was made: a full disk leaves them as they are.
    leader.platform.trouble = async (operation, path) =>
      full && operation === 'write' && path.includes('/data/') ? systemError('ENOSPC') : null
    leader.propose('b')
    await until(() => !leader.raft.hasDiskSpace, 'the leader to notice')
    const next = await cluster.leader(leader.id)
    t.strictSame(leader.fatals, [], 'a full disk is no broken one')
    next.propose('c')
    await cluster.agreeOn(['a', 'b', 'c'], cluster.followersOf(leader))
    full = false
    await cluster.agreeOn(['a', 'b', 'c'])
    await until(() => leader.raft.hasDiskSpace, 'the room to be noticed')
  }
)

t.test('a leader whose disk hangs hands over', async t => {
  const { cluster, leader } = await three(t)
  let letGo = (): void => {}
  const hang = new Promise<null>(resolve => {
    letGo = () => resolve(null)
  })
  leader.platform.trouble = () => hang
  leader.propose('b')
  await cluster.agreeOn(['a', 'b'], cluster.followersOf(leader))
  t.pass("two followers are a majority without the leader's disk")
  const next = await cluster.leader(leader.id)
  next.propose('c')
  letGo()
  await cluster.agreeOn(['a', 'b', 'c'])
})

for (const which of ['leader', 'follower']) {
  t.test(
    `a ${which} whose sync fails ends, and is repaired when it starts on a good disk`,
    async t => {
      const { cluster, leader } = await three(t)
      const broken = which === 'leader' ? leader : cluster.followersOf(leader)[0]!
      const others = cluster.nodes.filter(node => node !== broken)
      broken.platform.trouble = async operation => {
        if (operation !== 'sync') return null
        // A sync for 'a' may still be due, and must not end the leader before it has sent 'b'.
        await until(() => others.every(node => node.raft.status().lastIndex >= bIndex), 'b')
        return systemError('EIO')
      }
      const bIndex = leader.raft.status().lastIndex + 1
      leader.propose('b')
      await until(() => broken.fatals.length > 0, `the ${which} to end`)
      t.match(broken.fatals[0], /EIO/)
      t.match(broken.raft.status(), { role: 'stopped', ready: false, stopReason: /EIO/ })
      const next = await cluster.leader(broken.id)
      await cluster.agreeOn(['a', 'b'], others)
      next.propose('c')
      await broken.start({ appliedIndex: 0 })
      await cluster.agreeOn(['a', 'b', 'c'])
      await until(() => broken.raft.status().trouble === null, 'the node to be whole')
    }
  )
}

t.test("a node's shutdown is reported although its disk hangs", async t => {
  const { cluster, leader } = await three(t)
  let letGo = (): void => {}
  const hang = new Promise<null>(resolve => {
    letGo = () => resolve(null)
  })
  let failed = false
  const bIndex = leader.raft.status().lastIndex + 1
  leader.platform.trouble = async operation => {
    if (failed) return hang
    if (operation !== 'sync') return null
    failed = true
    // This may be a sync of the hard state, which must not end the leader before it has sent 'b'.
    await until(() => cluster.nodes.every(node => node.raft.status().lastIndex >= bIndex), 'b')
    return systemError('EIO')
  }
  leader.propose('b')
  await until(() => leader.fatals.length > 0, 'the leader to end')
  t.match(leader.fatals, [/EIO/])
  letGo()
  await cluster.agreeOn(['a', 'b'], cluster.followersOf(leader))
})

t.test('the stop of a leader ends although it fails before its transfer', async t => {
  const { leader } = await three(t)
  leader.throwOn = 'b'
  const bIndex = leader.raft.status().lastIndex + 1
  leader.propose('b')
  // The stop must find the entry appended, and not yet committed.
  while (leader.raft.status().lastIndex < bIndex) await setImmediate()
  t.ok(leader.raft.commitIndex < bIndex)
  let hasStopped = false
  void leader.raft.stop().then(() => {
    hasStopped = true
  })
  await until(() => hasStopped, 'the stop to end')
  t.equal(leader.raft.status().role, 'stopped')
})

t.test('a state machine that throws ends its node, not the group', async t => {
  const { cluster, leader } = await three(t)
  const [broken] = cluster.followersOf(leader) as [TestNode]
  broken.throwOn = 'b'
  leader.propose('b')
  await until(() => broken.fatals.length > 0, 'the node to end')
  t.match(broken.fatals[0], /applying entry .*planted/)
  leader.propose('c')
  await cluster.agreeOn(
    ['a', 'b', 'c'],
    cluster.nodes.filter(node => node !== broken)
  )
  t.equal(broken.texts.join(), 'a')
})

t.test(
  'the log is trimmed by whole segments, and a member that needs trimmed entries is notified',
  async t => {
    const { cluster, leader } = await three(t)
    const [away] = cluster.followersOf(leader) as [TestNode]
    const texts = Array.from({ length: 60 }, (_, at) => `x${at}`)
    for (const text of texts) leader.propose(text, 60_000)
    await cluster.agreeOn(['a', ...texts])
    // Entries applied only from memory would be gone with the process.
    await until(
      () => away.raft.status().durableIndex === away.raft.status().appliedIndex,
      'its own disk to have it'
    )
    await away.kill()
    const segment = await leader.trimTo(2)
    const first = leader.applied.find(({ index }) => index === segment.firstIndex)!
    t.equal(leader.raft.log.startPosition, first.position)
    t.equal(leader.raft.segments()[0]?.firstIndex, first.index)
    await t.rejects(leader.raft.log.read(0, 10), { code: 'LMQ_LOG_TRIMMED' })
    await t.rejects(leader.raft.trimPrefix(first.index + 10_000, 0), { message: /not applied/ })
    leader.propose('y')
    await away.start()
    await cluster.agreeOn(['a', ...texts, 'y'])
    await leader.raft.stop()
    await leader.start({ appliedIndex: first.index + 3 })
    const next = await cluster.leader()
    next.propose('z')
    await until(() => leader.texts.at(-1) === 'z', 'the node to follow again')
  }
)

t.test('a node that lost its state after a log trim recovers it, and counts meanwhile', async t => {
  const cluster = await Cluster.of(t, 3, { snapshotBytesPerSecond: 1_500_000 })
  await cluster.start()
  const leader = await cluster.leader()
  const [lost, other] = cluster.followersOf(leader) as [TestNode, TestNode]
  const texts = Array.from({ length: 60 }, (_, at) => `x${at}`)
  for (const text of texts) leader.propose(text, 60_000)
  await cluster.agreeOn(texts)
  for (const node of cluster.nodes) await node.trimTo(2)
  await lost.kill()
  let isChecked = false
  leader.beforeSave = until(() => isChecked, 'the commit without a state')
  await lost.start({ appliedIndex: 0 })
  t.match(lost.raft.status(), { lacksState: true, trouble: /waits for a snapshot/ })
  await until(() => lost.raft.leaderId === leader.id, 'it follows')
  await other.kill()
  leader.propose('y')
  await until(() => leader.texts.at(-1) === 'y', 'an entry that the leader and it have')
  t.match(lost.raft.status(), { lacksState: true, appliedIndex: 0 })
  isChecked = true
  await until(() => lost.installs === 1, 'it is opened again')
  await cluster.agreeOn([...texts, 'y'], [leader, lost])
  t.match(lost.raft.status(), { lacksState: false, trouble: null })
  await other.start({ appliedIndex: other.raft.segments()[0]!.firstIndex })
  await until(() => leader.raft.status().peers.every(peer => peer.connected), 'all to be there')
  // On a slow machine the leader was alone for too long, and another election decided.
  const now = await cluster.leader()
  if (now !== lost) t.ok(await now.raft.transferLeadership(lost.id), 'now it leads')
  await until(() => lost.raft.ready, 'it is ready')
  lost.propose('z')
  await cluster.agreeOn([...texts, 'y', 'z'], [leader, lost])
})

t.test('if no other member has the state, its loss is reported at startup', async t => {
  const cluster = await Cluster.of(t, 1)
  await cluster.start()
  const node = await cluster.leader()
  for (let at = 0; at < 40; at += 1) node.propose(`x${at}`, 60_000)
  await until(() => node.texts.length === 40, 'all to be applied')
  const segment = await node.trimTo(1)
  await node.raft.stop()
  await t.rejects(node.open({ appliedIndex: 0 }), { message: /no other member that has it/ })
  await node.start({ appliedIndex: segment.firstIndex })
})
