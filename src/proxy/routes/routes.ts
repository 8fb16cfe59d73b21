import type { TopicRoute } from '../../client/index.ts'
import type { Backend } from '../../client/parts.ts'
import { pause } from '../../platform/index.ts'
import { type Call, leaderTimeoutMs, typeFor } from '../call.ts'
import type { ProxyContext } from '../context.ts'
import type { Handlers } from '../handlers.ts'
import { liteParentOf } from '../lite/liteGroups.ts'
import { groupOf, topicOf } from '../names.ts'
import { CallRejection, noRoute, OK } from '../status.ts'
import { Code, type Endpoints, Permission, type Resource } from '../wire/index.ts'
import { queuesOf } from './queues.ts'
import type { Reconnects } from './reconnects.ts'

/** Queue id that stands for all queues of a broker. */
const ALL_QUEUES = -1
/** Delay between queries for a route without a leader, ms. */
const LEADERLESS_PAUSE_MS = 100

/**
 * Reports a topic's queues at the endpoints that the client was given. Any proxy serves any group,
 * also beside a follower, and Node.js' push consumer keeps a queue's first endpoints for ever.
 */
export function routeHandlers(
  { backend, metadata }: ProxyContext,
  reconnects: Reconnects
): Pick<Handlers, 'QueryRoute' | 'QueryAssignment'> {
  async function queuesAt(
    topic: Resource | undefined,
    requested: Endpoints | undefined,
    call: Call
  ) {
    const name = topicOf(topic)
    const type = typeFor(call, (await metadata.topic(name)).type)
    const route = await routeWithLeader(backend, name, call)
    if (requested === undefined || requested.addresses.length === 0)
      throw new CallRejection(Code.BAD_REQUEST, 'the request has no endpoints')
    const hasChecks = type === 'TRANSACTION' || type === 'MIXED'
    const endpoints = hasChecks ? reconnects.endpointsFor(call, requested) : requested
    return queuesOf(route, topic!, type, endpoints)
  }

  const QueryRoute: Handlers['QueryRoute'] = async ({ topic, endpoints }, call) => ({
    status: OK,
    messageQueues: await queuesAt(topic, endpoints, call)
  })

  /**
   * Does not divide queues among the group's members: each gets all of them, and POP delivers each
   * message to one member.
   */
  const QueryAssignment: Handlers['QueryAssignment'] = async (request, call) => {
    const settings = await metadata.group(groupOf(request.group))
    const queues = (await queuesAt(request.topic, request.endpoints, call)).filter(
      ({ permission }) => permission === Permission.READ || permission === Permission.READ_WRITE
    )
    if (queues.length === 0) throw new CallRejection(Code.FORBIDDEN, 'no readable queue')
    const isLite = liteParentOf(settings) !== null
    const assigned =
      settings.consumeMessageOrderly && !isLite
        ? queues
        : queues
            .filter((queue, i) => queues[i - 1]?.broker?.name !== queue.broker?.name)
            .map(queue => ({ ...queue, id: ALL_QUEUES }))
    return {
      status: OK,
      assignments: assigned.map(queue => ({ messageQueue: { ...queue, acceptMessageTypes: [] } }))
    }
  }
  return { QueryRoute, QueryAssignment }
}

/** Returns a route with a leader. Waits for one as long as a send would. */
async function routeWithLeader(backend: Backend, topic: string, call: Call): Promise<TopicRoute> {
  const { routes } = backend
  const { clock } = backend.platform
  const untilMs = clock.monotonicMs() + leaderTimeoutMs(call, clock) - LEADERLESS_PAUSE_MS
  const hasLeader = (route: TopicRoute | null): boolean =>
    route?.brokers.some(broker => broker.addresses.has(0)) === true
  let route = await routes.get(topic)
  if (!hasLeader(route)) route = await routes.refresh(topic)
  while (route !== null && !hasLeader(route) && clock.monotonicMs() < untilMs && !backend.closed) {
    await pause(clock, LEADERLESS_PAUSE_MS)
    route = await routes.refresh(topic)
  }
  if (route === null) throw noRoute(topic)
  if (!hasLeader(route))
    throw new CallRejection(
      Code.HA_NOT_AVAILABLE,
      `no broker group of ${topic} has a leader: try again`
    )
  routes.watchWhileUsed(topic)
  return route
}
