import type { Difference } from '../comparison.ts'
import { anything, header, PULLS, present, V5 } from './terms.ts'

export const CONSUMPTION: readonly Difference[] = [
  {
    subject:
      'the next offset of a filtered pull that reaches a limit of bytes, or the broker’s limit of messages',
    rocketmq: 'follows its last message',
    ledgermq: 'may also skip the following messages that do not match',
    reason: 'The next pull would skip them. The test checks that none of them matches',
    rules: [
      {
        requests: PULLS,
        field: 'header.nextBeginOffset',
        theirs: present,
        ours: present,
        when: ({ theirs, ours, exchange }) =>
          +ours > +theirs && exchange.ours.messages.length < exchange.sent.maxMsgNums
      }
    ]
  },
  {
    subject: 'the next offset of a pull beyond the end, if its group has an offset',
    rocketmq: 'the end, or the start',
    ledgermq: 'the offset of the group',
    reason: 'The client may have the offset of another broker group, and would skip the backlog',
    rules: [
      {
        requests: PULLS,
        field: 'header.nextBeginOffset',
        theirs: present,
        ours: present,
        when: ({ exchange }) => exchange.sent.queueOffset > +exchange.ours.header.maxOffset
      }
    ]
  },
  {
    subject: 'a pull of large messages',
    rocketmq: 'may exceed `maxTransferBytesOnMessageInMemory` by one message',
    ledgermq: 'may return one message less',
    reason: 'The next pull returns it',
    rules: []
  },
  {
    subject: 'the first pull after a reset at the broker, if it already starts at the new offset',
    rocketmq: '5.5: 21 `PULL_OFFSET_MOVED`',
    ledgermq: 'is served',
    reason: 'A reset is reported until the consumer follows it, and this one has',
    rules: [{ ...V5, situation: 'at the offset of a reset', field: 'code', theirs: 21, ours: 0 }]
  },
  {
    subject: 'a queue id out of range, from a 4.9 client',
    rocketmq: '5.5: 29; 4.9: 1',
    ledgermq: '1; 29 for clients of 5.x',
    reason: 'A 4.9 client does not know code 29',
    rules: []
  },
  {
    subject: '`indexLastUpdateTimestamp`, `indexLastUpdatePhyoffset` of a query (12)',
    rocketmq: '0 without a result',
    ledgermq: 'the state of the index; 0 for a query by tag, which uses none',
    reason: 'They describe the index, not the result',
    rules: [
      {
        requests: ['QUERY_MESSAGE'],
        field: header('indexLastUpdatePhyoffset', 'indexLastUpdateTimestamp'),
        theirs: '0',
        ours: 'shared'
      },
      {
        field: header('indexLastUpdatePhyoffset', 'indexLastUpdateTimestamp'),
        theirs: 'shared',
        ours: '0',
        when: ({ exchange }) => exchange.sent.indexType === 'T'
      }
    ]
  },
  {
    subject: 'a query (12) for a key or tag whose hash code equals that of another',
    rocketmq: 'also returns the other messages, which count toward `maxNum`',
    ledgermq: 'returns only those that match',
    reason: 'Clients discard the others',
    rules: [
      {
        requests: ['QUERY_MESSAGE'],
        field: ['hasHashCollision', 'messages.length', 'code'],
        theirs: present,
        ours: anything,
        when: ({ exchange }) => exchange.theirs.hasHashCollision === true
      }
    ]
  },
  {
    subject: 'a query (12) for a key that a message names twice',
    rocketmq: 'returns the message twice',
    ledgermq: 'returns it once',
    reason: 'It is one message',
    rules: [{ situation: 'repeated key', field: 'messages.length', theirs: 2, ours: 1 }]
  },
  {
    subject: 'the time range of a query (12)',
    rocketmq: 'is applied to the second',
    ledgermq: 'is applied to the millisecond',
    reason: 'The request states milliseconds',
    rules: []
  },
  {
    subject: 'queue locks and ordered pops of a deleted topic or group',
    rocketmq: 'stay until they expire',
    ledgermq: 'end',
    reason: 'They would block a new topic or group of that name',
    rules: []
  }
]
