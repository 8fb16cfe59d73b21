import {
  type Host,
  hostText,
  parseOffsetMessageId,
  RequestCode,
  ResponseCode,
  TOOLS_GROUP
} from '../../protocol/index.ts'
import { isFailoverError } from '../cluster/failoverRetries.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { anyAddress, type BrokerData, type TopicRoute } from '../cluster/route.ts'
import { asError, badArgument, ClientError, exactRejectionError } from '../errors.ts'
import { type ReceivedMessage, readMessages } from '../message/received.ts'
import { tagSubscription } from '../message/subscription.ts'
import { offsetByTime, queryBoundaryOffset, queueFields } from '../read/offsets.ts'
import { type PullResult, pull } from '../read/pull.ts'
import { getReports } from '../read/reports.ts'
import { type MessageTrace, readTraces } from '../trace/traceRecords.ts'
import { NameServerAdmin } from './adminNameServer.ts'
import { AdminPart } from './adminPart.ts'
import type { HandlerReport } from './adminResponses.ts'

/** Queries by key may have to read a lot of data. */
const VIEW_TIMEOUT_MS = 6_000
const QUERY_TIMEOUT_MS = 18_000

/** Search by key. */
export interface KeyQuery {
  readonly topic: string
  /** One of the message's keys; must match exactly. */
  readonly key: string
  /** Type of `key`. Default `key`. A search by tag reads the newest messages of the time range. */
  readonly keyType?: 'key' | 'tag'
  /**
   * Topic or cluster whose brokers are queried. Defaults to the topic. Light message queues need it
   * because they have no route.
   */
  readonly route?: string | undefined
  /** Default 64. */
  readonly maxMessages?: number
  /** ms since 1970. Default: no bound. */
  readonly beginMs?: number
  readonly endMs?: number
  /**
   * Called if a broker found messages but could not search tiered storage. By default, the query
   * rejects with REFUSED.
   */
  readonly onIncomplete?: (reason: string) => void
}

/** Finds and reads messages. */
export class MessageAdmin extends AdminPart {
  /**
   * Returns the message with an offset message id. The id identifies the broker that first stored
   * it. If that broker is unreachable, the leaders are queried, because all members of a group have
   * the same log.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if this is not an offset message id; `REFUSED` if
   *   the broker has no such message; `CONNECTION` or `TIMEOUT` if it is unreachable and no other
   *   broker has the message; `NO_NAME_SERVER`.
   */
  async byOffsetId(offsetMessageId: string): Promise<ReceivedMessage> {
    const id = parseOffsetMessageId(offsetMessageId)
    if (id === null) throw badArgument(`"${offsetMessageId}" is not an offset message id`)
    try {
      return await this.#view(hostText(id.host), id.physicalOffset)
    } catch (error) {
      if (!(error instanceof ClientError) || error.code === 'REFUSED') throw error
      const message = await this.#viewElsewhere(id.host, id.physicalOffset)
      if (message === null) throw error
      return message
    }
  }

  /**
   * Finds the message with an offset message id on registered brokers only, ignoring the address in
   * the id. Returns null if none has it.
   *
   * @throws {@link ClientError} `NO_NAME_SERVER` if no name server is reachable; `REFUSED` if it
   *   rejects the request.
   */
  async atRegisteredBrokers(offsetMessageId: string): Promise<ReceivedMessage | null> {
    const id = parseOffsetMessageId(offsetMessageId)
    return id === null ? null : this.#viewElsewhere(id.host, id.physicalOffset)
  }

  /**
   * Returns the broker group that stores a message, or undefined if its store host belongs to no
   * registered group.
   *
   * @throws {@link ClientError} `NO_NAME_SERVER` if no name server is reachable; `REFUSED` if it
   *   rejects the request.
   */
  async keeper({ queue, storeHost }: ReceivedMessage): Promise<BrokerData | undefined> {
    const { brokers } = await new NameServerAdmin(this.instance).clusters()
    const storesIt = ({ brokerName, addresses }: BrokerData): boolean =>
      queue.brokerName === ''
        ? [...addresses.values()].includes(storeHost)
        : brokerName === queue.brokerName
    return [...brokers.values()].find(storesIt)
  }

  async #viewElsewhere(host: Host, physicalOffset: number): Promise<ReceivedMessage | null> {
    const { brokers } = await new NameServerAdmin(this.instance).clusters()
    for (const broker of brokers.values()) {
      const address = anyAddress(broker)
      if (address === null) continue
      const message = await this.#view(address, physicalOffset, broker.brokerName).catch(() => null)
      // The log of another group has other messages at the same position. RocketMQ's consumers
      // get ids with the member that leads at that time.
      const hosts = [message?.storeHost, ...broker.addresses.values()]
      if (message !== null && hosts.includes(hostText(host))) return message
    }
    return null
  }

  /** VIEW_MESSAGE_BY_ID (33). */
  async #view(address: string, physicalOffset: number, brokerName = ''): Promise<ReceivedMessage> {
    const response = await this.caller.request(
      address,
      RequestCode.VIEW_MESSAGE_BY_ID,
      { offset: physicalOffset },
      { timeoutMs: VIEW_TIMEOUT_MS }
    )
    const message = readMessages(response.body, brokerName)[0]
    if (message === undefined) {
      throw new ClientError('MALFORMED_ANSWER', `${address} sent no message`, { address })
    }
    return message
  }

  /**
   * QUERY_MESSAGE (12) on each broker group of the topic. Returns the matches, newest last.
   *
   * @throws {@link ClientError} `NO_ROUTE` if the topic does not exist; `NO_NAME_SERVER`; `REFUSED`
   *   if the server rejects the request; `CONNECTION` or `TIMEOUT` if it does not respond.
   */
  async byKey(query: KeyQuery): Promise<ReceivedMessage[]> {
    const found = await this.#query(query, false)
    // The index holds hashes only, so compare the keys themselves.
    return found.filter(message =>
      query.keyType === 'tag' ? message.tag === query.key : message.keys.includes(query.key)
    )
  }

  /**
   * Finds messages by their producer-assigned id. `route` is as in `KeyQuery`. Copies on local disk
   * are returned even while tiered storage cannot be searched for older ones.
   *
   * @throws {@link ClientError} as for `byKey`.
   */
  async byUniqueKey(topic: string, uniqueKey: string, route?: string): Promise<ReceivedMessage[]> {
    const query = { topic, key: uniqueKey, route, maxMessages: 32, onIncomplete() {} }
    const found = await this.#query(query, true)
    return found.filter(message => message.messageId === uniqueKey)
  }

  /**
   * Returns the trace records about the message with the client-side id `key`; `topic` is the trace
   * topic.
   * @throws {@link ClientError} as for `byKey`.
   */
  async traces(query: KeyQuery): Promise<MessageTrace[]> {
    const found = await this.byKey(query)
    return found.flatMap(({ body, bornHost }) => readTraces(String(body), query.key, bornHost))
  }

  /**
   * Returns the latest report of each group's handler about a message, newest first: its progress,
   * or why it is being retried in place. Leaders keep reports in memory for an hour.
   *
   * @throws {@link ClientError} `REFUSED` with response code 3 if a broker does not support
   *   reports; `NO_NAME_SERVER`, `NO_LEADER`, `CONNECTION` or `TIMEOUT`.
   */
  async reports(topic: string, messageId: string): Promise<HandlerReport[]> {
    await this.instance.routes.refresh(topic)
    return getReports(this.instance, topic, messageId)
  }

  /**
   * Pulls once, using the tools' consumer group. `expression` selects tags. `waitMs` is the long
   * polling timeout, default 0. Cancelled messages are included unless `skipCancelled` is set.
   *
   * @throws {@link ClientError} `NO_NAME_SERVER` or `NO_LEADER` if no broker can be found;
   *   `REFUSED` if the broker rejects the request; `CONNECTION` or `TIMEOUT` if it does not
   *   respond.
   */
  pull(
    queue: MessageQueue,
    offset: number,
    options: {
      maxMessages?: number
      expression?: string
      waitMs?: number
      skipCancelled?: boolean
    } = {}
  ): Promise<PullResult> {
    return pull(this.instance, {
      group: TOOLS_GROUP,
      queue,
      offset,
      maxMessages: options.maxMessages ?? 32,
      subscription: tagSubscription(
        queue.topic,
        options.expression ?? '*',
        Math.round(this.instance.platform.clock.wallMs())
      ),
      suspendMs: options.waitMs ?? 0,
      skipCancelled: options.skipCancelled ?? false
    })
  }

  /**
   * GET_MIN_OFFSET (31).
   * @throws {@link ClientError} `NO_NAME_SERVER` or `NO_LEADER` if no broker can be found;
   *   `REFUSED` if the broker rejects the request; `CONNECTION` or `TIMEOUT` if it does not
   *   respond.
   */
  minOffset(queue: MessageQueue): Promise<number> {
    return queryBoundaryOffset(this.instance, RequestCode.GET_MIN_OFFSET, queue)
  }

  /**
   * GET_MAX_OFFSET (30): returns the offset after the last message.
   *
   * @throws {@link ClientError} `NO_NAME_SERVER` or `NO_LEADER` if no broker can be found;
   *   `REFUSED` if the broker rejects the request; `CONNECTION` or `TIMEOUT` if it does not
   *   respond.
   */
  maxOffset(queue: MessageQueue): Promise<number> {
    return queryBoundaryOffset(this.instance, RequestCode.GET_MAX_OFFSET, queue)
  }

  /**
   * SEARCH_OFFSET_BY_TIMESTAMP (29).
   * @throws {@link ClientError} `NO_NAME_SERVER` or `NO_LEADER` if no broker can be found;
   *   `REFUSED` if the broker rejects the request; `CONNECTION` or `TIMEOUT` if it does not
   *   respond.
   */
  offsetByTime(queue: MessageQueue, timestampMs: number): Promise<number> {
    return offsetByTime(this.instance, queue, timestampMs)
  }

  /**
   * GET_EARLIEST_MSG_STORETIME (32): ms since 1970; -1 if the queue is empty.
   * @throws {@link ClientError} `NO_NAME_SERVER` or `NO_LEADER` if no broker can be found;
   *   `REFUSED` if the broker rejects the request; `CONNECTION` or `TIMEOUT` if it does not
   *   respond.
   */
  async earliestStoreTime(queue: MessageQueue): Promise<number> {
    const address = await this.instance.leaderOf(queue)
    const code = RequestCode.GET_EARLIEST_MSG_STORETIME
    const response = await this.caller.request(address, code, queueFields(queue))
    return response.header.timestamp
  }

  async #query(query: KeyQuery, unique: boolean): Promise<ReceivedMessage[]> {
    const route = await this.route(query.route ?? query.topic)
    const queries = route.brokers.map(async broker => {
      const address = anyAddress(broker)
      if (address === null) return []
      const response = await this.caller.call(
        address,
        RequestCode.QUERY_MESSAGE,
        {
          topic: query.topic,
          key: query.key,
          maxNum: query.maxMessages ?? 64,
          beginTimestamp: query.beginMs ?? 0,
          endTimestamp: query.endMs ?? Number.MAX_SAFE_INTEGER,
          _UNIQUE_KEY_QUERY: unique,
          indexType: query.keyType === 'tag' ? 'T' : null
        },
        { timeoutMs: QUERY_TIMEOUT_MS }
      )
      if (response.code === ResponseCode.QUERY_NOT_FOUND) return []
      if (response.code !== ResponseCode.SUCCESS)
        throw exactRejectionError(
          address,
          response.code,
          response.remark ?? `code ${response.code}`
        )
      // Only an incomplete result has a remark.
      if (response.remark) {
        if (query.onIncomplete === undefined)
          throw exactRejectionError(address, ResponseCode.SYSTEM_ERROR, response.remark)
        query.onIncomplete(response.remark)
      }
      return readMessages(response.body, broker.brokerName)
    })
    const tolerate = (error: unknown): ReceivedMessage[] => {
      if (query.onIncomplete === undefined || queries.length < 2 || !isFailoverError(error))
        throw error
      query.onIncomplete(asError(error).message)
      return []
    }
    const found = (await Promise.all(queries.map(each => each.catch(tolerate)))).flat()
    return found.sort((a, b) => a.storeTimestamp - b.storeTimestamp)
  }

  /**
   * Returns a topic's route and caches its brokers, so that their queues can be read, including
   * those of topics without a route.
   *
   * @throws {@link ClientError} `NO_ROUTE` with response code 17 if the topic does not exist;
   *   `NO_NAME_SERVER` if no name server is reachable.
   */
  async route(topic: string): Promise<TopicRoute> {
    const route = await this.instance.routes.refresh(topic)
    if (route !== null) return route
    throw new ClientError('NO_ROUTE', `no route exists for the topic ${topic}`, {
      responseCode: ResponseCode.TOPIC_NOT_EXIST
    })
  }
}
