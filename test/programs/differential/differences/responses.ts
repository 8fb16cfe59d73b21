import type { Difference } from '../comparison.ts'
import { header, isRejected, PULLS, present, SENDS, V4, V5 } from './terms.ts'

/** Removes links, addresses and the text of a topic's settings. */
function gist(remark: string): string {
  return remark
    .replace(/\s*See http\S+ for further details\.$/, '')
    .replace(/\/?127\.0\.0\.1(:\d+)?/g, 'ADDRESS')
    .replace(/, perm=.*\]/, ']')
}

const ADDED_BY_5 = [
  'header.forbiddenType',
  'body.offsetTable.*.pullOffset',
  'body.topicPutTps',
  'body.brokerAddrTable.broker-a.enableActingMaster',
  'body.brokerDatas.*.enableActingMaster',
  'body.entry.attributes',
  'body.entry.consumeMessageOrderly',
  'body.entry.consumeTimeoutMinute',
  'body.entry.groupRetryPolicy',
  'body.entry.groupSysFlag',
  'messages.*.properties.__transactionId__'
]

export const RESPONSES: readonly Difference[] = [
  {
    subject: 'the response to a request with a binary header',
    rocketmq: 'has a JSON header, unless the server is configured otherwise',
    ledgermq: 'has a binary header',
    reason: 'Each frame names its encoding, and a client that writes binary headers reads them',
    rules: [{ field: 'serializeType', theirs: 0, ours: 1 }]
  },
  {
    subject: 'remarks of successful responses',
    rocketmq: 'some say `not set any response code`',
    ledgermq: 'none',
    reason: 'The text is a placeholder',
    rules: [{ field: 'remark', theirs: 'not set any response code', ours: undefined }]
  },
  {
    subject: 'remarks of rejections',
    rocketmq:
      'some link to the FAQ, print an address as `/host:port`, or list all settings of a topic',
    ledgermq: 'the same sentences, mostly without these parts',
    reason: 'Clients act on the code',
    rules: [
      {
        field: 'remark',
        theirs: present,
        ours: present,
        when: ({ theirs, ours }) => gist(theirs) === gist(ours)
      }
    ]
  },
  {
    subject: '`transactionId` in the response to an ordinary send or a batch',
    rocketmq: '5.5: the unique key; 4.9: absent',
    ledgermq: 'absent, so `SendResult.getTransactionId()` is null',
    reason: '`getMsgId()` returns the same key, and each send would pay for the copy',
    rules: [
      { ...V5, requests: SENDS, field: 'header.transactionId', theirs: present, ours: undefined }
    ]
  },
  {
    subject: '`IS_SUPPORT_HEART_BEAT_V2`, `IS_SUB_CHANGE` in the response to a heartbeat',
    rocketmq: '5.5: present',
    ledgermq: 'absent',
    reason: 'Clients then send complete heartbeats, which a new leader needs',
    rules: [
      {
        ...V5,
        requests: ['HEART_BEAT'],
        field: header('IS_SUPPORT_HEART_BEAT_V2', 'IS_SUB_CHANGE'),
        theirs: present,
        ours: undefined
      }
    ]
  },
  {
    subject:
      'unused fields: of a peek, and of a rejected pop, change of invisible time or notification',
    rocketmq: '0 or false',
    ledgermq: 'absent',
    reason: 'Clients do not read them',
    rules: [
      {
        requests: ['PEEK_MESSAGE'],
        field: header('invisibleTime', 'popTime', 'reviveQid'),
        theirs: '0',
        ours: undefined
      },
      {
        requests: ['PEEK_MESSAGE', 'POP_MESSAGE', 'CHANGE_MESSAGE_INVISIBLETIME', 'NOTIFICATION'],
        field: header('invisibleTime', 'popTime', 'reviveQid', 'restNum', 'hasMsg', 'pollingFull'),
        theirs: /^(0|false)$/,
        ours: undefined,
        when: isRejected
      }
    ]
  },
  {
    subject: '`topicSysFlag`, `groupSysFlag` in the response to a pull',
    rocketmq: '5.5: present; 4.9: absent',
    ledgermq: 'absent',
    reason: 'Clients do not read them',
    rules: [
      {
        ...V5,
        requests: PULLS,
        field: header('topicSysFlag', 'groupSysFlag'),
        theirs: '0',
        ours: undefined
      }
    ]
  },
  {
    subject: 'fields that 5.x added to responses, and `__transactionId__` of a committed message',
    rocketmq: '4.9: absent',
    ledgermq: 'present for all clients',
    reason: 'Clients ignore unknown fields',
    rules: [
      { ...V4, field: ADDED_BY_5, theirs: undefined, ours: present },
      {
        ...V4,
        requests: SENDS,
        field: 'header.transactionId',
        theirs: undefined,
        ours: present,
        when: ({ exchange: { sent } }) => (sent.properties ?? sent.i).includes('TRAN_MSG')
      }
    ]
  },
  {
    subject:
      '`inheritedBefore` in the response to a lock request (41) for a queue that a departed client held',
    rocketmq: 'absent',
    ledgermq: 'a log position',
    reason: 'Our client uses it to take over queues; others ignore it',
    rules: [
      {
        requests: ['LOCK_BATCH_MQ'],
        field: 'header.inheritedBefore',
        theirs: undefined,
        ours: present
      }
    ]
  }
]
