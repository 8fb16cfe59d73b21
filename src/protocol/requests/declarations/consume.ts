/** Requests that receive, acknowledge and retry messages. */
import * as bodies from '../../bodies/index.ts'
import { define } from '../define.ts'
import { decimal, flag, int, long, optInt, optLong, optText, text } from '../fields.ts'
import { consuming, type Named, PUB, READ, SUB, UPDATE } from '../permission.ts'

const ofTopic = { consumerGroup: text, topic: text }
const ofQueue = { ...ofTopic, queueId: int }
const failure = { reason: optText, stack: optText }

/** The Go client omits `subVersion`, and RocketMQ reads missing numbers as 0. */
const pull = {
  fields: {
    ...{ ...ofQueue, queueOffset: long, maxMsgNums: int, maxMsgBytes: optInt, sysFlag: optInt },
    ...{ commitOffset: optLong, suspendTimeoutMillis: optLong },
    ...{ subscription: optText, subVersion: optLong, expressionType: optText }
  },
  response: {
    ...{ suggestWhichBrokerId: long, nextBeginOffset: long, minOffset: long, maxOffset: long },
    ...{ offsetDelta: optLong, forbiddenType: optInt }
  },
  permission: consuming
}

/**
 * Fields of all kinds of pop. Those from `bulkMsgNums` on are extensions. `maxBytes` limits the
 * messages. If the first one is larger, the response is empty and has its size in `neededBytes`.
 * `pollId` names the pop in END_POLLS.
 */
const poll = {
  ...{ ...ofTopic, pollTime: long, bornTime: optLong, attemptId: optText, clientId: optText },
  ...{ bulkMsgNums: optInt, maxKeys: optInt, maxBytes: optInt, retriesAlone: flag, pollId: optText }
}
const workerFlags = { joins: flag, leaves: flag, isRepeated: flag, startTimestamp: optLong }
const queuePoll = {
  ...{ ...poll, queueId: int, order: flag, exp: optText, expType: optText },
  ...{ maxMsgNums: optInt, invisibleTime: optLong, initMode: optInt, gateway: optText },
  ...{ fromNext: flag, prefersFirst: flag, pullsRetries: flag, retriesFirst: flag },
  // Only the workers of 0.6.0 send these, instead of LEASE_JOBS and AWAIT_JOBS.
  leases: flag,
  ...workerFlags
}
const lease = { popTime: long, invisibleTime: long, reviveQid: int }

const popped = {
  ...lease,
  restNum: long,
  startOffsetInfo: text,
  msgOffsetInfo: text,
  orderCountInfo: optText,
  deadLetters: optText,
  delayMsMax: optLong,
  neededBytes: optInt
}
const workerPoll = { ...ofTopic, clientId: optText, pollTime: long }

const receipt = { ...ofQueue, offset: long, extraInfo: text, liteTopic: optText }
const byHandle = {
  actions: SUB,
  cleansUp: true as const,
  text: 'topic and group',
  more: ({ consumerGroup, topic }: { consumerGroup: string; topic: string }): Named[] => [
    { group: consumerGroup, topics: [topic], byHandle: true }
  ]
}

export const consumeRequests = {
  PULL_MESSAGE: define(11, ['member', 'pulls', 'emptyPull', 'claimsNothing'], pull),
  LITE_PULL_MESSAGE: define(361, ['member', 'pulls', 'emptyPull', 'claimsNothing'], pull),
  /** The workers of 0.6.0 add `leases`, and the further fields and the body of LEASE_JOBS. */
  POP_MESSAGE: define(200_050, ['leader', 'polls', 'errorCode'], {
    fields: { ...queuePoll, maxMsgNums: int, invisibleTime: long, initMode: int },
    body: bodies.JobOutcomes,
    response: popped,
    permission: consuming
  }),
  /**
   * Leases up to `maxJobs` messages to a worker, from all queues that no other member pulls, and
   * from %RETRY%group. The fields that POP_MESSAGE has too, and the response, mean the same. The
   * worker's first request (`joins`) fixes where a new group starts, and its last one (`leaves`)
   * ends its long polls. With `isRepeated`, it gets the jobs of a lost response again.
   *
   * With a body, it first ends leases, and is not held; `maxJobs` may be 0. It may be repeated.
   * Once the outcomes are committed, any response has `deadLetters`, a 1 or 0 for each of them, and
   * `delayMsMax`, to which longer delays are shortened.
   */
  LEASE_JOBS: define(710_102, ['leader', 'polls', 'errorCode'], {
    fields: {
      ...workerPoll,
      ...workerFlags,
      maxJobs: int,
      invisibleTime: long,
      attemptId: optText,
      exp: optText,
      expType: optText,
      initMode: optInt,
      prefersFirst: flag,
      pullsRetries: flag
    },
    body: bodies.JobOutcomes,
    response: popped,
    permission: consuming
  }),
  /** Waits until LEASE_JOBS would find a job, and leases none. */
  AWAIT_JOBS: define(710_103, ['leader', 'polls', 'errorCode', 'repeatable'], {
    fields: workerPoll,
    response: { hasMsg: flag, pollingFull: flag },
    permission: consuming
  }),
  /** `subscribed` is false if the broker has no subscription of the client. */
  POP_LITE_MESSAGE: define(200_070, ['leader', 'polls', 'errorCode'], {
    fields: { ...poll, clientId: text, maxMsgNum: int, invisibleTime: long },
    response: { ...lease, orderCountInfo: text, subscribed: flag, neededBytes: optInt },
    permission: consuming
  }),
  NOTIFICATION: define(200_054, ['leader', 'polls', 'errorCode', 'repeatable'], {
    fields: { ...queuePoll, isLiteConsumer: flag },
    response: { hasMsg: flag, pollingFull: flag },
    permission: consuming
  }),
  /**
   * Ends the sender's pops with this `pollId`, because nobody awaits their messages any more. They
   * get an empty response, unless they have leased messages already. It must use their connection.
   * A follower sends it without fields for a client that has disconnected, which ends all its pops.
   */
  END_POLLS: define(
    710_101,
    ['leader', 'changes', 'errorCode', 'repeatable', 'sentByMembers', 'claimsNothing'],
    {
      fields: { consumerGroup: optText, topic: optText, pollId: optText },
      permission: { ...consuming, cleansUp: true }
    }
  ),
  PEEK_MESSAGE: define(200_052, ['leader', 'reads', 'errorCode', 'repeatable', 'countsAsRead'], {
    fields: { ...ofQueue, maxMsgNums: int },
    response: { restNum: long },
    permission: consuming
  }),
  POLLING_INFO: define(200_055, ['leader', 'reads', 'errorCode', 'repeatable'], {
    fields: ofQueue,
    response: { pollingNum: int },
    permission: { ...consuming, actions: READ }
  }),
  ACK_MESSAGE: define(
    200_051,
    ['leader', 'writes', 'errorCode', 'repeatable', 'claimsNothing', 'preservesWork'],
    {
      fields: receipt,
      permission: byHandle
    }
  ),
  BATCH_ACK_MESSAGE: define(
    200_151,
    ['leader', 'writes', 'errorCode', 'repeatable', 'claimsNothing', 'preservesWork'],
    {
      body: bodies.BatchAckMessageRequestBody,
      permission: {
        actions: SUB,
        text: 'groups and topics in the body',
        cleansUp: true,
        more: (_, { acks }) => acks.flatMap(byHandle.more)
      }
    }
  ),
  /**
   * Acknowledges messages of many lite topics, which BATCH_ACK_MESSAGE cannot name. `topic` is
   * their parent, and the body that of `encodeLiteAcks`.
   */
  ACK_LITE_MESSAGES: define(
    710_100,
    ['leader', 'writes', 'errorCode', 'repeatable', 'claimsNothing', 'preservesWork'],
    {
      fields: ofTopic,
      permission: consuming
    }
  ),
  CHANGE_MESSAGE_INVISIBLETIME: define(
    200_053,
    [
      'leader',
      'writes',
      'errorCode',
      'repeatable',
      'claimsNothing',
      'countsAsCommand',
      'preservesWork'
    ],
    {
      fields: {
        ...{ ...receipt, ...failure, invisibleTime: long, suspend: flag },
        ...{ keepHandle: flag, failures: optInt, gateway: optText, clientId: optText }
      },
      response: { ...lease, popTime: optLong },
      permission: byHandle
    }
  ),
  /**
   * `held` is true if the message blocks its key instead of becoming a dead letter. Requests with
   * the same `attemptId` store one copy. `delayMs` replaces the delay level, and with `isDeferred`
   * the delivery does not count.
   */
  CONSUMER_SEND_MSG_BACK: define(36, ['leader', 'writes', 'silenceForGo', 'preservesWork'], {
    fields: {
      ...{ offset: long, group: text, delayLevel: int, originMsgId: optText, originTopic: optText },
      ...{ unitMode: flag, maxReconsumeTimes: optInt, Owner: optText },
      ...{ ...failure, reconsumeTimes: optInt, extraInfo: optText },
      ...{ attemptId: optText, delayMs: optLong, isDeferred: flag }
    },
    response: { held: flag },
    permission: { actions: SUB, group: 'group', text: 'topic of the message' }
  }),
  /**
   * Requests permits to call a handler, at `rate` per second. With `count`, for the group's limit:
   * `permits` is 0 to `count`, and with `waitedMs`, the time that the member has waited so far, it
   * long-polls. With a body, for per-key limits: `waits` has a number for each key, 0 for a permit,
   * otherwise the ms after which to retry. `inLine` staggers the times of one key's messages.
   */
  TAKE_PERMITS: define(710_060, ['leader', 'polls', 'errorCode', 'repeatable'], {
    fields: { consumerGroup: text, rate: decimal, count: optInt, waitedMs: optInt, inLine: flag },
    body: bodies.PermitKeys,
    response: { permits: optInt, waits: optText },
    permission: { actions: SUB, group: 'consumerGroup' }
  }),
  /**
   * Reports how many of a group's concurrency slots a member holds, and requests `count` more.
   * `sequence` grows with each request; `pending` is that of a request whose grant `held` does not
   * include yet. With `waits` it long-polls; `leaves` frees all slots.
   */
  TAKE_SLOTS: define(710_099, ['leader', 'polls', 'errorCode', 'repeatable'], {
    fields: {
      ...{ consumerGroup: text, clientId: text, limit: int, held: int, count: int },
      ...{ sequence: long, pending: optLong, waits: flag, leaves: flag }
    },
    response: { permits: optInt },
    permission: { actions: SUB, group: 'consumerGroup' }
  }),
  /** Reports the progress of handlers. */
  PUT_REPORTS: define(710_061, ['leader', 'changes', 'errorCode', 'repeatable'], {
    fields: { ...ofTopic, clientId: text },
    body: bodies.CallReports,
    permission: consuming
  }),
  /** Returns each group's last report about a message. */
  GET_REPORTS: define(710_062, ['leader', 'reads', 'errorCode', 'repeatable', 'countsAsRead'], {
    fields: { topic: text, messageId: text },
    responseBody: bodies.HandlerReports,
    permission: { actions: [...PUB, ...READ], topic: 'topic' }
  }),
  /** Returns the progress of a group in a topic that is ordered by key. */
  GET_KEY_PROGRESS: define(710_040, ['leader', 'reads', 'errorCode', 'repeatable'], {
    fields: { ...ofTopic, key: optText, limit: optInt },
    responseBody: bodies.KeyProgress,
    permission: { ...consuming, actions: READ, showsProgress: true }
  }),
  /** `action` is SKIP, RETRY, or REWIND with a `timestamp`. */
  CHANGE_KEY: define(710_041, ['leader', 'writes', 'errorCode'], {
    fields: { ...ofTopic, key: text, action: text, timestamp: optLong },
    response: { changed: flag },
    permission: { ...consuming, actions: UPDATE }
  })
}
