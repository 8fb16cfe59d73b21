/** Scripted runs of simulated clusters with several broker groups: the suite `sim-groups`. */
import t from 'tap'
import { Admin, Producer } from '../../../src/client/index.ts'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { drawPlan, NOTHING_EXPECTED, type Plan } from './plan.ts'
import { withRetries } from './retry.ts'
import { type RunResult, runSeed } from './run.ts'
import { runScript } from './scripted.ts'
import { Waits } from './waits.ts'

t.setTimeout(600_000)

/** Simulated time after which no name server has a route to a killed group. */
const DOWN_MS = 20_000

/** Runs an even seed for a short time, with only these clients. */
function run(groups: number, senders: string[], change: Partial<Plan>): Promise<RunResult> {
  const short = {
    faults: new Map(),
    faultyMs: 3_000,
    pauseMs: 30,
    latencyMs: 0.2,
    syncMs: 1,
    syncFlush: true
  }
  const cut = { untilMs: null, faults: null, senders: new Set(senders) }
  return runSeed(2, plan => ({ ...plan, ...short, ...change }), cut, {
    ...NOTHING_EXPECTED,
    groups
  })
}

t.test('half of the seeds have two or three groups and small caches', async t => {
  const plans = Array.from({ length: 100 }, (_, seed) => drawPlan(seed, new SeededRandom(seed)))
  const several = plans.filter(({ groups, caches }) => groups > 1 && caches !== null)
  t.equal(several.length, 50)
  t.strictSame(
    [...new Set(several.map(({ groups }) => groups))].sort((a, b) => a - b),
    [2, 3]
  )
})

t.test('each group has faults, stores messages and delivers them', async t => {
  const { violations, groups, happened } = await run(3, ['send0', 'send1', 'send2'], {
    faults: new Map([['kill', 700]]),
    spanMaxMs: 200
  })
  t.strictSame(violations, [])
  t.equal(groups.length, 3)
  for (const { name, acknowledged, delivered } of groups)
    t.ok(acknowledged > 0 && delivered >= acknowledged, `${name}: ${acknowledged} acknowledged`)
  for (const id of ['kill:1', 'kill-1:1', 'kill-2:1']) t.ok(happened.includes(id), id)
})

t.test("consumers read from the disk of each group, because of the seed's caches", async t => {
  const senders = ['send0', 'send1']
  const all = [...senders, 'reread', 'reread-1']
  const sizes = { bodyBytesMax: 3_000, segmentBytes: 65_536 }
  const caches = { tailCacheBytes: 2 ** 24, readCacheBytes: 2 ** 24 }
  const cold = await run(2, all, sizes)
  // Replication and the final checks read the disk too.
  const without = await run(2, senders, sizes)
  const cached = await run(2, all, { ...sizes, caches })
  t.strictSame(
    [cold, without, cached].flatMap(({ violations }) => violations),
    []
  )
  for (const [at, { name, reread, logReads }] of cold.groups.entries()) {
    const others = [without, cached].map(({ groups }) => groups[at]!.logReads)
    t.ok(
      reread > 0 && logReads > Math.max(...others),
      `${name}: ${logReads} reads, against ${others}`
    )
  }
})

for (const [title, createsTopics] of [
  ['without automatic creation, the topic of a group that is down stays there', false],
  ['a send does not create the topic of a group that is down in another', true]
] as const)
  t.test(title, t =>
    runScript(t, { groups: 2, createsTopics }, async (home, other) => {
      const wait = new Waits(home.scheduler)
      const process = home.spawnClient(0)
      const options = { nameServers: home.nameServerAddresses, platform: process.platform }
      const admin = new Admin(options)
      const settings = { queues: 1, attributes: { 'order.by': 'KEY' } }
      await wait.until('both lead', () => home.leader() !== null && other.leader() !== null)
      await withRetries(process, 100, () => home.createTopic(admin, 'Ordered', settings))
      for (const machine of home.brokers) home.kill(machine)
      await home.scheduler.delay(DOWN_MS)
      const producer = new Producer({ ...options, producerGroup: 'G' })
      await producer.start()
      await producer.send({ topic: 'Ordered', body: 'x', shardingKey: 'k' }).catch(() => {})
      t.notOk(other.running.get(other.leader()!)!.store.tables.topics.has('Ordered'))
    })
  )
