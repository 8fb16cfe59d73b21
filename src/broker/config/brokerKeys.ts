import {
  booleanKey,
  doubleKey,
  intKey,
  type Keys,
  longKey,
  numberedKey,
  stringKey
} from '../../protocol/index.ts'

/** Keys of BrokerConfig in 4.9.8, and those of 5.3 that matter here. */
export const brokerKeys = {
  rocketmqHome: stringKey('', 'start', 'Installation directory; environment ROCKETMQ_HOME.'),
  namesrvAddr: stringKey('', 'now', 'Name servers, host:port separated by ";".'),
  brokerIP1: stringKey('', 'start', 'Address told to clients; default: an address of this host.'),
  brokerIP2: stringKey(
    '',
    'start',
    'Address at which master and slaves reach each other; default: brokerIP1.'
  ),
  brokerName: stringKey(
    '',
    'start',
    'Name of the group; default: host name, in a group its dLegerGroup.'
  ),
  brokerClusterName: stringKey('DefaultCluster', 'start', 'Cluster to which the group belongs.'),
  brokerId: longKey(
    0,
    'start',
    'Of a SLAVE: its own number, from 1 on. Others have 0 as leader, else the number in dLegerSelfId + 1.',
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
    'Queues of TBW102 when it is made; later: mqadmin updateTopic.',
    1,
    65_535
  ),
  autoCreateTopicEnable: booleanKey(true, 'now', 'A send to an unknown topic makes it.'),
  clusterTopicEnable: booleanKey(
    true,
    'first',
    'The topic named like the cluster may be inherited from when it is made; later: mqadmin updateTopicPerm.'
  ),
  brokerTopicEnable: booleanKey(
    true,
    'first',
    'The topic named like the broker may be inherited from when it is made; later: mqadmin updateTopicPerm.'
  ),
  autoCreateSubscriptionGroup: booleanKey(
    true,
    'now',
    'An unknown consumer group is made when it is met.'
  ),
  msgTraceTopicName: stringKey('RMQ_SYS_TRACE_TOPIC', 'start', 'Topic for message traces.'),
  traceTopicEnable: booleanKey(false, 'start', 'Make the trace topic at the first start.'),
  traceOn: booleanKey(true, 'now', 'Value of TRACE_ON in send answers.'),
  regionId: stringKey('DefaultRegion', 'now', 'Value of MSG_REGION in send answers.'),
  pullThreadPoolQueueCapacity: intKey(
    100_000,
    'now',
    'Pulls that may be held at a time (long polling), at least 100000; beyond it they are rejected as busy.',
    1
  ),
  endTransactionPoolQueueCapacity: intKey(
    100_000,
    'now',
    'Ends of transactions that may be under way; further ones are rejected.'
  ),
  rejectTransactionMessage: booleanKey(false, 'now', 'Reject half messages with NO_PERMISSION.'),
  longPollingEnable: booleanKey(
    true,
    'now',
    'Hold a pull as long as it asks for, else shortPollingTimeMills.'
  ),
  shortPollingTimeMills: longKey(
    1_000,
    'now',
    'Hold of a pull with longPollingEnable=false, ms.',
    0,
    60_000
  ),
  notifyConsumerIdsChangedEnable: booleanKey(true, 'now', 'Tell the members when a group changes.'),
  registerBrokerTimeoutMills: intKey(6_000, 'now', 'Patience with a name server, ms.', 100, 60_000),
  registerNameServerPeriod: intKey(
    30_000,
    'start',
    'Between registrations, ms; taken as 10000 to 60000.',
    1
  ),
  slaveReadEnable: booleanKey(false, 'now', 'Slow readers are sent to a follower.'),
  waitTimeMillsInTransactionQueue: longKey(
    3_000,
    'now',
    'An end of a transaction waits so long while the store is busy, ms.'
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
    'A half message so old is asked about, unless it says another time itself, ms.'
  ),
  transactionCheckMax: intKey(
    15,
    'now',
    'After so many questions it goes to TRANS_CHECK_MAX_TIME_TOPIC.'
  ),
  transactionCheckInterval: longKey(
    30_000,
    'now',
    'Between two questions about one half message, ms.',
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
    'Let producers take back messages that wait for a time (370).'
  ),
  allowRecallWhenBrokerNotWriteable: booleanKey(
    true,
    'now',
    'Also while brokerPermission takes the right to write away.'
  ),
  channelExpiredTimeout: longKey(
    120_000,
    'now',
    'A consumer without a heartbeat for so long is disconnected, ms.',
    1_000
  ),
  litePullMessageEnable: booleanKey(true, 'now', 'Serve LITE_PULL_MESSAGE (361).'),
  rejectPullConsumerEnable: booleanKey(
    false,
    'now',
    'Serve no consumers that pull by themselves, but those of the system.'
  ),
  enableCreateSysGroup: booleanKey(
    true,
    'now',
    'Groups named CID_RMQ_SYS_… are made when they are met.'
  ),
  validateSystemTopicWhenUpdateTopic: booleanKey(
    true,
    'now',
    'Reject changes and deletion of system topics; false: those in which messages wait are kept all the same.'
  ),
  batchDeleteTopicMaxRate: doubleKey(
    10,
    'now',
    'Topics a second that a request with a list deletes; 0: no limit.'
  ),
  batchDeleteSubscriptionGroupMaxRate: doubleKey(
    10,
    'now',
    'Groups a second that a request with a list deletes; 0: no limit.'
  ),
  enableMixedMessageType: booleanKey(
    false,
    'now',
    'Topics may have the attribute message.type MIXED.'
  ),
  useServerSideResetOffset: booleanKey(
    false,
    'now',
    'Resets are stored at the broker, which tells them to the next pull (5.3); false: connected clients are told, as in 4.9.'
  ),
  enableSlaveActingMaster: booleanKey(
    false,
    'now',
    'Of a SLAVE: while its master is gone, it registers as id 0 with topics to read only, and locks queues for ordered consumers.'
  ),
  haMaxGapNotInSync: intKey(
    268_435_456,
    'now',
    'A follower that is so far behind, bytes, is shown as out of step by mqadmin haStatus.'
  ),
  // RocketMQ's `setMetricsExporterType` takes the number.
  metricsExporterType: numberedKey(
    ['DISABLE', 'OTLP_GRPC', 'PROM', 'LOG'],
    'DISABLE',
    'start',
    'PROM: Prometheus may ask for metrics at metricsPromExporterPort. The other two are not there; the start says so.'
  ),
  metricsPromExporterPort: intKey(5_557, 'start', 'Port of PROM.', 0, 65_535),
  metricsPromExporterHost: stringKey(
    '',
    'start',
    'Address that PROM listens at; empty: brokerIP1.'
  ),
  metricsLabel: stringKey('', 'start', 'Labels that every metric has: name:value, with commas.'),
  metricsOtelCardinalityLimit: intKey(50_000, 'start', 'Values that one metric has at most.', 1),
  brokerConfigPath: stringKey('', 'start', 'The file given with -c.'),
  configBlackList: stringKey(
    'configBlackList;brokerConfigPath',
    'start',
    'Keys that 25 may not change, ";" between.'
  )
} as const satisfies Keys
