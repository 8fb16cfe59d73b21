import { QueryAssignmentRequestBody, RequestCode, ResponseCode } from '../../protocol/index.ts'
import type { Requester } from '../cluster/requester.ts'
import { rejectionError } from '../errors.ts'
import type { PopTarget } from './pop.ts'

const TRANSIENT: readonly number[] = [ResponseCode.SYSTEM_BUSY, ResponseCode.SERVICE_NOT_AVAILABLE]

/**
 * Queries the pop order of a topic with QUERY_ASSIGNMENT (400) and `orderOnly`. Unlike reading the
 * topic's settings, this only needs the `Sub` permission. Resolves to the response code if the
 * broker rejects the query. Rejects with a ClientError on a transient failure. For order by key,
 * `onRetryLimit` receives the number of retries after which the broker stops redelivering a
 * message.
 */
export async function topicOrder(
  instance: Requester,
  consumerGroup: string,
  { topic, brokerName }: PopTarget,
  onRetryLimit?: (retries: number) => void
): Promise<'KEY' | 'PRIORITY' | 'QUEUE' | number> {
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
  const { retryMaxTimes: limit } = response.header
  if (limit !== undefined) onRetryLimit?.(Number(limit))
  if (response.header.orderBy === 'KEY') return 'KEY'
  return response.header.priorities === true ? 'PRIORITY' : 'QUEUE'
}
