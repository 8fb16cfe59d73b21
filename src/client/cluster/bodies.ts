import {
  type BrokerData as BrokerDataBody,
  type JsonLimits,
  logicalQueuesOf,
  TABLE_JSON,
  TopicRouteData
} from '../../protocol/index.ts'
import { malformedResponse } from '../errors.ts'
import type { BrokerData, TopicRoute } from './route.ts'

/** Decoder of a body; the beans of `protocol` have this shape. */
export interface Decoder<T> {
  decode(body: Buffer | null, limits: JsonLimits): T
}

/** Reads a server's JSON body. `source` is its address, for the error message. */
export function readBody<T>(form: Decoder<T>, body: Buffer | null, source: string): T {
  try {
    return form.decode(body, TABLE_JSON)
  } catch (error) {
    throw malformedResponse(source, error)
  }
}

/** Decodes the response to GET_ROUTEINFO_BY_TOPIC (105). */
export function readTopicRoute(topic: string, body: Buffer | null, source: string): TopicRoute {
  const route = readBody(TopicRouteData, body, source)
  return {
    topic,
    orderConf: route.orderTopicConf ?? null,
    queues: route.queueDatas,
    brokers: route.brokerDatas.map(brokerDataOf),
    logical: logicalQueuesOf(route)
  }
}

export function brokerDataOf(data: BrokerDataBody): BrokerData {
  return { cluster: data.cluster, brokerName: data.brokerName, addresses: data.brokerAddrs }
}
