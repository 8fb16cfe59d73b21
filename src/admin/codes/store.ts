import type { LogCodes } from './logCode.ts'

/** LMQ2xxx: the message store, backups and tiered storage. */
export const storeCodes: LogCodes = {
  LMQ2001: {
    level: 'warn',
    summary: 'An object of the last restore point in tiered storage is missing or damaged.',
    remedy:
      'The leader writes a new restore point. Check that no lifecycle rule or other program deletes objects in the bucket.'
  },
  LMQ2002: {
    level: 'error',
    summary: 'An object with log data is missing from the bucket or is damaged.',
    remedy:
      "If `isOnDisk` is true, the leader uploads it again. Otherwise restore the object from a version or copy of the bucket. Check the bucket's lifecycle rules."
  },
  LMQ2003: {
    level: 'warn',
    summary: 'The object store failed a check of the probe that puts no message at risk.',
    remedy:
      'Read `details` for the consequence. Check the permissions to list, overwrite and delete objects.'
  },
  LMQ2004: {
    level: 'warn',
    summary:
      'A background task of tiered storage, or the indexing of moved messages, failed at least twice in a row.',
    remedy:
      "It is retried with backoff. Read `reason`. For tiered storage, check the object store's availability, endpoint and credentials. For moved messages, see LMQ2085."
  },
  LMQ2005: {
    level: 'error',
    summary:
      "Another broker group writes to this group's folder in the bucket, so the leader starts a new folder.",
    remedy:
      "Find the group that was started from a copy of this group's directories, and stop it or give it its own bucket path."
  },
  LMQ2010: {
    level: 'error',
    summary: 'Derived state could not be written to disk.',
    remedy:
      "Check the disk's free space and health. No message is lost, but restarts take longer, the log cannot be trimmed, and sends are eventually rejected."
  },
  LMQ2011: {
    level: 'warn',
    summary: 'The range of deleted timers in the state database could not be compacted.',
    remedy:
      "No action is needed unless it recurs. If it does, check the disk's free space and health."
  },
  LMQ2012: {
    level: 'warn',
    summary:
      'The machine was restarted without a clean shutdown of the broker, so unsynced consume queue data is rebuilt from the log.',
    remedy: 'No action is needed. Investigate the power loss or crash if it was unexpected.'
  },
  LMQ2013: {
    level: 'warn',
    summary:
      'The write-ahead log of the state database is damaged and was truncated at the damage.',
    remedy:
      'No action is needed after a power loss: the state is replayed from the Raft log. Otherwise check the disk.'
  },
  LMQ2014: {
    level: 'error',
    summary: 'A file of the key index could not be written or merged.',
    remedy:
      "Check the disk's free space and health. The write is retried; if it keeps failing, sends are eventually rejected."
  },
  LMQ2015: {
    level: 'error',
    summary: 'The key index could not be flushed during shutdown.',
    remedy:
      "The next start reindexes the missing keys from the log. Check the disk's free space and health."
  },
  LMQ2016: {
    level: 'error',
    summary: "A listener of the store's events threw an exception.",
    remedy: 'This is a bug. The store keeps running; report it with the logged stack trace.'
  },
  LMQ2017: {
    level: 'error',
    summary:
      'The store could not be reopened after a snapshot install, which is fatal for the broker.',
    remedy: 'Fix the cause in `reason`, usually a full or faulty disk, and restart the broker.'
  },
  LMQ2018: {
    level: 'error',
    summary: 'The derived state was ahead of the log, so it was discarded and is being rebuilt.',
    remedy:
      'No action is needed, but startup takes longer. Check whether the disk lost synced writes or files were restored from different times.'
  },
  LMQ2019: {
    level: 'warn',
    summary:
      '`mappedFileSizeCommitLog` differs from the segment size of the existing log and is ignored.',
    remedy: 'Set it to the logged size. The segment size of an existing log cannot be changed.'
  },
  LMQ2020: {
    level: 'error',
    summary: 'The state database is damaged. It was moved to `state.damaged` and is being rebuilt.',
    remedy: 'Check the disk. Delete `state.damaged` once the broker is up.'
  },
  LMQ2021: {
    level: 'error',
    summary: 'The code that responds to a stored or failed send threw an exception.',
    remedy:
      'This is a bug. The producer times out and may retry; report it with the logged stack trace.'
  },
  LMQ2023: {
    level: 'warn',
    summary:
      'The log has forked after a failover, restore or forced recovery, and queue offsets jump ahead.',
    remedy:
      "No action is needed for consumers. Resend any acknowledged messages that were lost with the old log's tail."
  },
  LMQ2060: {
    level: 'warn',
    summary: 'A block of the page index could not be written.',
    remedy:
      "Check the disk's free space and health. The block is built again when a reader needs it."
  },
  LMQ2070: {
    level: 'warn',
    summary: '`mqadmin raftWriteOff` gave up messages that these groups had not consumed.',
    remedy: 'Send them again from their source, or from a restored backup.'
  },
  LMQ2071: {
    level: 'warn',
    summary:
      'Lost entries could not be read from the bucket, or their replacements could not be written.',
    remedy: 'Check the bucket and the free disk space.'
  },
  LMQ2072: {
    level: 'warn',
    summary:
      '`mqadmin raftWriteOff` gave up entries, or parts of a file of moved messages, that no member had.',
    remedy: 'Take a new backup. Replace the disk unless files were deleted by mistake.'
  },
  LMQ2024: {
    level: 'error',
    summary: 'The checkpoint at shutdown could not be written.',
    remedy:
      "No message is lost, but the next start takes longer. Check the disk's free space and health."
  },
  LMQ2025: {
    level: 'error',
    summary: 'A block of a consume queue is missing or fails its checksum.',
    remedy: "It is rebuilt from the log automatically. Check the disk's health."
  },
  LMQ2026: {
    level: 'error',
    summary: 'A file of the key index is missing or fails its checksum.',
    remedy: "It is rebuilt from the log automatically. Check the disk's health."
  },
  LMQ2027: {
    level: 'warn',
    summary: 'Damaged consume queues or key index files could not be rebuilt.',
    remedy:
      'The rebuild is retried with backoff. Check that the disk has space and that the peers are reachable to repair the log.'
  },
  LMQ2028: {
    level: 'error',
    summary:
      'A damaged consume queue cannot be rebuilt because the log does not contain one of its messages.',
    remedy:
      'Stop this member and restart it with an empty directory, so that the group replicates it again. Report it as a bug.'
  },
  LMQ2029: {
    level: 'error',
    summary: 'The background verification of the disk ended with an unexpected error.',
    remedy: 'Restart the broker to resume scrubbing, and report the logged error.'
  },
  LMQ2030: {
    level: 'warn',
    summary: 'A round of the background verification of the disk failed.',
    remedy: "It is retried after 10 s. If it recurs, check the disk's health."
  },
  LMQ2031: {
    level: 'warn',
    summary: 'A round of the background verification found damaged data on the disk.',
    remedy:
      "The damage is repaired automatically. Check the disk's health, and replace it if this recurs."
  },
  LMQ2032: {
    level: 'error',
    summary: 'Disk usage is above `diskSpaceWarningLevelRatio`, so this broker rejects sends.',
    remedy:
      'Free up space or enlarge the disk, let lagging groups consume, or shorten `fileReservedTime`.'
  },
  LMQ2033: {
    level: 'warn',
    summary: "This member's disk is much smaller than those of most voters.",
    remedy:
      'Enlarge it to the size of the others. Otherwise replication to it is paused when it is full.'
  },
  LMQ2034: {
    level: 'warn',
    summary: 'Tiered storage was turned off with `objectStoreBucket=none`.',
    remedy: "Delete the group's folder in the bucket if you no longer need its objects."
  },
  LMQ2035: {
    level: 'error',
    summary:
      'The disks are full, and a segment is deleted although its objects in the bucket are lost.',
    remedy:
      'Restore the objects from a version or copy of the bucket, or the messages are lost. Repair the uploads, or unset `cleanFileForciblyEnable`.'
  },
  LMQ2036: {
    level: 'warn',
    summary:
      'The disks are full, and segments are deleted before their upload, which leaves a gap in tiered storage.',
    remedy:
      'Repair the uploads. Provide disk capacity for longer outages, or set `cleanFileForciblyEnable=false`.'
  },
  LMQ2040: {
    level: 'warn',
    summary: 'The disks were full, so messages were deleted before `fileReservedTime`.',
    remedy:
      'Enlarge the disks or shorten `fileReservedTime`. To reject sends instead, set `cleanFileForciblyEnable=false`.'
  },
  LMQ2041: {
    level: 'warn',
    summary: 'The disks were full, so messages were deleted before their upload to tiered storage.',
    remedy:
      'Repair the uploads. Provide disk capacity for longer outages, or set `cleanFileForciblyEnable=false`.'
  },
  LMQ2042: {
    level: 'warn',
    summary:
      'The disks were full, so messages were deleted that the listed groups had not consumed.',
    remedy:
      'Enlarge the disks or speed up those consumers, and resend the messages if they are needed.'
  },
  LMQ2043: {
    level: 'warn',
    summary: 'Messages expired before the listed groups had consumed them.',
    remedy:
      "Start or speed up those consumers, increase `fileReservedTime` or the topic's `reserve.time`, or delete groups that are no longer used."
  },
  LMQ2044: {
    level: 'warn',
    summary: 'Messages expired in a topic for which no consumer group has an offset.',
    remedy:
      'No action is needed if the topic has only broadcasting consumers or is meant to be unread.'
  },
  LMQ2045: {
    level: 'warn',
    summary: 'A topic or group was deleted together with unconsumed messages.',
    remedy: 'No action is needed if the deletion was intended.'
  },
  LMQ2046: {
    level: 'warn',
    summary:
      'Delayed, transactional or in-flight messages were dropped because they cannot be delivered.',
    remedy: 'The preceding log line states the cause. Resend the messages if they are needed.'
  },
  LMQ2047: {
    level: 'warn',
    summary:
      'A half message was discarded because its producer group neither committed nor rolled it back.',
    remedy: 'Check that a producer of the group is running and responds to transaction checks.'
  },
  LMQ2048: {
    level: 'warn',
    summary: 'A loss of messages was logged, but its count could not be replicated.',
    remedy: 'Rely on the preceding log lines: metrics and conditions do not include this loss.'
  },
  LMQ2049: {
    level: 'warn',
    summary: 'Producers committed transactions after their grace period, so the messages are lost.',
    remedy: 'Send the messages again: the lines with `LMQ3670` have their ids.'
  },
  LMQ2037: {
    level: 'warn',
    summary: 'The periodic check of disk usage and retention failed.',
    remedy:
      "It is retried every second. If it recurs, check that the store's directory is readable and that the group has a quorum."
  },
  LMQ2038: {
    level: 'error',
    summary: "Expired segments could not be deleted from this member's disk.",
    remedy:
      "The trim is retried. Check the disk's health, permissions and free space, because a trim first writes a checkpoint."
  },
  LMQ2080: {
    level: 'error',
    summary:
      "The state database has a wrong checksum, has lost its files, or differs from the majority's.",
    remedy:
      'The member repairs itself when another one leads, and gives no snapshot or backup until then. Check its disk and memory.'
  },
  LMQ2081: {
    level: 'warn',
    summary: 'The member could not compute the hash of its state.',
    remedy: 'See the error. The leader repeats the comparison.'
  },
  LMQ2082: {
    level: 'warn',
    summary: 'The member discards its damaged state, and rebuilds it from the log or a snapshot.',
    remedy: 'No action is needed. `mqadmin raftStatus` shows the progress.'
  },
  LMQ2083: {
    level: 'error',
    summary: 'Members have different hashes of their states at the same entry.',
    remedy: 'See the condition LMQ4083.'
  },
  LMQ2084: {
    level: 'warn',
    summary: 'A single broker has trimmed its log without a snapshot of its state.',
    remedy:
      'See the error, and take a backup: until the next trim, only that can replace a damaged state.'
  },
  LMQ2085: {
    level: 'error',
    summary: 'A file of moved messages is damaged, so this member cannot read some of them.',
    remedy:
      "Check the disk. The member fetches another member's file. If `mqadmin check` reports `entriesLost`, none has an intact one: run `mqadmin raftWriteOff`."
  },
  LMQ2088: {
    level: 'warn',
    summary: 'A missing or damaged file of moved messages could not be replaced.',
    remedy: 'It is retried. Read `reason`: the repair needs free space for one file.'
  },
  LMQ2090: {
    level: 'error',
    summary:
      'A backup of an early 0.1.0 was restored. Its messages are verified, but its checksum covers only a part of its state.',
    remedy: 'Check the settings of topics and groups, the users and the consumer offsets.'
  }
}
