import { booleanKey, enumKey, intKey, type Keys, longKey, stringKey } from '../../protocol/index.ts'
import { ELECTION_TIMEOUT_MS } from '../../raft/index.ts'

/** Keys that RocketMQ does not have. */
export const ownKeys = {
  leaderAddress: stringKey(
    '',
    'now',
    'host:port that a load balancer or a virtual address leads to this group’s leader: name servers tell it to clients; empty: the leader’s own.'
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
    'listenPort, as host:port, of a running RocketMQ master, or of all members of a DLedger group, separated by ";". This group copies it until raftPromote puts it in that one’s place (docs/start/migration.md).'
  ),
  httpPort: intKey(
    0,
    'start',
    'Port of /live, /ready and /leader for load balancers; 0: listenPort + 2.',
    0,
    65_535
  ),
  followStatefulSet: booleanKey(
    false,
    'start',
    'Kubernetes: the leader’s pod gets the label ledgermq/leader-of, and members leave when their StatefulSet is scaled down.'
  ),
  aclPlainFile: stringKey(
    'conf/plain_acl.yml',
    'start',
    'Main file of accounts with aclEnable, below rocketmqHome; -Drocketmq.acl.plain.file of RocketMQ.'
  ),
  raftJoin: booleanKey(
    false,
    'start',
    'A member that its group does not know asks to be added, as mqadmin raftAddMember does. With no other member in dLegerPeers it finds the group by the name servers.'
  ),
  siteWitness: stringKey(
    '',
    'now',
    'host:port of a name server that keeps two sites from both taking writes; the same at all members and slaves (docs/operating/second-site.md).'
  ),
  raftSecret: stringKey(
    '',
    'start',
    'Members of the group prove to each other that they know it; the same at all of them.'
  ),
  raftSecretRequired: booleanKey(
    true,
    'start',
    'With raftSecret: members without it are rejected. false while a running group gets its secret.'
  ),
  raftTlsKeyPath: stringKey(
    '',
    'start',
    'TLS between the members of the group: PEM file with the key of this one; see docs/operating/security.md.'
  ),
  raftTlsCertPath: stringKey('', 'start', 'PEM file with the certificate for raftTlsKeyPath.'),
  raftTlsCaPath: stringKey(
    '',
    'start',
    'PEM file with the authorities that sign the members’ certificates.'
  ),
  raftTlsRequired: booleanKey(
    true,
    'start',
    'With raftTlsKeyPath: members without TLS are rejected. false while a running group gets it.'
  ),
  shutdownGraceSeconds: intKey(
    35,
    'now',
    'A stopping member of a group forwards for so long, until its clients have moved to the new leader, s.',
    0,
    600
  ),
  forwardHoldMillis: intKey(
    2 * ELECTION_TIMEOUT_MS,
    'now',
    'A request waits so long for a leader before it is rejected, ms.',
    0,
    10_000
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
    'Bytes of requests that may wait for a leader.',
    0
  ),
  forwardTimeoutMillis: intKey(
    3_000,
    'now',
    'Patience with the leader’s answer to a forwarded request, ms.',
    100,
    60_000
  ),
  enableTopicMessageTypeCheck: booleanKey(
    false,
    'now',
    'Sends must be of the type that their topic’s attribute message.type names; the key of 5.3’s proxy.'
  ),
  transactionReservedTime: intKey(
    72,
    'now',
    'Time after which an undecided transaction is given up, however many checks are left, h.',
    1,
    8_760
  ),
  deduplicationReservedTime: intKey(
    72,
    'now',
    'Longest withinMs of a deduplication key, unless fileReservedTime is longer, h. Retention waits for keys in use.',
    1,
    8_760
  ),
  cancelReservedTime: intKey(
    1,
    'now',
    'Least time for which a cancelled message is reported as cancelled, h. Retention waits for it.',
    0,
    8_760
  ),
  sendRetryWindowMillis: intKey(
    30_000,
    'now',
    'A send that was not answered is remembered for so long, so that its repetition is stored once, ms; 0: not at all.',
    0,
    600_000
  ),
  tailCacheBytes: longKey(
    67_108_864,
    'start',
    'Newest part of the log kept in memory, bytes.',
    4_194_304
  ),
  snapshotBytesPerSecond: longKey(
    67_108_864,
    'start',
    'How fast snapshots leave for members that fell behind the beginning of the log, bytes a second in all; a quarter of it while commits are slow.',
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
    'The broker warns of a certificate that expires within this time, days; 0: only when it has.',
    0,
    3_650
  ),
  scrubBytesPerSecond: longKey(
    8_388_608,
    'start',
    'How fast everything on the disk is read in the background to find damage, bytes a second; an eighth of it while sends wait; 0 = never.',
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
    'Topics of clients. A host makes no more by sending than are free; retry and dead-letter topics do not count.',
    16,
    10_000_000
  ),
  maxCompactedBytes: longKey(
    0,
    'now',
    'Bytes of last values in all compacted topics; 0: a third of the store’s room on the disk. A topic keeps no more than are free; further values are rejected.',
    0
  ),
  maxTransactionsInDoubt: intKey(
    500_000,
    'now',
    'Half messages without an end. A group has no more than are free; further ones are rejected as busy.',
    1,
    100_000_000
  ),
  maxRepeatingJobs: intKey(
    20_000,
    'now',
    'Repeating jobs; one counts for each 4 KiB and each tick within a minute. An account, or without accounts a topic, has no more than are free.',
    0,
    1_000_000
  ),
  maxGroups: intKey(
    50_000,
    'now',
    'Consumer groups. When they are so many, those that nobody uses make room for new ones.',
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
