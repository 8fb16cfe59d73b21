import {
  type FieldsOf,
  RequestCode,
  ResponseCode,
  SubscriptionGroupConfig,
  TopicConfig,
  TopicQueueMappingDetail
} from '../../protocol/index.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { exactRejectionError, isRejection } from '../errors.ts'
import { TEMPLATE_TOPIC } from '../send/sendRequest.ts'
import { AdminPart } from './adminPart.ts'
import type * as Responses from './adminResponses.ts'
import {
  type ChangePlan,
  type GroupChange,
  planGroupChange,
  planTopicChange,
  type TopicChange
} from './changes.ts'

/** Options of a change of a topic or consumer group with the settings `C`. */
export interface ChangeOptions<C> {
  /** The settings with which a missing topic or group starts, before the change. */
  readonly initial?: Partial<C> | undefined
  /** The present settings if the caller has read them, or null if there are none. */
  readonly present?: C | null | undefined
}

/** The result of a change. `remark` is the broker's note on a setting without the full effect. */
export type ChangeResult<C> = ChangePlan<C> & { readonly remark: string | null }

/** Topics, consumer groups and connections on individual brokers. */
export class TopicAdmin extends AdminPart {
  /**
   * Changes the named settings of a topic, and keeps all others. A missing topic is created, by
   * default with 8 queues. The broker keeps a queue readable while it is writable or has unconsumed
   * messages. A new `writeQueueNums` moves keys to other queues.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an unknown setting; `REFUSED` if the server
   *   rejects the request; `CONNECTION` or `TIMEOUT` if it does not respond.
   */
  async change(
    broker: string,
    topic: string,
    change: TopicChange,
    { initial, present }: ChangeOptions<Responses.TopicConfig> = {}
  ): Promise<ChangeResult<Responses.TopicConfig>> {
    const before = present === undefined ? await this.find(broker, topic) : present
    const plan = planTopicChange(topic, before, change, initial)
    const header = { ...headerOf(plan.request), only: onlyOf(plan) }
    const response = await this.caller.request(broker, RequestCode.UPDATE_AND_CREATE_TOPIC, header)
    const remark = remarkOf(response)
    // The broker says so if it keeps more read queues than were requested.
    if (remark === null || plan.after.readQueueNums >= (before?.readQueueNums ?? 0))
      return { ...plan, remark }
    const { readQueueNums } = (await this.find(broker, topic)) ?? plan.after
    return { ...planTopicChange(topic, before, { ...change, readQueueNums }), remark }
  }

  /**
   * Changes the named settings of a consumer group, and keeps all others. A missing group is
   * created, by default with RocketMQ's defaults.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an unknown setting; `REFUSED` if the server
   *   rejects the request; `CONNECTION` or `TIMEOUT` if it does not respond.
   */
  async changeGroup(
    broker: string,
    group: string,
    change: GroupChange,
    { initial, present }: ChangeOptions<Responses.SubscriptionGroupConfig> = {}
  ): Promise<ChangeResult<Responses.SubscriptionGroupConfig>> {
    const before = present === undefined ? await this.findGroup(broker, group) : present
    const plan = planGroupChange(group, before, change, initial)
    const body = SubscriptionGroupConfig.encode(plan.request)
    const code = RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
    await this.caller.request(broker, code, { only: onlyOf(plan) }, { body })
    return { ...plan, remark: null }
  }

  /**
   * Returns a topic's settings, or null if the broker does not have it.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async find(broker: string, topic: string): Promise<Responses.TopicConfig | null> {
    try {
      const { mappingDetail, ...config } = await this.config(broker, topic)
      return config
    } catch (error) {
      if (isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) return null
      // RocketMQ 4.9 can only list all topics.
      if (!isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) throw error
      return (await this.all(broker)).get(topic) ?? null
    }
  }

  /**
   * Returns a consumer group's settings, or null if the broker does not have it.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async findGroup(
    broker: string,
    group: string
  ): Promise<Responses.SubscriptionGroupConfig | null> {
    try {
      const code = RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG
      return await this.caller.query(broker, code, { group, ifStored: true })
    } catch (error) {
      if (isRejection(error, ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST)) return null
      // RocketMQ 4.9 can only list all groups.
      if (!isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) throw error
      return (await this.groups(broker)).get(group) ?? null
    }
  }

  /**
   * UPDATE_AND_CREATE_TOPIC (17). Unlike `change`, it replaces all settings except the attributes:
   * missing ones get RocketMQ's defaults (16 queues, perm 6).
   * The result's `remark` names a setting that has no effect.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async put(
    broker: string,
    settings: Partial<Responses.TopicConfig> & { topicName: string }
  ): Promise<Responses.TopicConfig & { remark: string | null }> {
    const config = TopicConfig.of(settings)
    const code = RequestCode.UPDATE_AND_CREATE_TOPIC
    const response = await this.caller.request(broker, code, headerOf(config))
    return { ...config, remark: remarkOf(response) }
  }

  /** @internal Like `put`, but leaves an existing topic unchanged. */
  async putIfAbsent(broker: string, config: Responses.TopicConfig): Promise<void> {
    const header = { ...headerOf(config), ifAbsent: true }
    await this.caller.request(broker, RequestCode.UPDATE_AND_CREATE_TOPIC, header)
  }

  /**
   * UPDATE_AND_CREATE_STATIC_TOPIC (513, 5.x). `force` replaces a conflicting mapping. Resolves to
   * whether the queues that moved away from this broker have their final length. RocketMQ brokers
   * do not report this.
   *
   * @internal
   */
  async putStatic(
    broker: string,
    { mappingDetail, ...config }: Responses.StaticTopicConfig,
    force = false
  ): Promise<boolean> {
    const response = await this.caller.request(
      broker,
      RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC,
      { ...headerOf(config), force },
      { body: TopicQueueMappingDetail.encode(TopicQueueMappingDetail.of(mappingDetail)) }
    )
    return response.header.endsAreFinal === true
  }

  /**
   * GET_TOPIC_CONFIG (351, 5.x): a topic's settings, and its logical queues if it is static.
   *
   * @internal
   */
  async config(broker: string, topic: string): Promise<Responses.StaticTopicConfig> {
    const code = RequestCode.GET_TOPIC_CONFIG
    return await this.caller.query(broker, code, { topic, lo: true })
  }

  /**
   * DELETE_TOPIC_IN_BROKER (215).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async delete(broker: string, topic: string): Promise<void> {
    await this.caller.request(broker, RequestCode.DELETE_TOPIC_IN_BROKER, { topic })
  }

  /**
   * GET_ALL_TOPIC_CONFIG (21), by name.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async all(broker: string): Promise<ReadonlyMap<string, Responses.TopicConfig>> {
    return (await this.caller.query(broker, RequestCode.GET_ALL_TOPIC_CONFIG)).topicConfigTable
  }

  /**
   * GET_TOPIC_STATS_INFO (202): offsets of the topic's queues at this broker.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async stats(broker: string, topic: string): Promise<Responses.TopicStatsTable> {
    return await this.caller.query(broker, RequestCode.GET_TOPIC_STATS_INFO, { topic })
  }

  /**
   * QUERY_TOPIC_CONSUME_BY_WHO (300): groups that consume the topic or have an offset in it.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async consumerGroups(broker: string, topic: string): Promise<readonly string[]> {
    const code = RequestCode.QUERY_TOPIC_CONSUME_BY_WHO
    return (await this.caller.query(broker, code, { topic })).groupList
  }

  /**
   * QUERY_CONSUME_QUEUE (321): entries of a consume queue from `index` on.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async consumeQueue(
    broker: string,
    queue: Pick<MessageQueue, 'topic' | 'queueId'>,
    range: { index: number; count: number },
    consumerGroup: string | null
  ): Promise<Responses.ConsumeQueuePart> {
    const { topic, queueId } = queue
    const code = RequestCode.QUERY_CONSUME_QUEUE
    const fields = { topic, queueId, ...range, consumerGroup }
    const response = await this.caller.request(broker, code, fields)
    if (response.body === null && response.remark !== null)
      throw exactRejectionError(broker, response.code, response.remark)
    return response.decodeBody()
  }

  /**
   * UPDATE_AND_CREATE_SUBSCRIPTIONGROUP (200). Unlike `changeGroup`, it replaces all settings
   * except the attributes: missing ones get RocketMQ's defaults.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async putGroup(
    broker: string,
    settings: Partial<Responses.SubscriptionGroupConfig> & { groupName: string }
  ): Promise<Responses.SubscriptionGroupConfig> {
    const config = SubscriptionGroupConfig.of(settings)
    const body = SubscriptionGroupConfig.encode(config)
    const code = RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
    await this.caller.request(broker, code, {}, { body })
    return config
  }

  /** @internal Creates a missing group as a consumer would, so that it replaces no settings. */
  async createDefaultGroup(broker: string, groupName: string): Promise<void> {
    const body = SubscriptionGroupConfig.encode(SubscriptionGroupConfig.of({ groupName }))
    const code = RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
    await this.caller.request(broker, code, { automatic: true }, { body })
  }

  /**
   * DELETE_SUBSCRIPTIONGROUP (207), with the group's offsets if `removeOffsets`.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async deleteGroup(broker: string, groupName: string, removeOffsets: boolean): Promise<void> {
    await this.caller.request(broker, RequestCode.DELETE_SUBSCRIPTIONGROUP, {
      groupName,
      // 5.3 reads the first name, 4.9 the second.
      cleanOffset: removeOffsets,
      removeOffset: removeOffsets
    })
  }

  /**
   * GET_ALL_SUBSCRIPTIONGROUP_CONFIG (201), by name.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async groups(broker: string): Promise<ReadonlyMap<string, Responses.SubscriptionGroupConfig>> {
    const code = RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG
    return (await this.caller.query(broker, code)).subscriptionGroupTable
  }

  /**
   * GET_CONSUMER_LIST_BY_GROUP (38): client ids.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async consumerIds(broker: string, consumerGroup: string): Promise<readonly string[]> {
    const code = RequestCode.GET_CONSUMER_LIST_BY_GROUP
    return (await this.caller.query(broker, code, { consumerGroup })).consumerIdList
  }

  /**
   * GET_CONSUMER_CONNECTION_LIST (203). Response code 206 means that no member is connected.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async consumerConnection(
    broker: string,
    consumerGroup: string
  ): Promise<Responses.ConsumerConnection> {
    const code = RequestCode.GET_CONSUMER_CONNECTION_LIST
    return await this.caller.query(broker, code, { consumerGroup })
  }

  /**
   * GET_PRODUCER_CONNECTION_LIST (204).
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond; `MALFORMED_ANSWER` if the response cannot be decoded.
   */
  async producerConnections(
    broker: string,
    producerGroup: string
  ): Promise<Responses.ClientConnection[]> {
    const code = RequestCode.GET_PRODUCER_CONNECTION_LIST
    return (await this.caller.query(broker, code, { producerGroup })).connectionSet
  }
}

/** RocketMQ leaves a meaningless remark in its successful responses. */
function remarkOf({ remark }: { remark: string | null }): string | null {
  return remark === 'not set any response code' ? null : remark
}

/** Returns the header field `only`. It is never empty, because some codecs omit empty fields. */
function onlyOf({ named }: ChangePlan<unknown>): string {
  return [...named, 'attributes'].join()
}

/** Returns the settings as header fields, with attributes as changes (`+name=value`). */
function headerOf(
  config: Responses.TopicConfig
): Omit<FieldsOf<typeof RequestCode.UPDATE_AND_CREATE_TOPIC>, 'ifAbsent' | 'only'> {
  const attributes = [...config.attributes].map(([name, value]) =>
    /^[+-]/.test(name) ? (name.startsWith('+') ? `${name}=${value}` : name) : `+${name}=${value}`
  )
  return {
    topic: config.topicName,
    defaultTopic: TEMPLATE_TOPIC,
    readQueueNums: config.readQueueNums,
    writeQueueNums: config.writeQueueNums,
    perm: config.perm,
    topicFilterType: config.topicFilterType,
    topicSysFlag: config.topicSysFlag,
    order: config.order,
    attributes: attributes.length === 0 ? null : attributes.join(',')
  }
}
