// tier: thorough (waits for elections in real time)
import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { directoryBytes } from '../../../src/platform/index.ts'
import { COPY_NAME, type RaftLog } from '../../../src/raft/log/index.ts'
import { reserveBytesOf } from '../../../src/raft/node/watch.ts'
import { thorough } from '../../helpers/needs.ts'
import { Cluster, type ClusterOptions, type TestNode, TIMINGS, until } from './cluster.ts'

const SMALL = { segmentBytes: 16 * 1024, tailCacheBytes: 64 * 1024 }

interface Three {
  readonly cluster: Cluster
  /** All that was proposed. */
  readonly texts: string[]
  readonly leader: TestNode
  readonly away: TestNode
  readonly other: TestNode
}

async function threeOf(t: Test, changes: ClusterOptions = {}): Promise<Three> {
  const cluster = await Cluster.of(t, 3, { ...SMALL, ...changes })
  await cluster.start()
  const leader = await cluster.leader()
  const [away, other] = cluster.followersOf(leader) as [TestNode, TestNode]
  return { cluster, texts: [], leader, away, other }
}

async function propose(leader: TestNode, texts: string[], count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const text = `m${texts.length}`
    texts.push(text)
    leader.propose(text, 900)
  }
  await until(() => leader.texts.length >= texts.length, 'the leader has applied all')
}

/** Drops all but the last two segments of these nodes' logs. */
async function trim(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) await node.trimTo(-2)
}

t.test(
  'a follower that was away over several trims gets a snapshot, and can lead after it',
  async t => {
    const { cluster, texts, leader, away, other } = await threeOf(t)
    await propose(leader, texts, 20)
    await cluster.agreeOn(texts)
    await away.raft.stop()
    const kept = away.kept()
    for (let round = 0; round < 3; round++) {
      await propose(leader, texts, 60)
      await cluster.agreeOn(texts, [leader, other])
      await trim([leader, other])
    }
    t.ok(leader.raft.segments()[0]!.firstIndex > kept.appliedIndex + 1, 'what it needs is gone')
    await away.start(kept)
    await cluster.agreeOn(texts)
    await until(() => away.installs === 1, 'it is opened again')
    t.ok(away.logged('Started copying snapshot'), 'says that it copies')
    t.ok(away.logged('copied and verified'), 'says that all was verified')
    t.ok(leader.logged('Snapshot ready'))
    await propose(leader, texts, 10)
    await cluster.agreeOn(texts)
    await until(
      () => leader.raft.status().peers.every(p => p.matchIndex >= leader.raft.commitIndex),
      'all match'
    )
    t.ok(await leader.raft.transferLeadership(away.id), 'leads')
    await until(() => away.raft.ready, 'is ready')
    await propose(away, texts, 10)
    await cluster.agreeOn(texts)
    await away.raft.stop({ transfer: false })
    await away.start(away.kept())
    await cluster.agreeOn(texts)
  }
)

t.test(
  'a wiped bootstrap member gets its snapshot from a leader that its file does not name',
  async t => {
    const cluster = await Cluster.of(t, 3, SMALL)
    await cluster.start()
    const texts: string[] = []
    const bootstrapMember = await cluster.leader()
    const [wiped] = cluster.followersOf(bootstrapMember) as [TestNode]
    const added = await cluster.further()
    await added.start()
    await until(() => added.logged('waits until it is added'), 'it waits')
    const change = { op: 'add', id: added.id, raftAddress: null, priority: null } as const
    let response = await bootstrapMember.raft.changeMembership(change)
    // It may have reached only followers so far.
    while (response.refusal === 'notAsked') {
      await cluster.pass(20)
      response = await bootstrapMember.raft.changeMembership(change)
    }
    t.match(response, { refusal: null })
    await until(() => added.raft.status().membership === 'voter', 'it is a voter')
    await propose(bootstrapMember, texts, 60)
    await cluster.agreeOn(texts)
    t.ok(await bootstrapMember.raft.transferLeadership(added.id))
    await until(() => added.raft.ready, 'it leads')
    await trim(cluster.nodes)
    await wiped.kill()
    await rm(wiped.directory, { recursive: true })
    await wiped.start({ appliedIndex: 0 })
    await until(() => wiped.installs === 1, 'the snapshot is there')
    t.ok(added.logged('Snapshot ready'), 'of this leader')
    await propose(added, texts, 10)
    await cluster.agreeOn(texts)
  }
)

t.test(
  'a member wiped after a snapshot gets another one if the log was trimmed since',
  thorough(),
  async t => {
    const { cluster, texts, leader, away, other } = await threeOf(t)
    const goOn = async (count: number): Promise<void> => {
      await propose(leader, texts, count)
      await cluster.agreeOn(texts, [leader, other])
      await trim([leader, other])
    }
    for (let life = 1; life <= 2; life++) {
      await away.raft.stop()
      // The second time, a segment: the first incarnation's snapshot ends after the start of the
      // log.
      await goOn(life === 1 ? 60 : 18)
      await rm(away.directory, { recursive: true })
      await away.start({ appliedIndex: 0 })
      await until(() => away.installs === life, `snapshot ${life}`)
      await cluster.agreeOn(texts)
    }
  }
)

t.test(
  'a copy that runs out of space is abandoned, logged, and retried when there is space',
  async t => {
    const timings = { ...TIMINGS, offerRetryMs: 300 }
    const { cluster, texts, leader, away, other } = await threeOf(t, {
      snapshotBytesPerSecond: 100_000,
      timings
    })
    await propose(leader, texts, 20)
    await cluster.agreeOn(texts)
    await away.raft.stop()
    await propose(leader, texts, 150)
    await cluster.agreeOn(texts, [leader, other])
    await trim([leader, other])
    await away.start(away.kept())
    let full = true
    away.platform.trouble = async (operation, path) =>
      full && operation === 'write' && path.includes('/copy/')
        ? Object.assign(new Error('ENOSPC: planted'), { code: 'ENOSPC' })
        : null
    await until(() => away.logged('failed: ENOSPC'), 'the copy to be given up')
    await until(() => leader.logged('rejected snapshot'), 'the leader to hear it')
    await propose(leader, texts, 5)
    t.same(away.fatals, [], 'its log goes on')
    full = false
    await cluster.agreeOn(texts)
    await until(() => away.installs === 1, 'it is opened again')
  }
)

/** Returns a group whose follower `away` has stopped after 300 entries, with its disk 85 % full. */
async function withFullFollower(t: Test): Promise<Three> {
  const timings = { ...TIMINGS, offerIntervalMs: 100, offerRetryMs: 100 }
  const three = await threeOf(t, { timings })
  const { cluster, texts, leader, away } = three
  await propose(leader, texts, 300)
  await cluster.agreeOn(texts)
  await away.raft.stop()
  away.diskBytes = (await directoryBytes(away.platform.disk, away.directory)) / 0.85
  return three
}

t.test('a follower deletes its old log for a snapshot, but only if that makes it fit', async t => {
  const { cluster, texts, leader, away, other } = await withFullFollower(t)
  await propose(leader, texts, 300)
  await cluster.agreeOn(texts, [leader, other])
  for (const node of [leader, other]) await node.trimTo(-16)
  await away.open(away.kept())
  // Other programs leave it no space, and its own files are smaller than the snapshot.
  const { disk } = away.platform
  const { space, list } = disk
  disk.space = async () => ({ totalBytes: away.diskBytes!, freeBytes: 0 })
  disk.list = async () => []
  await away.raft.start()
  const catchUp = () => leader.raft.status().members.find(({ id }) => id === away.id)!.catchUp
  await until(() => /the disk has 0 left/.test(`${catchUp()?.problem}`), 'the leader knows why')
  t.equal(away.raft.log.firstIndex, 1)
  Object.assign(disk, { space, list })
  await until(() => away.installs === 1 && catchUp() === null, 'it has caught up')
  t.match(away.discards, [{ lastIndex: leader.raft.log.firstIndex - 1, lacksState: true }])
  await other.raft.stop()
  await propose(leader, texts, 1)
  await cluster.agreeOn(texts, [leader, away])
})

t.test('a follower that makes space keeps every entry that the leader has not trimmed', async t => {
  const { cluster, texts, leader, away, other } = await withFullFollower(t)
  const { lastIndex } = away.raft.status()
  await propose(leader, texts, 200)
  await cluster.agreeOn(texts, [leader, other])
  for (const node of [leader, other]) await node.trimTo(-16)
  await away.open(away.kept())
  away.platform.trouble = async (operation, path) =>
    operation === 'write' && path.includes('/data/')
      ? Object.assign(new Error('ENOSPC: planted'), { code: 'ENOSPC' })
      : null
  away.platform.disk.space = async () => ({ totalBytes: away.diskBytes!, freeBytes: 0 })
  await away.raft.start()
  await until(() => leader.logged('its disk is full'), 'it is paused')
  await propose(leader, texts, 1)
  await until(() => away.installs === 1, 'it has a state again')
  t.ok(away.raft.log.firstIndex > 1 && away.raft.log.firstIndex < lastIndex)
  t.match(away.discards, [{ lastIndex }])
  await cluster.agreeOn(texts)
})

/** Returns a group whose follower `away` can write no more. */
async function withoutSpace(t: Test): Promise<Three> {
  const three = await withFullFollower(t)
  const { cluster, texts, leader, away } = three
  await away.start(away.kept())
  await propose(leader, texts, 1)
  await cluster.agreeOn(texts)
  await until(() => away.raft.durableIndex === leader.raft.commitIndex, 'it has stored all')
  away.platform.trouble = async (operation, path) => {
    if (operation !== 'write' || !path.includes('/data/')) return null
    away.platform.disk.space = async () => ({ totalBytes: away.diskBytes!, freeBytes: 0 })
    return Object.assign(new Error('ENOSPC: planted'), { code: 'ENOSPC' })
  }
  return three
}

t.test('a full follower makes space if it has the last commit only in memory', async t => {
  const { cluster, texts, leader, away, other } = await withoutSpace(t)
  await propose(leader, texts, 1)
  await cluster.agreeOn(texts, [leader, other])
  await until(() => away.raft.status().lastIndex === leader.raft.commitIndex, 'it has received all')
  // No commit follows, so no snapshot ever has an entry that the follower has not received.
  await other.raft.stop()
  await leader.trimTo(-4)
  await until(() => away.installs === 1, 'it has a state again')
  // The leader had no majority while the follower reopened, and may have stepped down.
  await until(() => away.raft.leaderId !== null, 'it has a leader')
  await propose(await cluster.leader(), texts, 1)
  await cluster.agreeOn(texts, [leader, away])
})

t.test('a full follower that has stored the last commit keeps its state', async t => {
  const { cluster, leader, away, other } = await withoutSpace(t)
  await other.raft.stop()
  await leader.trimTo(-4)
  leader.propose('waits', 900)
  await until(() => leader.logged('Snapshot ready'), 'it gets offers')
  await cluster.pass(1000)
  t.notOk(away.logged('LMQ1060'))
})

t.test('a follower that has lost its state needs no space for a second log', async t => {
  const { cluster, texts, leader, away } = await threeOf(t)
  await propose(leader, texts, 200)
  await cluster.agreeOn(texts)
  for (const node of cluster.nodes) await node.trimTo(node === away ? 2 : 1)
  await away.raft.stop()
  away.diskBytes = (await directoryBytes(away.platform.disk, away.directory)) / 0.85
  await away.start({ appliedIndex: 0 })
  await until(() => away.installs === 1, 'it has a state again')
  t.strictSame([away.discards, away.raft.status().trouble], [[], null])
  await propose(leader, texts, 1)
  await cluster.agreeOn(texts)
})

/** Restarts a follower without its state. It fetches one, and installs it after `open()`. */
async function fetchingNearReserve(
  { cluster, texts, leader, away }: Three,
  spareBytes: number
): Promise<{ open(): void }> {
  await propose(leader, texts, 200)
  await cluster.agreeOn(texts)
  await trim(cluster.nodes)
  await away.raft.stop()
  const copying = gate()
  await away.open({ appliedIndex: 0, diskRejectRatio: () => 0.9 })
  away.platform.trouble = async (operation, path) =>
    operation === 'write' ? copying.at(path, join(away.directory, COPY_NAME)) : null
  const log = away.raft.log as RaftLog
  const totalBytes = 1_000_000
  const fullAt = log.endPosition + spareBytes + reserveBytesOf(totalBytes)
  away.platform.disk.space = async () => ({
    totalBytes,
    freeBytes: fullAt - log.endPosition + log.queuedBytes
  })
  await away.raft.start()
  await until(() => away.logged('Started copying') && !away.raft.hasDiskSpace, 'it fetches')
  return copying
}

// This and the next were found by cluster seed 2050723995.
t.test('a follower whose state is on its way leaves the reserve free (R-S4)', async t => {
  const three = await threeOf(t)
  const { texts, leader, away } = three
  // Five entries fit before the reserve.
  const copying = await fetchingNearReserve(three, 5000)
  const { lastIndex } = away.raft.status()
  // One by one, so that it never lacks a committed entry while it accepts them.
  for (let i = 0; i < 15; i++) await propose(leader, texts, 1)
  t.ok(away.raft.status().lastIndex <= lastIndex + 6)
  copying.open()
  await until(() => away.installs === 1, 'it has a state again')
})

t.test('a follower uses the free space that its store has read before the start', async t => {
  const { away } = await threeOf(t)
  await away.raft.stop()
  await away.open({ ...away.kept(), diskRejectRatio: () => 0.9 })
  away.platform.disk.space = () => new Promise(() => {})
  away.raft.spaceSeen({ totalBytes: 1_000_000, freeBytes: 25_000 }, 0)
  await away.raft.start()
  await until(() => !away.raft.hasDiskSpace, 'it knows without a reading of its own')
})

t.test('a follower at its reserve accepts the entries of a re-elected leader', async t => {
  const three = await threeOf(t)
  const { leader, away, other } = three
  const copying = await fetchingNearReserve(three, 1)
  await other.kill()
  // The follower lacks this entry, so it knows the new term's leader before any entries arrive.
  const { lastIndex } = leader.raft.status()
  leader.propose('beyond the reserve', 900)
  await until(() => leader.raft.durableIndex > lastIndex, 'the leader has written it')
  await leader.kill()
  await leader.start()
  await until(() => leader.raft.ready, 'the leader has committed in its new term')
  t.equal(away.installs, 0, 'without waiting for the state')
  copying.open()
})

/** Flips a byte of an entry on a node's disk; 12 lies in its header. */
async function flip({ directory }: TestNode, position: number, byte: number): Promise<void> {
  const at = position % SMALL.segmentBytes
  const name = String(position - at).padStart(20, '0')
  const file = await open(join(directory, 'data', name), 'r+')
  const bytes = Buffer.alloc(1)
  await file.read(bytes, 0, 1, at + byte)
  bytes[0]! ^= 0x40
  await file.write(bytes, 0, 1, at + byte)
  await file.close()
}

/** Writes below a directory wait until it is opened. */
function gate(): { at(path: string, directory: string): Promise<null>; open(): void } {
  let open = (): void => {}
  const held = new Promise<null>(resolve => {
    open = () => resolve(null)
  })
  return {
    at: async (path, directory) => (path.startsWith(directory) ? held : null),
    open: () => open()
  }
}

t.test(
  'a snapshot up to an entry that is damaged beyond recognition takes what follows it, and the node recovers first',
  async t => {
    const timings = { ...TIMINGS, electionTimeoutMs: 1500, offerIntervalMs: 300 }
    const cluster = await Cluster.of(t, 3, { ...SMALL, timings })
    await cluster.start()
    const texts: string[] = []
    const leader = await cluster.leader()
    const [damaged, other] = cluster.followersOf(leader) as [TestNode, TestNode]
    await propose(leader, texts, 60)
    await cluster.agreeOn(texts)
    await trim([leader, other])
    await other.raft.stop()
    // An entry that the others have trimmed loses its term: the node then acknowledges nothing,
    // and nothing is committed.
    const early = damaged.applied[4]!
    const last = damaged.applied.at(-1)!
    t.ok(early.index < leader.raft.segments()[0]!.firstIndex)
    const noCopy = gate()
    damaged.platform.trouble = (_operation, path) => noCopy.at(path, `${damaged.directory}/copy`)
    await flip(damaged, early.position, 12)
    const log = damaged.raft.log as RaftLog
    log.damaged({
      index: early.index,
      position: early.position,
      sizeBytes: null,
      term: null,
      headerCrc: null
    })
    t.equal(damaged.raft.status().trouble, 'damaged')
    for (const text of ['x', 'y', 'z']) leader.propose(text, 900)
    await until(() => damaged.raft.durableIndex >= last.index + 3, 'entries that follow')
    t.equal(leader.raft.commitIndex, last.index)
    noCopy.open()
    await damaged.kill()

    // Neither header nor index unit is left of the last committed entry and of the one after it.
    await flip(damaged, last.position, 12)
    await flip(damaged, last.position + last.bytes.length, 12)
    await rm(join(damaged.directory, 'index'), { recursive: true })
    await damaged.open(damaged.kept())
    const noRepair = gate()
    damaged.platform.trouble = (_operation, path) => noRepair.at(path, `${damaged.directory}/data`)
    await damaged.raft.start()
    await until(() => damaged.logged('Switching to snapshot'), 'the copy to be whole')
    t.notOk(damaged.logged('it was recovering when it stopped'))
    noRepair.open()
    await until(() => damaged.installs === 1, 'it is opened again')
    t.ok(damaged.logged('it was recovering when it stopped'), 'what it acknowledged may be gone')
    // A leader that was alone for too long needs its vote: one that recovers has none.
    await other.start(other.kept())
    await cluster.agreeOn([...texts, 'x', 'y', 'z'])
    await until(() => damaged.raft.status().trouble === null, 'it is whole again')
  }
)
