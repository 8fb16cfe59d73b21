/**
 * Fills the KV table of a replaced name server from the others. Name servers do not know each
 * other, so a leader does it. A table without any log id is one that no leader has seen before.
 */
import { forEachConcurrently } from '../../../platform/index.ts'
import {
  GATEWAY_HOMES,
  GROUP_RECORDS,
  KVTable,
  ORDER_TOPIC_CONFIG,
  RequestCode,
  ResponseCode,
  requestOf,
  signed,
  WITNESS_NAMESPACE
} from '../../../protocol/index.ts'
import type { ClusterContext } from '../context.ts'
import { GROUP_LOGS } from './formerLogs.ts'
import { callNameServer, queryKvList } from './nameServerCalls.ts'

/** A key among the log ids, which marks a table whose copy has to be repeated. */
const INCOMPLETE = '%incomplete'
/** The namespaces that matter at a name server which cannot list its own. */
const KNOWN_NAMESPACES = [ORDER_TOPIC_CONFIG, GATEWAY_HOMES, GROUP_LOGS]
/** Records have their own exchange, and the markers of a failover belong to one witness. */
const NOT_COPIED = [GROUP_RECORDS, WITNESS_NAMESPACE]

/** Returns whether a name server with these log ids may lack entries that the others have. */
export function needsCopy(firstLogIds: ReadonlyMap<string, string>): boolean {
  return firstLogIds.size === 0 || firstLogIds.has(INCOMPLETE)
}

/**
 * Adds the entries that the name server at `target` lacks. Resolves to false if the copy has to be
 * repeated, because no other name server was available. Rejects if the target fails.
 */
export async function copyEntries(
  broker: ClusterContext,
  target: string,
  firstLogIds: ReadonlyMap<string, string>
): Promise<boolean> {
  const sources = broker.config.settings.nameServers.filter(address => address !== target)
  // RocketMQ's name servers are not ours to fill, and would overwrite their entries.
  if (sources.length === 0 || (await namespacesAt(broker, target)) === null) return true
  const mark = { namespace: GROUP_LOGS, key: INCOMPLETE }
  // The mark precedes the log ids, so that the next leader finishes an interrupted copy.
  if (!firstLogIds.has(INCOMPLETE))
    await callNameServer(
      broker,
      target,
      requestOf(RequestCode.PUT_KV_CONFIG, { ...mark, value: '1' })
    )
  const tables = await Promise.all(sources.map(at => tableAt(broker, at).catch(() => null)))
  const complete = tables.filter(table => table && !needsCopy(table.get(GROUP_LOGS) ?? new Map()))
  const entries = (complete.length > 0 ? complete : tables).flatMap(table =>
    [...(table ?? [])].flatMap(([namespace, values]) =>
      Array.from(values, ([key, value]) => ({ namespace, key, value, ifAbsent: true }))
    )
  )
  await forEachConcurrently(entries, async entry => {
    await callNameServer(broker, target, requestOf(RequestCode.PUT_KV_CONFIG, entry))
  })
  if (complete.length === 0 && tables.includes(null)) return false
  await callNameServer(broker, target, requestOf(RequestCode.DELETE_KV_CONFIG, mark))
  if (complete.length > 0)
    broker.logger.info('KV table copied to a name server', { nameServer: target })
  return true
}

/** Resolves to the entries by namespace and key. */
async function tableAt(
  broker: ClusterContext,
  address: string
): Promise<Map<string, KVTable['table']>> {
  const table = new Map<string, KVTable['table']>()
  for (const namespace of (await namespacesAt(broker, address)) ?? KNOWN_NAMESPACES)
    if (!NOT_COPIED.includes(namespace))
      table.set(namespace, await queryKvList(broker, address, namespace))
  return table
}

/** Resolves to null for a name server of RocketMQ or of an earlier version. */
async function namespacesAt(
  { client, config }: ClusterContext,
  address: string
): Promise<string[] | null> {
  const { innerCredentials, registerTimeoutMs } = config.settings
  const query = signed(requestOf(RequestCode.LIST_KV_NAMESPACES), innerCredentials)
  const { code, body, remark } = await client.invoke(address, query, registerTimeoutMs)
  if (code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED) return null
  if (code !== ResponseCode.SUCCESS) throw new Error(`code ${code}: ${remark ?? ''}`)
  return [...KVTable.decode(body).table.keys()]
}
