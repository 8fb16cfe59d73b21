import {
  ConsumerRunningInfo,
  RequestCode,
  ResponseCode,
  requestOf
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'

/** Maximum response size in bytes. Each queue of the consumer takes about 400. */
const RESPONSE_BYTES_MAX = 524_288

/**
 * Queries a consumer for its settings and state. Resolves to null if the client rejects the query,
 * and rejects if it sends no readable response.
 */
export async function queryRunningInfo(
  connection: Connection,
  consumerGroup: string,
  timeoutMs: number
): Promise<ConsumerRunningInfo | null> {
  const fields = { consumerGroup, clientId: connection.remoteAddress, jstackEnable: false }
  const query = requestOf(RequestCode.GET_CONSUMER_RUNNING_INFO, fields)
  const { code, body } = await connection.invoke(query, timeoutMs)
  if (code !== ResponseCode.SUCCESS) return null
  if ((body?.length ?? 0) > RESPONSE_BYTES_MAX) throw new Error('the response is too large')
  return ConsumerRunningInfo.decode(body)
}
