/** The name server's copy of the records of broker groups (src/protocol/groupRecords.ts). */
import {
  GROUP_RECORDS,
  type GroupRecord,
  type GroupState,
  groupRecordText,
  nextGroupRecord,
  parseGroupRecord,
  parseGroupRecords,
  RequestCode,
  requestOf,
  supersedes
} from '../protocol/index.ts'
import type { NameServerContext } from './context.ts'
import { LEADER_ID } from './routeTypes.ts'

export function groupRecord(
  { kv, wallMs }: NameServerContext,
  brokerName: string
): GroupRecord | undefined {
  return parseGroupRecord(kv.get(GROUP_RECORDS, brokerName), wallMs())
}

/** Returns whether there are records, and the leaders of all their groups have registered. */
export function hasAllGroups(
  { kv, table }: Pick<NameServerContext, 'kv' | 'table'>,
  wallMs: number
): boolean {
  const records = parseGroupRecords(kv.list(GROUP_RECORDS) ?? [], wallMs)
  for (const [name, { state }] of records)
    if (state !== 'removed' && !table.groups.get(name)?.members.has(LEADER_ID)) return false
  return records.size > 0
}

/** Stores a record unless it is outdated, and notifies the leaders, which copy it to their logs. */
export async function putGroupRecord(
  context: NameServerContext,
  brokerName: string,
  record: GroupRecord
): Promise<void> {
  const { kv } = context
  const known = groupRecord(context, brokerName)
  if (known !== undefined && supersedes(known, record)) return
  if (record.state === 'removed' && known?.state !== 'removed') context.holders.release(brokerName)
  const saved = kv.put(GROUP_RECORDS, brokerName, groupRecordText(record))
  notifyLeaders(context, record.cluster)
  await saved
}

/** Makes the leaders of a cluster query its groups and their records. */
export function notifyLeaders(
  { kv, table }: Pick<NameServerContext, 'kv' | 'table'>,
  cluster: string
): void {
  for (const name of table.clusters.get(cluster) ?? []) {
    // RocketMQ's brokers have no record, and do not know the notification.
    if (kv.get(GROUP_RECORDS, name) === null) continue
    const leader = table.groups.get(name)?.members.get(LEADER_ID)
    leader?.connection?.oneway(requestOf(RequestCode.PUT_KV_CONFIG))
  }
}

/** Changes the state of a group that has a record, so that RocketMQ's tools change it durably. */
export async function setGroupState(
  context: NameServerContext,
  brokerName: string,
  state: GroupState
): Promise<void> {
  const known = groupRecord(context, brokerName)
  if (known === undefined || known.state === 'removed') return
  await putGroupRecord(context, brokerName, nextGroupRecord(known, state, context.wallMs()))
}
