import {
  CHECK_ACCESS,
  GATEWAY_READ,
  GATEWAY_STORE,
  GET_AUDIT_TRAIL,
  GET_OPEN_MESSAGES,
  GET_QUOTAS,
  GET_SECRETS_STATUS,
  PUT_QUOTAS,
  RaftRequestCode,
  RENEW_MEMBER_KEY,
  REPORT_AUDIT_EVENTS,
  RequestCode,
  WITH_PASSWORDS
} from '../protocol/index.ts'
import { clusterGet, operators, type Rule, servers } from './rules.ts'

const backup: Rule = { actions: ['Backup'], all: 'Cluster', audit: 'always' }

/** The part of `brokerRules` for requests about the broker, its accounts and its group. */
export const clusterRules: readonly (readonly [code: number, rule: Rule])[] = [
  // The broker.
  [RequestCode.GET_BROKER_CONFIG, clusterGet],
  [RequestCode.GET_BROKER_RUNTIME_INFO, clusterGet],
  [RequestCode.GET_ALL_DELAY_OFFSET, clusterGet],
  [RequestCode.VIEW_BROKER_STATS_DATA, clusterGet],
  [RequestCode.GET_BROKER_CONSUME_STATS, clusterGet],
  [GET_OPEN_MESSAGES, clusterGet],
  [RequestCode.GET_BROKER_HA_STATUS, clusterGet],
  [RequestCode.GET_BROKER_EPOCH_CACHE, clusterGet],
  [
    RequestCode.UPDATE_BROKER_CONFIG,
    { ...operators, text: 'a super user for access control, paths and endpoints' }
  ],
  [RequestCode.CLEAN_EXPIRED_CONSUMEQUEUE, operators],
  [RequestCode.CLEAN_UNUSED_TOPIC, operators],
  [RequestCode.DELETE_EXPIRED_COMMITLOG, operators],
  [RequestCode.SWITCH_TIMER_ENGINE, operators],

  // Users and accounts.
  [RequestCode.AUTH_GET_USER, { ...clusterGet, audit: 'always' }],
  [
    RequestCode.AUTH_LIST_USER,
    { ...clusterGet, audit: ({ extFields }) => extFields?.[WITH_PASSWORDS] !== 'false' }
  ],
  [RequestCode.AUTH_GET_ACL, clusterGet],
  [RequestCode.AUTH_LIST_ACL, clusterGet],
  [RequestCode.AUTH_CREATE_USER, operators],
  [RequestCode.AUTH_UPDATE_USER, operators],
  [RequestCode.AUTH_DELETE_USER, operators],
  [RequestCode.AUTH_CREATE_ACL, operators],
  [RequestCode.AUTH_UPDATE_ACL, operators],
  [RequestCode.AUTH_DELETE_ACL, operators],
  [RequestCode.GET_BROKER_CLUSTER_ACL_INFO, clusterGet],
  [RequestCode.UPDATE_AND_CREATE_ACL_CONFIG, operators],
  [RequestCode.DELETE_ACL_CONFIG, operators],
  [RequestCode.UPDATE_GLOBAL_WHITE_ADDRS_CONFIG, operators],
  [GET_SECRETS_STATUS, clusterGet],
  [RENEW_MEMBER_KEY, operators],
  [GET_AUDIT_TRAIL, clusterGet],
  [REPORT_AUDIT_EVENTS, servers],
  [CHECK_ACCESS, clusterGet],
  [GET_QUOTAS, clusterGet],
  [PUT_QUOTAS, operators],

  // LedgerMQ's own: the Raft group, and gateways, which act for all their clients.
  [RaftRequestCode.RAFT_STATUS, { ...clusterGet, actions: ['Get', 'Backup'] }],
  [RaftRequestCode.RAFT_CHANGE_MEMBER, { ...operators, text: 'a super user to set an address' }],
  [RaftRequestCode.RAFT_TRANSFER_LEADER, operators],
  [RaftRequestCode.RAFT_FORCE_RECOVER, operators],
  [RaftRequestCode.RAFT_MAKE_BACKUP, backup],
  [RaftRequestCode.RAFT_READ_BACKUP, { ...backup, audit: 'once' }],
  [RaftRequestCode.RAFT_BACKUP_DONE, backup],
  [RaftRequestCode.RAFT_TAKE_OVER, operators],
  [RaftRequestCode.MIGRATION_STATUS, clusterGet],
  [RaftRequestCode.MIGRATION_STEP, operators],
  [RaftRequestCode.SITE_STATUS, clusterGet],
  [RaftRequestCode.SITE_TAKE_OVER, operators],
  [GATEWAY_STORE, servers],
  [GATEWAY_READ, servers]
]
