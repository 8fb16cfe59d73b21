/**
 * The durable record of which broker groups belong to a cluster. Every group has the records of its
 * cluster in its log. Groups and tools exchange them through the name servers' KV configuration,
 * which RocketMQ's name servers have too. The record with the highest version wins everywhere.
 */

/** KV namespace of the records, by broker name. */
export const GROUP_RECORDS = 'LEDGERMQ_BROKER_GROUPS'

const STATES = ['active', 'drained', 'removed'] as const
const RECORD = /^(\d{1,15}) (\w+) (.{1,255})$/
/** More than any clock is wrong, and far less than the 15 digits of a version: 1000 years, ms. */
const AHEAD_MS_MAX = 1_000 * 365 * 86_400_000

/** A drained group is read-only in routes. A removed one keeps a record to outdate older copies. */
export type GroupState = (typeof STATES)[number]

export interface GroupRecord {
  /** 0 when the group first joins. */
  readonly version: number
  readonly state: GroupState
  readonly cluster: string
}

export function groupRecordText({ version, state, cluster }: GroupRecord): string {
  return `${version} ${state} ${cluster}`
}

/**
 * Returns undefined if the text is not a record. The limit for versions grows over time, because
 * nothing could replace a record that had reached a fixed one.
 */
export function parseGroupRecord(
  text: string | null | undefined,
  wallMs: number
): GroupRecord | undefined {
  const [, version, name, cluster = ''] = RECORD.exec(text ?? '') ?? []
  if (Number(version) > wallMs + AHEAD_MS_MAX) return undefined
  const state = STATES.find(each => each === name)
  return state && { version: Number(version), state, cluster }
}

/** Returns the valid records among the entries of the namespace. */
export function parseGroupRecords(
  entries: Iterable<[string, string]>,
  wallMs: number
): Map<string, GroupRecord> {
  const records = new Map<string, GroupRecord>()
  for (const [brokerName, text] of entries) {
    const record = parseGroupRecord(text, wallMs)
    if (record !== undefined) records.set(brokerName, record)
  }
  return records
}

/** Returns whether `record` replaces `known`. The text breaks ties, so that all copies agree. */
export function supersedes(record: GroupRecord, known: GroupRecord | undefined): boolean {
  if (known === undefined) return true
  if (record.version !== known.version) return record.version > known.version
  return groupRecordText(record) > groupRecordText(known)
}

/**
 * Returns the successor of a record. Its version is at least the time, so that it also replaces
 * earlier changes that its author has not seen.
 */
export function nextGroupRecord(
  known: GroupRecord,
  state: GroupState,
  wallMs: number
): GroupRecord {
  return { ...known, state, version: Math.max(known.version + 1, Math.floor(wallMs)) }
}
