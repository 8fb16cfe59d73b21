import { type ClientConnection, queueKey } from '../../client/index.ts'
import { withUptimeTimeout } from '../../platform/index.ts'
import { ConsumerRunningInfo } from '../../protocol/index.ts'
import type { ClusterSource } from '../source.ts'

/** Maximum number of members that are queried for their queues. */
const MEMBERS_MAX = 100
/** Timeout for their responses, ms. */
const TIMEOUT_MS = 1_000

interface Owners {
  /** The id of the client that owns a queue, by `queueKey`. */
  readonly clients: Map<string, string>
  /** The retry limits that members have reported. */
  readonly retries: Set<number>
  /** The properties of each member that has responded, by client id. */
  readonly properties: Map<string, ReadonlyMap<string, string>>
}

/**
 * Queries the members of a group for their queues. Those that do not respond in time are omitted.
 */
export async function ownersOf(
  source: ClusterSource,
  group: string,
  members: readonly ClientConnection[]
): Promise<Owners> {
  const brokers = await source.brokers()
  const owners: Owners = { clients: new Map(), retries: new Set(), properties: new Map() }
  const requests = members.slice(0, MEMBERS_MAX).map(async ({ clientId }) => {
    const info = await runningInfo(source, brokers, { group, clientId, hasThreads: false })
    if (info !== null) owners.properties.set(clientId, info.properties)
    // Members without a limit of their own report -1.
    const retries = Number(info?.properties.get('maxReconsumeTimes'))
    if (retries >= 0) owners.retries.add(retries)
    for (const [queue] of info?.mqTable ?? []) owners.clients.set(queueKey(queue), clientId)
    for (const [queue] of info?.mqPopTable ?? []) owners.clients.set(queueKey(queue), clientId)
  })
  await withUptimeTimeout(source.clock, TIMEOUT_MS, Promise.all(requests))
  return owners
}

/** Returns a member's running info, or null if it reports none, as with gRPC clients. */
export async function runningInfo(
  { admin }: ClusterSource,
  brokers: readonly string[],
  member: { group: string; clientId: string; hasThreads: boolean }
): Promise<ConsumerRunningInfo | null> {
  const { group, clientId, hasThreads } = member
  for (const address of brokers) {
    try {
      const text = await admin.offsets.runningInfoText(address, group, clientId, hasThreads)
      return ConsumerRunningInfo.decode(Buffer.from(text))
    } catch {
      // The member is not connected to this broker, or does not respond.
    }
  }
  return null
}
