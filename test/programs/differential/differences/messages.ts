import type { Difference } from '../comparison.ts'
import { COMPRESSED_ZLIB } from '../contents.ts'
import { present, property, V4, V5 } from './terms.ts'

const DEAD_LETTER = { situation: 'dead letter from a client' }

export const MESSAGES: readonly Difference[] = [
  {
    subject: 'the property `WAIT`',
    rocketmq:
      '5.5: stored; 4.9: stored only in batches (that of the batch), and in delayed, half and retried messages',
    ledgermq: 'stored only in batches (that of each message)',
    reason: 'It only tells the broker when to respond',
    rules: [
      { field: property('WAIT'), theirs: present, ours: undefined },
      { ...V4, field: property('WAIT'), theirs: 'true', ours: 'false' }
    ]
  },
  {
    subject: '`CLUSTER`, `MSG_REGION`, `TRACE_ON`',
    rocketmq: '5.5: absent in messages of a batch; 4.9: the last two only with hooks',
    ledgermq: 'in every stored message',
    reason: '5.x consumers trace nothing without a region',
    rules: [
      { field: property('CLUSTER', 'MSG_REGION', 'TRACE_ON'), theirs: undefined, ours: present }
    ]
  },
  {
    subject: '`MSG_REGION`, `TRACE_ON` in a reply that is pushed to its requester',
    rocketmq: '5.5: present',
    ledgermq: 'absent',
    reason: 'Only consumers read them, and a pushed reply is not consumed',
    rules: [
      {
        ...V5,
        requests: ['PUSH_REPLY_MESSAGE_TO_CLIENT'],
        field: ['properties.MSG_REGION', 'properties.TRACE_ON'],
        theirs: present,
        ours: undefined
      }
    ]
  },
  {
    subject: '`REAL_TOPIC`, `REAL_QID` of a committed message',
    rocketmq: '5.5: removed; 4.9: kept',
    ledgermq: 'kept',
    reason:
      'They repeat its topic and queue, and a commit copies the properties without decoding them',
    rules: [
      {
        ...V5,
        field: property('REAL_TOPIC', 'REAL_QID'),
        theirs: undefined,
        ours: present,
        when: ({ parent }) => 'PGROUP' in parent.theirs
      }
    ]
  },
  {
    subject: '`sysFlag` of a committed message in a retry topic or dead letter queue',
    rocketmq: 'keeps the commit bits (8)',
    ledgermq: 'has no transaction bits',
    reason: 'The copy commits no transaction',
    rules: [
      {
        field: 'messages.*.sysFlag',
        theirs: present,
        ours: present,
        when: ({ theirs, ours, parent }) => theirs === ours + 8 && parent.theirs.reconsumeTimes > 0
      }
    ]
  },
  {
    subject: 'the stored copy of a compressed reply',
    rocketmq: 'loses its `sysFlag`, so consumers do not decompress it',
    ledgermq: 'keeps it',
    reason: 'The copy must be readable',
    rules: [
      {
        field: 'messages.*.sysFlag',
        theirs: 0,
        ours: COMPRESSED_ZLIB,
        when: ({ parent }) => parent.theirs.properties.MSG_TYPE === 'reply'
      }
    ]
  },
  {
    subject: 'a message with `TIMER_DELAY_SEC` or `TIMER_DELAY_MS`',
    rocketmq: 'is delivered with that property; its retries lose it',
    ledgermq: 'also gets `TIMER_DELIVER_MS`; its retries keep both, and follow their delay level',
    reason: 'A new leader needs the absolute time',
    rules: [
      {
        field: property('TIMER_DELIVER_MS'),
        theirs: undefined,
        ours: present,
        when: ({ parent }) => 'TIMER_DELAY_SEC' in parent.ours || 'TIMER_DELAY_MS' in parent.ours
      },
      {
        field: property('TIMER_DELAY_SEC', 'TIMER_DELAY_MS', 'TIMER_DELIVER_MS'),
        theirs: undefined,
        ours: present,
        when: ({ parent }) => 'RETRY_TOPIC' in parent.theirs
      }
    ]
  },
  {
    subject: '`DELAY` of a dead letter that a consumer sends itself',
    rocketmq: '5.5: becomes -1; 4.9: delays the dead letter',
    ledgermq: 'stays as sent, and has no effect',
    reason: 'A dead letter is stored at once, as in 5.x',
    rules: [
      { ...V5, ...DEAD_LETTER, field: property('DELAY'), theirs: '-1', ours: '3' },
      {
        ...V4,
        ...DEAD_LETTER,
        field: property('REAL_TOPIC', 'REAL_QID'),
        theirs: present,
        ours: undefined
      },
      { ...V4, ...DEAD_LETTER, field: 'messages.*.physicalOffset', theirs: present, ours: present }
    ]
  },
  {
    subject: 'a delayed or half message for a queue that its topic no longer both reads and writes',
    rocketmq: 'is delivered to that queue, even if nobody reads it',
    ledgermq: 'goes to queue id modulo the number of queues',
    reason:
      'It must not be stranded while a topic shrinks. Orderly consumers get it in another queue',
    rules: []
  },
  {
    subject: 'properties within about 100 bytes of the limit of 32 767',
    rocketmq: 'are rejected (13) if they exceed it with those that the broker adds',
    ledgermq: 'the same, but the broker adds fewer bytes',
    reason: 'Follows from the rows above',
    rules: []
  }
]
