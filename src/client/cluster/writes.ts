import {
  CHANGE_KEY,
  JobRequestCode,
  PUT_QUOTAS,
  RaftRequestCode,
  RequestCode
} from '../../protocol/index.ts'

/** Longer than the minute after which a broker gives up on a commit and says so, ms. */
export const WRITE_TIMEOUT_MS = 65_000

/** The admin requests whose response waits for a commit. */
export const WRITES: ReadonlySet<number> = new Set([
  RequestCode.UPDATE_AND_CREATE_TOPIC,
  RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC,
  RequestCode.DELETE_TOPIC_IN_BROKER,
  RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
  RequestCode.DELETE_SUBSCRIPTIONGROUP,
  RequestCode.SET_MESSAGE_REQUEST_MODE,
  RequestCode.UPDATE_CONSUMER_OFFSET,
  RequestCode.INVOKE_BROKER_TO_RESET_OFFSET,
  RequestCode.CLONE_GROUP_OFFSET,
  RequestCode.CONSUMER_SEND_MSG_BACK,
  RequestCode.ACK_MESSAGE,
  RequestCode.CHANGE_MESSAGE_INVISIBLETIME,
  RequestCode.UPDATE_BROKER_CONFIG,
  RequestCode.UPDATE_AND_CREATE_ACL_CONFIG,
  RequestCode.DELETE_ACL_CONFIG,
  RequestCode.UPDATE_GLOBAL_WHITE_ADDRS_CONFIG,
  RequestCode.AUTH_CREATE_USER,
  RequestCode.AUTH_UPDATE_USER,
  RequestCode.AUTH_DELETE_USER,
  RequestCode.AUTH_CREATE_ACL,
  RequestCode.AUTH_UPDATE_ACL,
  RequestCode.AUTH_DELETE_ACL,
  JobRequestCode.CANCEL_MESSAGES,
  JobRequestCode.CHANGE_RETRY,
  JobRequestCode.REMOVE_REPEATING_JOB,
  RequestCode.CLEAN_UNUSED_TOPIC,
  RaftRequestCode.RAFT_CHANGE_MEMBER,
  RaftRequestCode.RAFT_BACKUP_DONE,
  CHANGE_KEY,
  PUT_QUOTAS
])
