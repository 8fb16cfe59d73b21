/** Reads and changes a topic's route at every name server: a producer may ask any of them. */
import { pause } from '../../../../platform/index.ts'
import {
  type QueueData,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf,
  responseHeader,
  signed,
  TopicPerm,
  TopicRouteData
} from '../../../../protocol/index.ts'
import type { CoreContext } from '../../../core/context.ts'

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
      const reply = await call(broker, address, requestOf(code, { topic, canRepeat: true }))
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
    const reply = await call(broker, address, requestOf(RequestCode.GET_KV_CONFIG, entry))
    const before = responseHeader(RequestCode.GET_KV_CONFIG, reply).value ?? ''
    const value = before
      .split(';')
      .map(part => (part.startsWith(`${brokerName}:`) ? to + part.slice(brokerName.length) : part))
      .join(';')
    if (value !== before)
      await call(broker, address, requestOf(RequestCode.PUT_KV_CONFIG, { ...entry, value }))
  }
}

async function call(
  { client, config }: CoreContext,
  address: string,
  command: RemotingCommand
): Promise<RemotingCommand> {
  const { innerCredentials, registerTimeoutMs } = config.settings
  const reply = await client.invoke(address, signed(command, innerCredentials), registerTimeoutMs)
  if (reply.code === ResponseCode.SUCCESS || reply.code === ResponseCode.QUERY_NOT_FOUND)
    return reply
  throw new Error(
    `the name server ${address} responds with code ${reply.code}: ${reply.remark ?? ''}`
  )
}
