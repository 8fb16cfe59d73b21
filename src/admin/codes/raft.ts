import type { LogCodes } from './logCode.ts'

/** LMQ1xxx: elections, replication and the Raft log. */
export const raftCodes: LogCodes = {
  LMQ1001: {
    level: 'error',
    summary: 'A committed configuration removes this node from its group.',
    remedy:
      'If that was intended, stop the broker. Otherwise add it again with `mqadmin raftAddMember`.'
  },
  LMQ1002: {
    level: 'error',
    summary: 'A peer sent an append whose entries are not consecutive; it was dropped.',
    remedy: 'This indicates a bug in the sender: report it with the logs of both nodes.'
  },
  LMQ1003: {
    level: 'warn',
    summary:
      'Damaged entries that may have been acknowledged were truncated, so the node is recovering.',
    remedy: 'Check the disk. The node votes again once it has caught up with the leader.'
  },
  LMQ1004: {
    level: 'error',
    summary: "A peer rejects this node's handshake.",
    remedy:
      'Follow the reason in the message: check `dLegerPeers`, `dLegerSelfId` and that the data directory belongs to this node and group.'
  },
  LMQ1005: {
    level: 'warn',
    summary: 'The group exists and this node is not a member of it.',
    remedy:
      'A new node must be added with `mqadmin raftAddMember`. A member with an empty disk is added again automatically.'
  },
  LMQ1006: {
    level: 'error',
    summary: 'A peer reports that this node was removed from the group.',
    remedy:
      'If that was intended, stop the broker. Otherwise add it again with `mqadmin raftAddMember`.'
  },
  LMQ1007: {
    level: 'warn',
    summary:
      "The leader's process has exited, so an election starts without waiting for the timeout.",
    remedy: 'Check why the leader exited. Failover is automatic.'
  },
  LMQ1008: {
    level: 'warn',
    summary: 'A member returned with an empty disk and was added again as a learner.',
    remedy:
      'No action is needed if its disk was replaced on purpose. It becomes a voter when it has caught up.'
  },
  LMQ1009: {
    level: 'warn',
    summary: 'A follower needs entries that the leader has trimmed, so it receives a snapshot.',
    remedy:
      "No action is needed unless it recurs; then check the follower's speed and the retention."
  },
  LMQ1010: {
    level: 'warn',
    summary: 'The leader cannot create a snapshot for a follower yet.',
    remedy: 'It retries every few seconds. If this persists, fix the cause in the message.'
  },
  LMQ1011: {
    level: 'warn',
    summary:
      'A follower lost its state database and cannot rebuild it from its log, so it receives a snapshot.',
    remedy: "Check the follower's disk and log."
  },
  LMQ1012: {
    level: 'error',
    summary: 'An operator forced recovery without some voters.',
    remedy:
      'Acknowledged messages that only those voters had are lost. Keep their disks, and start them with empty directories.'
  },
  LMQ1013: {
    level: 'warn',
    summary: 'The leader lost contact with a majority and stepped down.',
    remedy:
      'Check the other members and the network. The group accepts no writes until a majority is connected.'
  },
  LMQ1014: {
    level: 'error',
    summary: 'A read found a damaged log entry.',
    remedy:
      'It is repaired from a peer automatically. Check the disk, and replace it if this recurs.'
  },
  LMQ1015: {
    level: 'error',
    summary:
      "A follower acknowledged entries beyond the end of the leader's log; the reply was ignored.",
    remedy: 'This indicates a bug: report it with the logs of both nodes.'
  },
  LMQ1016: {
    level: 'warn',
    summary: 'A follower rejects entries, so replication to it is paused.',
    remedy: 'If its disk is full, free up space there. The other causes resolve themselves.'
  },
  LMQ1017: {
    level: 'error',
    summary: 'The new leader truncated damaged entries that no voter has intact.',
    remedy:
      'Acknowledged messages may be lost. Check the disks, and have producers resend recent messages if they can.'
  },
  LMQ1018: {
    level: 'warn',
    summary: 'A follower abandoned the snapshot that it was offered.',
    remedy:
      'The leader offers one again. If this persists, fix the cause in the message, such as a full disk.'
  },
  LMQ1019: {
    level: 'error',
    summary: 'The leader stepped down because an uncommitted entry is damaged and no peer has it.',
    remedy: 'The entry was never acknowledged, and failover is automatic. Check the disk.'
  },
  LMQ1020: {
    level: 'warn',
    summary:
      'The leader transfers leadership because its disk is slow or full, its log is damaged, or its link is congested.',
    remedy:
      "Check the disk's latency and free space, or the link's bandwidth. If it reaches only some members, check their disks too."
  },
  LMQ1021: {
    level: 'warn',
    summary: 'The leader transfers leadership because no name server lists it.',
    remedy: 'Check its `namesrvAddr` and its connection to the name servers.'
  },
  LMQ1022: {
    level: 'error',
    summary:
      'No majority is intact, so this node campaigns with the most up-to-date remaining log.',
    remedy:
      'Acknowledged messages may be lost. Find the cause of the power loss or damage, and have producers resend recent messages if they can.'
  },
  LMQ1023: {
    level: 'error',
    summary: 'No majority is intact, so this node votes for the most up-to-date remaining log.',
    remedy: 'See LMQ1022.'
  },
  LMQ1024: {
    level: 'warn',
    summary:
      'This node declined a leadership transfer because it is recovering, damaged or short of disk space, or its disk is slow.',
    remedy: "Check `mqadmin raftStatus` and this node's disk, or choose another target."
  },
  LMQ1025: {
    level: 'warn',
    summary: 'The membership file was damaged and was rebuilt from the log.',
    remedy: 'Check the disk. No other action is needed.'
  },
  LMQ1026: {
    level: 'error',
    summary: 'The log could not be synced during shutdown.',
    remedy: 'Check the disk. The next start recovers as after a power loss.'
  },
  LMQ1027: {
    level: 'warn',
    summary: 'The entry index could not be written during shutdown.',
    remedy: "The next start rebuilds it. Check the disk's free space."
  },
  LMQ1028: {
    level: 'error',
    summary: 'A log entry failed its checksum.',
    remedy:
      'It is repaired from a peer automatically. Check the disk, and replace it if this recurs.'
  },
  LMQ1029: {
    level: 'error',
    summary: 'A write or fsync of the log failed, and the node stops.',
    remedy:
      'Repair or replace the disk. A member that restarts with an empty directory catches up from the leader.'
  },
  LMQ1030: {
    level: 'warn',
    summary: 'One copy of the hard state is damaged; the other copy is used.',
    remedy: 'Check the disk. No other action is needed.'
  },
  LMQ1031: {
    level: 'error',
    summary: 'Startup found damaged log entries.',
    remedy:
      'They are repaired from peers automatically. Check the disk; without peers see `mqadmin checkStore`.'
  },
  LMQ1032: {
    level: 'warn',
    summary:
      'The node may have lost acknowledged entries by a power loss, by damage, or because its directory is a copy or a restored backup. It neither votes nor campaigns until it has caught up.',
    remedy:
      'No action is needed if a leader is available. If the group elects none, start all voters.'
  },
  LMQ1033: {
    level: 'warn',
    summary: 'Space for the log could not be preallocated, so writes may be slower.',
    remedy: "Check the disk's free space and `error`."
  },
  LMQ1034: {
    level: 'warn',
    summary: 'The file of a trimmed segment could not be deleted.',
    remedy: 'The next start deletes it. Check `error`, the permissions and the free space.'
  },
  LMQ1035: {
    level: 'error',
    summary: 'A damaged entry cannot be repaired for lack of disk space or file descriptors.',
    remedy: 'Free up space or raise the open files limit. The repair retries automatically.'
  },
  LMQ1036: {
    level: 'error',
    summary: "The log's disk is full, and writes are blocked.",
    remedy: 'Free up space or enlarge the volume. Writing resumes automatically.'
  },
  LMQ1037: {
    level: 'error',
    summary: 'The log cannot be written for lack of file descriptors or memory.',
    remedy: 'Raise the open files or memory limit. Writing resumes automatically.'
  },
  LMQ1038: {
    level: 'error',
    summary: 'The Raft node stopped because it cannot continue safely.',
    remedy: 'Follow the reason in the message. The other members continue if they are a majority.'
  },
  LMQ1039: {
    level: 'error',
    summary: 'An internal invariant of the Raft node is broken, and the node stops.',
    remedy: 'This is a bug: keep the data directory, and report it with the stack trace.'
  },
  LMQ1040: {
    level: 'error',
    summary: 'The state machine failed to apply committed entries, and the node stops.',
    remedy: 'Check the disk and the stack trace. If it recurs after a restart, report it.'
  },
  LMQ1041: {
    level: 'warn',
    summary: 'The hard state could not record that the log is intact again.',
    remedy: 'Check `cause`. The next start may recover as after a power loss.'
  },
  LMQ1043: {
    level: 'warn',
    summary: 'A connection to the Raft port sent an invalid frame and was closed.',
    remedy:
      "If `address` is not a member, check who connects to this port. Otherwise check the network and the member's version."
  },
  LMQ1044: {
    level: 'warn',
    summary: 'A connection to the Raft port failed before its handshake.',
    remedy:
      'If `address` is a member, check the `raftTls…` settings and certificates on both sides.'
  },
  LMQ1045: {
    level: 'warn',
    summary: "A peer's handshake was rejected.",
    remedy:
      'Follow the reason in the message. A node that waits to be added is rejected until `mqadmin raftAddMember`.'
  },
  LMQ1046: {
    level: 'error',
    summary: 'The state is older than the start of the log, so the node needs a snapshot.',
    remedy:
      'No action is needed if the group has a leader. Find out why the state database was lost.'
  },
  LMQ1047: {
    level: 'warn',
    summary: 'The connection to a peer was lost.',
    remedy:
      'No action is needed if the peer was restarted. Otherwise check the peer and the network.'
  },
  LMQ1048: {
    level: 'warn',
    summary: 'The handshake with a peer fails.',
    remedy:
      'Follow the reason in the message: check `raftSecret`, the `raftTls…` settings and `dLegerPeers` on both nodes.'
  },
  LMQ1049: {
    level: 'warn',
    summary: "`dLegerPeers` differs from the group's membership, which takes precedence.",
    remedy: 'If members are missing, see `mqadmin check`. Otherwise update the configuration file.'
  },
  LMQ1050: {
    level: 'warn',
    summary: '`dLegerPeers` and the group have different addresses for a member; both are tried.',
    remedy: 'Update the file, or the group with `mqadmin raftUpdateMember`.'
  },
  LMQ1051: {
    level: 'warn',
    summary: 'A master could not open its replication port and runs without slaves.',
    remedy: 'Free the port or change `haListenPort`, and restart the broker.'
  },
  LMQ1052: {
    level: 'warn',
    summary: 'Copying a snapshot from the leader failed.',
    remedy: 'The leader offers one again. If disk space is missing, free some.'
  },
  LMQ1053: {
    level: 'warn',
    summary: 'A copied snapshot file failed verification and is fetched again.',
    remedy: 'If this recurs, check the disks of both nodes.'
  },
  LMQ1054: {
    level: 'warn',
    summary: 'A snapshot chunk failed its checksum and is requested again.',
    remedy: 'If this recurs, check the network.'
  },
  LMQ1055: {
    level: 'warn',
    summary: 'An obsolete snapshot copy could not be deleted.',
    remedy: 'Check `cause`. The next start removes it.'
  },
  LMQ1056: {
    level: 'warn',
    summary: 'A chunk of a snapshot could not be read for a follower or a backup.',
    remedy:
      'Check `cause` and the disk. A follower is offered a new snapshot; a backup must be repeated.'
  },
  LMQ1057: {
    level: 'warn',
    summary: 'A snapshot expired without being fetched.',
    remedy: 'Check the follower that needs it, or the backup that requested it.'
  },
  LMQ1058: {
    level: 'warn',
    summary: 'The state file of an old snapshot could not be deleted.',
    remedy: 'Check `cause`, and delete the file at `path`.'
  },
  LMQ1059: {
    level: 'error',
    summary:
      'After a power loss, only a learner has the most up-to-date log, so no leader is elected.',
    remedy:
      'If this lasts, stop that learner, keep its directory, and run `mqadmin raftForceRecover`.'
  },
  LMQ1060: {
    level: 'warn',
    summary:
      'A follower deletes its state, and the entries that its leader has trimmed, to make space for a snapshot.',
    remedy: 'Keep the other members running until `mqadmin raftStatus` shows it as `up`.'
  },
  LMQ1080: {
    level: 'error',
    summary: 'An old segment of the log was deleted, moved or replaced while the broker ran.',
    remedy:
      'Stop the program that changes the store. Missing entries are fetched from other members; `mqadmin check` reports those that none has.'
  },
  LMQ1070: {
    level: 'warn',
    summary:
      'A member lacks an entry that it had acknowledged, as after a reset to a snapshot of its machine.',
    remedy:
      'Keep the other members running until it has caught up. Do not reset members to snapshots.'
  }
}
