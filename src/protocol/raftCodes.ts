/**
 * LedgerMQ's own request codes, about its Raft group. RocketMQ's codes end at 200151 (5.3.3), those
 * of its proxies and tools at 400 000. Like all codes above 65 535 they are sent with JSON headers
 * only.
 */
export const RaftRequestCode = {
  /** Status of the queried node. Response: RaftStatusBody. */
  RAFT_STATUS: 710_001,
  /**
   * Fields: `op` (add, remove, update), `id`, `raftAddr` and `priority` (unchanged if omitted).
   * Leader only. Response: RaftResponseBody.
   */
  RAFT_CHANGE_MEMBER: 710_002,
  /**
   * Field: `id`; the best follower if empty or omitted. Leader only. Response: RaftResponseBody.
   */
  RAFT_TRANSFER_LEADER: 710_003,
  /**
   * Field: `ids`, the permanently lost voters, separated by commas. Applies to the receiving node.
   * Response: RaftResponseBody.
   */
  RAFT_FORCE_RECOVER: 710_004,
  /**
   * Takes a snapshot of the receiving node for a backup. The response's body is the snapshot's
   * manifest (src/raft/log/snapshots/manifest.ts); none of its messages was stored after
   * `storeTime`, ms since 1970.
   */
  RAFT_MAKE_BACKUP: 710_006,
  /**
   * Fields: `snapshotId`, `name` of a file in the manifest, `offset`, `length`. The response's body
   * is at most 1 MiB.
   */
  RAFT_READ_BACKUP: 710_007,
  /** Reports a complete backup. Field: `storeTime` of RAFT_MAKE_BACKUP. Forwarded to the leader. */
  RAFT_BACKUP_DONE: 710_008,
  /**
   * Makes the group replace the RocketMQ master that it replicates. Fields as for MIGRATION_STEP,
   * without `step`. Leader only. Response: RaftResponseBody, with the rejection `running` until it
   * has ended.
   */
  RAFT_TAKE_OVER: 710_010,
  /** The queried broker's role in failovers between sites. Response: SiteStatusBody. */
  SITE_STATUS: 710_011,
  /**
   * Turns the receiving slave, which has no leader, into a group of its own. The response is sent
   * when that has begun; the broker then restarts. Response: RaftResponseBody.
   */
  SITE_TAKE_OVER: 710_012,
  /** The queried member's view of a live migration. Response: MigrationStatus. */
  MIGRATION_STATUS: 710_016,
  /**
   * Starts a step of a live migration, whose progress MIGRATION_STATUS reports. Fields: `step`
   * (verify, rollback), `id` (a repeated one starts nothing) and `depth`; or `step` (copy) and
   * `rateLimit`. Leader only. Response: RaftResponseBody.
   */
  MIGRATION_STEP: 710_017
} as const

/** Priority of a learner that never becomes a voter, like the slaves of a master. */
export const SLAVE_PRIORITY = -1

/** Returns whether a member is a learner that never becomes a voter. */
export function isSlave(member: { readonly role: string; readonly priority: number }): boolean {
  return member.role === 'learner' && member.priority < 0
}

/** Returns whether the member with this id has `brokerRole=SLAVE` in its file. It may vote. */
export function isSlaveId(id: string): boolean {
  return /^s\d+$/.test(id)
}

/** Transient rejections of membership changes, which the caller should retry. */
export const TRANSIENT_REJECTIONS: readonly string[] = [
  'notLeader',
  'notReady',
  'transferring',
  'pending',
  'isLeader',
  'notAsked',
  'lost'
]

/** Duration from which a member's sync or round trip is reported as slow, ms. */
export const SLOW_MS = 250
