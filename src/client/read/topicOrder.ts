import { QueryAssignmentRequestBody, RequestCode, ResponseCode } from '../../protocol/index.ts'
import type { Requester } from '../cluster/requester.ts'
import { rejectionError } from '../errors.ts'
import type { PopTarget } from './pop.ts'

const TRANSIENT: readonly number[] = [ResponseCode.SYSTEM_BUSY, ResponseCode.SERVICE_NOT_AVAILABLE]

/** How a broker group delivers a topic. */
export interface TopicDelivery {
  readonly order: 'KEY' | 'PRIORITY' | 'QUEUE'
  /** Whether workers should lease its messages; null if the broker does not know leases. */
  readonly leases: boolean | null
  /** For order by key, the retries after which the broker stops redelivering; otherwise null. */
  readonly retryMaxTimes: number | null
}

/**
 * Queries a topic with QUERY_ASSIGNMENT (400) and `orderOnly`. Unlike reading the topic's settings,
 * this only needs the `Sub` permission. Resolves to the response code if the broker rejects the
 * query. Rejects with a ClientError on a transient failure.
 */
export async function topicDelivery(
  instance: Requester,
  consumerGroup: string,
  { topic, brokerName }: PopTarget
): Promise<TopicDelivery | number> {
  const { clientId, caller } = instance
  const body = QueryAssignmentRequestBody.encode(
    QueryAssignmentRequestBody.of({ topic, consumerGroup, clientId, strategyName: 'AVG' })
  )
  const address = await instance.replica(topic, brokerName)
  const fields = { orderOnly: true }
  const response = await caller.call(address, RequestCode.QUERY_ASSIGNMENT, fields, { body })
  if (TRANSIENT.includes(response.code))
    throw rejectionError(address, response.code, response.remark)
  if (response.code !== ResponseCode.SUCCESS) return response.code
  const { orderBy, priorities, leases = null, retryMaxTimes = null } = response.header
  const unordered = priorities === true ? 'PRIORITY' : 'QUEUE'
  return { order: orderBy === 'KEY' ? 'KEY' : unordered, leases, retryMaxTimes }
}
