/** Requests that create, read and delete topics and consumer groups. */
import * as bodies from '../../bodies/index.ts'
import { define } from '../define.ts'
import { flag, int, long, optInt, optText, text } from '../fields.ts'
import { CREATE, clusterGet, DELETE, GET, LIST, operators, servers, UPDATE } from '../permission.ts'

const settings = {
  ...{ topic: text, defaultTopic: optText, readQueueNums: int, writeQueueNums: int, perm: int },
  ...{ topicFilterType: optText, topicSysFlag: optInt, order: flag, attributes: optText }
}
const ofTopic = { fields: { topic: text }, permission: { actions: GET, topic: 'topic' } } as const
const ofGroup = { fields: { group: text }, permission: { actions: GET, group: 'group' } } as const
const allTopics = { actions: LIST, all: 'Topic' } as const
const creation = ['leader', 'writes', 'errorCode', 'auditsBody', 'countsAsStored'] as const

const topicOrGroup = { topic: optText, consumerGroup: optText }

export const topicRequests = {
  /**
   * Claims the topic and the group for the namespace `ns`, if they have none; without a topic it
   * only checks. The response is 604 if one belongs to another namespace. Without `ns`, it claims
   * the topic for a producer that has no namespace.
   */
  USE_NAMESPACE: define(710_035, ['leader', 'writes', 'errorCode', 'repeatable', 'sentByMembers'], {
    fields: topicOrGroup,
    permission: servers
  }),
  /** Returns the namespaces that may use a topic or a group, separated by commas. */
  GET_NAMESPACES: define(710_036, ['leader', 'reads', 'errorCode', 'repeatable'], {
    fields: topicOrGroup,
    response: { namespaces: optText },
    permission: clusterGet
  }),
  /** Replaces those namespaces. Without any, the next one that uses the name claims it. */
  SET_NAMESPACES: define(710_037, ['leader', 'writes', 'errorCode', 'repeatable'], {
    fields: { ...topicOrGroup, namespaces: optText },
    permission: operators
  }),
  UPDATE_AND_CREATE_TOPIC: define(17, ['leader', 'writes', 'errorCode', 'countsAsStored'], {
    /**
     * `ifAbsent`: leaves an existing topic unchanged. `only`: the settings to change in an existing
     * topic, separated by commas.
     */
    fields: { ...settings, ifAbsent: flag, only: optText },
    permission: { actions: CREATE, topic: 'topic' }
  }),
  UPDATE_AND_CREATE_STATIC_TOPIC: define(
    513,
    ['leader', 'writes', 'errorCode', 'repeatable', 'countsAsStored'],
    {
      fields: { ...settings, force: flag },
      body: bodies.TopicQueueMappingDetail,
      response: { endsAreFinal: flag },
      permission: { actions: CREATE, topic: 'topic' }
    }
  ),
  UPDATE_AND_CREATE_TOPIC_LIST: define(18, creation, {
    body: bodies.CreateTopicListRequestBody,
    permission: {
      actions: CREATE,
      text: 'topics in the body',
      more: (_, body) => [{ topics: body.topicConfigList.map(({ topicName }) => topicName) }]
    }
  }),
  /**
   * Takes over the topic of a draining group: read-only, unless it `opens`. `repeats` and
   * `replaces` are the parts of `ROUTE_REPEATS`. `position` is the end of the log.
   */
  ADOPT_TOPIC: define(710_170, ['leader', 'writes', 'errorCode', 'repeatable'], {
    fields: { topic: text, opens: flag, repeats: optInt, replaces: optText },
    body: bodies.TopicOffer,
    response: { position: long },
    permission: servers
  }),
  /** Appends the last values of a compacted topic that was adopted at `position`. */
  STORE_MOVED_VALUES: define(710_171, ['leader', 'writes', 'errorCode', 'countsAsInput'], {
    fields: { topic: text, position: long },
    permission: servers
  }),
  /** `forCluster` is an extension: the `pendingGroups` delete the topic when they are back. */
  DELETE_TOPIC_IN_BROKER: define(215, ['leader', 'writes', 'errorCode'], {
    fields: { topic: text, forCluster: flag },
    response: { pendingGroups: optText },
    permission: { actions: DELETE, topic: 'topic' }
  }),
  DELETE_TOPIC_IN_BROKER_LIST: define(5002, ['leader', 'writes', 'errorCode'], {
    body: bodies.TopicList,
    permission: {
      actions: DELETE,
      text: 'topics in the body',
      more: (_, { topicList }) => [{ topics: topicList }]
    }
  }),
  GET_TOPIC_CONFIG: define(351, ['member', 'reads', 'errorCode'], {
    ...ofTopic,
    responseBody: bodies.TopicConfigAndQueueMapping
  }),
  GET_TOPIC_STATS_INFO: define(202, ['member', 'reads', 'errorCode'], {
    ...ofTopic,
    responseBody: bodies.TopicStatsTable
  }),
  QUERY_TOPIC_CONSUME_BY_WHO: define(300, ['member', 'reads', 'errorCode'], {
    ...ofTopic,
    responseBody: bodies.GroupList
  }),
  GET_ALL_TOPIC_CONFIG: define(21, ['member', 'reads', 'errorCode'], {
    responseBody: bodies.TopicConfigSerializeWrapper,
    permission: allTopics
  }),
  GET_SYSTEM_TOPIC_LIST_FROM_BROKER: define(305, ['member', 'reads', 'errorCode'], {
    responseBody: bodies.TopicList,
    permission: allTopics
  }),
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: define(200, creation, {
    /**
     * `automatic`: creates a missing group with defaults, in this broker group only. `only`: the
     * settings to change in an existing group, separated by commas.
     */
    fields: { automatic: flag, only: optText },
    body: bodies.SubscriptionGroupConfig,
    permission: {
      actions: CREATE,
      text: 'group in the body',
      more: (_, { groupName }) => [{ group: groupName }]
    }
  }),
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: define(225, creation, {
    body: bodies.SubscriptionGroupList,
    permission: {
      actions: CREATE,
      text: 'groups in the body',
      more: (_, body) => body.groupConfigList.map(({ groupName }) => ({ group: groupName }))
    }
  }),
  DELETE_SUBSCRIPTIONGROUP: define(207, ['leader', 'writes', 'errorCode'], {
    fields: { groupName: text, removeOffset: flag, cleanOffset: flag },
    permission: { actions: DELETE, group: 'groupName' }
  }),
  DELETE_SUBSCRIPTION_GROUP_LIST: define(5003, ['leader', 'writes', 'errorCode'], {
    body: bodies.DeleteSubscriptionGroupListRequestBody,
    permission: {
      actions: DELETE,
      text: 'groups in the body',
      more: (_, { groupNameList }) => groupNameList.map(group => ({ group }))
    }
  }),
  GET_SUBSCRIPTIONGROUP_CONFIG: define(352, ['member', 'reads', 'errorCode'], {
    ...ofGroup,
    /** `ifStored`: rejects a missing group, instead of returning the defaults that it would get. */
    fields: { ...ofGroup.fields, ifStored: flag },
    responseBody: bodies.SubscriptionGroupConfig
  }),
  QUERY_TOPICS_BY_CONSUMER: define(343, ['member', 'reads', 'errorCode'], {
    ...ofGroup,
    responseBody: bodies.TopicList
  }),
  QUERY_SUBSCRIPTION_BY_CONSUMER: define(345, ['member', 'reads', 'errorCode'], {
    fields: { group: text, topic: optText },
    responseBody: bodies.QuerySubscriptionResponseBody,
    permission: { actions: GET, topic: 'topic', group: 'group' }
  }),
  UPDATE_AND_GET_GROUP_FORBIDDEN: define(
    353,
    ['leader', 'writes', 'errorCode', 'countsAsCommand'],
    {
      fields: { group: text, topic: text, readable: flag },
      responseBody: bodies.GroupForbidden,
      permission: { actions: UPDATE, topic: 'topic', group: 'group' }
    }
  ),
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: define(201, ['member', 'reads', 'errorCode'], {
    responseBody: bodies.SubscriptionGroupWrapper,
    permission: { actions: LIST, all: 'Group' }
  })
}
