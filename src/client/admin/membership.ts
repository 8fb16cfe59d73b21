/** Compares the broker groups that name servers list with those that should exist. */
import {
  type ClusterInfo,
  compareText,
  GROUP_RECORDS,
  type GroupRecord,
  parseGroupRecords,
  RequestCode,
  ResponseCode,
  supersedes
} from '../../protocol/index.ts'
import { brokerDataOf } from '../cluster/bodies.ts'
import type { Requester } from '../cluster/requester.ts'
import { type BrokerData, LEADER_ID, withoutReplaced } from '../cluster/route.ts'
import { badArgument } from '../errors.ts'

export interface Membership {
  /** Broker names by cluster. */
  readonly clusters: ReadonlyMap<string, readonly string[]>
  /** All groups. One that no name server lists is *missing*, and has no addresses. */
  readonly brokers: ReadonlyMap<string, BrokerData>
  readonly records: ReadonlyMap<string, GroupRecord>
}

interface Listing {
  readonly address: string
  readonly groups: readonly BrokerData[]
  /** Clusters by broker name. A restarted name server knows these before it has their records. */
  readonly awaited: ReadonlyMap<string, string>
  readonly records: ReadonlyMap<string, GroupRecord>
}

/**
 * Queries one name server, and also the others if it lacks a group or a leader. Later reads go to
 * the one that lists the most groups. Rejects if none is reachable.
 */
export async function readMembership(
  instance: Requester,
  from?: readonly string[]
): Promise<Membership> {
  const { nameServers, caller } = instance
  const code = RequestCode.GET_BROKER_CLUSTER_INFO
  const listingAt = async (at: string, known?: ClusterInfo): Promise<Listing> => {
    const info = known ?? (await caller.query(at, code))
    const groups = [...info.brokerAddrTable.values()].map(brokerDataOf)
    const awaited = info.awaitedGroups ?? new Map()
    return { address: at, groups, awaited, records: await recordsAt(instance, at) }
  }
  if (from !== undefined) return merge(await Promise.all(from.map(at => listingAt(at))))
  const { address, command } = await nameServers.request(code, undefined, { allClusters: true })
  const listings = [await listingAt(address, command.decodeBody())]
  const first = merge(listings)
  const isLed = [...first.brokers.values()].every(({ addresses }) => addresses.has(LEADER_ID))
  if (isLed && first.brokers.size > 0) return first
  const others = nameServers.addresses.filter(other => other !== address)
  for (const result of await Promise.allSettled(others.map(at => listingAt(at))))
    if (result.status === 'fulfilled') listings.push(result.value)
  listings.sort((a, b) => b.groups.length - a.groups.length)
  nameServers.prefer(listings[0]!.address)
  return merge(listings)
}

/** Returns the records that one name server has. */
async function recordsAt(
  { caller, platform }: Requester,
  address: string
): Promise<Map<string, GroupRecord>> {
  const fields = { namespace: GROUP_RECORDS }
  const response = await caller.call(address, RequestCode.GET_KVLIST_BY_NAMESPACE, fields)
  const isFound = response.code === ResponseCode.SUCCESS
  return parseGroupRecords(isFound ? response.decodeBody().table : [], platform.clock.wallMs())
}

function merge(listings: readonly Listing[]): Membership {
  const brokers = new Map<string, BrokerData>()
  const records = new Map<string, GroupRecord>()
  for (const listing of listings) {
    for (const group of listing.groups)
      if (!brokers.get(group.brokerName)?.addresses.has(LEADER_ID))
        brokers.set(group.brokerName, group)
    for (const [name, record] of listing.records)
      if (supersedes(record, records.get(name))) records.set(name, record)
  }
  const expected = new Map(listings.flatMap(({ awaited }) => [...awaited]))
  for (const [brokerName, { cluster }] of records) expected.set(brokerName, cluster)
  for (const [brokerName, cluster] of expected)
    if (records.get(brokerName)?.state !== 'removed' && !brokers.has(brokerName))
      brokers.set(brokerName, { cluster, brokerName, addresses: new Map() })
  const clusters = new Map<string, string[]>()
  for (const { cluster, brokerName } of brokers.values())
    clusters.set(cluster, [...(clusters.get(cluster) ?? []), brokerName])
  return { clusters, brokers, records }
}

/**
 * Returns the groups of a cluster, or of all if it is null, sorted by name and without replaced
 * ones. Throws BAD_ARGUMENT if the cluster is unknown.
 */
export function groupsIn(
  { clusters, brokers }: Omit<Membership, 'records'>,
  cluster: string | null
): BrokerData[] {
  const names = cluster === null ? brokers.keys() : clusters.get(cluster)
  if (names === undefined) {
    const known = [...clusters.keys()].join(', ') || 'none'
    throw badArgument(`the cluster ${cluster} is unknown to the name server (known: ${known})`)
  }
  const groups = [...names].sort(compareText).map(name => brokers.get(name))
  return withoutReplaced(groups.filter(data => data !== undefined))
}

export function isMissing({ addresses }: BrokerData): boolean {
  return addresses.size === 0
}

/** Describes a group that has no leader, or is missing. */
export function absenceText(group: BrokerData): string {
  return isMissing(group)
    ? `the broker group ${group.brokerName} is missing: none of its brokers is registered. Start it, or give up its messages: mqadmin removeBrokerGroup -b ${group.brokerName} --force`
    : `${group.brokerName}: no leader`
}
