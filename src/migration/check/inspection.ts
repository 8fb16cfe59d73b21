/** Reads a running RocketMQ broker or DLedger group, and changes nothing. */
import { forEachConcurrently, reasonOf } from '../../platform/index.ts'
import {
  abilitiesOf,
  ClusterInfo,
  ConsumerConnection,
  type Credentials,
  compareText,
  KVTable,
  languageName,
  ProducerTableInfo,
  RequestCode,
  ResponseCode,
  type SourceClient,
  versionName
} from '../../protocol/index.ts'
import type { RemotingClient } from '../../remoting/index.ts'
import type { SharedSettings } from '../files/sourceSettings.ts'
import { hasController, readReplicas } from '../live/controller.ts'
import { LedgerMember, peersOf } from '../live/links/ledgerMember.ts'
import { RemoteBroker } from '../live/remoteBroker.ts'

export interface OldBroker {
  readonly remote: RemoteBroker
  readonly settings: ReadonlyMap<string, string>
  readonly version: string
  /** `host:port` from which the log is copied: the DLedger port, or haListenPort. */
  readonly logAddress: string
  readonly isMaster: boolean
}

/** Clients of one language and version. */
export interface ClientKind {
  readonly language: string
  readonly version: string
  readonly producerGroups: string[]
  readonly consumerGroups: string[]
}

/** Returns the broker at `addresses`, and the other members if it is in a group. */
export async function findOldBrokers(
  addresses: readonly string[],
  client: RemotingClient,
  credentials: Credentials | null
): Promise<OldBroker[]> {
  const at = (address: string): RemoteBroker => new RemoteBroker(address, client, credentials)
  const inspect = async (address: string): Promise<OldBroker> => {
    const remote = at(address)
    const settings = await remote.settings()
    const { table } = KVTable.decode(await remote.request(RequestCode.GET_BROKER_RUNTIME_INFO))
    const logAddress = isLedger(settings)
      ? new LedgerMember(remote.host, settings, client).address
      : `${remote.host}:${settings.get('haListenPort')}`
    const version = table.get('brokerVersionDesc') ?? 'unknown'
    const isMaster = settings.get('brokerRole') !== 'SLAVE'
    return { remote, settings, version, logAddress, isMaster }
  }
  const named = await Promise.all(addresses.map(inspect))
  const { settings } = named[0]!
  if (hasController(settings))
    return Promise.all(
      (await readReplicas(settings, at)).addresses.map(address =>
        inspect(address).catch((error: unknown) => {
          throw new Error(
            `the controller could elect ${address}: start it, or remove it with RocketMQ's mqadmin cleanBrokerMetadata (${reasonOf(error)})`
          )
        })
      )
    )
  if (!isLedger(settings) || named.length === peersOf(settings).length) return named
  const failures: string[] = []
  for (const nameServer of (settings.get('namesrvAddr') ?? '').split(';')) {
    let members: string[]
    try {
      const body = await at(nameServer.trim()).request(RequestCode.GET_BROKER_CLUSTER_INFO)
      const group = ClusterInfo.decode(body).brokerAddrTable.get(settings.get('brokerName') ?? '')
      members = [...(group?.brokerAddrs.values() ?? [])].sort(compareText)
    } catch (error) {
      failures.push(reasonOf(error))
      continue
    }
    if (members.length > 0) return Promise.all(members.map(inspect))
  }
  throw new Error(
    `the name servers do not list the members of this DLedger group${failures.length > 0 ? ` (${failures.join('; ')})` : ''}: pass all of them to -b, separated by ";"`
  )
}

export function isLedger(settings: ReadonlyMap<string, string>): boolean {
  return settings.get('enableDLegerCommitLog') === 'true'
}

/** Returns the connected clients, and the groups among them that broadcast. */
export async function findClients(
  master: RemoteBroker,
  { groups }: SharedSettings
): Promise<{
  clients: SourceClient[]
  kinds: ClientKind[]
  broadcasting: string[]
  untested: string[]
}> {
  const untested = new Set<string>()
  const kinds = new Map<string, ClientKind>()
  const byId = new Map<string, SourceClient>()
  const add = (
    client: { clientId: string; language: number; version: number },
    address: string,
    list: 'producerGroups' | 'consumerGroups',
    group: string
  ): void => {
    byId.set(client.clientId, { clientId: client.clientId, address, group })
    const [language, version] = [languageName(client.language), versionName(client.version)]
    const key = `${language} ${version}`
    if (!abilitiesOf(client).isTestedInCutover) untested.add(key)
    const kind = kinds.get(key) ?? { language, version, producerGroups: [], consumerGroups: [] }
    kinds.set(key, kind)
    if (!kind[list].includes(group)) kind[list].push(group)
  }
  const producers = await master.call(RequestCode.GET_ALL_PRODUCER_INFO, {})
  if (producers.code === ResponseCode.SUCCESS && producers.body !== null)
    for (const [group, clients] of ProducerTableInfo.decode(producers.body).data)
      for (const client of clients)
        if (group !== 'CLIENT_INNER_PRODUCER')
          add(client, client.remoteIP.replace(/.*\//, ''), 'producerGroups', group)
  const broadcasting: string[] = []
  await forEachConcurrently(groups, async ({ groupName: consumerGroup }) => {
    const { code, body } = await master.call(RequestCode.GET_CONSUMER_CONNECTION_LIST, {
      consumerGroup
    })
    if (code !== ResponseCode.SUCCESS || body === null) return
    const { connectionSet, messageModel } = ConsumerConnection.decode(body)
    for (const client of connectionSet)
      add(client, client.clientAddr, 'consumerGroups', consumerGroup)
    if (messageModel === 'BROADCASTING') broadcasting.push(consumerGroup)
  })
  return {
    clients: [...byId.values()],
    kinds: [...kinds.values()],
    broadcasting,
    untested: [...untested]
  }
}
