import {
  GetConsumerListByGroupResponseBody,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf,
  response,
  responseTo
} from '../../../protocol/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'

/** Timeout for the other members' responses, in ms. */
const QUERY_TIMEOUT_MS = 500

/** Returns the client ids of a group's consumers whose heartbeats this member has received. */
function localConsumerIds(broker: MetadataContext, group: string): string[] {
  const members = broker.consumers.find(group)?.members.values() ?? []
  return [...new Set([...members].map(({ clientId }) => clientId))]
}

/**
 * Resolves to the client ids of a group's consumers. Until this member has been up for a heartbeat
 * interval, it also queries the others: a consumer that is missing from the list releases its
 * queues. This happens to a restarted leader when the group transfers the leadership back to it.
 */
export async function consumerIds(broker: MetadataContext, group: string): Promise<string[]> {
  const ids = localConsumerIds(broker, group)
  if (broker.knowsConsumers()) return ids
  const query = requestOf(RequestCode.GET_CONSUMER_LIST_BY_GROUP, {
    consumerGroup: group,
    __LMQ_OWN: true
  })
  const responses = await queryOtherMembers(broker, query)
  const more = responses.flatMap(
    ({ body }) => GetConsumerListByGroupResponseBody.decode(body).consumerIdList
  )
  return [...new Set([...ids, ...more])]
}

/** Resolves to the successful responses of the connected members. Late ones are omitted. */
export async function queryOtherMembers(
  broker: MetadataContext,
  query: RemotingCommand
): Promise<RemotingCommand[]> {
  const { members, selfId } = broker.store.raft.status()
  const others = members.filter(
    ({ id, connected, brokerAddress }) => id !== selfId && connected && brokerAddress !== ''
  )
  const responses = await Promise.all(
    others.map(({ brokerAddress }) =>
      broker.members.invoke(brokerAddress, query, QUERY_TIMEOUT_MS).catch(() => null)
    )
  )
  return responses.filter((each): each is RemotingCommand => each?.code === ResponseCode.SUCCESS)
}

/**
 * GET_CONSUMER_LIST_BY_GROUP (38), as RocketMQ's `ConsumerManageProcessor`. An empty list is an
 * error, so that clients keep their queues. An incomplete one would take queues from consumers.
 */
export const consumerList: Handlers<MetadataContext> = {
  async GET_CONSUMER_LIST_BY_GROUP(request, caller, broker) {
    const { consumerGroup: name } = request.header
    const member = broker.consumers.find(name)?.members.get(caller.connection.id)
    if (member !== undefined) member.rebalancedMs = broker.platform.clock.monotonicMs()
    const isLocalOnly = caller.forwarded && request.header.__LMQ_OWN !== undefined
    const consumerIdList = isLocalOnly
      ? localConsumerIds(broker, name)
      : await consumerIds(broker, name)
    if (consumerIdList.length === 0)
      return response(ResponseCode.SYSTEM_ERROR, `no consumer for this group, ${name}`)
    return responseTo(request, {}, { consumerIdList })
  }
}
