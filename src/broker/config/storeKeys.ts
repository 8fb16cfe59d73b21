import {
  ascii,
  booleanKey,
  enumKey,
  intKey,
  type Keys,
  longKey,
  pathKey,
  protecting,
  stringKey
} from '../../protocol/index.ts'

/** Keys of MessageStoreConfig in 4.9.8, and those of 5.3 that matter here. */
export const storeKeys = {
  storePathRootDir: protecting(
    pathKey('', 'start', 'Root directory of everything that a node stores; default ~/store.')
  ),
  storePathCommitLog: stringKey('', 'none', 'The log is stored in {storePathRootDir}/raft.'),
  mappedFileSizeCommitLog: longKey(
    1_073_741_824,
    'first',
    'Size of one log segment, bytes; fixed at the first start and the same on all members.',
    65_536,
    2_147_483_648
  ),
  mappedFileSizeConsumeQueue: intKey(
    6_000_000,
    'first',
    'Size of one consume queue file, bytes; fixed at the first start and rounded up to a multiple of 20.',
    20,
    1_073_741_824
  ),
  flushIntervalCommitLog: intKey(
    500,
    'start',
    'With ASYNC_FLUSH: interval between flushes, ms.',
    1,
    60_000
  ),
  deleteWhen: stringKey(
    '04',
    'now',
    'Hours of the day at which expired segments are deleted, separated by ";".'
  ),
  fileReservedTime: intKey(
    72,
    'now',
    'Retention of topics without a reserve.time, hours; 0 only with objectStoreBucket.',
    1,
    876_000
  ),
  diskMaxUsedSpaceRatio: intKey(
    75,
    'now',
    'Disk usage above which expired segments are deleted at any hour, percent; 10 to 95.'
  ),
  diskSpaceCleanForciblyRatio: intKey(
    85,
    'now',
    'Disk usage above which messages are deleted early, as far as cleanFileForciblyEnable allows, percent; clamped to 30 to 98. With both defaults, the files that preceded the store do not count while 6 GiB are free.'
  ),
  diskSpaceWarningLevelRatio: intKey(
    90,
    'now',
    'Disk usage above which sends are rejected, percent; clamped to 35 to 99. With the default, less than 4 GiB must be free too.'
  ),
  cleanFileForciblyEnable: stringKey(
    '',
    'now',
    'Empty: a full disk deletes only messages that are not owed (docs/operating/retention.md). false: it deletes only expired ones. true: nothing is owed, and the oldest segments go, as in RocketMQ.'
  ),
  maxMessageSize: intKey(4_194_304, 'now', 'Largest body, bytes.', 1, 16_000_000),
  maxTransferBytesOnMessageInMemory: intKey(
    262_144,
    'now',
    'Maximum bytes of one pull from memory.',
    1,
    16_000_000
  ),
  maxTransferCountOnMessageInMemory: intKey(
    32,
    'now',
    'Maximum messages of one pull from memory.',
    1,
    100_000
  ),
  maxTransferBytesOnMessageInDisk: intKey(
    65_536,
    'now',
    'Maximum bytes of one pull from disk.',
    1,
    16_000_000
  ),
  maxTransferCountOnMessageInDisk: intKey(
    32,
    'now',
    'Maximum messages of one pull from disk. RocketMQ has 8.',
    1,
    100_000
  ),
  maxFilterMessageSize: intKey(
    16_000,
    'now',
    'Bytes of a consume queue, 20 per message, that one filtered pull scans.',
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
  maxMsgsNumBatch: intKey(64, 'now', 'Maximum messages of a query by key.', 1, 100_000),
  defaultQueryMaxNum: intKey(
    32,
    'now',
    'Maximum messages of a query by key that specifies no limit.',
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
    'For a SLAVE: brokerIP2:haListenPort of its master; default: as reported by the name servers and the master.'
  ),
  haSlaveFallbehindMax: intKey(
    268_435_456,
    'now',
    'Lag from which a slave does not count for a SYNC_MASTER, bytes.'
  ),
  inSyncReplicas: intKey(
    0,
    'now',
    'Replicas that must have a message before a SYNC_MASTER acknowledges it, including itself; 0: as RocketMQ 4.9, itself and one slave.',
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
    'How long a SYNC_MASTER waits for a slave before it responds with FLUSH_SLAVE_TIMEOUT, ms.',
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
    'Pre-fill the active segment and the next one with zeros. This evens out latency on disks whose first write to a block is slow, and costs the space of two segments.'
  ),
  offsetCheckInSlave: booleanKey(
    false,
    'now',
    'A follower may report to a consumer that its offset is out of range.'
  ),
  enableDLegerCommitLog: booleanKey(
    false,
    'start',
    'This broker is one of the group dLegerGroup, else a group of one.'
  ),
  dLegerGroup: ascii(stringKey('', 'start', 'Name of the Raft group.')),
  dLegerPeers: stringKey('', 'start', 'All members: n0-host:port;n1-host:port;…'),
  dLegerSelfId: stringKey('', 'start', 'Which of dLegerPeers this broker is.'),
  preferredLeaderId: stringKey('', 'start', 'Member that leads when it can.'),
  enableLmqQuota: booleanKey(false, 'now', 'Enforce maxLmqConsumeQueueNum.'),
  maxLmqConsumeQueueNum: intKey(
    20_000,
    'now',
    'With enableLmqQuota: maximum number of light message queues (LMQ); without it, as many as fit into memory.'
  ),
  timerWheelEnable: booleanKey(true, 'now', 'Accept timer messages (TIMER_…).'),
  timerMaxDelaySec: intKey(259_200, 'now', 'Maximum delay of a timer message, s.', 1),
  timerPrecisionMs: intKey(
    1_000,
    'now',
    'Step of TIMER_OUT_MS, ms; delivery itself is to the millisecond.',
    1,
    86_400_000
  )
} as const satisfies Keys
