/** Requests that are specific to a replica group in controller mode (RocketMQ 5.1.1 or later). */
import { reasonOf } from '../../platform/index.ts'
import {
  EpochEntryCache,
  HARuntimeInfo,
  parseLenientJson,
  RequestCode
} from '../../protocol/index.ts'
import type { RemoteBroker } from './remoteBroker.ts'

type Settings = ReadonlyMap<string, string>

/** `BrokerReplicasInfo.ReplicasInfo` */
type Replicas = Partial<Record<'inSyncReplicas' | 'notInSyncReplicas', { brokerAddress: string }[]>>

export function hasController(settings: Settings): boolean {
  return settings.get('enableControllerMode') === 'true'
}

/**
 * Returns the addresses of all brokers that the controller could elect, running or not. `at`
 * returns a client for an address.
 */
export async function readReplicas(
  settings: Settings,
  at: (address: string) => RemoteBroker
): Promise<string[]> {
  const name = settings.get('brokerName') ?? ''
  const problems: string[] = []
  for (const address of (settings.get('controllerAddr') ?? '').split(';')) {
    try {
      const { extFields } = await at(address.trim()).call(
        RequestCode.CONTROLLER_GET_METADATA_INFO,
        {}
      )
      const leader = at(extFields?.['controllerLeaderAddress'] ?? address.trim())
      const names = Buffer.from(JSON.stringify([name]))
      const body = await leader.request(RequestCode.CONTROLLER_GET_SYNC_STATE_DATA, {}, names)
      const { replicasInfoTable } = parseLenientJson(String(body)) as {
        replicasInfoTable?: Record<string, Replicas>
      }
      const { inSyncReplicas = [], notInSyncReplicas = [] } = replicasInfoTable?.[name] ?? {}
      const replicas = [...inSyncReplicas, ...notInSyncReplicas].map(each => each.brokerAddress)
      if (replicas.length > 0) return [...new Set(replicas)].sort()
      problems.push(`${leader.address} does not know it`)
    } catch (error) {
      problems.push(`${address}: ${reasonOf(error)}`)
    }
  }
  throw new Error(`no controller of controllerAddr lists ${name} (${problems.join('; ')})`)
}

/** Returns where each master's epoch begins in a broker's log, the oldest first. */
export async function readEpochs(broker: RemoteBroker): Promise<EpochEntryCache['epochList']> {
  return EpochEntryCache.decode(await broker.request(RequestCode.GET_BROKER_EPOCH_CACHE)).epochList
}

/**
 * Returns the end of the log that the master and all its in-sync slaves have; null if the broker is
 * a slave.
 */
export async function readReplicatedEnd(broker: RemoteBroker): Promise<number | null> {
  const status = HARuntimeInfo.decode(await broker.request(RequestCode.GET_BROKER_HA_STATUS))
  if (!status.master) return null
  const ends = status.haConnectionInfo.flatMap(each => (each.inSync ? [each.slaveAckOffset] : []))
  // An in-sync slave that is not connected can still be elected.
  if (ends.length < status.inSyncSlaveNums) return 0
  return Math.min(status.masterCommitLogMaxOffset, ...ends)
}
