import { compareText, RequestCode } from '../../protocol/index.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { anyAddress, leaderAddress, subscribeQueues, type TopicRoute } from '../cluster/route.ts'
import { asError, ClientError } from '../errors.ts'
import { type AllocationStrategy, allocateQueues } from './allocation.ts'

/**
 * Queues of one topic after a rebalance; null to keep the old assignment, because the members are
 * unknown; `missing` if the topic does not exist.
 */
export type Assignment = readonly MessageQueue[] | 'missing' | null

/** The properties of a consumer that a rebalance needs. */
export interface RebalancedGroup {
  readonly instance: ClientInstance
  readonly options: {
    readonly group: string
    readonly clustering: boolean
    readonly allocation: AllocationStrategy
  }
}

/** Members of the group that a broker knows. */
export interface Members {
  /** `host:port` of the broker. */
  readonly address: string
  readonly clientIds: readonly string[]
}

/**
 * Returns this client's queues of a topic, based on the members that a broker knows
 * (`RebalanceImpl`). `known` caches the member lists fetched in this round, and new ones are added
 * to it.
 */
export async function assignTopic(
  group: RebalancedGroup,
  topic: string,
  known: Members[]
): Promise<Assignment> {
  const { instance, options } = group
  try {
    const route = await instance.routes.get(topic)
    if (route === null) return 'missing'
    const queues = subscribeQueues(route)
    if (!options.clustering) return queues
    const members = await groupMembers(group, route, known)
    if (members === null) return null
    return allocateQueues(options.allocation, instance.clientId, queues, members.clientIds)
  } catch (error) {
    const fields = { group: options.group, topic, error: asError(error).message }
    if (error instanceof ClientError) {
      instance.logger.debug('The queues of a topic could not be assigned yet', fields)
    } else
      instance.logger.error(
        'LMQ5005: The allocation strategy failed, keeping the current assignment',
        fields
      )
    return null
  }
}

/**
 * GET_CONSUMER_LIST_BY_GROUP (38). Resolves to null if no broker lists any member, or if the list
 * lacks this client. A broker that just started does not know all members yet, which is no reason
 * to release all queues.
 */
async function groupMembers(
  group: RebalancedGroup,
  route: TopicRoute,
  known: Members[]
): Promise<Members | null> {
  const { instance, options } = group
  const brokers = [...route.brokers].sort((a, b) => compareText(a.brokerName, b.brokerName))
  for (const broker of brokers) {
    const address = leaderAddress(broker) ?? anyAddress(broker)
    if (address === null) continue
    const named = known.find(members => members.address === address)
    if (named !== undefined) return named
    try {
      const code = RequestCode.GET_CONSUMER_LIST_BY_GROUP
      const fields = { consumerGroup: options.group }
      const { consumerIdList: clientIds } = await instance.caller.query(address, code, fields)
      if (!clientIds.includes(instance.clientId)) continue
      const members = { address, clientIds }
      known.push(members)
      return members
    } catch (error) {
      instance.logger.debug('A broker did not list the members of the group', {
        group: options.group,
        address,
        error: asError(error).message
      })
    }
  }
  // Repeats the heartbeats; the list is requested again soon.
  instance.heartbeatAll()
  instance.routes.refreshSoon(route.topic)
  return null
}
