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
  }
}
