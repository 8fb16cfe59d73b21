/**
 * RocketMQ's keys that have no effect here, with its defaults. Its files and tools may use them.
 */
import { keysNotSupported, keysWithoutEffect } from '../../protocol/index.ts'

/**
 * A non-default value requests an unsupported feature, and logs a warning with this explanation.
 */
export const unsupportedKeys = {
  ...keysNotSupported('Java classes around the store. For tiered storage set objectStoreBucket.', {
    messageStorePlugIn: ''
  }),
  ...keysNotSupported('Class filter servers are obsolete.', { filterServerNums: 0 }),
  ...keysNotSupported('Address servers over HTTP are not read.', {
    fetchNamesrvAddrByAddressServer: false
  }),
  ...keysNotSupported('Slow groups are never disabled.', {
    disableConsumeIfConsumerReadSlowly: false
  }),
  ...keysNotSupported('Subscriptions are those that the members of a group name.', {
    useStaticSubscription: false
  }),
  ...keysNotSupported('The members of a Raft group elect their leader.', {
    enableControllerMode: false,
    enableRemoteEscape: false,
    isBrokerContainer: false,
    isInBrokerContainer: false,
    inBrokerContainer: false
  }),
  ...keysNotSupported('Name servers are those of namesrvAddr, with one address for each name.', {
    fetchNameSrvAddrByDnsLookup: false
  }),
  ...keysNotSupported('One log directory only.', { readOnlyCommitLogStorePaths: '' }),
  ...keysNotSupported('There is one store.', { storeType: 'default' }),
  ...keysNotSupported('Reads of old messages are limited by what one pull may cost.', {
    coldDataFlowControlEnable: false,
    coldCtrStrategyEnable: false
  }),
  ...keysNotSupported('Timer messages are always accepted and delivered.', {
    timerStopEnqueue: false,
    timerStopDequeue: false
  }),
  ...keysNotSupported(
    'Accounts of aclEnable are not converted to users; create them with mqadmin createUser.',
    { migrateAuthFromV1Enabled: false }
  )
}

/** Any value is accepted. `mqadmin updateBrokerConfig` prints the explanation. */
export const ignoredKeys = {
  ...keysWithoutEffect('DLedger’s pause between campaigns; late votes count here.', {
    minVoteIntervalMs: 300,
    maxVoteIntervalMs: 1_000
  }),
  ...keysWithoutEffect('Size of a RocketMQ thread pool; there are no such pools here.', {
    sendMessageThreadPoolNums: 4,
    putMessageFutureThreadPoolNums: 4,
    pullMessageThreadPoolNums: 20,
    litePullMessageThreadPoolNums: 20,
    ackMessageThreadPoolNums: 16,
    processReplyMessageThreadPoolNums: 20,
    queryMessageThreadPoolNums: 10,
    adminBrokerThreadPoolNums: 16,
    clientManageThreadPoolNums: 32,
    consumerManageThreadPoolNums: 32,
    heartbeatThreadPoolNums: 2,
    endTransactionThreadPoolNums: 12,
    loadBalanceProcessorThreadPoolNums: 32
  }),
  ...keysWithoutEffect(
    'Capacity of a RocketMQ thread pool queue; the store accepts 10 000 sends or up to 64 MiB at a time.',
    {
      sendThreadPoolQueueCapacity: 10_000,
      putThreadPoolQueueCapacity: 10_000,
      replyThreadPoolQueueCapacity: 10_000,
      litePullThreadPoolQueueCapacity: 100_000,
      ackThreadPoolQueueCapacity: 100_000,
      queryThreadPoolQueueCapacity: 20_000,
      clientManagerThreadPoolQueueCapacity: 1_000_000,
      consumerManagerThreadPoolQueueCapacity: 1_000_000,
      heartbeatThreadPoolQueueCapacity: 50_000,
      adminBrokerThreadPoolQueueCapacity: 10_000,
      loadBalanceThreadPoolQueueCapacity: 100_000
    }
  ),
  ...keysWithoutEffect('Offsets are commands in the log here.', {
    flushConsumerOffsetInterval: 5_000
  }),
  ...keysWithoutEffect('RocketMQ does not use it either.', {
    flushConsumerOffsetHistoryInterval: 60_000,
    highSpeedMode: false,
    maxDelayTime: 40
  }),
  ...keysWithoutEffect('Billing in commercial RocketMQ.', {
    commercialEnable: true,
    commercialBaseCount: 1,
    commercialBigCount: 1,
    commercialTimerCount: 1,
    commercialTransCount: 1,
    commercialSizePerMsg: 4_096,
    accountStatsEnable: true,
    accountStatsPrintZeroValues: true
  }),
  ...keysWithoutEffect('Responses always reference the log’s buffers without copying.', {
    transferMsgByHeap: true
  }),
  ...keysWithoutEffect('The broker always registers without querying first.', {
    forceRegister: true
  }),
  ...keysWithoutEffect('The registration is sent as plain JSON.', { compressedRegister: false }),
  ...keysWithoutEffect('Belongs to disableConsumeIfConsumerReadSlowly.', {
    consumerFallbehindThreshold: 17_179_869_184
  }),
  ...keysWithoutEffect('Nothing waits in thread pool queues here.', {
    brokerFastFailureEnable: true
  }),
  ...keysWithoutEffect('Belongs to brokerFastFailureEnable.', {
    waitTimeMillsInSendQueue: 200,
    waitTimeMillsInPullQueue: 5_000,
    waitTimeMillsInLitePullQueue: 5_000,
    waitTimeMillsInHeartbeatQueue: 31_000,
    waitTimeMillsInAckQueue: 3_000,
    waitTimeMillsInAdminBrokerQueue: 5_000
  }),
  ...keysWithoutEffect(
    'SQL92 filters evaluate each message when it is pulled; no bitmaps are kept.',
    { enableCalcFilterBitMap: false, expectConsumerNumUseFilter: 32, maxErrorRateOfBloomFilter: 20 }
  ),
  ...keysWithoutEffect('Filters live as long as their group is connected.', {
    filterDataCleanTimeSpan: 86_400_000
  }),
  ...keysWithoutEffect('Statistics are kept for queues too.', { enableDetailStat: true }),
  ...keysWithoutEffect('Delay statistics are always kept.', { enableScheduleMessageStats: true }),
  ...keysWithoutEffect('Logs are configured by the launcher.', { isolateLogEnable: false }),
  ...keysWithoutEffect('A subscription lasts as long as its group is connected.', {
    subscriptionExpiredTimeout: 600_000
  }),
  ...keysWithoutEffect('Members that broadcast keep their offsets themselves.', {
    enableBroadcastOffsetStore: true,
    broadcastOffsetExpireSecond: 120,
    broadcastOffsetExpireMaxSecond: 300
  }),
  ...keysWithoutEffect('Members are notified of group changes immediately, as with true.', {
    realTimeNotifyConsumerChange: true,
    enableFastChannelEventProcess: false
  }),
  ...keysWithoutEffect('Producers are always known; see maxClientsPerGroup.', {
    enableRegisterProducer: true
  }),
  ...keysWithoutEffect('The write buffer of each connection is always limited.', {
    enableNetWorkFlowControl: false
  }),
  ...keysWithoutEffect('Ends of transactions are commands in the log.', {
    transactionOpMsgMaxSize: 4_096,
    transactionOpBatchInterval: 3_000
  }),
  ...keysWithoutEffect('Long-polling pops are limited by maxPopPollingSize.', {
    popPollingMapSize: 100_000
  }),
  ...keysWithoutEffect('A long-polling pop is woken by a match.', {
    popLongPollingForceNotifyInterval: 800
  }),
  ...keysWithoutEffect('See the level of the log.', { enablePopLog: false }),
  ...keysWithoutEffect('Batches of acknowledgements (200151) are always accepted.', {
    enablePopBatchAck: false
  }),
  ...keysWithoutEffect('In-flight state is in memory and in the log; there is no other buffer.', {
    enablePopBufferMerge: false,
    popCkStayBufferTime: 10_000,
    popCkStayBufferTimeOut: 3_000,
    popCkOffsetMaxQueueSize: 20_000,
    popConsumerKVServiceEnable: false,
    popConsumerKVServiceInit: false,
    popConsumerKVServiceLog: false,
    popConsumerFSServiceInit: true
  }),
  ...keysWithoutEffect('A revival is retried until it succeeds.', { popReviveMaxAttemptTimes: 16 }),
  ...keysWithoutEffect('Acknowledgements complete when they are committed.', {
    appendAckAsync: false
  }),
  ...keysWithoutEffect('Pops complete when they are committed.', { appendCkAsync: false }),
  ...keysWithoutEffect(
    'Every message is redelivered when its invisible time expires; there is no revive topic.',
    {
      enableSkipLongAwaitingAck: false,
      reviveAckWaitMs: 180_000,
      reviveInterval: 1_000,
      reviveMaxSlow: 3,
      reviveScanTime: 10_000,
      skipWhenCKRePutReachMaxTimes: false,
      popReviveMaxReturnSizePerRead: 16_384
    }
  ),
  ...keysWithoutEffect(
    'A long-polling orderly pop is woken when its queue is unlocked, as with true.',
    {
      enableNotifyAfterPopOrderLockRelease: true
    }
  ),
  ...keysWithoutEffect('The members of a Raft group elect their leader.', {
    controllerAddr: '',
    fetchControllerAddrByDnsLookup: false,
    syncBrokerMetadataPeriod: 5_000,
    checkSyncStateSetPeriod: 5_000,
    syncControllerMetadataPeriod: 10_000,
    controllerHeartBeatTimeoutMills: 10_000,
    brokerElectionPriority: 2_147_483_647,
    brokerHeartbeatInterval: 1_000,
    brokerNotActiveTimeoutMillis: 10_000,
    sendHeartbeatTimeoutMillis: 1_000,
    syncBrokerMemberGroupPeriod: 1_000,
    cleanOfflineBrokerInterval: 30_000,
    skipPreOnline: false,
    compatibleWithOldNameSrv: true,
    disappearTimeAfterStart: -1
  }),
  ...keysWithoutEffect('Members that do not lead forward; see forwardTimeoutMillis.', {
    forwardTimeout: 3_000
  }),
  ...keysWithoutEffect('Queue locks are replicated to a quorum, as with true.', {
    lockInStrictMode: false
  }),
  ...keysWithoutEffect('Replication goes through the Raft group.', {
    storePathEpochFile: '',
    storePathBrokerIdentity: '',
    enableAutoInSyncReplicas: false,
    haFlowControlEnable: false,
    maxHaTransferByteInSecond: 104_857_600,
    haMaxTimeSlaveNotCatchup: 15_000,
    syncMasterFlushOffsetWhenStartup: false,
    maxChecksumRange: 1_073_741_824,
    maxSlaveResendLength: 268_435_456,
    syncFromLastFile: false,
    asyncLearner: false,
    readUnCommitted: false,
    haSendHeartbeatInterval: 5_000,
    haHousekeepingInterval: 20_000,
    haTransferBatchSize: 32_768,
    totalReplicas: 1,
    minInSyncReplicas: 1,
    allAckInSyncStateSet: false,
    duplicationEnable: false
  }),
  ...keysWithoutEffect('Every change of a table is in the log.', {
    consumerOffsetUpdateVersionStep: 500,
    delayOffsetUpdateVersionStep: 200,
    configManagerVersion: 'V1'
  }),
  ...keysWithoutEffect(
    'A new topic is registered individually and immediately; the rest every 30 s.',
    {
      enableSingleTopicRegister: false,
      enableSplitRegistration: false,
      splitRegistrationSize: 800
    }
  ),
  ...keysWithoutEffect('Address servers over HTTP are not read.', {
    fetchNamesrvAddrInterval: 10_000,
    updateNameServerAddrPeriod: 120_000,
    rmqAddressServerDomain: 'jmenv.tbsite.net',
    rmqAddressServerSubGroup: 'nsaddr'
  }),
  ...keysWithoutEffect('See storePathCommitLog.', { storePathDLedgerCommitLog: '' }),
  ...keysWithoutEffect(
    'SQL92 filters evaluate the messages themselves; there are no queue extension files.',
    {
      enableConsumeQueueExt: false,
      mappedFileSizeConsumeQueueExt: 50_331_648,
      bitMapLengthConsumeQueueExt: 64
    }
  ),
  ...keysWithoutEffect('Belongs to RocketMQ’s flush threads; see flushDiskType.', {
    commitIntervalCommitLog: 200,
    flushCommitLogTimed: true,
    flushIntervalConsumeQueue: 1_000,
    flushCommitLogLeastPages: 4,
    commitCommitLogLeastPages: 4,
    flushConsumeQueueLeastPages: 2,
    flushLeastPagesWhenWarmMapedFile: 4096,
    flushCommitLogThoroughInterval: 10_000,
    commitCommitLogThoroughInterval: 200,
    flushConsumeQueueThoroughInterval: 60_000,
    syncFlushTimeout: 5_000,
    putMessageTimeout: 8_000
  }),
  ...keysWithoutEffect('There is no put lock.', {
    useReentrantLockWhenPutMessage: true,
    debugLockEnable: false,
    osPageCacheBusyTimeOutMills: 1_000
  }),
  ...keysWithoutEffect('Retention runs once a minute.', { cleanResourceInterval: 10_000 }),
  ...keysWithoutEffect('Segments are deleted in one step.', { deleteCommitLogFilesInterval: 100 }),
  ...keysWithoutEffect('Queue files are deleted in one step.', {
    deleteConsumeQueueFilesInterval: 100
  }),
  ...keysWithoutEffect('Nothing is mapped.', {
    destroyMapedFileIntervalForcibly: 120_000,
    redeleteHangedFileInterval: 120_000
  }),
  ...keysWithoutEffect('Statistics of the lag are always kept.', { diskFallRecorded: true }),
  ...keysWithoutEffect('The index never lags.', { putMsgIndexHightWater: 600_000 }),
  ...keysWithoutEffect('Checksums are always compared.', { checkCRCOnRecover: true }),
  ...keysWithoutEffect('Keys are always indexed.', { messageIndexEnable: true }),
  ...keysWithoutEffect('The index follows the log.', { messageIndexSafe: false }),
  ...keysWithoutEffect('The index has no slots.', { maxHashSlotNum: 5_000_000 }),
  ...keysWithoutEffect('The index has no such limit.', { maxIndexNum: 20_000_000 }),
  ...keysWithoutEffect('Progress is in the log with each delivery.', {
    flushDelayOffsetInterval: 10_000
  }),
  ...keysWithoutEffect('Deliveries are always batched.', { enableScheduleAsyncDeliver: false }),
  ...keysWithoutEffect('See enableScheduleAsyncDeliver.', {
    scheduleAsyncDeliverMaxPendingLimit: 2_000,
    scheduleAsyncDeliverMaxResendNum2Blocked: 3
  }),
  ...keysWithoutEffect('There is no such pool.', {
    transientStorePoolEnable: false,
    transientStorePoolSize: 5,
    fastFailIfNoBufferInStorePool: false
  }),
  ...keysWithoutEffect('Replication always sends batches.', {
    isEnableBatchPush: false,
    enableBatchPush: false
  }),
  ...keysWithoutEffect('Light message queues (LMQ) are always enabled.', {
    enableLmq: false,
    enableMultiDispatch: false,
    enableLmqStats: false
  }),
  ...keysWithoutEffect('Nothing is mapped; frequently read data stays in memory.', {
    mappedFileSwapEnable: true,
    commitLogForceSwapMapInterval: 43_200_000,
    commitLogSwapMapInterval: 3_600_000,
    commitLogSwapMapReserveFileNum: 100,
    logicQueueForceSwapMapInterval: 43_200_000,
    logicQueueSwapMapInterval: 3_600_000,
    logicQueueSwapMapReserveFileNum: 20,
    cleanSwapedMapInterval: 300_000,
    dataReadAheadEnable: true
  }),
  ...keysWithoutEffect('Consume queues follow the log entry by entry, in one thread.', {
    dispatchCqThreads: 10,
    dispatchCqCacheNum: 4_096,
    enableAsyncReput: true,
    recheckReputOffsetFromCq: false,
    dispatchFromSenderThread: false,
    enableBuildConsumeQueueConcurrently: false,
    batchDispatchRequestThreadPoolNums: 16,
    putConsumeQueueDataByFileChannel: true,
    travelCqFileNumWhenGetMessage: 1,
    correctLogicMinOffsetSleepInterval: 1,
    correctLogicMinOffsetForceInterval: 300_000,
    mapperFileSizeBatchConsumeQueue: 13_800_000,
    searchBcqByCacheEnable: true,
    maxConsumeQueueScan: 20_000,
    sampleCountThreshold: 5_000,
    sampleSteps: 32,
    enableCleanExpiredOffset: false
  }),
  ...keysWithoutEffect('There is no put lock, and one writer for the log.', {
    asyncSendEnable: true,
    topicQueueLockNum: 32,
    spinLockCollisionRetreatOptimalDegree: 1_000,
    useABSLock: false,
    wakeCommitWhenPutMessage: true,
    wakeFlushWhenPutMessage: false,
    maxAsyncPutMessageRequests: 5_000
  }),
  ...keysWithoutEffect('See maxTransferCountOnMessageInMemory.', {
    pullBatchMaxMessageCount: 160,
    accessMessageInMemoryHotRatio: 26
  }),
  ...keysWithoutEffect('Names of topics have up to 127 characters.', {
    maxTopicLength: 127,
    autoMessageVersionOnTopicLen: true
  }),
  ...keysWithoutEffect('Every entry of the log has a checksum, which is compared at each read.', {
    enabledAppendPropCRC: false,
    forceVerifyPropCRC: false
  }),
  ...keysWithoutEffect('Segments and queue files are deleted in one step.', {
    deleteFileBatchMax: 10,
    maxBatchDeleteFilesNum: 50,
    logicalDiskSpaceCleanForciblyThreshold: '0.8',
    replicasPerDiskPartition: 1
  }),
  ...keysWithoutEffect('Recovery replays the log from the last checkpoint.', {
    recoverConcurrently: false,
    recoverThreadPoolNums: 32,
    maxRecoveryCommitlogFiles: 30
  }),
  ...keysWithoutEffect('Belongs to coldDataFlowControlEnable.', {
    coldDataScanEnable: false,
    timerColdDataCheckIntervalMs: 60_000,
    usePIDColdCtrStrategy: true,
    cgColdReadThreshold: 3_145_728,
    globalColdReadThreshold: 104_857_600
  }),
  ...keysWithoutEffect(
    'Compaction is always on, and part of the retention: it has no files of its own.',
    {
      enableCompaction: true,
      compactionMappedFileSize: 104_857_600,
      compactionCqMappedFileSize: 10_485_760,
      compactionScheduleInternal: 900_000,
      maxOffsetMapSize: 104_857_600,
      compactionThreadNum: 6
    }
  ),
  ...keysWithoutEffect('Timers are a table in the log; there is no wheel.', {
    mappedFileSizeTimerLog: 104_857_600,
    timerRollWindowSlot: 172_800,
    timerFlushIntervalMs: 1_000,
    timerGetMessageThreadNum: 3,
    timerPutMessageThreadNum: 3,
    timerEnableDisruptor: false,
    timerEnableCheckMetrics: true,
    timerInterceptDelayLevel: false,
    timerCheckMetricsWhen: '05',
    timerSkipUnknownError: false,
    timerWarmEnable: false,
    timerEnableRetryUntilSuccess: false,
    timerCongestNumEachSlot: 2_147_483_647,
    timerMetricSmallThreshold: 1_000_000,
    timerProgressLogIntervalMs: 10_000,
    timerWheelSnapshotFlush: false,
    timerWheelSnapshotIntervalMs: 10_000
  }),
  ...keysWithoutEffect('RocksDB is not used.', {
    cleanRocksDBDirtyCQIntervalMin: 60,
    statRocksDBCQIntervalSec: 10,
    memTableFlushIntervalMs: 3_600_000,
    realTimePersistRocksDBConfig: true,
    enableRocksDBLog: false,
    rocksdbCQDoubleWriteEnable: false,
    bottomMostCompressionTypeForConsumeQueueStore: 'zstd',
    rocksdbCompressionType: 'lz4',
    rocksdbFlushWalFrequency: 1_024,
    rocksdbWalFileRollingThreshold: 1_073_741_824,
    appendTopicForTimerDeleteKey: false,
    combineAssignOffsetCQType: 'default',
    combineCQEnableCheckSelf: false,
    combineCQLoadingCQTypes: 'default;defaultRocksDB',
    combineCQMaxExtraSearchCommitLogFiles: 3,
    combineCQPreferCQType: 'default',
    combineCQUseRocksdbForLmq: false,
    indexFileReadEnable: true,
    indexFileWriteEnable: true,
    indexRocksDBEnable: false,
    iteratorWhenUseRocksdbConsumeQueue: true,
    maxRocksDBIndexQueryDays: 7,
    timerRecallToTimeWheelEnable: true,
    timerRecallToTimelineEnable: true,
    timerReputServiceCorePoolSize: 6,
    timerReputServiceMaxPoolSize: 6,
    timerReputServiceQueueCapacity: 10_000,
    timerRocksDBEnable: false,
    timerRocksDBPrecisionMs: 1_000,
    timerRocksDBRollIntervalHours: 1,
    timerRocksDBRollMaxTps: '8000.0',
    timerRocksDBRollRangeHours: 2,
    timerRocksDBStopScan: false,
    timerRocksDBTimeExpiredMaxTps: '200000.0',
    transRocksDBEnable: false,
    transWriteOriginTransHalfEnable: true,
    transactionCheckRocksdbCoreThreads: 2,
    transactionCheckRocksdbMaxThreads: 5,
    transactionCheckRocksdbQueueCapacity: 2_000,
    useSeparateStorePathForRocksdbCQ: false,
    useSingleRocksDBForAllConfigs: false
  }),
  ...keysWithoutEffect('Belongs to RocketMQ’s tiered store plug-in; see objectStoreBucket.', {
    tieredStorageLevel: 'NOT_IN_DISK',
    recordGetMessageResult: false,
    tieredStoreCommitLogMaxSize: 1_073_741_824,
    tieredStoreConsumeQueueMaxSize: 104_857_600,
    tieredStoreIndexFileMaxHashSlotNum: 5_000_000,
    tieredStoreIndexFileMaxIndexNum: 20_000_000,
    tieredMetadataServiceProvider: '',
    tieredBackendServiceProvider: '',
    tieredStoreDeleteFileEnable: true,
    tieredStoreDeleteFileInterval: 3_600_000,
    commitLogRollingInterval: 24,
    commitLogRollingMinimumSize: 16_777_216,
    tieredStoreGroupCommit: true,
    tieredStoreGroupCommitTimeout: 30_000,
    tieredStoreGroupCommitCount: 4_096,
    tieredStoreGroupCommitSize: 4_194_304,
    tieredStoreMaxGroupCommitCount: 10_000,
    readAheadCacheEnable: true,
    readAheadMessageCountThreshold: 4_096,
    readAheadMessageSizeThreshold: 16_777_216,
    readAheadCacheExpireDuration: 15_000,
    readAheadCacheSizeThresholdRate: '0.3',
    tieredStoreMaxPendingLimit: 10_000,
    tieredStoreCrcCheckEnable: false,
    tieredStoreFilePath: ''
  }),
  ...keysWithoutEffect('Belongs to an unsupported metrics exporter.', {
    metricsGrpcExporterTarget: '',
    metricsGrpcExporterHeader: '',
    metricGrpcExporterTimeOutInMills: 3_000,
    metricGrpcExporterIntervalInMills: 60_000,
    metricLoggingExporterIntervalInMills: 10_000
  }),
  ...keysWithoutEffect('Metrics are totals; consumers’ lag counts all messages, filtered or not.', {
    metricsInDelta: false,
    estimateAccumulation: true,
    transactionMetricFlushInterval: 3_000,
    enableNotifyBeforePopCalculateLag: true
  }),
  ...keysWithoutEffect('Statistics have a limit of their own; see autoDeleteUnusedStats.', {
    maxStatsIdleTimeInMinutes: -1
  }),
  ...keysWithoutEffect('See mqadmin consumerConnection and producerConnection.', {
    printChannelGroups: false,
    printChannelGroupsMinNum: 5
  }),
  ...keysWithoutEffect(
    'Subscriptions and lite topics are checked every 2 minutes, waiting clients are woken by messages.',
    {
      enableLiteEventMode: true,
      enableLitePopLog: false,
      liteEventCapacityCacheTtlMs: 5_000,
      liteEventCheckInterval: 10_000,
      liteEventFullDispatchDelayTime: 10_000,
      liteEventFullDispatchDelayTimeForWildcardGroup: 10_000,
      liteSubscriptionCheckInterval: 120_000,
      liteSubscriptionCheckTimeoutMills: 180_000,
      maxClientEventCount: 100,
      liteTtlCheckInterval: 120_000,
      minLiteTTl: 900_000
    }
  ),
  ...keysWithoutEffect('Metrics cannot be chosen one by one.', {
    enableConnectionMetrics: true,
    enableLagAndDlqMetrics: true,
    enableMessageStoreMetrics: true,
    enablePopMetrics: true,
    enableRemotingMetrics: true,
    enableRequestMetrics: true,
    enableStatsMetrics: true,
    enableTransactionMetrics: true,
    liteLagCountMetricsEnable: false,
    liteLagLatencyCollectEnable: false,
    liteLagLatencyMetricsEnable: false,
    liteLagLatencyTopK: 50,
    metricsExportBatchMaxConcurrent: 4,
    metricsExportBatchMaxDataPoints: 1_000,
    metricsExportBatchSplitEnabled: true,
    metricsExportOtelMemoryMode: 'IMMUTABLE_DATA'
  }),
  ...keysWithoutEffect('Lists of topics and groups are sent whole.', {
    enableSplitMetadata: true,
    splitMetadataSize: 2_000
  }),
  ...keysWithoutEffect('Revival reads a table in the log.', {
    popOrderLockTimerTickMs: 100,
    popOrderLockTimerTicksPerWheel: 512,
    popPollingMapExpireTimeSeconds: 600,
    popReviveConcurrency: 32,
    popReviveSkipIfGroupAbsent: true,
    popRocksdbBlockCacheSize: 268_435_456,
    popRocksdbWriteBufferSize: 33_554_432,
    useSeparateRetryQueue: false
  }),
  ...keysWithoutEffect('A notification needs no filter.', {
    maxMessageFilterNumForNotification: 64,
    useMessageFilterForNotification: true
  }),
  ...keysWithoutEffect(
    'The log has its own recovery and buffers, and keeps consumer offsets too.',
    {
      checkCommitLogOffsetOnRecover: false,
      commitLogRecoverMaxNum: 10,
      correctMinOffsetMadviseEnable: false,
      enableAcceleratedRecovery: false,
      enableLogConsumeQueueRepeatedlyBuildWhenRecover: false,
      enableRunningFlagsInFlush: false,
      maxCheckMessageReuseBufferSize: 1_048_576,
      persistConsumerOffsetIncrementally: false,
      rocksdbCQSelectiveDoubleWriteEnable: false,
      rocksdbMaxSizeAmplificationPercent: 25,
      sharedByteBufferNum: 16,
      writeWithoutMmap: false
    }
  ),
  ...keysWithoutEffect('Users and policies are in the log, and in memory.', {
    configName: '',
    clusterName: '',
    authConfigPath: '',
    authenticationProvider: '',
    authenticationMetadataProvider: '',
    authenticationStrategy: '',
    authorizationProvider: '',
    authorizationMetadataProvider: '',
    authorizationStrategy: '',
    userCacheMaxNum: 1_000,
    userCacheExpiredSecond: 600,
    userCacheRefreshSecond: 60,
    aclCacheMaxNum: 1_000,
    aclCacheExpiredSecond: 600,
    aclCacheRefreshSecond: 60,
    statefulAuthenticationCacheMaxNum: 10_000,
    statefulAuthenticationCacheExpiredSecond: 60,
    statefulAuthorizationCacheMaxNum: 10_000,
    statefulAuthorizationCacheExpiredSecond: 60
  })
}
