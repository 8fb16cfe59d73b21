import { gunzipSync, inflateSync } from 'node:zlib'
import { popRetryTopic } from '../../../../src/protocol/index.ts'
import { MessageType } from '../../../../src/proxy/wire/index.ts'
import type { Difference, Mismatch, View } from '../comparison.ts'
import { present, property } from './terms.ts'

const isGzip = ({ body }: View): boolean => body?.[0] === 0x1f && body[1] === 0x8b
const hasGzip = ({ exchange }: Mismatch): boolean => exchange.theirs.messages.some(isGzip)

export const GRPC: readonly Difference[] = [
  {
    subject: 'a body that a gRPC producer compressed with gzip',
    rocketmq: 'stored and delivered in gzip',
    ledgermq: 'stored in zlib, and delivered uncompressed by gRPC',
    reason: 'Remoting clients cannot read gzip',
    rules: [
      {
        requests: ['ReceiveMessage'],
        field: 'messages.*.body',
        theirs: present,
        ours: present,
        when: ({ parent, theirs, ours }) => isGzip(parent.theirs) && gunzipSync(theirs).equals(ours)
      },
      {
        field: 'messages.*.body',
        theirs: present,
        ours: present,
        when: ({ parent, theirs, ours, exchange }) =>
          exchange.request !== 'ReceiveMessage' &&
          isGzip(parent.theirs) &&
          gunzipSync(theirs).equals(inflateSync(ours))
      },
      {
        field: ['messages.*.bodyCrc', 'messages.*.sysFlag'],
        theirs: present,
        ours: present,
        when: ({ parent }) => isGzip(parent.theirs)
      },
      {
        requests: ['ReceiveMessage'],
        field: ['bodyEncoding', 'bodyDigest.checksum'].map(
          name => `messages.*.systemProperties.${name}`
        ),
        theirs: present,
        ours: present,
        when: hasGzip
      }
    ]
  },
  {
    subject: 'the text of a status',
    rocketmq: 'often that of an exception, or a code of the broker',
    ledgermq: 'our own',
    reason: 'Clients act on the code',
    rules: [
      {
        requests: ['QueryRoute'],
        field: 'status.message',
        theirs: present,
        ours: present,
        when: ({ parent }) => parent.theirs.code !== 20_000
      },
      {
        requests: ['ForwardMessageToDeadLetterQueue'],
        field: 'status.message',
        theirs: '0',
        ours: 'OK'
      }
    ]
  },
  {
    subject: '`transaction_id` in the response to an ordinary send',
    rocketmq: 'the message id',
    ledgermq: 'empty',
    reason: 'Clients use it only to end a transaction',
    rules: [
      {
        requests: ['SendMessage'],
        field: 'entries.*.transactionId',
        theirs: present,
        ours: undefined,
        when: ({ exchange }) =>
          exchange.sent.messages[0].systemProperties.messageType !== MessageType.TRANSACTION
      }
    ]
  },
  {
    subject: '`lite_subscription_quota`, `max_lite_topic_size` in the settings of a consumer',
    rocketmq: 'for all groups',
    ledgermq: 'for lite groups',
    reason: 'Only lite consumers read them',
    rules: [
      {
        requests: ['Telemetry'],
        field: [
          'settings.subscription.liteSubscriptionQuota',
          'settings.subscription.maxLiteTopicSize'
        ],
        theirs: present,
        ours: undefined
      }
    ]
  },
  {
    subject: '`RETRY_TOPIC` of a dead letter that was redelivered before a consumer forwarded it',
    rocketmq: 'the retry topic of the pop, `%RETRY%GROUP_TOPIC`',
    ledgermq: 'the original topic, as for other dead letters',
    reason: 'Tools read it to find the topic that the message was sent to',
    rules: [
      {
        situation: 'sent by gRPC',
        field: property('RETRY_TOPIC'),
        theirs: present,
        ours: present,
        when: ({ theirs, ours, parent }) =>
          theirs === popRetryTopic(ours, parent.theirs.ORIGIN_GROUP, false)
      }
    ]
  },
  {
    subject: '`RECONSUME_TIME` of a message that was sent by gRPC',
    rocketmq: '0',
    ledgermq: 'absent, as for other sends',
    reason: 'Consumers read the count from the message, not from this property',
    rules: [
      { situation: 'sent by gRPC', field: property('RECONSUME_TIME'), theirs: '0', ours: undefined }
    ]
  }
]
