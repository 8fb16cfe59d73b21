// tier: thorough (simulates clusters)
/** Situations that seeds have found. Each script asserts that it reaches its situation. */
import t, { type Test } from 'tap'
import { Producer } from '../../../src/client/index.ts'
import type { QueuePositions } from '../../../src/store/read/queuePositions.ts'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { message, send } from '../../store/helpers.ts'
import { A_SEGMENT, Fixture } from '../../tiered/onCluster.ts'
import { SimCluster } from './cluster.ts'
import { Faults } from './faults.ts'
import { SimGroup } from './group.ts'
import { GroupChecks } from './groupChecks.ts'
import type { History } from './history.ts'
import { JobClient, VALUES } from './jobs.ts'
import { LastingFaults } from './lastingFaults.ts'
import type { Machine } from './machine.ts'
import { drawPlan, type FaultKind, TOPIC } from './plan.ts'
import { withRetries } from './retry.ts'
import { runScript } from './scripted.ts'
import { StateDisk } from './stateDisk.ts'
import { Stores } from './stores.ts'
import { Workload } from './workload.ts'

t.setTimeout(1_200_000)

const HOUR_MS = 3_600_000

function onGroup(t: Test, script: (group: SimGroup, f: Fixture) => Promise<void>): Promise<void> {
  return runScript(t, { pauseMs: 50 }, async group => {
    const f = new Fixture(group)
    await f.until('the group starts', () => group.running.size === 3 && group.leader() !== null)
    await script(group, f)
  })
}

/** Keeps a member from finishing a checkpoint. Its log stays writable. */
function hangQueueSyncs({ disk }: Machine): void {
  const { hook } = disk
  disk.hook = operation =>
    operation.kind === 'sync' && operation.path.includes('/consumequeue/')
      ? new Promise(() => {})
      : hook!(operation)
}

async function startJobs(group: SimGroup): Promise<JobClient> {
  const jobs = new JobClient(group, new SeededRandom(1), group.spawnClient(0))
  await jobs.start()
  await group.scheduler.delay(3_000)
  await jobs.finish()
  return jobs
}

t.test('a snapshot for which commits wait needs no sync of the queues', t =>
  onGroup(t, async (group, f) => {
    const [leader, behind] = [group.leader()!, f.follower]
    const { logEndPosition } = f.store.runtime()
    group.kill(behind)
    await f.send('T', 3 * A_SEGMENT)
    await f.offload()
    t.ok(f.store.runtime().logStartPosition > logEndPosition, 'one member needs a snapshot')
    hangQueueSyncs(leader)
    await f.send('T', 1)
    group.kill(group.brokers.find(machine => machine !== leader && machine !== behind)!)
    await f.until('the majority is lost', () => group.leader() === null)
    group.start(behind)
    await f.until('the group commits again', () => group.leader() !== null)
  })
)

// Found by seed 2110961154. Going on without the third member would lose the entry's messages.
t.test('commits wait for the member with the only intact copy of an entry, and then resume', t =>
  onGroup(t, async (group, f) => {
    const [damaged, behind] = [group.leader()!, f.follower]
    const intact = group.brokers.find(machine => machine !== damaged && machine !== behind)!
    await f.send('T', 1)
    group.kill(behind)
    const { store } = f
    const { physicalOffset } = await send(store, message('T', 0, 'only copy'))
    // These push the entry out of the leader's cache.
    await f.send('T', A_SEGMENT)
    await group.scheduler.delay(1_000)
    const { disk } = damaged
    const path = disk.paths().find(each => disk.contents(each).includes('only copy'))!
    group.checker.damaged(damaged)
    group.kill(intact)
    disk.corrupt(path, disk.contents(path).indexOf('only copy'), 1)
    const { commitIndex } = store.raft.status()
    group.start(behind)
    await group.scheduler.delay(30_000)
    t.equal(store.raft.status().commitIndex, commitIndex, 'two members commit nothing')
    group.start(intact)
    await f.until('the group commits again', () => group.leader() !== null)
    await f.send('T', 1)
    await new Stores(group).untilEqual()
    for (const machine of group.brokers) {
      const stored = await f.storeOf(machine).lookups.messageAt(physicalOffset)
      t.ok(stored?.includes('only copy'), `${machine.name} has the message`)
    }
  })
)

// Found by seed 2025070145. A member that offers a snapshot trims after the others.
t.test('a message that was read is owed to consumers until the last member has trimmed it', t =>
  onGroup(t, async (group, f) => {
    const late = f.storeOf(f.follower)
    const floor = { value: 0, configurable: true }
    Object.defineProperty(late.raft, 'snapshotFloor', floor)
    await send(f.store, message(TOPIC, 0, 'first'))
    await f.send('T', 2 * A_SEGMENT)
    await f.until('the leader trims', async () => {
      await f.store.cleanExpired()
      return f.store.queues.minOffset(TOPIC, 0) > 0
    })
    const workload = {
      readAll: async () => [{ queueId: 0, queueOffset: 0, body: 'first' }],
      undelivered: (_: History, readable: unknown[]) => readable,
      describeConsumers: () => ''
    }
    const unused = null as never
    const checks = new GroupChecks(workload as never, { group } as History, unused, unused)
    const reading = checks.readMessages()
    await group.scheduler.delay(5_000)
    t.notOk(checks.counts.has('trimmed after the read'), 'its delivery is awaited')
    Reflect.deleteProperty(late.raft, 'snapshotFloor')
    await reading
    t.ok(checks.counts.has('trimmed after the read'))
  })
)

t.test('ticks repeat after the clocks of a majority went back, and the leader warns first', t =>
  onGroup(t, async (group, f) => {
    const jobs = await startJobs(group)
    const plannedMs = (): number =>
      Number(f.store.tables.values('repeatingTimes').get('SimTicks tick'))
    const beforeMs = plannedMs()
    let atWarningMs: number | null = null
    group.log.listeners.push((_, line) => {
      if (line.startsWith('LMQ3072')) atWarningMs ??= plannedMs()
    })
    for (const machine of group.brokers.slice(1)) {
      machine.jumpClock(-2 * HOUR_MS)
      await group.scheduler.delay(1_000)
    }
    await f.until('the job is rescheduled', () => plannedMs() < beforeMs)
    t.ok(atWarningMs! >= beforeMs, 'a leader that dies during the write has warned')
    t.strictSame(await jobs.check(), [])
    t.equal(jobs.counts.get('jobs ticks repeated'), 1)
    for (const machine of group.brokers) machine.clockSetbacks = 0
    t.match(await jobs.check(), [/follows that of/], 'the warning alone allows no repeated tick')
  })
)

t.test('a relocated delay ends in time after the clocks were set back', t =>
  onGroup(t, async (group, f) => {
    const { cluster, scheduler, nameServerAddresses: nameServers } = group
    const process = group.spawnClient(0)
    const producer = new Producer({ nameServers, platform: process.platform, producerGroup: 'G' })
    await producer.start()
    cluster.jump(8 * HOUR_MS)
    await scheduler.delay(2_000)
    // Level 4 is 30 s.
    await withRetries(process, 100, () =>
      producer.send({ topic: 'Later', body: 'x', delayLevel: 4 })
    )
    await f.send('T', 2 * A_SEGMENT)
    await f.offload()
    t.equal(f.store.tables.timers.count, 1, 'retention has made it a timer')
    cluster.jump(-8 * HOUR_MS)
    const { queues } = f.store
    await f.until('it is delivered', () =>
      queues.queueIds('Later').some(id => queues.maxOffset('Later', id) > 0)
    )
  })
)

t.test('units of a compacted queue are compared from where all members have them', t =>
  onGroup(t, async (group, f) => {
    await (await startJobs(group)).close()
    await f.send('T', 2 * A_SEGMENT)
    await send(f.store, message(VALUES, 0, 'last', { KEYS: 'k0' }))
    const stores = new Stores(group)
    await stores.untilEqual()
    // A member trims only after its next checkpoint.
    const late = f.follower
    hangQueueSyncs(late)
    const startAt = ({ queues }: typeof f.store): number =>
      (queues as unknown as QueuePositions).find(VALUES, 0)!.minOffset
    await f.until('the members begin at different units', async () => {
      await f.store.cleanExpired()
      return startAt(f.store) > startAt(f.storeOf(late))
    })
    await stores.untilEqual()
    await stores.compareUnits()
  })
)

t.test('statistics of a member that does not lead are no samples of a committed offset', t =>
  onGroup(t, async (group, f) => {
    const { cluster, network } = group
    const workload = new Workload(
      cluster,
      [group],
      new SeededRandom(1),
      new Set(['send0', 'sample'])
    )
    const { committed } = workload.histories[0]!
    await workload.start()
    await f.until('the leader is sampled', () => committed.length > 0)
    // The routes stay as they are.
    for (const broker of group.brokers)
      for (const { ip } of cluster.nameServers) network.block(broker.ip, ip)
    await f.store.raft.transferLeadership()
    const samples = committed.length
    await f.until('the former leader responds', () => workload.ignoredSamples > 1)
    t.equal(committed.length, samples)
  })
)

t.test('faults are not frozen while the majority may have unnoticed damage', async t => {
  const freezes = (kind: FaultKind): boolean => {
    const random = new SeededRandom(1)
    const plan = { ...drawPlan(1, random), faults: new Map([[kind, 0]]) }
    const group = new SimGroup(new SimCluster(plan, random), 0, random)
    const [faults, process] = [new Faults(group, random, null), group.spawnClient(0)]
    return Array.from({ length: 50 }).some(
      () => new LastingFaults(group, faults, random, process).freezes
    )
  }
  t.strictSame([freezes('kill'), freezes('rotAtStart')], [true, false])
})

t.test('an iteration of the simulated state database sees no later write', async t => {
  const state = await new StateDisk(new SeededRandom(1), async () => {}).open('/state')
  const keys = Array.from({ length: 250 }, (_, at) => Buffer.of(at))
  const writeAll = (text: string) =>
    state.write(
      keys.map(key => ({ key, value: Buffer.from(text) })),
      { sync: true }
    )
  await writeAll('old')
  const blocks: string[][] = []
  for await (const block of state.entries(Buffer.of(0), Buffer.of(255))) {
    blocks.push(block.map(([, value]) => String(value)))
    await writeAll('new')
  }
  t.ok(blocks.length > 1)
  t.strictSame(
    blocks.flat(),
    keys.map(() => 'old')
  )
})
