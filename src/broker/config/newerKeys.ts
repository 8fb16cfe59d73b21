import { type Keys, keysWithoutEffect } from '../../protocol/index.ts'

/**
 * Keys that RocketMQ 5.5 added and that have no effect here, with its defaults. Those of RocksDB
 * and of the timer wheel stand in `storageKeys.ts`.
 */
export const newerKeys = {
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
  ...keysWithoutEffect('A notice needs no filter.', {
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
  )
} as const satisfies Keys
