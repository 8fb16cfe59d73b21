import { booleanKey, enumKey, intKey, type Keys, longKey, stringKey } from '../../protocol/index.ts'

/** Keys of MessageStoreConfig in 4.9.8, and those of 5.3 that matter here. */
export const storeKeys = {
  storePathRootDir: stringKey(
    '',
    'start',
    'Everything that a node stores lies below; default ~/store.'
  ),
  storePathCommitLog: stringKey('', 'none', 'The log lies in {storePathRootDir}/raft.'),
  mappedFileSizeCommitLog: longKey(
    1_073_741_824,
    'first',
    'Size of one segment of the log, bytes, from the first start on; the same at all members.',
    65_536,
    2_147_483_648
  ),
  mappedFileSizeConsumeQueue: intKey(
    6_000_000,
    'first',
    'Size of one consume queue file, bytes, from the first start on; rounded up to a multiple of 20.',
    20,
    1_073_741_824
  ),
  flushIntervalCommitLog: intKey(
    500,
    'start',
    'With ASYNC_FLUSH: between two flushes, ms.',
    1,
    60_000
  ),
  deleteWhen: stringKey('04', 'now', 'Hours of the day at which old segments go, ";" between.'),
  fileReservedTime: intKey(
    72,
    'now',
    'Age at which a segment may go, hours; 0 only with historyBucket.',
    1,
    876_000
  ),
  diskMaxUsedSpaceRatio: intKey(
    75,
    'now',
    'Above this share of a full disk old segments go, per cent; 10 to 95.'
  ),
  diskSpaceCleanForciblyRatio: intKey(
    85,
    'now',
    'Above this share of a full disk the oldest segments go whatever their age, per cent; taken as 30 to 98.'
  ),
  diskSpaceWarningLevelRatio: intKey(
    90,
    'now',
    'Above this share of a full disk sends are rejected, per cent; taken as 35 to 99.'
  ),
  cleanFileForciblyEnable: booleanKey(
    true,
    'now',
    'When the disk is nearly full the oldest segments go whatever their age; false: sends are rejected instead.'
  ),
  maxMessageSize: intKey(4_194_304, 'now', 'Largest body, bytes.', 1, 16_000_000),
  maxTransferBytesOnMessageInMemory: intKey(
    262_144,
    'now',
    'Most bytes of one pull from memory.',
    1,
    16_000_000
  ),
  maxTransferCountOnMessageInMemory: intKey(
    32,
    'now',
    'Most messages of one pull from memory.',
    1,
    100_000
  ),
  maxTransferBytesOnMessageInDisk: intKey(
    65_536,
    'now',
    'Most bytes of one pull from disk.',
    1,
    16_000_000
  ),
  maxTransferCountOnMessageInDisk: intKey(
    8,
    'now',
    'Most messages of one pull from disk.',
    1,
    100_000
  ),
  maxFilterMessageSize: intKey(
    16_000,
    'now',
    'Bytes of a queue, 20 for each message, that one filtered pull looks at.',
    20,
    1_000_000
  ),
  accessMessageInMemoryMaxRatio: intKey(
    40,
    'now',
    'Messages further behind the end of the log than this share of the machine’s memory count as old, per cent.',
    1,
    100
  ),
  maxMsgsNumBatch: intKey(64, 'now', 'Most messages of a query by key.', 1, 100_000),
  defaultQueryMaxNum: intKey(
    32,
    'now',
    'Messages of a query by key that names no number.',
    1,
    100_000
  ),
  haListenPort: intKey(
    0,
    'start',
    'Port at which master and slaves reach each other; 0: listenPort + 1.',
    0,
    65_535
  ),
  haMasterAddress: stringKey(
    '',
    'start',
    'Of a SLAVE: brokerIP2:haListenPort of its master; default: as the name servers and the master say.'
  ),
  haSlaveFallbehindMax: intKey(
    268_435_456,
    'now',
    'A slave that is so far behind, bytes, does not count for a SYNC_MASTER.'
  ),
  inSyncReplicas: intKey(
    0,
    'now',
    'Logs that must have a message before a SYNC_MASTER acknowledges it, its own included; 0: as RocketMQ 4.9, its own and one slave’s.',
    0,
    16
  ),
  brokerRole: enumKey(
    ['ASYNC_MASTER', 'SYNC_MASTER', 'SLAVE'],
    'ASYNC_MASTER',
    'start',
    'Without enableDLegerCommitLog: a master, or the SLAVE that copies the master of its brokerName. In a Raft group the role is given by the group.'
  ),
  flushDiskType: enumKey(
    ['SYNC_FLUSH', 'ASYNC_FLUSH'],
    'SYNC_FLUSH',
    'start',
    'SYNC_FLUSH: a send is acknowledged when a majority has it on disk; ASYNC_FLUSH: in the page cache.'
  ),
  slaveTimeout: intKey(
    3_000,
    'now',
    'A SYNC_MASTER waits so long for a slave before it answers FLUSH_SLAVE_TIMEOUT, ms.',
    0,
    600_000
  ),
  messageDelayLevel: stringKey(
    '1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h',
    'start',
    'Delay levels from 1 on, single spaces, units s m h d.'
  ),
  warmMapedFileEnable: booleanKey(
    false,
    'start',
    'Fill the segment in use and the next one with zeros beforehand: even latency on disks whose first write to a block is slow, for the space of two segments.'
  ),
  offsetCheckInSlave: booleanKey(
    false,
    'now',
    'A follower may tell a reader that its offset is out of range.'
  ),
  enableDLegerCommitLog: booleanKey(
    false,
    'start',
    'This broker is one of the group dLegerGroup, else a group of one.'
  ),
  dLegerGroup: stringKey('', 'start', 'Name of the Raft group.'),
  dLegerPeers: stringKey('', 'start', 'All members: n0-host:port;n1-host:port;…'),
  dLegerSelfId: stringKey('', 'start', 'Which of dLegerPeers this broker is.'),
  preferredLeaderId: stringKey('', 'start', 'Member that leads when it can.'),
  enableLmqQuota: booleanKey(false, 'now', 'maxLmqConsumeQueueNum counts.'),
  maxLmqConsumeQueueNum: intKey(
    20_000,
    'now',
    'With enableLmqQuota: most light queues; without it 2 000 000.'
  ),
  timerWheelEnable: booleanKey(true, 'now', 'Take messages that name a time (TIMER_…).'),
  timerMaxDelaySec: intKey(259_200, 'now', 'Furthest time that a message may name, s from now.', 1),
  timerPrecisionMs: intKey(
    1_000,
    'now',
    'Step of TIMER_OUT_MS, ms; delivery itself is to the millisecond.',
    1,
    86_400_000
  )
} as const satisfies Keys
