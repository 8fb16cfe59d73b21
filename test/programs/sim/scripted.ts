/** Runs a test's script on a simulated cluster that has no faults and no clients of its own. */
import type { Test } from 'tap'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { describe, SimCluster } from './cluster.ts'
import { SimGroup } from './group.ts'
import { drawPlan, type Plan } from './plan.ts'

/** Calls `script` while the groups start. Fails the test if it rejects, or an invariant breaks. */
export async function runScript(
  t: Test,
  plan: Partial<Plan>,
  script: (...groups: SimGroup[]) => Promise<void>
): Promise<void> {
  const root = new SeededRandom(1)
  const random = root.fork('cluster')
  const cluster = new SimCluster(
    {
      ...drawPlan(1, root.fork('plan')),
      faults: new Map(),
      syncFlush: true,
      segmentBytes: 65_536,
      queueFileBytes: 200,
      reservedMs: 1,
      forcesCleaning: true,
      latencyMs: 0.2,
      diskMs: 0.1,
      syncMs: 0.5,
      windowBytes: 262_144,
      clockDrift: false,
      raftTimings: null,
      ...plan
    },
    random
  )
  const groups = cluster.brokerMachines.map((_, at) => new SimGroup(cluster, at, random))
  cluster.scheduler.after(0, null, 'sim', () => {
    for (const group of groups) group.startAll()
    script(...groups).then(
      () => cluster.scheduler.stop(),
      (error: unknown) => cluster.violation(describe(error))
    )
  })
  await cluster.scheduler.run(Number.MAX_SAFE_INTEGER)
  if (cluster.violations.length > 0) t.comment(cluster.log.lines.slice(-30).join('\n'))
  t.strictSame(cluster.violations, [])
}
