/** Requests about a broker, its accounts and its Raft group. */
import * as bodies from '../../bodies/index.ts'
import { ConfigBody, SettingsBody } from '../../config/configText.ts'
import { define } from '../define.ts'
import { decimal, flag, long, optInt, optLong, optText, text } from '../fields.ts'
import { clusterGet, operators, servers } from '../permission.ts'

const status = ['member', 'reads', 'errorCode', 'aboutThisMember'] as const
const secretRead = ['member', 'reads', 'errorCode', 'needsCurrentAccounts'] as const
const write = ['leader', 'writes', 'errorCode'] as const
const forOperators = { permission: operators }
/** `keepOldSeconds`: how long the replaced password stays valid. */
const user = {
  ...forOperators,
  fields: { username: optText, keepOldSeconds: decimal },
  body: bodies.UserInfo
}
const acl = { ...forOperators, fields: { subject: optText }, body: bodies.AclInfo }
/** The failure of such a change is a SUCCESS whose body names the rejection. */
const groupChange = { ...forOperators, responseBody: bodies.RaftResponseBody }
const step = {
  ...groupChange,
  fields: { step: optText, id: optText, depth: optText, force: flag, rateLimit: decimal }
}
const backup = { actions: ['Backup'], all: 'Cluster', audit: 'always' } as const

export const brokerRequests = {
  GET_BROKER_CONFIG: define(26, status, {
    response: { version: optText },
    responseBody: ConfigBody,
    permission: clusterGet
  }),
  UPDATE_BROKER_CONFIG: define(
    25,
    ['member', 'writes', 'errorCode', 'aboutThisMember', 'auditsBody'],
    {
      body: SettingsBody,
      permission: { ...operators, text: 'a super user for access control, paths and endpoints' }
    }
  ),
  GET_BROKER_RUNTIME_INFO: define(28, status, {
    responseBody: bodies.KVTable,
    permission: clusterGet
  }),
  VIEW_BROKER_STATS_DATA: define(315, status, {
    fields: { statsName: text, statsKey: text },
    responseBody: bodies.BrokerStatsData,
    permission: clusterGet
  }),
  GET_BROKER_HA_STATUS: define(907, [...status, 'servedAfterRemoval'], {
    responseBody: bodies.HARuntimeInfo,
    permission: clusterGet
  }),
  GET_BROKER_EPOCH_CACHE: define(1007, status, {
    responseBody: bodies.EpochEntryCache,
    permission: clusterGet
  }),
  CLEAN_EXPIRED_CONSUMEQUEUE: define(306, status, forOperators),
  CLEAN_UNUSED_TOPIC: define(316, [...write, 'aboutThisMember'], forOperators),
  DELETE_EXPIRED_COMMITLOG: define(329, [...write, 'aboutThisMember'], forOperators),
  SWITCH_TIMER_ENGINE: define(5001, ['member', 'reads', 'errorCode'], {
    ...forOperators,
    fields: { E_T: optText }
  }),
  ADD_BROKER: define(902, ['container', 'changes'], {
    ...forOperators,
    fields: { configPath: text }
  }),
  REMOVE_BROKER: define(903, ['container', 'changes'], {
    ...forOperators,
    fields: { brokerClusterName: text, brokerName: text, brokerId: long }
  }),

  AUTH_CREATE_USER: define(3001, [...write, 'auditsBody'], user),
  AUTH_UPDATE_USER: define(3002, [...write, 'auditsBody'], user),
  AUTH_DELETE_USER: define(3003, write, { ...forOperators, fields: { username: optText } }),
  AUTH_GET_USER: define(3004, secretRead, {
    fields: { username: optText },
    responseBody: bodies.UserInfo,
    permission: { ...clusterGet, audit: 'always' }
  }),
  /** If `withPasswords` is false, no secret is read. */
  AUTH_LIST_USER: define(3005, secretRead, {
    fields: { filter: optText, withPasswords: flag },
    responseBody: bodies.UserInfos,
    permission: {
      ...clusterGet,
      audit: ({ extFields }) => extFields?.['withPasswords'] !== 'false'
    }
  }),
  AUTH_CREATE_ACL: define(3006, [...write, 'auditsBody'], acl),
  AUTH_UPDATE_ACL: define(3007, [...write, 'auditsBody'], acl),
  AUTH_DELETE_ACL: define(3008, write, {
    ...forOperators,
    fields: { subject: optText, policyType: optText, resource: optText }
  }),
  AUTH_GET_ACL: define(3009, ['member', 'reads', 'errorCode'], {
    fields: { subject: optText },
    responseBody: bodies.AclInfo,
    permission: clusterGet
  }),
  AUTH_LIST_ACL: define(3010, ['member', 'reads', 'errorCode'], {
    fields: { subjectFilter: optText, resourceFilter: optText },
    responseBody: bodies.AclInfos,
    permission: clusterGet
  }),
  UPDATE_AND_CREATE_ACL_CONFIG: define(50, write, {
    fields: {
      ...{ accessKey: optText, secretKey: optText, whiteRemoteAddress: optText, admin: flag },
      ...{ defaultTopicPerm: optText, defaultGroupPerm: optText },
      ...{ topicPerms: optText, groupPerms: optText, keepOldSeconds: decimal }
    },
    permission: operators
  }),
  DELETE_ACL_CONFIG: define(51, write, { ...forOperators, fields: { accessKey: text } }),
  GET_BROKER_CLUSTER_ACL_INFO: define(52, ['member', 'reads', 'errorCode'], {
    response: {
      clusterName: text,
      brokerName: text,
      brokerAddr: text,
      version: text,
      allAclFileVersion: text
    },
    permission: clusterGet
  }),
  UPDATE_GLOBAL_WHITE_ADDRS_CONFIG: define(53, write, {
    ...forOperators,
    fields: { globalWhiteAddrs: optText, aclFileFullPath: optText }
  }),
  /**
   * A proxy asks whether one of its clients may send a request; `refusal` is the reason if not.
   * Without a body, it only fetches the users that changed `since` a count. `client` names the
   * address for which the connection acts, and `demands` announces requests that require checks.
   * A `poller` names the `epoch` once it has applied the changes up to `since` to its clients.
   */
  CHECK_ACCESS: define(710_005, secretRead, {
    fields: {
      since: optInt,
      client: optText,
      demands: flag,
      poller: optText,
      sequence: optLong,
      epoch: optText
    },
    body: bodies.AccessQuery,
    response: { refusal: optText, quotas: optText, strictness: optInt },
    responseBody: bodies.AccessUpdates,
    permission: clusterGet
  }),
  /**
   * A proxy, gateway or console reports that it runs, or that it is `stopping`. A leader expects
   * the `server` from then on. Any member shows the reported memory with its own.
   */
  REPORT_SERVER: define(710_022, ['member', 'reads', 'errorCode'], {
    fields: { server: optText, stopping: flag },
    body: bodies.MemoryReport,
    permission: servers
  }),
  LIST_SERVERS: define(710_023, ['member', 'reads', 'errorCode'], {
    responseBody: bodies.ExpectedServers,
    permission: clusterGet
  }),
  /** The group stops expecting a server. `outcome` is `retired`, `running` or `unknown`. */
  RETIRE_SERVER: define(710_024, write, {
    ...forOperators,
    fields: { server: text },
    response: { outcome: text }
  }),
  /** With a `username`, the member also compares its passwords with those of the name servers. */
  GET_SECRETS_STATUS: define(710_082, [...status, 'sentByMembers'], {
    fields: { username: optText },
    responseBody: bodies.SecretsStatus,
    permission: clusterGet
  }),
  /** Replaces the key with which the members of a group authenticate forwarded requests. */
  RENEW_MEMBER_KEY: define(710_083, write, forOperators),
  /**
   * Returns the group's changes, or this member's `denials`, that contain `filter`, newest first.
   */
  GET_AUDIT_TRAIL: define(710_080, ['member', 'reads', 'errorCode'], {
    fields: { denials: flag, filter: optText, limit: optInt },
    responseBody: bodies.AuditEvents,
    permission: clusterGet
  }),
  /** Sent by a member to its leader, which replicates the events. */
  REPORT_AUDIT_EVENTS: define(710_081, ['member', 'writes', 'errorCode', 'sentByMembers'], {
    fields: { stream: optText },
    body: bodies.AuditEvents,
    permission: servers
  }),
  /** Changes the quotas of an account, or the default ones. */
  PUT_QUOTAS: define(710_070, [...write, 'repeatable', 'auditsBody'], {
    fields: { account: optText },
    body: bodies.QuotaChange,
    permission: operators
  }),
  GET_QUOTAS: define(710_071, ['leader', 'reads', 'errorCode', 'repeatable'], {
    fields: { account: optText },
    responseBody: bodies.QuotaListBean,
    permission: clusterGet
  }),

  RAFT_STATUS: define(710_001, [...status, 'servedAfterRemoval', 'sentByMembers'], {
    response: { stateHash: optText },
    responseBody: bodies.RaftStatusBody,
    permission: { ...clusterGet, actions: ['Get', 'Backup'] }
  }),
  /** `op` is add, remove or update. An omitted `raftAddr` or `priority` stays unchanged. */
  RAFT_CHANGE_MEMBER: define(710_002, [...write, 'aboutThisMember'], {
    ...groupChange,
    fields: { op: optText, id: optText, raftAddr: optText, priority: decimal },
    permission: { ...operators, text: 'a super user to set an address' }
  }),
  /** Without an `id`, the best follower becomes the leader. */
  RAFT_TRANSFER_LEADER: define(710_003, ['leader', 'changes', 'errorCode', 'aboutThisMember'], {
    ...groupChange,
    fields: { id: optText }
  }),
  /** Raises the feature level to `level`, by default the highest that the leader supports. */
  UPGRADE_FEATURE_LEVEL: define(710_150, [...write, 'repeatable'], {
    ...groupChange,
    fields: { level: decimal }
  }),
  /** Writes off applied entries that nobody has any more. The response's text lists the cost. */
  RAFT_WRITE_OFF: define(710_190, write, { ...groupChange, fields: { dryRun: flag } }),
  /** Both bodies are JSON: ranges of entries, and those parts of them that this member lacks. */
  RAFT_LACKING_ENTRIES: define(710_191, [...status, 'sentByMembers'], { permission: servers }),
  /** `ids` are the permanently lost voters, separated by commas. */
  RAFT_FORCE_RECOVER: define(710_004, ['member', 'changes', 'errorCode', 'aboutThisMember'], {
    ...groupChange,
    fields: { ids: optText }
  }),
  /**
   * Takes a snapshot for a backup, and responds with its manifest. None of its messages was stored
   * after `storeTime`, ms since 1970.
   */
  RAFT_MAKE_BACKUP: define(
    710_006,
    ['member', 'changes', 'errorCode', 'aboutThisMember', 'needsCurrentAccounts'],
    {
      response: { storeTime: optLong },
      permission: backup
    }
  ),
  /** Reads at most 1 MiB of a file in the manifest. */
  RAFT_READ_BACKUP: define(710_007, [...status, 'needsCurrentAccounts'], {
    fields: { snapshotId: optText, name: optText, offset: decimal, length: decimal },
    permission: { ...backup, audit: 'once' }
  }),
  /** Drains, restores or removes a broker group. `record` is `<version> <state> <cluster>`. */
  UPDATE_BROKER_GROUP: define(710_140, [...write, 'repeatable'], {
    ...forOperators,
    fields: { brokerName: text, record: text }
  }),
  /** Between the leaders of a cluster. Both bodies are encrypted, which proves a shared secret. */
  EXCHANGE_CLUSTER_METADATA: define(710_141, ['peer', 'writes'], {}),
  /** Compares the cluster metadata with the other groups now. */
  SYNC_CLUSTER_METADATA: define(710_142, [...write, 'repeatable'], {
    responseBody: bodies.ClusterMetadataStatus,
    permission: servers
  }),
  /** Sets a key for all present and future brokers; without a body, no longer for future ones. */
  UPDATE_CLUSTER_SETTING: define(710_143, [...write, 'repeatable', 'auditsBody'], {
    ...forOperators,
    fields: { key: text },
    body: SettingsBody
  }),
  /**
   * Counts what is pending at the broker group, except for the comma-separated kinds in `discard`.
   */
  GET_DRAIN_STATUS: define(710_160, ['leader', 'reads', 'errorCode', 'repeatable', 'searches'], {
    fields: { discard: optText },
    responseBody: bodies.DrainStatus,
    permission: clusterGet
  }),
  /**
   * Runs one round of a drain if the group's record has this `version`. With `advances`, the group
   * enters its next state if nothing is pending.
   */
  DRAIN_BROKER_GROUP: define(710_161, [...write, 'repeatable'], {
    fields: { version: long, advances: flag, discard: optText },
    responseBody: bodies.DrainStatus,
    permission: { ...operators, audit: 'once' }
  }),
  /** Appends the stored messages of the draining group `source`. */
  STORE_MOVED_MESSAGES: define(710_162, [...write, 'countsAsInput'], {
    fields: { source: text, kind: text },
    permission: servers
  }),
  /** Adds the recurring job of a draining group, unless there is one with its name. */
  STORE_MOVED_JOB: define(710_163, [...write, 'repeatable'], {
    fields: { nextAtMs: long },
    permission: servers
  }),
  /**
   * Adopts the consumer groups of a draining group, and lists those for which it has to wait. With
   * `handsOver`, it fails if this group is moving one of the topics too.
   */
  EXCHANGE_TOPIC_READERS: define(710_164, [...write, 'repeatable'], {
    fields: { handsOver: flag },
    body: bodies.TopicReaders,
    responseBody: bodies.TopicReaders,
    permission: servers
  }),
  /** Gives the topics or groups without an owner the accounts that own them at a draining group. */
  ADOPT_OWNERS: define(710_165, [...write, 'repeatable'], {
    body: bodies.OwnedNames,
    permission: servers
  }),
  /** Reports a complete backup, by the `storeTime` of RAFT_MAKE_BACKUP. */
  RAFT_BACKUP_DONE: define(710_008, [...write, 'repeatable'], {
    fields: { storeTime: decimal },
    permission: backup
  }),
  /**
   * Makes the group replace the RocketMQ master that it copies. Rejects with `running` meanwhile.
   */
  RAFT_TAKE_OVER: define(
    710_010,
    ['member', 'changes', 'errorCode', 'aboutThisMember', 'servedAfterRemoval'],
    step
  ),
  /**
   * Starts the `step` verify or rollback of a live migration, unless its `id` is repeated; or sets
   * the `rateLimit` of the step copy.
   */
  MIGRATION_STEP: define(
    710_017,
    ['member', 'changes', 'errorCode', 'aboutThisMember', 'servedAfterRemoval'],
    step
  ),
  /** Returns the member's view of a live migration: a `MigrationStatus` in JSON. */
  MIGRATION_STATUS: define(710_016, [...status, 'servedAfterRemoval'], { permission: clusterGet }),
  /**
   * Returns the state of the member's copy, or with a `topic` the checksum of some messages, in
   * JSON; null until it has applied the entry `index`.
   */
  MIGRATION_COMPARE: define(710_018, [...status, 'sentByMembers'], {
    fields: { index: long, topic: optText, queueId: optInt, offset: optLong, count: optInt },
    permission: servers
  }),
  /** Returns the broker's role in failovers between sites. */
  SITE_STATUS: define(710_011, [...status, 'servedAfterRemoval'], {
    responseBody: bodies.SiteStatusBody,
    permission: clusterGet
  }),
  /** Turns a slave without a leader into a group of its own. It responds, and then restarts. */
  SITE_TAKE_OVER: define(
    710_012,
    ['member', 'changes', 'errorCode', 'aboutThisMember'],
    groupChange
  )
}
