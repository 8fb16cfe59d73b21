import { BoundedMap, LogThrottle } from '../../../platform/index.ts'
import {
  abilitiesOf,
  declarations,
  FORWARDED_REMARK,
  fieldText,
  isOtherGroup,
  isOwnClient,
  keepsOrder,
  outdatedRoute,
  type RemotingCommand,
  RequestCode,
  topicIn
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { ClusterContext } from '../context.ts'
import { OUTDATED_ROUTES_MS, otherGroups, recordedGroups } from '../registration/index.ts'

/** Maximum number of remembered offset queries, and of the characters of each. */
const QUERIES_MAX = 20_000
const QUERY_CHARACTERS_MAX = 400
/** Shortest interval between two log lines, ms. Clients repeat a rejected pull every 250 ms. */
const LOG_EVERY_MS = 10_000

/**
 * Rejects requests that are meant for another broker group. A client sends them while its route is
 * outdated, as after a restart at which containers got each other's addresses.
 */
export class Addressees {
  readonly #broker: ClusterContext
  readonly #startedMs: number
  /** Queues whose offset a connection has got from this group, while its address is new. */
  readonly #queried = new BoundedMap<string, true>(QUERIES_MAX)
  readonly #throttle: LogThrottle

  constructor(broker: ClusterContext) {
    this.#broker = broker
    this.#throttle = new LogThrottle(broker.platform.clock, LOG_EVERY_MS)
    this.#startedMs = broker.platform.clock.monotonicMs()
  }

  /** Returns the rejection of a request that names another group or none; null to handle it. */
  rejection(
    named: string,
    request: RemotingCommand,
    connection: Connection
  ): RemotingCommand | null {
    // The forwarding group cannot change the name, which the client has signed.
    if (request.remark?.startsWith(FORWARDED_REMARK)) return null
    if (declarations.get(request.code)?.anyName) return null
    const { brokerName } = this.#broker.config.settings
    if (named === '')
      return this.#hasOwnOffset(request, connection)
        ? null
        : this.#reject(
            connection,
            `${brokerName} has a new address, and the request names no group`
          )
    if (!isOtherGroup(named, brokerName) || this.#storesSend(request, connection)) return null
    return this.#reject(connection, `this address belongs to ${brokerName}, not to ${named}`)
  }

  #reject({ remoteAddress }: Connection, reason: string): RemotingCommand {
    const { logger } = this.#broker
    if (this.#throttle.isDue()) {
      const fields = { client: remoteAddress, reason }
      logger.warn('LMQ3630: Requests are rejected until their client refreshes its route', fields)
    }
    return outdatedRoute(reason)
  }

  /**
   * Returns false for a pull or commit whose offset may be from the former owner of this address.
   * One within the queue looks like any other, unless the client has queried it here.
   */
  #hasOwnOffset(request: RemotingCommand, { id }: Connection): boolean {
    const broker = this.#broker
    const { code } = request
    const isQuery = code === RequestCode.QUERY_CONSUMER_OFFSET
    const hasOffset =
      code === RequestCode.UPDATE_CONSUMER_OFFSET || declarations.get(code)?.effect === 'pulls'
    // Our client omits the name only if an operator has chosen the address.
    if (!(isQuery || hasOffset) || isOwnClient(request)) return true
    // The records may not be applied yet.
    if (recordedGroups(broker).size > 0 && otherGroups(broker).length === 0) return true
    const names = ['queueId', 'topic', 'consumerGroup'] as const
    const queue = names.map(name => fieldText(request, name))
    const key = `${id}@${queue.join('@')}`.slice(0, QUERY_CHARACTERS_MAX)
    if (isQuery) this.#queried.set(key, true)
    return this.#queried.has(key)
  }

  /**
   * Returns whether a send may have failed at the group that it names. Java repeats an asynchronous
   * one at another group with the same header (`MQClientAPIImpl.onExceptionImpl`), and reports a
   * rejection to the application. A route can be wrong about this address only soon after the
   * start, and is not if the connection has named this group before.
   *
   * A broker that is named after its host and has not moved also stores sends for other names:
   * they are for the container that it has replaced, whose route may be the topic's only one.
   */
  #storesSend(request: RemotingCommand, connection: Connection): boolean {
    const { platform, topics, config, identity } = this.#broker
    if (declarations.get(request.code)?.retriedElsewhere !== true) return false
    const topic = topics.find(topicIn(request) ?? '')
    // Java never moves a send for which the application has selected a queue.
    if (topic !== undefined && keepsOrder(topic)) return false
    if (config.isNamedAfterHost && !identity.isAddressNew) return true
    if (!abilitiesOf(request).resendsUnderOldName) return false
    const upMs = platform.clock.monotonicMs() - this.#startedMs
    return connection.hasNamedServer || upMs > OUTDATED_ROUTES_MS
  }
}
