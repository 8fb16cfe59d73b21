import {
  ascii,
  booleanKey,
  enumKey,
  intKey,
  type Keys,
  longKey,
  passwordKey,
  pathKey,
  protecting,
  stringKey
} from '../../protocol/index.ts'
import { ELECTION_TIMEOUT_MS } from '../../raft/index.ts'

/** Range of `raftElectionTimeoutMillis`. */
export const ELECTION_TIMEOUT_MS_MIN = 200
export const ELECTION_TIMEOUT_MS_MAX = 60_000

/** Keys that RocketMQ does not have. */
export const ownKeys = {
  leaderAddress: stringKey(
    '',
    'now',
    'host:port of a load balancer or virtual IP that routes to this group’s leader; name servers advertise it to clients. Empty: the leader’s own address.'
  ),
  formerListenPort: intKey(
    0,
    'start',
    'The listenPort from before a change at run time. It stays open, because a container’s published port may lead to it. 0: none.',
    0,
    65_535
  ),
  reportedVersion: enumKey(
    ['V4_9_8', 'V5_3_3', 'V5_5_0'],
    'V5_5_0',
    'now',
    'RocketMQ’s version that clusterList and other tools show; an older one for tools that do not know V5_5_0.'
  ),
  rocketmqMaster: stringKey(
    '',
    'start',
    'listenPort, as host:port, of a running RocketMQ master, or of all brokers of a DLedger group or of a name in controller mode, separated by ";". This group copies it until mqadmin migrate cutover replaces it, and needs the key for a rollback (docs/start/migration.md).'
  ),
  rocketmqCopyRate: intKey(
    0,
    'start',
    'Limit of the copy from rocketmqMaster, MiB per second; 0: none. mqadmin migrate copy -r overrides it.'
  ),
  httpPort: intKey(
    0,
    'start',
    'Port of /live, /ready and /leader for load balancers; 0: listenPort + 2.',
    0,
    65_535
  ),
  keepChangedSettings: booleanKey(
    false,
    'start',
    'For a file that is generated at each start: changes at run time are also saved in storePathRootDir, and last until the file sets another value.'
  ),
  followStatefulSet: booleanKey(
    false,
    'start',
    'Kubernetes: the leader’s pod gets the label ledgermq/leader-of, and members leave when their StatefulSet is scaled down.'
  ),
  aclPlainFile: protecting(
    pathKey(
      'conf/plain_acl.yml',
      'start',
      'Main file of accounts with aclEnable, below rocketmqHome; -Drocketmq.acl.plain.file of RocketMQ.'
    )
  ),
  raftElectionTimeoutMillis: intKey(
    ELECTION_TIMEOUT_MS,
    'start',
    'Time without contact after which followers replace their leader, ms; the same on all members. Heartbeats and the other timeouts of the group follow from it. It grows by itself while members or links stall.',
    ELECTION_TIMEOUT_MS_MIN,
    ELECTION_TIMEOUT_MS_MAX
  ),
  heartBeatTimeIntervalMs: intKey(
    2_000,
    'start',
    'DLedger’s key. If it or maxHeartBeatLeak is set, their product is the default of raftElectionTimeoutMillis.',
    1
  ),
  maxHeartBeatLeak: intKey(3, 'start', 'DLedger’s key; see heartBeatTimeIntervalMs.', 1),
  raftJoin: booleanKey(
    false,
    'start',
    'A member that its group does not know requests to join, like mqadmin raftAddMember. With no other member in dLegerPeers it finds the group through the name servers.'
  ),
  siteWitness: protecting(
    stringKey(
      '',
      'now',
      'host:port of a name server that prevents two sites from both accepting writes; the same on all members and slaves (docs/operating/second-site.md).'
    )
  ),
  appliedClusterSettings: stringKey(
    '',
    'now',
    'Written by the broker: the versions of the settings of its cluster that it has applied (docs/operating/scaling.md).'
  ),
  raftSecret: ascii(
    passwordKey(
      'start',
      'Shared secret with which the members of the group authenticate each other.'
    )
  ),
  raftPreviousSecret: ascii(
    passwordKey(
      'start',
      'With raftSecret: the secret that it replaces, which stays valid until this key is removed (docs/operating/secrets.md).'
    )
  ),
  secretsKeyPath: protecting(
    pathKey(
      '',
      'start',
      'File with the keys that encrypt passwords in stores and backups, the same on all members (docs/operating/secrets.md). Empty: they are stored in clear.'
    )
  ),
  raftSecretRequired: booleanKey(
    true,
    'start',
    'With raftSecret or accounts: members that prove no secret are rejected. Use false while rolling raftSecret out to a running group.'
  ),
  accountsLeaseMillis: intKey(
    15_000,
    'start',
    'With access control: how long a member or slave serves messages without contact to its leader, which may have revoked an account, ms. 0 means no limit.'
  ),
  raftTlsKeyPath: protecting(
    pathKey(
      '',
      'start',
      'TLS between the members of the group: PEM file with the key of this one; see docs/operating/security.md.'
    )
  ),
  raftTlsCertPath: protecting(
    pathKey('', 'start', 'PEM file with the certificate for raftTlsKeyPath.')
  ),
  raftTlsCaPath: protecting(
    pathKey('', 'start', 'PEM file with the authorities that sign the members’ certificates.')
  ),
  raftTlsRequired: booleanKey(
    true,
    'start',
    'With raftTlsKeyPath: members without TLS are rejected. Use false while rolling TLS out to a running group.'
  ),
  shutdownGraceSeconds: intKey(
    35,
    'now',
    'How long a stopping member forwards requests while its clients move to the new leader, s.',
    0,
    600
  ),
  forwardHoldMillis: intKey(
    2 * ELECTION_TIMEOUT_MS,
    'now',
    'How long a request waits for a leader before it is rejected, ms. Unless set, twice raftElectionTimeoutMillis, and at least the default.',
    0,
    2 * ELECTION_TIMEOUT_MS_MAX
  ),
  forwardHoldMaxRequests: intKey(
    4_096,
    'now',
    'Requests that may wait for a leader.',
    0,
    1_000_000
  ),
  forwardHoldMaxBytes: longKey(
    33_554_432,
    'now',
    'Bytes of requests that may wait for a leader. The default is lower with less than 1 GiB of memory.',
    0
  ),
  forwardTimeoutMillis: intKey(
    3_000,
    'now',
    'Timeout for the response to a forwarded request if its leader was lost or replaced, ms.',
    100,
    60_000
  ),
  enableTopicMessageTypeCheck: booleanKey(
    false,
    'now',
    'Sends must be of the type that their topic’s attribute message.type names; the key of 5.3’s proxy.'
  ),
  transactionGraceMillis: intKey(
    600_000,
    'now',
    'How long a producer can still commit a transaction that a check rolled back, or that was abandoned, ms. A later commit is lost.',
    0
  ),
  transactionReservedTime: intKey(
    72,
    'now',
    'Time after which an unresolved transaction is abandoned, however many checks are left, h.',
    1,
    8_760
  ),
  deduplicationReservedTime: intKey(
    72,
    'now',
    'Longest deduplication window, unless fileReservedTime is longer, h. Retention waits for keys in use.',
    1,
    8_760
  ),
  cancelReservedTime: intKey(
    1,
    'now',
    'Minimum time for which a cancelled message is reported as cancelled, h. Retention waits for it.',
    0,
    8_760
  ),
  tailCacheBytes: longKey(
    67_108_864,
    'start',
    'Newest part of the log kept in memory, bytes. The default is lower with less than 1 GiB of memory.',
    4_194_304
  ),
  snapshotBytesPerSecond: longKey(
    67_108_864,
    'start',
    'Total rate limit for snapshots sent to members that fell behind the start of the log, bytes/s on top of the growth of the log; a quarter of it while commits are slow.',
    65_536,
    10_737_418_240
  ),
  backupMaxAgeHours: intKey(
    26,
    'now',
    'A group that was backed up once warns when its last backup is older, h; 0: never.',
    0,
    87_600
  ),
  certificateWarningDays: intKey(
    30,
    'now',
    'The broker warns of a certificate that expires within this time, days; 0: only once it has expired.',
    0,
    3_650
  ),
  scrubBytesPerSecond: longKey(
    8_388_608,
    'start',
    'Rate at which the background scrub reads the disk to find corruption, bytes/s; an eighth of it while sends are pending; 0: off.',
    0,
    10_737_418_240
  ),
  uniqueQueueOffsets: booleanKey(
    false,
    'start',
    'A group without messages takes its first queue offsets from the clock instead of 0, so that consumers of an earlier group of this name skip nothing.'
  ),
  lossWarningHours: intKey(
    24,
    'now',
    'Time for which mqadmin check and alerts warn after messages were lost; 0 ends the warning.',
    0,
    8_760
  ),
  maxTopics: intKey(
    50_000,
    'now',
    'Maximum number of client topics. An account, or else a host, may create no more than remain free; retry and dead-letter topics do not count.',
    16,
    10_000_000
  ),
  maxAnonymousConnections: intKey(
    1_000,
    'now',
    'With authentication: maximum number of connections that have not signed a request for a second, and at most a quarter of all. The address with the most loses its oldest.',
    1,
    1_000_000
  ),
  anonymousConnectionTimeoutMillis: intKey(
    10_000,
    'now',
    'With authentication: time after which a connection that has not signed a request is closed.',
    1_000,
    3_600_000
  ),
  protectUnconsumedMessages: protecting(
    booleanKey(
      false,
      'now',
      'Protect all consumer groups: none counts as having left, so full disks delete no backlog (docs/operating/retention.md).'
    )
  ),
  maxCompactedBytes: longKey(
    0,
    'now',
    'Quota for the latest values of all compacted topics, bytes; 0: a third of the store’s disk capacity. A topic may use no more than remains free; further values are rejected.',
    0
  ),
  deadLetterReservedTime: intKey(
    0,
    'now',
    'Time to live of dead letters and abandoned transactions, unless their topic has a reserve.time, hours; 0: none.',
    0,
    876_000
  ),
  maxTransactionsInDoubt: intKey(
    500_000,
    'now',
    'Maximum number of unresolved half messages. A group may use no more than remain free; further ones are rejected as busy.',
    1,
    100_000_000
  ),
  maxRepeatingJobs: intKey(
    20_000,
    'now',
    'Quota for recurring jobs; a job counts once per 4 KiB and per tick within a minute. An account, or without accounts a topic, may use no more than remains free.',
    0,
    1_000_000
  ),
  maxGroups: intKey(
    50_000,
    'now',
    'Maximum number of consumer groups. At the limit, unused groups are evicted for new ones.',
    16,
    10_000_000
  ),
  maxClientsPerGroup: intKey(
    10_000,
    'now',
    'Members of one producer or consumer group.',
    1,
    1_000_000
  ),
  maxSubscriptionsPerGroup: intKey(
    5_000,
    'now',
    'Topics to which one group may subscribe.',
    1,
    1_000_000
  )
} as const satisfies Keys
