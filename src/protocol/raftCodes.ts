/**
 * LedgerMQ's own request codes, about its Raft group. RocketMQ's codes end at 200151 (5.3.3), those
 * of its proxies and tools at 400 000. Like all codes above 65 535 they are sent with JSON headers
 * only.
 */
export const RaftRequestCode = {
  /** Status of the asked node. Answer: RaftStatusBody. */
  RAFT_STATUS: 710_001,
  /**
   * Fields: `op` (add, remove, update), `id`, `raftAddr` and `priority` (unchanged if omitted).
   * Leader only. Answer: RaftAnswerBody.
   */
  RAFT_CHANGE_MEMBER: 710_002,
  /** Field: `id`; the best follower if empty or omitted. Leader only. Answer: RaftAnswerBody. */
  RAFT_TRANSFER_LEADER: 710_003,
  /**
   * Field: `ids`, voters that are gone for good, separated by commas. Holds for the asked node.
   * Answer: RaftAnswerBody.
   */
  RAFT_FORCE_RECOVER: 710_004,
  /**
   * Makes a snapshot of the asked node for a backup. The answer's body is the snapshot's manifest
   * (src/raft/log/manifest.ts); none of its messages was stored after `storeTime`, ms since 1970.
   */
  RAFT_MAKE_BACKUP: 710_006,
  /**
   * Fields: `snapshotId`, `name` of a file in the manifest, `offset`, `length`. The answer's body
   * has 1 MiB at most.
   */
  RAFT_READ_BACKUP: 710_007,
  /** Reports a complete backup. Field: `storeTime` of RAFT_MAKE_BACKUP. Forwarded to the leader. */
  RAFT_BACKUP_DONE: 710_008,
  /**
   * Puts the group in the place of the RocketMQ master that it copies. Answered at once: ask again
   * while the rejection is `running`. To the leader. Answer: RaftAnswerBody.
   */
  RAFT_TAKE_OVER: 710_010,
  /** The asked broker's part in takeovers between sites. Answer: SiteStatusBody. */
  SITE_STATUS: 710_011,
  /**
   * Makes the asked slave, which has no leader, a group of its own. Answered when that has begun;
   * the broker then restarts. Answer: RaftAnswerBody.
   */
  SITE_TAKE_OVER: 710_012
} as const

/** Priority of a learner that never becomes a voter, as the slaves of a master. */
export const SLAVE_PRIORITY = -1

/** Returns whether a member is a learner that never becomes a voter. */
export function isSlave(member: { readonly role: string; readonly priority: number }): boolean {
  return member.role === 'learner' && member.priority < 0
}

/** Returns whether the member with this id has `brokerRole=SLAVE` in its file. It may vote. */
export function isSlaveId(id: string): boolean {
  return /^s\d+$/.test(id)
}

/** Rejections of membership changes that resolve themselves within moments: ask again. */
export const PASSING_REFUSALS: readonly string[] = [
  'notLeader',
  'notReady',
  'transferring',
  'pending',
  'isLeader',
  'notAsked',
  'lost'
]
