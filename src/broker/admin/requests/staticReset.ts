import {
  request as brokerRequest,
  logicalBrokerName,
  type QueueTable,
  RequestCode,
  ResponseCode,
  requiredLong
} from '../../../protocol/index.ts'
import type { Caller } from '../../core/handler.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { offsetHandlers } from '../../metadata/offsets/index.ts'
import { type StaticTopic, withStaticTopics } from '../../metadata/staticTopics/index.ts'

const handlers = new Map(withStaticTopics(offsetHandlers).map(each => [each.code, each]))

/**
 * Returns the offsets to which a group is reset in the logical queues that this group leads.
 * `timestamp` is in ms, -1 for the end.
 */
export async function logicalOffsetsByTime(
  { topicName: topic, mapping }: StaticTopic,
  timestamp: number,
  caller: Caller,
  broker: MetadataContext
): Promise<QueueTable<number>> {
  const brokerName = logicalBrokerName(mapping.scope)
  const table: QueueTable<number> = []
  for (const [id, segments] of Object.entries(mapping.queues)) {
    if (segments.at(-1)?.bname !== broker.config.settings.brokerName) continue
    const code = timestamp < 0 ? RequestCode.GET_MAX_OFFSET : RequestCode.SEARCH_OFFSET_BY_TIMESTAMP
    const fields = { topic, queueId: id, timestamp: String(timestamp) }
    const response = await invoke(code, fields, caller, broker)
    table.push([{ brokerName, queueId: Number(id), topic }, requiredLong(response, 'offset')])
  }
  return table
}

/** Stores offsets of logical queues. */
export async function storeLogicalOffsets(
  group: string,
  table: QueueTable<number>,
  caller: Caller,
  broker: MetadataContext
): Promise<void> {
  for (const [{ topic, queueId }, offset] of table) {
    const fields = { topic, queueId: String(queueId), commitOffset: String(offset) }
    await invoke(
      RequestCode.UPDATE_CONSUMER_OFFSET,
      { consumerGroup: group, ...fields },
      caller,
      broker
    )
  }
}

async function invoke(
  code: number,
  fields: Record<string, string>,
  caller: Caller,
  broker: MetadataContext
): Promise<Record<string, string>> {
  const response = await handlers.get(code)!.handle(brokerRequest(code, fields), caller, broker)
  if (response?.code === ResponseCode.SUCCESS) return response.extFields ?? {}
  throw new Error(response?.remark ?? `queue ${fields['queueId']} cannot be queried now, try again`)
}
