import {
  booleanKey,
  doubleKey,
  enumKey,
  intKey,
  type Keys,
  longKey,
  numberedKey,
  pathKey,
  protecting,
  stringKey
} from '../../protocol/index.ts'

/** Keys of BrokerConfig in 4.9.8, and those of 5.3 that matter here. */
export const brokerKeys = {
  rocketmqHome: pathKey('', 'start', 'Installation directory; environment ROCKETMQ_HOME.'),
  namesrvAddr: stringKey('', 'now', 'Name servers, host:port separated by ";".'),
  brokerIP1: stringKey(
    '',
    'now',
    'Address advertised to clients; default: bindAddress if set, else the host of this member in dLegerPeers, else an address of this machine.'
  ),
  brokerIP2: stringKey(
    '',
    'start',
    'Address at which master and slaves reach each other; default: brokerIP1.'
  ),
  brokerName: stringKey(
    '',
    'start',
    'Name of the group; default: the name in its store, else the host name; in a group its dLegerGroup.'
  ),
  brokerClusterName: stringKey('DefaultCluster', 'start', 'Cluster to which the group belongs.'),
  brokerId: longKey(
    0,
    'start',
    'For a SLAVE: its own number, from 1. Other brokers use 0 as leader, otherwise the number in dLegerSelfId + 1.',
    -1
  ),
  brokerPermission: intKey(
    6,
    'now',
    'Mask over the permission of every topic: 4 read, 2 write.',
    0,
    15
  ),
  defaultTopicQueueNums: intKey(
    8,
    'first',
    'Queues of TBW102 when it is created; later use mqadmin updateTopic.',
    1,
    65_535
  ),
  autoCreateTopicEnable: booleanKey(true, 'now', 'A send to an unknown topic creates it.'),
  clusterTopicEnable: booleanKey(
    true,
    'first',
    'The topic named after the cluster is created with the inherit permission; later use mqadmin updateTopicPerm.'
  ),
  brokerTopicEnable: booleanKey(
    true,
    'first',
    'The topic named after the broker is created with the inherit permission; later use mqadmin updateTopicPerm.'
  ),
  autoCreateSubscriptionGroup: booleanKey(
    true,
    'now',
    'An unknown consumer group is created on first use.'
  ),
  msgTraceTopicName: stringKey('RMQ_SYS_TRACE_TOPIC', 'start', 'Topic for message traces.'),
  traceTopicEnable: booleanKey(false, 'start', 'Create the trace topic at the first start.'),
  traceOn: booleanKey(true, 'now', 'Value of TRACE_ON in send responses.'),
  regionId: stringKey('DefaultRegion', 'now', 'Value of MSG_REGION in send responses.'),
  pullThreadPoolQueueCapacity: intKey(
    100_000,
    'now',
    'Pulls that may be held at a time (long polling), at least 100000; beyond it they are rejected as busy.',
    1
  ),
  endTransactionPoolQueueCapacity: intKey(
    100_000,
    'now',
    'Maximum number of commits and rollbacks in flight; further ones are rejected.'
  ),
  rejectTransactionMessage: booleanKey(false, 'now', 'Reject half messages with NO_PERMISSION.'),
  longPollingEnable: booleanKey(
    true,
    'now',
    'Hold a pull for as long as it requests; otherwise for shortPollingTimeMills.'
  ),
  shortPollingTimeMills: longKey(
    1_000,
    'now',
    'How long a pull is held with longPollingEnable=false, ms.',
    0,
    60_000
  ),
  notifyConsumerIdsChangedEnable: booleanKey(
    true,
    'now',
    'Notify the members when a consumer group changes.'
  ),
  registerBrokerTimeoutMills: intKey(
    6_000,
    'now',
    'Timeout of a registration with a name server, ms.',
    100,
    60_000
  ),
  registerNameServerPeriod: intKey(
    30_000,
    'start',
    'Interval between registrations, ms; clamped to 10000 to 60000.',
    1
  ),
  slaveReadEnable: booleanKey(
    false,
    'now',
    'Slow readers are sent to a follower, and so are all pulling groups while the leader is busy.'
  ),
  waitTimeMillsInTransactionQueue: longKey(
    3_000,
    'now',
    'How long a commit or rollback waits while the store is busy, ms.'
  ),
  startAcceptSendRequestTimeStamp: longKey(
    0,
    'now',
    'Sends are rejected before this time, ms since 1970.'
  ),
  filterSupportRetry: booleanKey(
    false,
    'now',
    'Filter retried messages too, by the subscription of the topic from which they came.'
  ),
  enablePropertyFilter: booleanKey(
    false,
    'now',
    'SQL92 subscriptions are served; else they are rejected with SYSTEM_ERROR.'
  ),
  transactionTimeOut: longKey(
    6_000,
    'now',
    'Age at which a half message is first checked, unless it specifies its own time, ms.'
  ),
  transactionCheckMax: intKey(
    15,
    'now',
    'Number of checks after which a half message moves to TRANS_CHECK_MAX_TIME_TOPIC.'
  ),
  transactionCheckInterval: longKey(
    30_000,
    'now',
    'Interval between two checks of a half message, ms.',
    1
  ),
  storeReplyMessageEnable: booleanKey(true, 'now', 'Store replies (324, 325) too.'),
  autoDeleteUnusedStats: booleanKey(
    false,
    'now',
    'Drop the statistics of deleted topics and groups.'
  ),
  recallMessageEnable: booleanKey(
    false,
    'now',
    'Let producers recall timer messages before they are due (370).'
  ),
  allowRecallWhenBrokerNotWriteable: booleanKey(
    true,
    'now',
    'Allow recalls even while brokerPermission forbids writes.'
  ),
  channelExpiredTimeout: longKey(
    120_000,
    'now',
    'Time without a heartbeat after which a consumer is disconnected, ms.',
    1_000
  ),
  litePullMessageEnable: booleanKey(true, 'now', 'Serve LITE_PULL_MESSAGE (361).'),
  rejectPullConsumerEnable: booleanKey(
    false,
    'now',
    'Reject pull consumers, except those of system groups.'
  ),
  enableCreateSysGroup: booleanKey(
    true,
    'now',
    'Groups named CID_RMQ_SYS_… are created on first use.'
  ),
  validateSystemTopicWhenUpdateTopic: booleanKey(
    true,
    'now',
    'Reject changes and deletion of system topics. Those that contain pending messages cannot be deleted even with false.'
  ),
  batchDeleteTopicMaxRate: doubleKey(
    10,
    'now',
    'Topics per second that a batch request deletes; 0: no limit.'
  ),
  batchDeleteSubscriptionGroupMaxRate: doubleKey(
    10,
    'now',
    'Groups per second that a batch request deletes; 0: no limit.'
  ),
  enableMixedMessageType: booleanKey(
    false,
    'now',
    'Topics may have the attribute message.type MIXED.'
  ),
  useServerSideResetOffset: enumKey(
    ['auto', 'true', 'false'],
    'auto',
    'now',
    'true: resets are stored at the broker and returned to the next pull, and always forced (5.3); false: connected clients are notified, as in 4.9; auto: at the broker, but groups of C++ or LedgerMQ clients are notified, and so are push consumers of a skip. Broadcasting groups are always notified.'
  ),
  enableSlaveActingMaster: booleanKey(
    false,
    'now',
    'For a SLAVE: while its master is down, it registers as id 0 with read-only topics, and locks queues for orderly consumers.'
  ),
  haMaxGapNotInSync: intKey(
    268_435_456,
    'now',
    'Lag from which mqadmin haStatus shows a follower as out of sync, bytes.'
  ),
  // RocketMQ's `setMetricsExporterType` takes the number.
  metricsExporterType: numberedKey(
    ['DISABLE', 'OTLP_GRPC', 'PROM', 'LOG'],
    'DISABLE',
    'start',
    'PROM: Prometheus can scrape metrics at metricsPromExporterPort. The other two exporters are not supported, which is logged at startup.'
  ),
  metricsPromExporterPort: intKey(5_557, 'start', 'Port of PROM.', 0, 65_535),
  metricsPromExporterHost: stringKey(
    '',
    'start',
    'Address that PROM listens at; empty: brokerIP1, or bindAddress if that is not an address of this machine, or if dLegerPeers has another host.'
  ),
  metricsLabel: stringKey('', 'start', 'Labels that every metric has: name:value, with commas.'),
  metricsOtelCardinalityLimit: intKey(50_000, 'start', 'Maximum number of series per metric.', 1),
  brokerConfigPath: stringKey('', 'start', 'The file given with -c.'),
  configBlackList: protecting(
    stringKey(
      'configBlackList;brokerConfigPath',
      'start',
      'Keys that UPDATE_BROKER_CONFIG (25) may not change, separated by ";".'
    )
  )
} as const satisfies Keys
