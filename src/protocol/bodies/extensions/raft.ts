import { type Bean, type BeanOf, bean } from '../../json/bean.ts'
import { boolean, integer, list, optional, text } from '../../json/schema.ts'

const raftMemberInfoFields = {
  /** As in `dLegerSelfId`. */
  id: text(),
  /** Address for the other members, `host:port`. */
  raftAddr: text(),
  /** Address for clients, `host:port`. */
  brokerAddr: text(),
  /** `voter` or `learner`. */
  role: text(),
  priority: integer(),
  connected: boolean(),
  /**
   * Whether its disk has no space for messages. Known to the leader, and to each node about itself.
   */
  diskFull: boolean(),
  /** Whether replication to it is paused because it cannot write. Known to the leader only. */
  paused: boolean(),
  /**
   * Whether no name server lists it, so that clients do not find it. Known to the leader, and to
   * each node about itself.
   */
  unlisted: boolean(),
  /** How far its clock is ahead of the group's, ms; missing if unknown. */
  clockAheadMs: optional(integer()),
  /** Duration of its disk's current or recent operation, ms; missing if unknown. */
  syncMs: optional(integer()),
  /** Round-trip time to it, including the wait behind entries, ms; missing if unknown. */
  roundTripMs: optional(integer()),
  /** Time for which it gets no leadership because its terms failed, ms. */
  backoffMs: optional(integer()),
  /** The reason why either side rejects the connection; empty if it is connected or unreachable. */
  problem: text(),
  /** Whether it has responded to the leader recently. Known to the leader only. */
  active: boolean(),
  /** Index up to which its log equals the leader's. Known to the leader only. */
  matchIndex: integer(),
  /** Replication lag in entries. Known to the leader only. */
  lagEntries: integer(),
  /** Its progress, 0 to 99, while it lags too far to take part in commits; otherwise missing. */
  catchUpPercent: optional(integer()),
  /** Bytes of the log that it then lacks. Known to the leader only. */
  catchUpBytes: optional(integer()),
  /** Estimated time until it has caught up, ms; missing unless its lag shrinks. */
  catchUpMs: optional(integer()),
  /** The reason why its last snapshot failed; missing if its lag shrinks. */
  catchUpProblem: optional(text()),
  /** Unique id of its directory. */
  uid: text()
}
/** A member of a Raft group as the queried node sees it. */
export interface RaftMemberInfo extends BeanOf<typeof raftMemberInfoFields> {}
/** @internal */
export const RaftMemberInfo: Bean<RaftMemberInfo> = bean('RaftMemberInfo', raftMemberInfoFields)

const raftStatusBodyFields = {
  group: text(),
  selfId: text(),
  role: text(),
  term: integer(),
  /** Id of the leader; empty if unknown. */
  leaderId: text(),
  /** The reason why there is no leader, as far as this node can see; empty while there is one. */
  leaderless: text(),
  leaderAddr: text(),
  /** The election timeout in effect, ms. */
  electionTimeoutMs: optional(integer()),
  /** Indexes of entries: `appliedIndex` <= `commitIndex` <= `lastIndex`. */
  appliedIndex: integer(),
  commitIndex: integer(),
  durableIndex: integer(),
  lastIndex: integer(),
  members: list(RaftMemberInfo),
  /** Whether the node belongs to the group. */
  membership: text(),
  configurationVersion: integer(),
  /** Whether the latest configuration is committed. */
  configurationCommitted: boolean(),
  /** Highest feature level that the log has used. */
  featureLevel: optional(integer()),
  /** Highest feature level supported by all members that the node has been in contact with. */
  supportedFeatureLevel: optional(integer()),
  /** The reason why the node does not fully participate; empty if there is none. */
  trouble: text(),
  /** `host:port` of the RocketMQ master that the group copies; missing if there is none. */
  copiedMaster: optional(text())
}
/** A broker's Raft group as the queried node sees it. */
export interface RaftStatusBody extends BeanOf<typeof raftStatusBodyFields> {}
/** Response to RAFT_STATUS (710001). @internal */
export const RaftStatusBody: Bean<RaftStatusBody> = bean('RaftStatusBody', raftStatusBodyFields)

const raftResponseBodyFields = {
  /** Code of the rejection; empty on success. */
  refusal: text(),
  /** The result as a sentence. */
  text: text(),
  /** Id of the leader, as far as the node knows. */
  leaderId: text()
}
/** Result of a change to a Raft group. */
export interface RaftResponseBody extends BeanOf<typeof raftResponseBodyFields> {}
/**
 * Response to RAFT_CHANGE_MEMBER, RAFT_TRANSFER_LEADER, RAFT_FORCE_RECOVER and RAFT_TAKE_OVER
 * (710002 to 710004, 710010). An empty `refusal` means success. @internal
 */
export const RaftResponseBody: Bean<RaftResponseBody> = bean(
  'RaftAnswerBody',
  raftResponseBodyFields
)
