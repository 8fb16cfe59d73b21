/** Requests about the offsets of queues and consumer groups. */
import * as bodies from '../../bodies/index.ts'
import { define } from '../define.ts'
import { flag, int, long, optInt, optLong, optText, text } from '../fields.ts'
import {
  clusterGet,
  consuming,
  GET,
  LIST,
  namesIn,
  READ,
  readsTopic,
  UPDATE
} from '../permission.ts'

const queue = { topic: text, queueId: int }
const ofGroup = { topic: text, group: text }
const boundary = { fields: queue, response: { offset: long }, permission: readsTopic }
const reset = { ...ofGroup, timestamp: long, isForce: flag }
const inspects = { actions: GET, topic: 'topic', group: 'group' } as const

export const offsetRequests = {
  /** With `inFlight`, the body lists the popped messages that are not acknowledged. */
  QUERY_CONSUMER_OFFSET: define(
    14,
    ['leader', 'reads', 'silence', 'repeatable', 'servedWithoutMaster'],
    {
      fields: {
        consumerGroup: text,
        ...queue,
        setZeroIfNotFound: flag,
        prefersFirst: flag,
        followsFork: flag,
        inFlight: flag
      },
      response: { offset: long },
      responseBody: bodies.OffsetsInFlight,
      permission: { ...consuming, actions: READ }
    }
  ),
  /** With `isMove`, the offset is a chosen position instead of a consumer's progress. */
  UPDATE_CONSUMER_OFFSET: define(
    15,
    [
      'leader',
      'writes',
      'errorCode',
      'servedWithoutMaster',
      'sentByMembers',
      'countsAsCommand',
      'preservesWork'
    ],
    {
      fields: { consumerGroup: text, ...queue, commitOffset: long, isMove: flag },
      permission: { ...consuming, actions: ['Sub', 'Update'], audit: 'always' }
    }
  ),
  SEARCH_OFFSET_BY_TIMESTAMP: define(29, ['leader', 'reads', 'errorCode', 'servedWithoutMaster'], {
    ...boundary,
    fields: { ...queue, timestamp: long, boundaryType: optText }
  }),
  GET_MAX_OFFSET: define(30, ['leader', 'reads', 'errorCode', 'servedWithoutMaster'], boundary),
  GET_MIN_OFFSET: define(31, ['member', 'reads', 'errorCode'], boundary),
  GET_EARLIEST_MSG_STORETIME: define(32, ['member', 'reads', 'errorCode'], {
    ...boundary,
    response: { timestamp: long }
  }),
  GET_ALL_CONSUMER_OFFSET: define(43, ['member', 'reads', 'errorCode'], {
    responseBody: bodies.ConsumerOffsetSerializeWrapper,
    permission: { actions: LIST, all: 'Group' }
  }),
  GET_ALL_DELAY_OFFSET: define(45, ['member', 'reads', 'errorCode'], {
    responseBody: bodies.DelayOffsetSerializeWrapper,
    permission: clusterGet
  }),
  GET_CONSUME_STATS: define(208, ['member', 'reads', 'errorCode'], {
    fields: { consumerGroup: text, topic: optText, topicList: optText },
    responseBody: bodies.ConsumeStats,
    permission: {
      actions: READ,
      showsProgress: true,
      topic: 'topic?',
      group: 'consumerGroup',
      text: 'topics in `topicList`',
      more: ({ topicList }) => [{ topics: namesIn(topicList, ';') }]
    }
  }),
  /** With `sums`, each topic has one entry for all its queues. */
  GET_BROKER_CONSUME_STATS: define(317, ['member', 'reads', 'errorCode'], {
    fields: { isOrder: flag, sums: flag },
    responseBody: bodies.ConsumeStatsList,
    permission: clusterGet
  }),
  /** Returns the size and retention of all topics, and the lag of all groups with its age. */
  GET_OVERVIEW: define(710_200, ['member', 'reads', 'errorCode'], {
    // Declaring its body, `Overview`, would add that to the client's bundle.
    permission: clusterGet
  }),
  QUERY_CONSUME_TIME_SPAN: define(303, ['member', 'reads', 'errorCode'], {
    fields: ofGroup,
    responseBody: bodies.QueryConsumeTimeSpanBody,
    permission: inspects
  }),
  QUERY_CORRECTION_OFFSET: define(308, ['member', 'reads', 'errorCode'], {
    fields: { topic: text, compareGroup: text, filterGroups: optText },
    responseBody: bodies.QueryCorrectionOffsetBody,
    permission: {
      ...inspects,
      group: 'compareGroup',
      text: 'groups in `filterGroups`',
      more: ({ filterGroups }) => namesIn(filterGroups, ',').map(group => ({ group }))
    }
  }),
  INVOKE_BROKER_TO_GET_CONSUMER_STATUS: define(223, ['member', 'reads', 'errorCode'], {
    fields: { ...ofGroup, clientAddr: optText },
    responseBody: bodies.GetConsumerStatusBody,
    permission: inspects
  }),
  GET_CONSUMER_STATUS_FROM_CLIENT: define(221, ['client', 'reads'], {
    fields: ofGroup,
    responseBody: bodies.GetConsumerStatusBody
  }),
  INVOKE_BROKER_TO_RESET_OFFSET: define(222, ['leader', 'writes', 'errorCode', 'countsAsCommand'], {
    fields: { ...reset, queueId: optInt, offset: optLong },
    responseBody: bodies.ResetOffsetBody,
    permission: { ...inspects, actions: UPDATE }
  }),
  RESET_CONSUMER_CLIENT_OFFSET: define(220, ['client', 'changes'], {
    fields: reset,
    body: bodies.ResetOffsetBody
  }),
  CLONE_GROUP_OFFSET: define(314, ['leader', 'writes', 'errorCode', 'countsAsCommand'], {
    fields: { srcGroup: text, destGroup: text, topic: optText, offline: flag },
    permission: {
      actions: UPDATE,
      topic: 'topic?',
      group: 'destGroup',
      text: '`Get` on the group `srcGroup`; without a topic, `Update` on all topics of that group',
      more: ({ srcGroup }) => [{ group: srcGroup, actions: GET }]
    }
  })
}
