/** Keeps an empty broker from taking the name of another one, whose messages it would hide. */
import { join } from 'node:path'
import type { Disk } from '../../../platform/index.ts'
import {
  ClusterInfo,
  parseHostText,
  type RemotingCommand,
  RequestCode,
  requestOf,
  signed
} from '../../../protocol/index.ts'
import type { RemotingClient } from '../../../remoting/index.ts'
import type { Settings } from '../../config/index.ts'

const QUERY_TIMEOUT_MS = 1_000
const STATUS_TIMEOUT_MS = 3_000
const LEADER_ID = 0

/**
 * Rejects if this is a single broker without a store, and a name server lists another broker with
 * its name. This also works with RocketMQ's name servers. LedgerMQ's additionally reject it at
 * registration (`NameHolders`).
 */
export async function assertUniqueBrokerName(
  settings: Settings,
  address: string,
  disk: Disk,
  client: RemotingClient
): Promise<void> {
  const { part, rocketmqMasters, rootDirectory } = settings
  if (part !== 'master' || rocketmqMasters.length > 0) return
  if (await disk.exists(join(rootDirectory, 'raft'))) return
  const holder = (await listedLeaders(settings, client)).find(listed => listed !== address)
  if (holder !== undefined) throw new Error(nameConflictText(settings, holder))
}

/** Returns the addresses that name servers list as id 0 of this broker's name. */
export async function listedLeaders(
  { nameServers, brokerName }: Settings,
  client: RemotingClient
): Promise<string[]> {
  const responses = await Promise.allSettled(
    nameServers.map(async nameServer => {
      const command = requestOf(RequestCode.GET_BROKER_CLUSTER_INFO)
      const { body } = await client.invoke(nameServer, command, QUERY_TIMEOUT_MS)
      return ClusterInfo.decode(body).brokerAddrTable.get(brokerName)?.brokerAddrs.get(LEADER_ID)
    })
  )
  const listed = responses.flatMap(response =>
    response.status === 'rejected' ? [] : (response.value ?? [])
  )
  return [...new Set(listed)]
}

/**
 * Requests the Raft status of another broker with this one's name. One of another group responds
 * with SERVICE_NOT_AVAILABLE, but checks the account first.
 */
export function statusOfNamesake(
  { brokerName: bname, innerCredentials }: Settings,
  client: RemotingClient,
  address: string
): Promise<RemotingCommand> {
  const request = signed(requestOf(RequestCode.RAFT_STATUS, { bname }), innerCredentials)
  return client.invoke(address, request, STATUS_TIMEOUT_MS)
}

/** Returns why this broker is rejected, and the settings that fix it. */
export function nameConflictText({ brokerName, peers, part }: Settings, holder: string): string {
  const rejection = `${holder} has the same brokerName, ${brokerName}. This broker is empty and would hide its messages.`
  const otherwise = `For a broker of its own, set another brokerName. To replace ${holder} without its messages, stop it, remove enableControllerMode, and start this one when the name servers have dropped it (two minutes at most).`
  const first = parseHostText(holder)
  if (part !== 'master' || first === null) return `${rejection} ${otherwise}`
  const { host, port } = peers[0]!
  return [
    `${rejection} No controller is needed to make them one group. Add to both files, and restart ${holder} first:`,
    '  enableDLegerCommitLog=true',
    `  dLegerGroup=${brokerName}`,
    `  dLegerPeers=n0-${first.address}:${first.port + 1};n1-${host}:${port}`,
    '  raftJoin=true',
    `Add dLegerSelfId=n0 there, and dLegerSelfId=n1 here, with an empty storePathRootDir. Add a third member, so that one may fail (docs/operating/raft.md).`,
    otherwise
  ].join('\n')
}
