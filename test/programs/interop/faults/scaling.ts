/** The steps of docs/operating/scaling.md, from one group to three and back, each with a kill. */
import { appendFileSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { sharedNowMs } from '../../chaos/events.ts'
import { MEMBERS_BY_GROUP } from '../../chaos/systems.ts'
import { pause } from '../../chaos/topics.ts'
import type { Cluster } from '../../lastingFaults/cluster.ts'
import { CLUSTER, FIRST_GROUP, SECOND_GROUP, THIRD_GROUP } from '../../production/definition.ts'
import { runAsOperator } from '../../production/environment.ts'

/** Longer than the clients' route poll of 30 s. */
export const ROUTES_MS = 35_000
const COMMAND_SECONDS = 600

/** Resolves when only the third group is left. */
export async function scaleOutAndIn(cluster: Cluster): Promise<void> {
  const { nodes } = cluster
  // The group that gives is killed in one step of each direction, and one that takes in the other.
  for (const [group, killed] of [
    [SECOND_GROUP, FIRST_GROUP],
    [THIRD_GROUP, THIRD_GROUP]
  ] as const) {
    await Promise.all(MEMBERS_BY_GROUP.get(group)!.map(node => nodes.start(node)))
    await leaderOf(cluster, group)
    await Promise.all([repeat(cluster, `spreadTopics -b ${group}`), killLeader(cluster, killed)])
  }
  await pause(ROUTES_MS)
  for (const [group, killed] of [
    [FIRST_GROUP, FIRST_GROUP],
    [SECOND_GROUP, THIRD_GROUP]
  ] as const) {
    await Promise.all([
      repeat(cluster, `drainBrokerGroup -b ${group}`),
      killLeader(cluster, killed)
    ])
    await Promise.all(MEMBERS_BY_GROUP.get(group)!.map(node => cluster.kill(node)))
    await repeat(cluster, `removeBrokerGroup -b ${group}`)
  }
}

export function leaderOf(cluster: Cluster, group: string): Promise<string> {
  return cluster.until(`a leader of ${group}`, async () => {
    const groups = await cluster.admin.nameServers.clusterBrokers(CLUSTER)
    const address = groups.find(({ brokerName }) => brokerName === group)?.addresses.get(0)
    return MEMBERS_BY_GROUP.get(group)!.find(node => cluster.address(node) === address)
  })
}

/** Kills a leader when the running command has printed something. Its supervisor restarts it. */
async function killLeader(cluster: Cluster, group: string): Promise<void> {
  const printed = () => statSync(logOf(cluster), { throwIfNoEntry: false })?.size ?? 0
  const before = printed()
  await cluster.until('the output of mqadmin', async () => printed() > before)
  const leader = await leaderOf(cluster, group)
  record(cluster, `kill ${leader}`)
  cluster.nodes.launcher.crash(leader)
}

/** Runs a command of mqadmin until it succeeds, as an operator would after a failover. */
export async function repeat(cluster: Cluster, line: string): Promise<void> {
  const loop = `until mqadmin ${line}; do sleep 2; done`
  record(cluster, line)
  await runAsOperator(`timeout ${COMMAND_SECONDS} sh -c '${loop}' >>'${logOf(cluster)}' 2>&1`)
}

function logOf({ directory }: Cluster): string {
  return resolve(directory, 'mqadmin.log')
}

function record({ directory }: Cluster, event: string): void {
  appendFileSync(join(directory, 'events'), `${Math.round(sharedNowMs())} fault ${event}\n`)
}
