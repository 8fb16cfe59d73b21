/** Replaces the servers of a cluster one at a time, as docs/operating/upgrades.md describes. */
import assert from 'node:assert/strict'
import { Admin } from '../../../src/client/index.ts'
import { BROKERS, NAME_SERVERS, SECOND_BROKERS } from '../chaos/systems.ts'
import type { Cluster } from '../lastingFaults/cluster.ts'
import { CLUSTER } from '../production/definition.ts'
import { asOperator } from '../production/environment.ts'

const GROUPS = [BROKERS, SECOND_BROKERS].filter(members => members.length > 0)

export interface Rollout {
  readonly cluster: Cluster
  /** The folder of each replaced node's version, from which the cluster starts it. */
  readonly versions: Map<string, string>
  /** Called before members are stopped. */
  before(): Promise<void>
  /** Called after each replacement. Resolves when the load has made progress. */
  after(): Promise<void>
}

/** Replaces the members of all groups side by side: followers first, unless `leaders` is 'first'. */
export async function replaceMembers(
  rollout: Rollout,
  version: string,
  leaders: 'first' | 'last'
): Promise<void> {
  const { cluster, versions } = rollout
  for (const step of BROKERS.keys()) {
    await rollout.before()
    const takesLeader = leaders === 'first' && step === 0
    const replaceNext = async (members: readonly string[]): Promise<void> => {
      const leader = await untilCaughtUp(cluster, members)
      const left = members.filter(node => versions.get(node) !== version)
      await replace(
        rollout,
        left.find(node => (node === leader) === takesLeader) ?? leader,
        version
      )
      await untilCaughtUp(cluster, members)
    }
    await Promise.all(GROUPS.map(replaceNext))
    await rollout.after()
  }
}

export async function replaceNameServers(rollout: Rollout, version: string): Promise<void> {
  for (const node of NAME_SERVERS) {
    await replace(rollout, node, version)
    const admin = new Admin({ nameServers: rollout.cluster.address(node), ...asOperator })
    await rollout.cluster.until(
      `the routes of ${node}`,
      async () => (await admin.leaders(CLUSTER)).length === GROUPS.length
    )
    await admin.close()
  }
  await rollout.after()
}

async function replace(
  { cluster, versions }: Rollout,
  node: string,
  version: string
): Promise<void> {
  assert.equal(await cluster.nodes.end(node, 'SIGTERM'), 0, `the exit status of ${node}`)
  versions.set(node, version)
  await cluster.nodes.start(node)
}

/** Resolves to the leader when all members are healthy voters, and have applied what it had. */
async function untilCaughtUp(cluster: Cluster, members: readonly string[]): Promise<string> {
  const statusOf = (node: string) => cluster.admin.brokers.raftStatus(cluster.address(node))
  const { leaderId, commitIndex } = await cluster.until('a leader', async () =>
    (await Promise.all(members.map(statusOf))).find(({ role }) => role === 'leader')
  )
  for (const node of members)
    await cluster.until(`the return of ${node}`, async () => {
      const { trouble, membership, appliedIndex } = await statusOf(node)
      return trouble === '' && membership === 'voter' && appliedIndex >= commitIndex
    })
  return leaderId
}
