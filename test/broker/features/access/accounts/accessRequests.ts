import { batchAckBody } from '../../../../../src/client/read/acks.ts'
import {
  CreateTopicListRequestBody,
  DeleteSubscriptionGroupListRequestBody,
  HeartbeatData,
  LiteSubscription,
  LiteSubscriptionCtlRequestBody,
  LockBatchRequestBody,
  QueryAssignmentRequestBody,
  RequestCode,
  SubscriptionData,
  SubscriptionGroupConfig,
  SubscriptionGroupList,
  TopicConfig,
  TopicList
} from '../../../../../src/protocol/index.ts'
import { commitOf, type Sent } from './teams.ts'

export const CODES: Readonly<Record<string, number>> = {
  ...RequestCode,
  ...RequestCode,
  ...RequestCode,
  GET_AUDIT_TRAIL: RequestCode.GET_AUDIT_TRAIL,
  GET_SECRETS_STATUS: RequestCode.GET_SECRETS_STATUS,
  RENEW_MEMBER_KEY: RequestCode.RENEW_MEMBER_KEY,
  REPORT_AUDIT_EVENTS: RequestCode.REPORT_AUDIT_EVENTS,
  CHECK_ACCESS: RequestCode.CHECK_ACCESS,
  CLIENT_OWNER: RequestCode.CLIENT_OWNER,
  GATEWAY_READ: RequestCode.GATEWAY_READ,
  GATEWAY_STORE: RequestCode.GATEWAY_STORE,
  FIND_MESSAGES: RequestCode.FIND_MESSAGES,
  TRACK_MESSAGE: RequestCode.TRACK_MESSAGE,
  GET_OPEN_MESSAGES: RequestCode.GET_OPEN_MESSAGES,
  GET_OVERVIEW: RequestCode.GET_OVERVIEW,
  GET_QUOTAS: RequestCode.GET_QUOTAS,
  GET_KEY_PROGRESS: RequestCode.GET_KEY_PROGRESS,
  TAKE_PERMITS: RequestCode.TAKE_PERMITS,
  PUT_QUOTAS: RequestCode.PUT_QUOTAS,
  TAKE_SLOTS: RequestCode.TAKE_SLOTS,
  END_POLLS: RequestCode.END_POLLS,
  PUT_REPORTS: RequestCode.PUT_REPORTS,
  GET_REPORTS: RequestCode.GET_REPORTS,
  ACK_LITE_MESSAGES: RequestCode.ACK_LITE_MESSAGES,
  CHANGE_KEY: RequestCode.CHANGE_KEY,
  DISCARD_DEAD_LETTERS: RequestCode.DISCARD_DEAD_LETTERS,
  GET_JOB_SUMMARY: RequestCode.GET_JOB_SUMMARY,
  LIST_QUEUED_JOBS: RequestCode.LIST_QUEUED_JOBS,
  ABORT_JOB: RequestCode.ABORT_JOB,
  DELIVER_NOW: RequestCode.DELIVER_NOW
}

/**
 * The least privileged user that may send a request for its own resources: anybody, a user without
 * a policy, one with Pub and Sub on a topic and a group, one with all actions on them, or an
 * operator.
 */
export const LEVELS = ['anybody', 'user', 'client', 'owner', 'operator'] as const
export type Level = (typeof LEVELS)[number]

/** The resource that a request accesses: a topic, a group, or a message or client by its id. */
export type Touched = 'topic' | 'group' | 'id'

type Expected = readonly [level: Level, touches: readonly Touched[], codes: string]

/**
 * The expected decision. Written by hand, so that a mistake in src/access is not repeated here.
 * All other codes are for operators. Deletions come last.
 */
export const AT_BROKER: readonly Expected[] = [
  ['user', [], 'CHECK_CLIENT_CONFIG'],
  [
    'client',
    ['topic'],
    `SEND_MESSAGE SEND_MESSAGE_V2 SEND_BATCH_MESSAGE SEND_REPLY_MESSAGE SEND_REPLY_MESSAGE_V2
    RECALL_MESSAGE QUERY_MESSAGE SEARCH_OFFSET_BY_TIMESTAMP GET_MAX_OFFSET GET_MIN_OFFSET
    GET_EARLIEST_MSG_STORETIME SEND_JOB PUT_REPEATING_JOB REMOVE_REPEATING_JOB
    LIST_REPEATING_JOBS LIST_WAITING_MESSAGES CANCEL_MESSAGES DELIVER_NOW GET_REPORTS
    SEND_UNIQUE DECLARE_TOPIC`
  ],
  ['client', ['topic', 'id'], 'END_TRANSACTION VIEW_MESSAGE_BY_ID TRACK_MESSAGE'],
  ['client', [], 'FIND_MESSAGES'],
  [
    'client',
    ['group'],
    'GET_CONSUMER_LIST_BY_GROUP GET_CONSUMER_CONNECTION_LIST TAKE_PERMITS TAKE_SLOTS DISCARD_DEAD_LETTERS'
  ],
  ['client', ['group', 'id'], 'CONSUMER_SEND_MSG_BACK UNREGISTER_CLIENT'],
  [
    'client',
    ['topic', 'group'],
    `PULL_MESSAGE LITE_PULL_MESSAGE POP_MESSAGE PEEK_MESSAGE NOTIFICATION ACK_MESSAGE
    ACK_LITE_MESSAGES LEASE_JOBS AWAIT_JOBS END_POLLS
    BATCH_ACK_MESSAGE CHANGE_MESSAGE_INVISIBLETIME QUERY_CONSUMER_OFFSET UPDATE_CONSUMER_OFFSET
    QUERY_ASSIGNMENT POLLING_INFO PUT_REPORTS CHANGE_RETRY RESEND_MESSAGE GET_JOB_SUMMARY
    COMPLETE_MESSAGE COMPLETE_MESSAGES LIST_QUEUED_JOBS ABORT_JOB GET_CONSUME_STATS
    GET_KEY_PROGRESS`
  ],
  [
    'client',
    ['topic', 'group', 'id'],
    `CONSUME_MESSAGE_DIRECTLY HEART_BEAT LOCK_BATCH_MQ UNLOCK_BATCH_MQ POP_LITE_MESSAGE
    LITE_SUBSCRIPTION_CTL`
  ],
  ['owner', ['topic', 'id'], 'RESUME_CHECK_HALF_MESSAGE'],
  [
    'owner',
    ['topic', 'group'],
    `QUERY_CONSUME_QUEUE QUERY_CONSUME_TIME_SPAN QUERY_CORRECTION_OFFSET
    INVOKE_BROKER_TO_GET_CONSUMER_STATUS INVOKE_BROKER_TO_RESET_OFFSET CLONE_GROUP_OFFSET
    QUERY_SUBSCRIPTION_BY_CONSUMER UPDATE_AND_GET_GROUP_FORBIDDEN GET_LITE_CLIENT_INFO
    CHANGE_KEY`
  ],
  [
    'owner',
    ['group'],
    `GET_CONSUMER_RUNNING_INFO GET_SUBSCRIPTIONGROUP_CONFIG
    QUERY_TOPICS_BY_CONSUMER GET_LITE_GROUP_INFO TRIGGER_LITE_DISPATCH
    UPDATE_AND_CREATE_SUBSCRIPTIONGROUP UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST
    DELETE_SUBSCRIPTIONGROUP DELETE_SUBSCRIPTION_GROUP_LIST`
  ],
  [
    'owner',
    ['topic'],
    `GET_TOPIC_CONFIG GET_TOPIC_STATS_INFO QUERY_TOPIC_CONSUME_BY_WHO GET_PARENT_TOPIC_INFO
    GET_LITE_TOPIC_INFO UPDATE_AND_CREATE_TOPIC UPDATE_AND_CREATE_STATIC_TOPIC
    UPDATE_AND_CREATE_TOPIC_LIST DELETE_TOPIC_IN_BROKER DELETE_TOPIC_IN_BROKER_LIST`
  ]
]

export const AT_NAME_SERVER: readonly Expected[] = [
  [
    'anybody',
    [],
    `GET_ROUTEINFO_BY_TOPIC GET_BROKER_CLUSTER_INFO GET_BROKER_MEMBER_GROUP GET_KV_CONFIG
    GET_KVLIST_BY_NAMESPACE GET_ALL_TOPIC_LIST_FROM_NAMESERVER GET_TOPICS_BY_CLUSTER
    GET_SYSTEM_TOPIC_LIST_FROM_NS GET_UNIT_TOPIC_LIST GET_HAS_UNIT_SUB_TOPIC_LIST
    GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST`
  ]
]

/** Names in a request; '' for no name. */
export interface Named {
  readonly topic: string
  readonly group: string
  readonly clientId: string
  readonly message: Sent
  readonly half: Sent
}

const HANDLE = '0 1700000000000 60000 0 0 b 0 0'

/** Returns the fields that any request may have, so that one serves all codes. */
export function fieldsOf(named: Named): Record<string, string | number> {
  const { topic, group, clientId, message, half } = named
  const names = (name: string, fields: string): Record<string, string> =>
    Object.fromEntries(name === '' ? [] : fields.split(' ').map(field => [field, name]))
  const zeros = `d e f g h queueId sysFlag bornTimestamp flag defaultTopicQueueNums queueOffset
    commitOffset suspendTimeoutMillis subVersion pollTime initMode delayLevel timestamp
    beginTimestamp endTimestamp index topicSysFlag`
  const ones = 'maxMsgNums maxMsgNum maxNum count readQueueNums writeQueueNums'
  return {
    ...Object.fromEntries(zeros.split(/\s+/).map(field => [field, 0])),
    ...Object.fromEntries(ones.split(' ').map(field => [field, 1])),
    ...names(topic, 'topic b parentTopic'),
    ...names(group, 'consumerGroup group groupName compareGroup srcGroup destGroup'),
    ...names(clientId, 'clientId clientID'),
    ...names('TBW102', 'c defaultTopic'),
    ...commitOf(half),
    a: 'PG',
    offset: message.offset,
    msgId: message.msgId,
    extraInfo: HANDLE,
    invisibleTime: 60_000,
    perm: 6,
    topicFilterType: 'SINGLE_TAG',
    order: 'false'
  }
}

export function bodyOf(code: number, { topic, group, clientId }: Named): Buffer | null {
  switch (code) {
    case RequestCode.SEND_MESSAGE:
    case RequestCode.SEND_MESSAGE_V2:
    case RequestCode.SEND_BATCH_MESSAGE:
    case RequestCode.SEND_REPLY_MESSAGE:
    case RequestCode.SEND_REPLY_MESSAGE_V2:
      return Buffer.from('body')
    case RequestCode.BATCH_ACK_MESSAGE:
      return batchAckBody(group, 'b', [{ topic, handle: HANDLE }])
    case RequestCode.HEART_BEAT:
      return Buffer.from(
        JSON.stringify({
          ...HeartbeatData.of({ clientID: clientId }),
          consumerDataSet: [
            {
              groupName: group,
              subscriptionDataSet: [SubscriptionData.of({ topic, subString: '*' })]
            }
          ]
        })
      )
    case RequestCode.LOCK_BATCH_MQ:
    case RequestCode.UNLOCK_BATCH_MQ: {
      const mqSet = [{ topic, brokerName: 'b', queueId: 0 }]
      return LockBatchRequestBody.encode(
        LockBatchRequestBody.of({ clientId, consumerGroup: group, mqSet })
      )
    }
    case RequestCode.QUERY_ASSIGNMENT:
      return QueryAssignmentRequestBody.encode(
        QueryAssignmentRequestBody.of({ clientId, consumerGroup: group, topic })
      )
    case RequestCode.LITE_SUBSCRIPTION_CTL: {
      const change = LiteSubscription.of({ action: 'COMPLETE_REMOVE', clientId, group, topic })
      return LiteSubscriptionCtlRequestBody.encode({ subscriptionSet: [change] })
    }
    case RequestCode.UPDATE_AND_CREATE_TOPIC_LIST:
      return CreateTopicListRequestBody.encode({
        topicConfigList: [TopicConfig.of({ topicName: topic })]
      })
    case RequestCode.DELETE_TOPIC_IN_BROKER_LIST:
      return TopicList.encode({ topicList: [topic] })
    case RequestCode.DELETE_SUBSCRIPTION_GROUP_LIST:
      return DeleteSubscriptionGroupListRequestBody.encode({
        cleanOffset: false,
        groupNameList: [group]
      })
    case RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP:
      return SubscriptionGroupConfig.encode(SubscriptionGroupConfig.of({ groupName: group }))
    case RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST:
      return SubscriptionGroupList.encode({
        groupConfigList: [SubscriptionGroupConfig.of({ groupName: group })]
      })
    default:
      return null
  }
}
