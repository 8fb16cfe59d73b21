/** Confines a proxy, gateway or console to one of the clusters that share its name servers. */
import { compareText, RequestCode, Strictness } from '../../protocol/index.ts'
import type { Requester } from '../cluster/requester.ts'
import { ClientError } from '../errors.ts'
import { TtlCache } from '../ttlCache.ts'
import { groupsIn, type Membership, readMembership } from './membership.ts'

/** Shortest interval between two attempts to choose a cluster, ms. */
const RETRY_MS = 1_000
/** RocketMQ's stock rmq-proxy.json names it, whatever the brokers' cluster is called. */
const STOCK_NAME = 'DefaultCluster'

export interface ClusterChoice {
  /** The setting `rocketMQClusterName`. */
  readonly name: string | undefined
  readonly hasAccessControl: boolean
  /** For gateways: resolves to the group that has their state, or null before their first start. */
  readonly home?: () => Promise<string | null>
}

/** Resolves to the `Strictness` of the settings of any broker. Rejects with a ClientError. */
export async function strictnessAt({ caller }: Requester, address: string): Promise<number> {
  const config = await caller.query(address, RequestCode.GET_BROKER_CONFIG)
  const isOn = (key: string): boolean => config.get(key) === 'true'
  const policies = isOn('authorizationEnabled') ? Strictness.AUTHORIZES : Strictness.OPEN
  if (isOn('authenticationEnabled')) return Strictness.AUTHENTICATES + policies
  return isOn('aclEnable') ? Strictness.FULL : policies
}

/**
 * Hides other clusters from the client's routes and lists of brokers. The choice lasts until the
 * client is closed, and lookups reject with NO_LEADER while it is in doubt. A server without access
 * control has no privileges to protect, and sees all clusters unless it names a known one.
 */
export function serveOneCluster(client: Requester, choice: ClusterChoice): void {
  const { platform, logger, outages } = client
  const { name, hasAccessControl } = choice
  if (!name && !hasAccessControl) return
  let served: string | null = null
  const attempts = new TtlCache(platform.clock, RETRY_MS, async () => {
    const membership = await readMembership(client)
    if (!name) served = await choose(client, membership, choice)
    else if (membership.clusters.has(name)) served = name
    else if (name === STOCK_NAME && hasAccessControl) served = await onlySecured(client, membership)
    if (served !== null) logger.info('Serving one cluster', { cluster: served })
  })
  client.nameServers.restrict(async () => {
    if (served === null) await attempts.get('')
    if (served !== null || !hasAccessControl) return served
    const error = new ClientError('NO_LEADER', `the cluster ${name || 'to serve'} is unknown`)
    outages.failed(attempts, 'LMQ6130: No cluster is served: start it, or name it', error)
    throw error
  })
}

/** Resolves to the only cluster, or the one that checks the client's account; null in doubt. */
async function choose(
  client: Requester,
  membership: Membership,
  { home }: ClusterChoice
): Promise<string | null> {
  const { clusters, brokers, records } = membership
  const group = (await home?.()) ?? null
  const former = group === null ? null : (brokers.get(group) ?? records.get(group))?.cluster
  if (former === undefined) return null
  const names = [...clusters.keys()].sort(compareText)
  if (names.length <= 1) return names[0] ?? null
  const hasFormer = former !== null && clusters.has(former)
  if (hasFormer && (await stateOf(client, membership, former)) === 'secured') return former
  const states = await Promise.all(names.map(name => stateOf(client, membership, name)))
  const secured = names.filter((_, at) => states[at] === 'secured')
  if (hasFormer && states[names.indexOf(former)] !== 'open') return null
  if (secured.length === 0 && states.includes('unknown')) return null
  // Gateways record their home, so their choice among equals is the same after a restart.
  if (home !== undefined) return secured[0] ?? (hasFormer ? former : names[0]!)
  return secured.length === 1 ? secured[0]! : null
}

/** Resolves to the only cluster if it checks the client's account, else to null. */
async function onlySecured(client: Requester, membership: Membership): Promise<string | null> {
  const [only, second] = membership.clusters.keys()
  if (only === undefined || second !== undefined) return null
  return (await stateOf(client, membership, only)) === 'secured' ? only : null
}

/** Resolves to 'unknown' for a cluster that is down, or rejects the client's account. */
async function stateOf(
  client: Requester,
  membership: Membership,
  cluster: string
): Promise<'secured' | 'open' | 'unknown'> {
  const isSecuredAt = async (address: string): Promise<boolean> =>
    (await strictnessAt(client, address)) > Strictness.OPEN
  const groups = await Promise.all(
    groupsIn(membership, cluster).map(({ addresses }) =>
      Promise.any([...addresses.values()].map(isSecuredAt)).catch(() => null)
    )
  )
  return groups.includes(true) ? 'secured' : groups.includes(null) ? 'unknown' : 'open'
}
