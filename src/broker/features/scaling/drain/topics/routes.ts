/** Reads and changes a topic's route at every name server: a producer may ask any of them. */
import { pause } from '../../../../../platform/index.ts'
import {
  type QueueData,
  RequestCode,
  requestOf,
  responseHeader,
  TopicPerm,
  TopicRouteData
} from '../../../../../protocol/index.ts'
import { callNameServer } from '../../../../cluster/registration/nameServerCalls.ts'
import type { CoreContext } from '../../../../core/context.ts'

const POLL_MS = 50
/** After this many polls, the round reports the name server, and the next one continues. */
const POLLS_MAX = 40

export interface ServedRoute extends TopicRouteData {
  /** Whether the name server supports `ROUTE_REPEATS`. */
  readonly canRepeat: boolean
  /** Whether the outage of a group could bring back its former queues. */
  readonly hasStaleReports: boolean
}

export function isWritable({ perm, writeQueueNums }: QueueData): boolean {
  return (perm & TopicPerm.write) !== 0 && writeQueueNums > 0
}

/** Rejects unless every name server has a route. */
export function routesAt(broker: CoreContext, topic: string): Promise<ServedRoute[]> {
  const code = RequestCode.GET_ROUTEINFO_BY_TOPIC
  return Promise.all(
    broker.config.settings.nameServers.map(async address => {
      const request = requestOf(code, { topic, canRepeat: true })
      const reply = await callNameServer(broker, address, request)
      const { canRepeat = false, hasStaleReports = false } = responseHeader(code, reply)
      return { ...TopicRouteData.decode(reply.body), canRepeat, hasStaleReports }
    })
  )
}

/** Resolves when all routes pass the test, whichever group fails. Rejects if they do not soon. */
export async function awaitRoutes(
  broker: CoreContext,
  topic: string,
  test: (queues: QueueData[]) => boolean
): Promise<void> {
  for (let polls = 0; polls < POLLS_MAX; polls++) {
    const routes = await routesAt(broker, topic)
    if (routes.every(each => !each.hasStaleReports && test(each.queueDatas))) return
    await pause(broker.platform.clock, POLL_MS)
  }
  throw new Error(`a name server or group does not have the new route of ${topic} yet`)
}

/** Puts another group in the places of this one, if the topic has a fixed list of queues. */
export async function replaceInOrderConf(
  broker: CoreContext,
  topic: string,
  to: string
): Promise<void> {
  const { nameServers, brokerName } = broker.config.settings
  const entry = { namespace: 'ORDER_TOPIC_CONFIG', key: topic }
  for (const address of nameServers) {
    const reply = await callNameServer(broker, address, requestOf(RequestCode.GET_KV_CONFIG, entry))
    const before = responseHeader(RequestCode.GET_KV_CONFIG, reply).value ?? ''
    const value = before
      .split(';')
      .map(part => (part.startsWith(`${brokerName}:`) ? to + part.slice(brokerName.length) : part))
      .join(';')
    const change = requestOf(RequestCode.PUT_KV_CONFIG, { ...entry, value })
    if (value !== before) await callNameServer(broker, address, change)
  }
}
