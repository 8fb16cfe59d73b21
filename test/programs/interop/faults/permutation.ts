/** Both groups restart, and each member gets the client address of one in the other group. */
import { BROKERS, SECOND_BROKERS } from '../../chaos/systems.ts'
import { pause } from '../../chaos/topics.ts'
import type { Cluster } from '../../lastingFaults/cluster.ts'
import type { Applications } from './applications.ts'
import { updateGroups } from './ordinaryDay.ts'

const MEMBERS = [...BROKERS, ...SECOND_BROKERS]
/** Time in which the applications only send. */
const BACKLOG_MS = 30_000

/** Resolves when the brokers run at their new addresses, with a backlog for each application. */
export async function permuteAddresses(
  cluster: Cluster,
  applications: Applications
): Promise<void> {
  const { nodes } = cluster
  await updateGroups(cluster, applications.all, { consumeEnable: false })
  await pause(BACKLOG_MS)
  applications.signal('SIGSTOP')
  await updateGroups(cluster, applications.all, { consumeEnable: true })
  await Promise.all(MEMBERS.map(node => cluster.kill(node)))
  for (const [at, node] of BROKERS.entries()) await nodes.swapAddresses(node, SECOND_BROKERS[at]!)
  applications.signal('SIGCONT')
  await Promise.all(MEMBERS.map(node => nodes.start(node)))
}

/** Checks that the run has tested something: clients may all poll their routes just in time. */
export async function checkPermutation(cluster: Cluster): Promise<Record<string, boolean>> {
  const outputs = await Promise.all(MEMBERS.map(node => cluster.output(node)))
  return { 'requests have reached the wrong group': outputs.join().includes('belongs to') }
}
