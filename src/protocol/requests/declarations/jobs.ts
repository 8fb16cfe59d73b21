/**
 * Job queue requests (docs/guides/node/scheduling.md). They have codes of their own so that other
 * brokers reject them, instead of ignoring a field.
 */
import * as bodies from '../../bodies/index.ts'
import { define } from '../define.ts'
import { flag, int, long, optInt, optLong, optText, text } from '../fields.ts'
import {
  clusterGet,
  consuming,
  LIST,
  namesIn,
  OTHER_ACCOUNTS,
  PUB,
  readsTopic,
  sending,
  servers
} from '../permission.ts'
import { sent, shortSend } from './send.ts'

/** Names messages by one of the three optional fields. */
const selector = { topic: text, messageId: optText, key: optText, deduplicationKey: optText }
const changed = { changed: flag }
const job = { ...shortSend, priority: optInt, deduplicationKey: optText, withinMs: optLong }
const owner = { actions: ['Pub', 'Update'], topic: 'topic' } as const
const ofGroup = { actions: ['Sub', 'Update'], topic: 'topic', group: 'group' } as const
const completing = {
  ...consuming,
  text: '`Pub` on the topics in `topics`',
  more: ({ topics }: { readonly topics?: string | undefined }) => [
    { topics: [...new Set(namesIn(topics, ';'))], actions: PUB }
  ]
}
const ofRetries = `${OTHER_ACCOUNTS}; \`Sub\` or \`Update\` on each group whose retry is`

export const jobRequests = {
  /**
   * A send with `priority`, or `deduplicationKey` and `withinMs`, or all three. For a duplicate,
   * `firstId` is the original's UNIQ_KEY. With `lookUpOnly`, nothing is stored. Like those of all
   * sends, the code fits into a binary header, which costs both sides less than JSON.
   */
  SEND_JOB: define(31_050, ['leader', 'writes', 'errorCode'], {
    fields: { ...job, lookUpOnly: flag },
    response: sent,
    permission: { ...sending, topic: 'b' }
  }),
  /**
   * Like SEND_JOB with a `deduplicationKey`, but with `mode` instead of `withinMs`. If the key's
   * last message still waits, UNIQUE stores nothing, and DEBOUNCE replaces that message. With
   * `keepsQueue`, it goes to that message's queue until all groups have passed it. With
   * `lookUpOnly`, DEBOUNCE stores no message, and names the last one if it may still run. A client
   * that has stored the next value in another broker group then passes that id as `ends`.
   */
  SEND_UNIQUE: define(31_051, ['leader', 'writes', 'errorCode'], {
    fields: {
      ...job,
      deduplicationKey: text,
      mode: text,
      keepsQueue: flag,
      lookUpOnly: flag,
      ends: optText
    },
    response: sent,
    permission: { ...sending, topic: 'b', text: `to replace a message: ${OTHER_ACCOUNTS}` }
  }),
  /**
   * Completes the message at the log position `offset` for a group, and stores the messages of the
   * body (a batch) in the same entry. Their `topics` and `queueIds` (-1: any) are separated by `;`.
   * The response has the `attemptId` and the space-separated `messageIds` of the first completion.
   * `digest` tells messages with one id apart. Missing topics are created only with
   * `newTopicQueues`. `extraInfo` is the receipt handle of a leased message; the response says
   * whether the entry has also `acknowledged` it.
   */
  COMPLETE_MESSAGE: define(710_096, ['leader', 'writes', 'errorCode', 'repeatable'], {
    fields: {
      ...{ consumerGroup: text, topic: text, messageId: text, offset: long, attemptId: text },
      ...{ topics: optText, queueIds: optText, newTopicQueues: optInt, digest: optText },
      ...{ extraInfo: optText }
    },
    response: { attemptId: optText, messageIds: optText, acknowledged: flag },
    permission: completing
  }),
  /**
   * Completes up to 256 leased messages in one entry. `steps` has one item for each, separated by
   * `;`: `offset,messageId,attemptId,digest,extraInfo,count`, as in COMPLETE_MESSAGE. Each step
   * sends the next `count` messages of the body. `completed` has a `1` for each step that was
   * stored and acknowledged. The client repeats the others, or all after an error, with
   * COMPLETE_MESSAGE.
   */
  COMPLETE_MESSAGES: define(710_123, ['leader', 'writes', 'errorCode', 'repeatable'], {
    fields: { consumerGroup: text, topic: text, steps: text, topics: optText, queueIds: optText },
    response: { completed: text },
    permission: completing
  }),
  /** Describes a topic. With a `kind` (a TopicKind), it creates the topic if that is missing. */
  DECLARE_TOPIC: define(710_098, ['leader', 'writes', 'errorCode', 'repeatable'], {
    fields: { topic: text, kind: optText, queues: optInt, newTopicQueues: optInt },
    response: { kind: text, readQueues: int, writeQueues: int },
    permission: {
      actions: ['Pub', 'Sub'],
      topic: 'topic',
      text: '`Pub` to create the topic',
      audit: 'once'
    }
  }),
  /** `cron` may be an interval, such as `@every 1500ms`. The body is that of each tick. */
  PUT_REPEATING_JOB: define(
    710_051,
    ['leader', 'writes', 'errorCode', 'repeatable', 'countsAsStored'],
    {
      fields: {
        ...{ topic: text, key: text, cron: text, timeZone: text, properties: optText },
        ...{ queueId: optInt, newTopicQueues: optInt },
        ...{ startAtMs: optLong, endAtMs: optLong, missedTicks: optText }
      },
      response: { nextAtMs: long, account: optText },
      permission: { actions: PUB, topic: 'topic', text: OTHER_ACCOUNTS }
    }
  ),
  LIST_REPEATING_JOBS: define(
    710_052,
    ['leader', 'reads', 'errorCode', 'repeatable', 'countsAsRead'],
    {
      fields: { topic: optText, key: optText, after: optText },
      responseBody: bodies.RepeatingJobList,
      permission: {
        actions: ['Pub', 'Sub', 'Get'],
        topic: 'topic?',
        text: 'without a topic, `List` on all topics; the topic of each job that is listed, and `Sub` or `Get` for those of other accounts',
        more: ({ topic }) => (topic ? [] : [{ topics: ['*'], actions: LIST }])
      }
    }
  ),
  REMOVE_REPEATING_JOB: define(710_053, ['leader', 'writes', 'errorCode', 'repeatable'], {
    fields: { topic: text, key: text },
    response: changed,
    permission: { ...owner, text: OTHER_ACCOUNTS }
  }),
  LIST_WAITING_MESSAGES: define(
    710_054,
    ['leader', 'reads', 'errorCode', 'repeatable', 'countsAsRead'],
    {
      fields: selector,
      responseBody: bodies.WaitingList,
      permission: {
        actions: ['Pub', 'Sub', 'Get'],
        topic: 'topic',
        text: '`Sub` or `Get` for messages of other accounts, and on each group whose retry is listed'
      }
    }
  ),
  CANCEL_MESSAGES: define(710_055, ['leader', 'writes', 'errorCode', 'repeatable', 'searches'], {
    // With `isPaged`, it cancels a part of many messages, and continues from `after`.
    fields: { ...selector, isPaged: flag, after: optText },
    responseBody: bodies.CancelList,
    permission: { ...owner, text: `${ofRetries} cancelled` }
  }),
  /** Delivers delayed messages and pending retries now. */
  DELIVER_NOW: define(710_094, ['leader', 'writes', 'errorCode', 'repeatable'], {
    fields: selector,
    response: changed,
    permission: { ...owner, text: `${ofRetries} delivered` }
  }),
  /** `action` is RETRY or SKIP. `copyId`, an offset message id, selects one pending retry. */
  CHANGE_RETRY: define(710_056, ['leader', 'writes', 'errorCode', 'repeatable'], {
    fields: { topic: text, group: text, messageId: text, action: text, copyId: optText },
    response: changed,
    permission: ofGroup
  }),
  /**
   * Stores a copy of a dead letter. `originId` is the offset message id of the original. Unless
   * `resent` is true, the client sends the copy to the retry topic.
   */
  RESEND_MESSAGE: define(710_059, ['leader', 'writes', 'errorCode'], {
    fields: {
      ...{ topic: text, group: text, originId: optText },
      ...{ properties: text, flag: int, sysFlag: int, bornTimestamp: long }
    },
    response: { resent: flag },
    permission: ofGroup
  }),
  /** Hides dead letters from their readers. Their log `positions` are separated by spaces. */
  DISCARD_DEAD_LETTERS: define(
    710_110,
    ['leader', 'writes', 'errorCode', 'repeatable', 'searches'],
    {
      fields: { group: text, positions: text },
      permission: { actions: ['Sub', 'Update'], group: 'group' }
    }
  ),
  /**
   * Counts the topic's messages by state, and lists up to `limit` retries of the group, or delayed
   * messages if there is no group. Those due at `dueFromMs` begin after the log position
   * `afterPosition`.
   */
  GET_JOB_SUMMARY: define(
    710_093,
    ['leader', 'reads', 'errorCode', 'repeatable', 'searches', 'countsAsRead'],
    {
      fields: {
        topic: text,
        group: optText,
        limit: optInt,
        dueFromMs: optLong,
        afterPosition: optLong
      },
      responseBody: bodies.JobSummary,
      permission: { ...readsTopic, group: 'group?' }
    }
  ),
  /**
   * Lists up to `limit` messages that wait in the group, or that run with `isRunning`, from the log
   * position `afterPosition` on. With `isPartial`, it lists them even if some are `unread`.
   */
  LIST_QUEUED_JOBS: define(
    710_120,
    ['leader', 'reads', 'errorCode', 'repeatable', 'searches', 'countsAsRead'],
    {
      fields: {
        ...{ topic: text, group: text, limit: int },
        ...{ isRunning: flag, afterPosition: optLong, isPartial: flag }
      },
      responseBody: bodies.QueuedList,
      permission: { ...readsTopic, group: 'group' }
    }
  ),
  /**
   * Has the group's member that runs a message abort it. `isUnconfirmed` means that a member which
   * may run it has not responded or is not connected. The leader then repeats the abort.
   */
  ABORT_JOB: define(710_121, ['leader', 'changes', 'errorCode', 'repeatable', 'searches'], {
    fields: { topic: text, group: text, messageId: text, reason: optText },
    response: { ...changed, isUnconfirmed: flag },
    permission: ofGroup
  }),
  /**
   * Fires the signal of the handler that runs a message, and dead-letters the message. A log
   * `position` selects one of its copies.
   */
  ABORT_HANDLER: define(710_122, ['client', 'changes'], {
    fields: {
      consumerGroup: text,
      topic: text,
      messageId: text,
      reason: optText,
      position: optLong
    },
    response: changed
  }),
  /** Counts the unacknowledged messages that the lag omits. */
  GET_OPEN_MESSAGES: define(710_092, ['member', 'reads', 'errorCode'], {
    // `readsMax` limits the delayed messages that are read to find their groups.
    fields: { readsMax: optInt },
    responseBody: bodies.OpenMessages,
    permission: clusterGet
  }),
  /** Responds once the member hides the cancelled messages at the space-separated `positions`. */
  GET_READ_OFFSETS: define(
    710_057,
    ['member', 'reads', 'errorCode', 'aboutThisMember', 'sentByMembers'],
    {
      fields: { topic: text, positions: optText },
      responseBody: bodies.ReadOffsets,
      permission: servers
    }
  ),
  /**
   * One-way: names messages that a consumer may have prefetched (`queueId:offset`, separated by
   * spaces). With `revoke` it drops those that have not begun; `retryNow` ends their pause.
   */
  CHANGE_PREFETCHED: define(710_095, ['client', 'changes'], {
    fields: { consumerGroup: text, topic: text, messages: optText, revoke: flag, retryNow: flag }
  })
}
