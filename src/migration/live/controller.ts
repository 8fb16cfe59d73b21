/** Requests that are specific to a replica group in controller mode (RocketMQ 5.1.1 or later). */
import { type Clock, pause, reasonOf } from '../../platform/index.ts'
import {
  compareText,
  EpochEntryCache,
  HARuntimeInfo,
  parseLenientJson,
  RequestCode,
  responseHeader
} from '../../protocol/index.ts'
import type { RemoteBroker } from './remoteBroker.ts'

type Settings = ReadonlyMap<string, string>

/** A broker asks the controller for its role every 5 s (`syncBrokerMetadataPeriod`). */
const ELECTION_MS = 30_000
/** Default of `controllerHeartBeatTimeoutMills`. The controller checks it every 5 s. */
const HEARTBEAT_MS = 10_000
const ELECTION_POLL_MS = 200

/** `BrokerReplicasInfo.ReplicasInfo` */
interface ReplicasInfo {
  readonly masterAddress?: string | null
  readonly masterEpoch?: number
  readonly inSyncReplicas?: readonly { brokerAddress: string; alive?: boolean }[]
  readonly notInSyncReplicas?: readonly { brokerAddress: string }[]
}

/** The controller's view of a broker name. */
export interface Replicas {
  /** Null if none is elected. */
  readonly master: string | null
  readonly epoch: number
  /** Number of brokers in the in-sync set, with the master. */
  readonly inSync: number
  /** The slaves in that set whose heartbeats under this name have not timed out. */
  readonly candidates: readonly string[]
  /** All brokers that it could elect, running or not. */
  readonly addresses: readonly string[]
}

type Connect = (address: string) => RemoteBroker

export function hasController(settings: Settings): boolean {
  return settings.get('enableControllerMode') === 'true'
}

/** Asks the controllers of a broker with these settings about its name. */
export async function readReplicas(settings: Settings, at: Connect): Promise<Replicas> {
  const name = settings.get('brokerName') ?? ''
  const problems: string[] = []
  for (const address of (settings.get('controllerAddr') ?? '').split(';')) {
    try {
      const code = RequestCode.CONTROLLER_GET_METADATA_INFO
      const header = responseHeader(code, await at(address.trim()).call(code, {}))
      const leader = at(header.controllerLeaderAddress ?? address.trim())
      const names = Buffer.from(JSON.stringify([name]))
      const body = await leader.request(RequestCode.CONTROLLER_GET_SYNC_STATE_DATA, {}, names)
      const { replicasInfoTable } = parseLenientJson(String(body)) as {
        replicasInfoTable?: Record<string, ReplicasInfo>
      }
      const info = replicasInfoTable?.[name] ?? {}
      const {
        masterAddress,
        masterEpoch: epoch = 0,
        inSyncReplicas = [],
        notInSyncReplicas = []
      } = info
      const replicas = [...inSyncReplicas, ...notInSyncReplicas].map(each => each.brokerAddress)
      if (replicas.length > 0)
        return {
          master: masterAddress || null,
          epoch,
          inSync: inSyncReplicas.length,
          candidates: inSyncReplicas.flatMap(({ brokerAddress, alive }) =>
            alive === true && brokerAddress !== masterAddress ? brokerAddress : []
          ),
          addresses: [...new Set(replicas)].sort(compareText)
        }
      problems.push(`${leader.address} does not know it`)
    } catch (error) {
      problems.push(`${address}: ${reasonOf(error)}`)
    }
  }
  throw new Error(`no controller of controllerAddr lists ${name} (${problems.join('; ')})`)
}

/**
 * Resolves when the controller has lastingly elected a broker that was just renamed. When the
 * heartbeats under its last name time out, the controller closes its connection, and then holds an
 * election because of that.
 */
export async function awaitElection(settings: Settings, at: Connect, clock: Clock): Promise<void> {
  await pause(clock, 2 * heartbeatTimeoutMs(settings))
  const deadlineMs = clock.monotonicMs() + ELECTION_MS
  while ((await readReplicas(settings, at)).master === null) {
    if (clock.monotonicMs() > deadlineMs) throw new Error('the controller elects no master')
    await pause(clock, ELECTION_POLL_MS)
  }
}

/**
 * Resolves when the controller considers the renamed slaves dead. If the master timed out first, it
 * would elect one of them and shrink the in-sync set to it, and no rollback could elect the master.
 */
export async function awaitSlavesExpired(
  settings: Settings,
  at: Connect,
  clock: Clock
): Promise<void> {
  const deadlineMs = clock.monotonicMs() + heartbeatTimeoutMs(settings) + ELECTION_MS
  for (; ; await pause(clock, ELECTION_POLL_MS)) {
    const { candidates } = await readReplicas(settings, at)
    if (candidates.length === 0) return
    if (clock.monotonicMs() > deadlineMs)
      throw new Error(`the controller can still elect ${candidates.join(', ')}: try again`)
  }
}

function heartbeatTimeoutMs(settings: Settings): number {
  return Number(settings.get('controllerHeartBeatTimeoutMills') ?? HEARTBEAT_MS)
}

/** Returns why a master cannot send its log from `position` on; null if it can. */
export function epochProblem(
  [first]: EpochEntryCache['epochList'],
  position: number
): string | null {
  if (first === undefined || first.startOffset <= position) return null
  return `its log before ${first.startOffset} is from before controller mode, and is not sent to replicas: wait until it has expired, or import the store`
}

/** Returns where each master's epoch begins in a broker's log, the oldest first. */
export async function readEpochs(broker: RemoteBroker): Promise<EpochEntryCache['epochList']> {
  return EpochEntryCache.decode(await broker.request(RequestCode.GET_BROKER_EPOCH_CACHE)).epochList
}

/**
 * Returns the end of the log that the master and all its in-sync slaves have; null if one of those
 * is not connected. Rejects if the broker is a slave. `agrees` may dispute the master's number of
 * in-sync slaves, for which the result is null too.
 */
export async function readReplicatedEnd(
  broker: RemoteBroker,
  agrees = async (_slaves: number) => true
): Promise<number | null> {
  const status = HARuntimeInfo.decode(await broker.request(RequestCode.GET_BROKER_HA_STATUS))
  if (!status.master) throw new Error('the controller has elected another master')
  const ends = status.haConnectionInfo.flatMap(each => (each.inSync ? [each.slaveAckOffset] : []))
  if (ends.length < status.inSyncSlaveNums || !(await agrees(status.inSyncSlaveNums))) return null
  return Math.min(status.masterCommitLogMaxOffset, ...ends)
}
