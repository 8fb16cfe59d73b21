import {
  GetConsumerListByGroupResponseBody,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  request
} from '../../../protocol/index.ts'
import type { MetadataContext } from '../context.ts'

/** Time for the answers of the other members, ms. */
const ANSWERS_TIMEOUT_MS = 500

/** Field of a GET_CONSUMER_LIST_BY_GROUP that is to be answered without asking other members. */
export const OWN_CONSUMERS_ONLY = '__LMQ_OWN'

/** Returns the client ids of a group's consumers that this member has heard. */
export function heardConsumerIds(broker: MetadataContext, group: string): string[] {
  const members = broker.consumers.find(group)?.members.values() ?? []
  return [...new Set([...members].map(({ clientId }) => clientId))]
}

/**
 * Resolves to the client ids of a group's consumers. Until this member has been up for as long as
 * heartbeats take, it asks the others too: a consumer that is missing in the list gives up its
 * queues. A restarted leader is in that position when the group hands the leadership back to it.
 */
export async function consumerIds(broker: MetadataContext, group: string): Promise<string[]> {
  const ids = heardConsumerIds(broker, group)
  if (broker.knowsConsumers()) return ids
  const question = request(RequestCode.GET_CONSUMER_LIST_BY_GROUP, {
    consumerGroup: group,
    [OWN_CONSUMERS_ONLY]: 'true'
  })
  const answers = await askOtherMembers(broker, question)
  const more = answers.flatMap(
    ({ body }) => GetConsumerListByGroupResponseBody.decode(body).consumerIdList
  )
  return [...new Set([...ids, ...more])]
}

/** Resolves to the successful answers of the connected members. Late ones are left out. */
export async function askOtherMembers(
  broker: MetadataContext,
  question: RemotingCommand
): Promise<RemotingCommand[]> {
  const { members, selfId } = broker.store.raft.status()
  const others = members.filter(
    ({ id, connected, brokerAddress }) => id !== selfId && connected && brokerAddress !== ''
  )
  const answers = await Promise.all(
    others.map(({ brokerAddress }) =>
      broker.members.invoke(brokerAddress, question, ANSWERS_TIMEOUT_MS).catch(() => null)
    )
  )
  return answers.filter(
    (answer): answer is RemotingCommand => answer?.code === ResponseCode.SUCCESS
  )
}
