/** Requests that send messages, end transactions, and look messages up. */
import * as bodies from '../../bodies/index.ts'
import { define } from '../define.ts'
import { flag, int, long, optInt, optLong, optText, text } from '../fields.ts'
import {
  GET,
  OTHER_ACCOUNTS,
  PUB,
  READ,
  readsTopic,
  sending,
  servers,
  UPDATE
} from '../permission.ts'

export const longSend = {
  producerGroup: text,
  topic: text,
  defaultTopic: text,
  defaultTopicQueueNums: int,
  queueId: int,
  sysFlag: int,
  bornTimestamp: long,
  flag: int,
  properties: optText,
  reconsumeTimes: optInt,
  unitMode: flag,
  maxReconsumeTimes: optInt,
  batch: flag
}
/**
 * The same fields in the same order (`SendMessageRequestHeaderV2`); `n` is the broker group.
 * RocketMQ ignores `sendId`, which is `<producer id>:<sequence number>` (see `SendId`). With a
 * further `:<sequence number>`, the send is rejected unless that predecessor is pending or stored.
 * A leader that checks this responds to each stored send that has an id with `checksOrder`.
 */
export const shortSend = {
  ...{ a: text, b: text, c: text, d: int, e: int, f: int, g: long, h: int },
  ...{ i: optText, j: optInt, k: flag, l: optInt, m: flag, n: optText, sendId: optText }
}
export const sent = {
  ...{ msgId: optText, queueId: int, queueOffset: long, transactionId: optText },
  ...{ recallHandle: optText, firstId: optText, MSG_REGION: optText, TRACE_ON: flag },
  checksOrder: flag
}
const send = {
  fields: longSend,
  response: sent,
  permission: { ...sending, topic: 'topic' }
} as const
const sendV2 = {
  fields: shortSend,
  response: sent,
  permission: { ...sending, topic: 'b' }
} as const
const half = {
  tranStateTableOffset: long,
  commitLogOffset: long,
  msgId: optText,
  transactionId: optText
}

const SEND_TRAITS = ['leader', 'writes', 'errorCode', 'countsAsInput', 'retriedElsewhere'] as const

export const sendRequests = {
  SEND_MESSAGE: define(10, SEND_TRAITS, send),
  SEND_MESSAGE_V2: define(310, SEND_TRAITS, sendV2),
  SEND_BATCH_MESSAGE: define(320, SEND_TRAITS, sendV2),
  SEND_REPLY_MESSAGE: define(324, ['leader', 'writes', 'errorCode', 'retriedElsewhere'], {
    ...send,
    permission: { ...send.permission, replies: true }
  }),
  SEND_REPLY_MESSAGE_V2: define(325, ['leader', 'writes', 'errorCode', 'retriedElsewhere'], {
    ...sendV2,
    permission: { ...sendV2.permission, replies: true }
  }),
  /** Sent to the client that waits for a reply. With `replyToClient`, a member passes it on. */
  PUSH_REPLY_MESSAGE_TO_CLIENT: define(326, ['member', 'changes', 'errorCode', 'sentByMembers'], {
    fields: {
      ...longSend,
      bornHost: optText,
      storeHost: optText,
      storeTimestamp: optLong,
      replyToClient: optText
    },
    response: { outcome: optText },
    permission: servers
  }),
  RECALL_MESSAGE: define(370, ['leader', 'writes', 'errorCode', 'anyName'], {
    fields: { producerGroup: optText, topic: text, recallHandle: text },
    response: { msgId: text, MSG_REGION: optText },
    permission: { actions: PUB, topic: 'topic', text: OTHER_ACCOUNTS }
  }),
  END_TRANSACTION: define(37, ['leader', 'writes', 'errorCode', 'repeatable', 'preservesWork'], {
    fields: {
      ...half,
      topic: optText,
      producerGroup: text,
      commitOrRollback: int,
      fromTransactionCheck: flag,
      onlyOfTopic: optText
    },
    permission: { ...sending, topic: 'topic?', text: `topic of the message; ${OTHER_ACCOUNTS}` }
  }),
  CHECK_TRANSACTION_STATE: define(39, ['client', 'reads'], {
    fields: { ...half, topic: optText, offsetMsgId: optText }
  }),
  RESUME_CHECK_HALF_MESSAGE: define(323, ['leader', 'writes', 'errorCode'], {
    fields: { topic: optText, msgId: text },
    permission: { actions: UPDATE, topic: 'topic?', text: 'topic of the message, and `Pub` on it' }
  }),
  QUERY_MESSAGE: define(12, ['member', 'reads', 'errorCode', 'countsAsRead'], {
    fields: {
      topic: text,
      key: text,
      maxNum: int,
      beginTimestamp: long,
      endTimestamp: long,
      indexType: optText,
      _UNIQUE_KEY_QUERY: flag
    },
    response: { indexLastUpdateTimestamp: long, indexLastUpdatePhyoffset: long },
    permission: readsTopic
  }),
  VIEW_MESSAGE_BY_ID: define(33, ['member', 'reads', 'errorCode', 'countsAsRead'], {
    fields: { topic: optText, offset: long },
    permission: { actions: READ, topic: 'topic?', text: 'topic of the message' }
  }),
  QUERY_CONSUME_QUEUE: define(321, ['member', 'reads', 'errorCode'], {
    fields: { topic: text, queueId: int, index: long, count: int, consumerGroup: optText },
    responseBody: bodies.QueryConsumeQueueResponseBody,
    permission: { actions: GET, topic: 'topic', group: 'consumerGroup?' }
  }),
  /** Searches all topics that the sender may read for a key or a producer's id. */
  FIND_MESSAGES: define(710_090, ['member', 'reads', 'errorCode', 'searches', 'countsAsRead'], {
    fields: { key: text, after: optText },
    responseBody: bodies.FoundMessages,
    permission: { actions: READ, text: 'any topic; it searches only those' }
  }),
  /**
   * Reports the copies of a message, named by the log position of one (`offset`), or by `topic` and
   * `uniqueKey`. `groups` are additional ones to report, separated by commas.
   */
  TRACK_MESSAGE: define(
    710_091,
    ['leader', 'reads', 'errorCode', 'repeatable', 'searches', 'countsAsRead'],
    {
      fields: { offset: optLong, topic: optText, uniqueKey: optText, groups: optText },
      responseBody: bodies.TrackedMessage,
      permission: {
        actions: READ,
        topic: 'topic?',
        text: 'topic of the message; it leaves out other groups'
      }
    }
  ),
  /** Stores a gateway's messages and values. It is idempotent for a given `sequence`. */
  GATEWAY_STORE: define(710_020, ['leader', 'writes', 'errorCode', 'repeatable', 'preservesWork'], {
    responseBody: bodies.GatewayStored,
    permission: servers
  }),
  /** Reads the values that gateways keep in the log. */
  GATEWAY_READ: define(710_021, ['leader', 'reads', 'errorCode', 'repeatable'], {
    body: bodies.GatewayQuery,
    responseBody: bodies.GatewayValues,
    permission: servers
  })
}
