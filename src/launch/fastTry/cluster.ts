import { Admin, ClientError } from '../../client/index.ts'
import type { Member } from './layout.ts'
import { clientOptionsOf, type FastTrySession } from './session.ts'

const LEADER_BROKER_ID = 0
const CALL_TIMEOUT_MS = 2000

export interface ClusterView {
  /** Whether the name server responded. */
  reachable: boolean
  /** The live member that the name server lists as leader. */
  leader: Member | null
  /** The address that it advertises. */
  leaderAddress?: string | undefined
  /** Number of registered brokers. */
  brokers: number
}

/**
 * Returns whether a running node is in no group and must be added by an operator; false if it does
 * not respond.
 */
export async function waitsToBeAdded(session: FastTrySession, member: Member): Promise<boolean> {
  const admin = new Admin({ ...clientOptionsOf(session), callTimeoutMs: CALL_TIMEOUT_MS })
  try {
    const { membership } = await admin.brokers.raftStatus(`127.0.0.1:${member.port}`)
    return membership === 'waiting' || membership === 'removed'
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    return false
  } finally {
    await admin.close()
  }
}

/** Reads the cluster's state from the name server. */
export async function readCluster(session: FastTrySession): Promise<ClusterView> {
  const { layout, platform, processes } = session
  const admin = new Admin({
    nameServers: layout.namesrvAddress,
    platform,
    callTimeoutMs: CALL_TIMEOUT_MS
  })
  try {
    const groups = await admin.nameServers.clusterBrokers(layout.clusterName)
    const brokers = groups.reduce((sum, { addresses }) => sum + addresses.size, 0)
    for (const { addresses } of groups) {
      const leaderAddress = addresses.get(LEADER_BROKER_ID)
      const port = Number(leaderAddress?.split(':').at(-1))
      const member = [...layout.brokers, ...layout.spares].find(broker => broker.port === port)
      if (member !== undefined && (await processes.pid(member)) !== null) {
        return { reachable: true, leader: member, leaderAddress, brokers }
      }
    }
    return { reachable: true, leader: null, brokers }
  } catch (error) {
    // The name server does not know the cluster while no broker runs.
    if (!(error instanceof ClientError)) throw error
    return { reachable: error.responseCode !== null, leader: null, brokers: 0 }
  } finally {
    await admin.close()
  }
}
