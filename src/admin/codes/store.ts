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
    summary: 'A background task of tiered storage failed at least twice in a row.',
    remedy:
      "It is retried with backoff. Read `reason`, and check the object store's availability, endpoint and credentials."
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
  LMQ2022: {
    level: 'error',
    summary:
      'The log has forked, but no new epoch can begin because some members run an older version.',
    remedy:
      'Upgrade the members listed in `upgrade`. Check the offsets of consumers that had read the lost messages, because they may skip new ones.'
  },
  LMQ2023: {
    level: 'warn',
    summary:
      'The log has forked after a failover, restore or forced recovery, and queue offsets jump ahead.',
    remedy:
      "No action is needed for consumers. Resend any acknowledged messages that were lost with the old log's tail."
  },
  LMQ2024: {
    level: 'error',
    summary: 'The checkpoint at shutdown could not be written.',
    remedy:
      "No message is lost, but the next start takes longer. Check the disk's free space and health."
  }
}
