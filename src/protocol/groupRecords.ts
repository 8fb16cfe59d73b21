/**
 * The durable record of which broker groups belong to a cluster. Every group has the records of its
 * cluster in its log. Groups and tools exchange them through the name servers' KV configuration,
 * which RocketMQ's name servers have too. The record with the highest version wins everywhere.
 */
import { isNewerRecord, isValidVersion, nextVersion } from './recordVersions.ts'

/** KV namespace of the records, by broker name. */
export const GROUP_RECORDS = 'LEDGERMQ_BROKER_GROUPS'

export const GROUP_STATES = ['active', 'read-only', 'draining', 'drained', 'removed'] as const
/** The spelling of the same states on the wire and on disk. Its `drained` means read-only. */
export const ENCODED_STATES = ['active', 'drained', 'fenced', 'empty', 'removed'] as const
const RECORD = /^(\d{1,15}) (\w+) (.{1,255})$/

/**
 * Routes show a `read-only` group so. A `draining` one also rejects sends, and a `drained` one
 * also has nothing pending. A `removed` one keeps a record to outdate older copies.
 */
export type GroupState = (typeof GROUP_STATES)[number]

export function encodeGroupState(state: GroupState): (typeof ENCODED_STATES)[number] {
  return ENCODED_STATES[GROUP_STATES.indexOf(state)]!
}

/** Returns undefined for an unknown spelling. */
export function decodeGroupState(text: string | undefined): GroupState | undefined {
  return GROUP_STATES.find(state => encodeGroupState(state) === text)
}

/** Returns whether routes show a group as read-only. */
export function isReadOnly(state: GroupState | undefined): boolean {
  return state === 'read-only' || isFenced(state)
}

/** Returns whether a group rejects the sends of producers. */
export function isFenced(state: GroupState | undefined): boolean {
  return state === 'draining' || state === 'drained'
}

export interface GroupRecord {
  /** 0 when the group first joins. */
  readonly version: number
  readonly state: GroupState
  readonly cluster: string
}

export function groupRecordText({ version, state, cluster }: GroupRecord): string {
  return `${version} ${encodeGroupState(state)} ${cluster}`
}

/** Returns undefined if the text is not a record. */
export function parseGroupRecord(
  text: string | null | undefined,
  wallMs: number
): GroupRecord | undefined {
  const [, version, name, cluster = ''] = RECORD.exec(text ?? '') ?? []
  if (!isValidVersion(Number(version), wallMs)) return undefined
  const state = decodeGroupState(name)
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

/** Returns whether `record` replaces `known`. */
export function supersedes(record: GroupRecord, known: GroupRecord | undefined): boolean {
  return isNewerRecord(record, known, groupRecordText)
}

/** Returns the successor of a record. */
export function nextGroupRecord(
  known: GroupRecord,
  state: GroupState,
  wallMs: number
): GroupRecord {
  return { ...known, state, version: nextVersion(known.version, wallMs) }
}
