import {
  fieldText,
  logicalBrokerName,
  type QueueTable,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf,
  responseHeader
} from '../../../protocol/index.ts'
import { type Caller, handlersOf } from '../../core/handler.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { offsetHandlers } from '../../metadata/offsets/index.ts'
import { type StaticTopic, withStaticTopics } from './index.ts'

const handlers = withStaticTopics(offsetHandlers)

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
    const queue = { topic, queueId: Number(id) }
    const query =
      timestamp < 0
        ? requestOf(RequestCode.GET_MAX_OFFSET, queue)
        : requestOf(RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, { ...queue, timestamp })
    const { offset } = responseHeader(
      RequestCode.GET_MAX_OFFSET,
      await invoke(query, caller, broker)
    )
    table.push([{ brokerName, ...queue }, offset])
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
    const fields = { consumerGroup: group, topic, queueId, commitOffset: offset }
    await invoke(requestOf(RequestCode.UPDATE_CONSUMER_OFFSET, fields), caller, broker)
  }
}

async function invoke(
  request: RemotingCommand,
  caller: Caller,
  broker: MetadataContext
): Promise<RemotingCommand> {
  const handler = handlersOf(handlers, broker).find(({ code }) => code === request.code)!
  const response = await handler.handle(request, caller, broker)
  if (response?.code === ResponseCode.SUCCESS) return response
  const queueId = fieldText(request, 'queueId')
  throw new Error(response?.remark ?? `queue ${queueId} cannot be queried now, try again`)
}
