import {
  ACK_LITE_MESSAGES,
  BatchAckMessageRequestBody,
  CHANGE_KEY,
  CLIENT_OWNER,
  CreateTopicListRequestBody,
  DELIVER_NOW,
  DeleteSubscriptionGroupListRequestBody,
  DISCARD_DEAD_LETTERS,
  FIND_MESSAGES,
  GET_JOB_SUMMARY,
  GET_KEY_PROGRESS,
  GET_REPORTS,
  groupOfLock,
  HeartbeatData,
  JobRequestCode,
  LiteSubscriptionCtlRequestBody,
  LockBatchRequestBody,
  optionalText,
  PUT_REPORTS,
  QueryAssignmentRequestBody,
  type RemotingCommand,
  RequestCode,
  requiredText,
  SubscriptionGroupConfig,
  SubscriptionGroupList,
  TAKE_PERMITS,
  TAKE_SLOTS,
  TopicList,
  TRACK_MESSAGE
} from '../protocol/index.ts'
import { clusterRules } from './clusterRules.ts'
import type { AccessRequirement } from './model.ts'
import { consumerNeeds, groupNeed, handleNeeds, topicNeed } from './resources.ts'
import {
  anyAccount,
  CREATE,
  clusterGet,
  DELETE,
  GET,
  LIST,
  operators,
  PUB,
  READ,
  type Rule,
  type Rules,
  SUB,
  servers,
  UPDATE
} from './rules.ts'

/** Each message names its sender in SENT_BY. */
const sending: Rule = { actions: PUB, audit: 'never' }
const consuming: Rule = { actions: SUB, topic: 'topic', group: 'consumerGroup' }
const byHandle: Rule = {
  actions: SUB,
  text: 'topic and group',
  more: ({ extFields }) =>
    handleNeeds(requiredText(extFields, 'consumerGroup'), requiredText(extFields, 'topic'))
}
const ALL_TOPICS = { type: 'Topic', name: '*' } as const
const OTHER_ACCOUNTS_TEXT = '`Update` on the topic for those of other accounts'
const position: Rule = { actions: READ, topic: 'topic' }

/** Returns the names in a list field. */
function namesIn(request: RemotingCommand, field: string, separator: string): string[] {
  const names = (optionalText(request.extFields, field) ?? '').split(separator)
  return names.map(name => name.trim()).filter(name => name !== '')
}

function lockNeeds({ body }: RemotingCommand): AccessRequirement[] {
  const { consumerGroup, mqSet } = LockBatchRequestBody.decode(body)
  return consumerNeeds(
    groupOfLock(consumerGroup).group,
    mqSet.map(({ topic }) => topic)
  )
}

/**
 * Permissions required for broker requests, following the RocketMQAction and RocketMQResource
 * annotations of 5.5.1 and its `DefaultAuthorizationContextBuilder`. A request that RocketMQ leaves
 * open to every account requires permission here for the resources it reads or changes.
 */
export const brokerRules: Rules = new Map<number, Rule>([
  // Messages.
  [RequestCode.SEND_MESSAGE, { ...sending, topic: 'topic' }],
  [RequestCode.SEND_MESSAGE_V2, { ...sending, topic: 'b' }],
  [RequestCode.SEND_BATCH_MESSAGE, { ...sending, topic: 'b' }],
  [RequestCode.SEND_REPLY_MESSAGE, { ...sending, topic: 'topic', replies: true }],
  [RequestCode.SEND_REPLY_MESSAGE_V2, { ...sending, topic: 'b', replies: true }],
  [RequestCode.RECALL_MESSAGE, { actions: PUB, topic: 'topic', text: OTHER_ACCOUNTS_TEXT }],
  [
    RequestCode.END_TRANSACTION,
    { ...sending, topic: 'topic?', text: `topic of the message; ${OTHER_ACCOUNTS_TEXT}` }
  ],
  [
    RequestCode.RESUME_CHECK_HALF_MESSAGE,
    { actions: UPDATE, topic: 'topic?', text: 'topic of the message, and `Pub` on it' }
  ],
  [RequestCode.PULL_MESSAGE, consuming],
  [RequestCode.LITE_PULL_MESSAGE, consuming],
  [RequestCode.POP_MESSAGE, consuming],
  [RequestCode.POP_LITE_MESSAGE, consuming],
  [RequestCode.PEEK_MESSAGE, consuming],
  [RequestCode.NOTIFICATION, consuming],
  [RequestCode.ACK_MESSAGE, byHandle],
  [ACK_LITE_MESSAGES, consuming],
  [RequestCode.CHANGE_MESSAGE_INVISIBLETIME, byHandle],
  [
    RequestCode.BATCH_ACK_MESSAGE,
    {
      actions: SUB,
      text: 'groups and topics in the body',
      more: ({ body }) =>
        BatchAckMessageRequestBody.decode(body).acks.flatMap(({ consumerGroup, topic }) =>
          handleNeeds(consumerGroup, topic)
        )
    }
  ],
  [
    RequestCode.CONSUMER_SEND_MSG_BACK,
    { actions: SUB, group: 'group', text: 'topic of the message' }
  ],
  [TAKE_PERMITS, { actions: SUB, group: 'consumerGroup' }],
  [TAKE_SLOTS, { actions: SUB, group: 'consumerGroup' }],
  [PUT_REPORTS, consuming],
  [GET_REPORTS, { actions: [...PUB, ...READ], topic: 'topic' }],
  [RequestCode.QUERY_MESSAGE, position],
  [FIND_MESSAGES, { actions: READ, text: 'any topic; it searches only those' }],
  [
    TRACK_MESSAGE,
    { actions: READ, topic: 'topic?', text: 'topic of the message; it leaves out other groups' }
  ],
  [
    RequestCode.VIEW_MESSAGE_BY_ID,
    { actions: READ, topic: 'topic?', text: 'topic of the message' }
  ],
  [
    RequestCode.CONSUME_MESSAGE_DIRECTLY,
    {
      actions: SUB,
      topic: 'topic?',
      group: 'consumerGroup',
      text: 'topic of the message',
      audit: 'always'
    }
  ],
  [RequestCode.QUERY_CONSUME_QUEUE, { actions: GET, topic: 'topic', group: 'consumerGroup?' }],

  // Jobs.
  [JobRequestCode.SEND_JOB, { ...sending, topic: 'b' }],
  [
    JobRequestCode.SEND_UNIQUE,
    { ...sending, topic: 'b', text: `to replace a message: ${OTHER_ACCOUNTS_TEXT}` }
  ],
  [
    JobRequestCode.COMPLETE_MESSAGE,
    {
      actions: SUB,
      topic: 'topic',
      group: 'consumerGroup',
      text: '`Pub` on the topics in `topics`',
      more: request =>
        [...new Set(namesIn(request, 'topics', ';'))].map(topic => topicNeed(topic, PUB))
    }
  ],
  [
    JobRequestCode.DECLARE_TOPIC,
    {
      actions: ['Pub', 'Sub'],
      topic: 'topic',
      text: '`Pub` to create the topic',
      audit: 'once'
    }
  ],
  [JobRequestCode.PUT_REPEATING_JOB, { actions: PUB, topic: 'topic', text: OTHER_ACCOUNTS_TEXT }],
  [
    JobRequestCode.REMOVE_REPEATING_JOB,
    { actions: ['Pub', 'Update'], topic: 'topic', text: OTHER_ACCOUNTS_TEXT }
  ],
  [
    JobRequestCode.LIST_REPEATING_JOBS,
    {
      actions: ['Pub', 'Sub', 'Get'],
      topic: 'topic?',
      text: 'without a topic, `List` on all topics; the topic of each job that is listed, and `Sub` or `Get` for those of other accounts',
      more: ({ extFields }) =>
        optionalText(extFields, 'topic') ? [] : [{ resource: ALL_TOPICS, actions: LIST }]
    }
  ],
  [
    JobRequestCode.LIST_WAITING_MESSAGES,
    {
      actions: ['Pub', 'Sub', 'Get'],
      topic: 'topic',
      text: '`Sub` or `Get` for messages of other accounts, and on each group whose retry is listed'
    }
  ],
  [
    JobRequestCode.CANCEL_MESSAGES,
    {
      actions: ['Pub', 'Update'],
      topic: 'topic',
      text: `${OTHER_ACCOUNTS_TEXT}; \`Sub\` or \`Update\` on each group whose retry is cancelled`
    }
  ],
  [GET_JOB_SUMMARY, { actions: READ, topic: 'topic', group: 'group?' }],
  [
    DELIVER_NOW,
    {
      actions: ['Pub', 'Update'],
      topic: 'topic',
      text: `${OTHER_ACCOUNTS_TEXT}; \`Sub\` or \`Update\` on each group whose retry is delivered`
    }
  ],
  [JobRequestCode.CHANGE_RETRY, { actions: ['Sub', 'Update'], topic: 'topic', group: 'group' }],
  [JobRequestCode.RESEND_MESSAGE, { actions: ['Sub', 'Update'], topic: 'topic', group: 'group' }],
  [DISCARD_DEAD_LETTERS, { actions: ['Sub', 'Update'], group: 'group' }],
  [JobRequestCode.GET_READ_OFFSETS, servers],

  // Offsets.
  [RequestCode.QUERY_CONSUMER_OFFSET, { ...consuming, actions: READ }],
  [RequestCode.UPDATE_CONSUMER_OFFSET, { ...consuming, actions: ['Sub', 'Update'], audit: 'once' }],
  [RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, position],
  [RequestCode.GET_MAX_OFFSET, position],
  [RequestCode.GET_MIN_OFFSET, position],
  [RequestCode.GET_EARLIEST_MSG_STORETIME, position],
  [RequestCode.GET_ALL_CONSUMER_OFFSET, { actions: LIST, all: 'Group' }],
  [
    RequestCode.GET_CONSUME_STATS,
    {
      actions: GET,
      topic: 'topic?',
      group: 'consumerGroup',
      text: 'topics in `topicList`',
      more: request => namesIn(request, 'topicList', ';').map(topic => topicNeed(topic, GET))
    }
  ],
  [RequestCode.QUERY_CONSUME_TIME_SPAN, { actions: GET, topic: 'topic', group: 'group' }],
  [
    RequestCode.QUERY_CORRECTION_OFFSET,
    {
      actions: GET,
      topic: 'topic',
      group: 'compareGroup',
      text: 'groups in `filterGroups`',
      more: request => namesIn(request, 'filterGroups', ',').map(group => groupNeed(group, GET))
    }
  ],
  [
    RequestCode.INVOKE_BROKER_TO_GET_CONSUMER_STATUS,
    { actions: GET, topic: 'topic', group: 'group' }
  ],
  [GET_KEY_PROGRESS, { actions: GET, topic: 'topic', group: 'consumerGroup' }],
  [CHANGE_KEY, { actions: UPDATE, topic: 'topic', group: 'consumerGroup' }],
  [RequestCode.INVOKE_BROKER_TO_RESET_OFFSET, { actions: UPDATE, topic: 'topic', group: 'group' }],
  [
    RequestCode.CLONE_GROUP_OFFSET,
    {
      actions: UPDATE,
      topic: 'topic?',
      group: 'destGroup',
      text: '`Get` on the group `srcGroup`; without a topic, `Update` on all topics of that group',
      more: request => [groupNeed(optionalText(request.extFields, 'srcGroup') ?? '', GET)]
    }
  ],

  // Clients.
  [
    RequestCode.HEART_BEAT,
    {
      actions: SUB,
      text: 'consumer groups and their topics',
      more: ({ body }) =>
        HeartbeatData.decode(body).consumerDataSet.flatMap(data =>
          consumerNeeds(
            data.groupName,
            data.subscriptionDataSet.map(({ topic }) => topic)
          )
        )
    }
  ],
  [RequestCode.UNREGISTER_CLIENT, { actions: SUB, group: 'consumerGroup?' }],
  [RequestCode.CHECK_CLIENT_CONFIG, anyAccount],
  [RequestCode.GET_CONSUMER_LIST_BY_GROUP, { actions: READ, group: 'consumerGroup' }],
  [
    RequestCode.LOCK_BATCH_MQ,
    { actions: SUB, text: 'group and topics in the body', more: lockNeeds }
  ],
  [
    RequestCode.UNLOCK_BATCH_MQ,
    { actions: SUB, text: 'group and topics in the body', more: lockNeeds }
  ],
  [
    RequestCode.QUERY_ASSIGNMENT,
    {
      actions: SUB,
      text: 'group and topic in the body',
      more: ({ body }) => {
        const { consumerGroup, topic } = QueryAssignmentRequestBody.decode(body)
        return consumerNeeds(consumerGroup, [topic])
      }
    }
  ],
  [RequestCode.POLLING_INFO, { ...consuming, actions: READ }],
  [RequestCode.GET_CONSUMER_CONNECTION_LIST, { actions: GET, group: 'consumerGroup' }],
  [RequestCode.GET_CONSUMER_RUNNING_INFO, { actions: GET, group: 'consumerGroup' }],
  [RequestCode.GET_PRODUCER_CONNECTION_LIST, clusterGet],
  [RequestCode.GET_ALL_PRODUCER_INFO, clusterGet],
  // Between members, which authenticate in another way.
  [RequestCode.PUSH_REPLY_MESSAGE_TO_CLIENT, servers],
  [CLIENT_OWNER, servers],

  // Topics and groups.
  [RequestCode.UPDATE_AND_CREATE_TOPIC, { actions: CREATE, topic: 'topic' }],
  [RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC, { actions: CREATE, topic: 'topic' }],
  [
    RequestCode.UPDATE_AND_CREATE_TOPIC_LIST,
    {
      actions: CREATE,
      text: 'topics in the body',
      more: ({ body }) =>
        CreateTopicListRequestBody.decode(body).topicConfigList.map(({ topicName }) =>
          topicNeed(topicName, CREATE)
        )
    }
  ],
  [RequestCode.DELETE_TOPIC_IN_BROKER, { actions: DELETE, topic: 'topic' }],
  [
    RequestCode.DELETE_TOPIC_IN_BROKER_LIST,
    {
      actions: DELETE,
      text: 'topics in the body',
      more: ({ body }) => TopicList.decode(body).topicList.map(topic => topicNeed(topic, DELETE))
    }
  ],
  [RequestCode.GET_TOPIC_CONFIG, { actions: GET, topic: 'topic' }],
  [RequestCode.GET_TOPIC_STATS_INFO, { actions: GET, topic: 'topic' }],
  [RequestCode.QUERY_TOPIC_CONSUME_BY_WHO, { actions: GET, topic: 'topic' }],
  [RequestCode.GET_ALL_TOPIC_CONFIG, { actions: LIST, all: 'Topic' }],
  [RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_BROKER, { actions: LIST, all: 'Topic' }],
  [
    RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
    {
      actions: CREATE,
      text: 'group in the body',
      more: ({ body }) => [groupNeed(SubscriptionGroupConfig.decode(body).groupName, CREATE)]
    }
  ],
  [
    RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST,
    {
      actions: CREATE,
      text: 'groups in the body',
      more: ({ body }) =>
        SubscriptionGroupList.decode(body).groupConfigList.map(({ groupName }) =>
          groupNeed(groupName, CREATE)
        )
    }
  ],
  [RequestCode.DELETE_SUBSCRIPTIONGROUP, { actions: DELETE, group: 'groupName' }],
  [
    RequestCode.DELETE_SUBSCRIPTION_GROUP_LIST,
    {
      actions: DELETE,
      text: 'groups in the body',
      more: ({ body }) =>
        DeleteSubscriptionGroupListRequestBody.decode(body).groupNameList.map(group =>
          groupNeed(group, DELETE)
        )
    }
  ],
  [RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, { actions: GET, group: 'group' }],
  [RequestCode.QUERY_TOPICS_BY_CONSUMER, { actions: GET, group: 'group' }],
  [RequestCode.QUERY_SUBSCRIPTION_BY_CONSUMER, { actions: GET, topic: 'topic', group: 'group' }],
  [RequestCode.UPDATE_AND_GET_GROUP_FORBIDDEN, { actions: UPDATE, topic: 'topic', group: 'group' }],
  [RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG, { actions: LIST, all: 'Group' }],
  [RequestCode.GET_ALL_MESSAGE_REQUEST_MODE, { actions: LIST, all: 'Group' }],
  [RequestCode.SET_MESSAGE_REQUEST_MODE, operators],

  // Lite topics.
  [
    RequestCode.LITE_SUBSCRIPTION_CTL,
    {
      actions: SUB,
      text: 'groups and topics in the body',
      more: ({ body }) =>
        LiteSubscriptionCtlRequestBody.decode(body).subscriptionSet.flatMap(({ group, topic }) =>
          consumerNeeds(group, [topic])
        )
    }
  ],
  [RequestCode.GET_BROKER_LITE_INFO, clusterGet],
  [RequestCode.GET_PARENT_TOPIC_INFO, { actions: GET, topic: 'topic' }],
  [RequestCode.GET_LITE_TOPIC_INFO, { actions: GET, topic: 'parentTopic' }],
  [RequestCode.GET_LITE_CLIENT_INFO, { actions: GET, topic: 'parentTopic', group: 'group' }],
  [RequestCode.GET_LITE_GROUP_INFO, { actions: GET, group: 'group', text: 'topic of the group' }],
  [RequestCode.TRIGGER_LITE_DISPATCH, { actions: UPDATE, group: 'group' }],

  ...clusterRules
])
