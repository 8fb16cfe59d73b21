import {
  type FieldsOf,
  RequestCode,
  SubscriptionGroupConfig,
  TopicConfig,
  TopicQueueMappingDetail
} from '../../protocol/index.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { exactRejectionError } from '../errors.ts'
import { TEMPLATE_TOPIC } from '../send/sendRequest.ts'
import { AdminPart } from './adminPart.ts'
import type * as Responses from './adminResponses.ts'

/** Topics, consumer groups and connections on individual brokers. */
export class TopicAdmin extends AdminPart {
  /**
   * UPDATE_AND_CREATE_TOPIC (17). Missing settings have RocketMQ's defaults (16 queues, perm 6).
   * The result's `remark` names a setting that has no effect.
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async put(
    broker: string,
    settings: Partial<Responses.TopicConfig> & { topicName: string }
  ): Promise<Responses.TopicConfig & { remark: string | null }> {
    const config = TopicConfig.of(settings)
    const { remark } = await this.caller.request(
      broker,
      RequestCode.UPDATE_AND_CREATE_TOPIC,
      headerOf(config)
    )
    // RocketMQ leaves a meaningless remark in its successful responses.
    return { ...config, remark: remark === 'not set any response code' ? null : remark }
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
   * UPDATE_AND_CREATE_SUBSCRIPTIONGROUP (200). Missing settings have RocketMQ's defaults.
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

/** Returns the settings as header fields, with attributes as changes (`+name=value`). */
function headerOf(
  config: Responses.TopicConfig
): Omit<FieldsOf<typeof RequestCode.UPDATE_AND_CREATE_TOPIC>, 'ifAbsent'> {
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
