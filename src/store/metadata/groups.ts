/** Settings of consumer groups. Record: G group → JSON. */
import type { QuotaUsageView } from '../state/quotaUsage.ts'
import { jsonRecords, RecordMap } from '../state/recordMap.ts'
import { command, type Dispatcher, type EntryInfo, type Table } from '../state/table.ts'
import type { DataVersion, GroupSettings } from '../state/types.ts'
import { deleteOffsets, type OffsetTables } from './offsets.ts'
import { advance, newVersion } from './version.ts'

const RECORD = 'G'
/** Includes a reserve for its dead-letter topic, which is never rejected for lack of memory. */
const GROUP_BYTES = 1_500

/** Returns the memory of a group. */
export function bytesOfGroup(group: GroupSettings): number {
  return GROUP_BYTES + 3 * JSON.stringify(group).length
}

export interface GroupsView {
  /** Memory by group. */
  readonly groupBytes: QuotaUsageView
  readonly groups: ReadonlyMap<string, GroupSettings>
  readonly groupsVersion: Readonly<DataVersion>
}

export interface Own {
  readonly groupRecords: RecordMap<GroupSettings>
  readonly groupsVersion: DataVersion
}

export interface Needs extends Own, OffsetTables, Dispatcher {}

function putGroup(
  { groupRecords, groupsVersion }: Needs,
  { group, ifAbsent }: { group: GroupSettings; ifAbsent?: boolean },
  { timeMs }: EntryInfo
): boolean {
  if (ifAbsent === true && groupRecords.entries.has(group.groupName)) return false
  groupRecords.set(group.groupName, group)
  return advance(groupsVersion, timeMs)
}

function deleteGroup(
  tables: Needs,
  { group, cleanOffsets }: { group: string; cleanOffsets?: boolean },
  { timeMs }: EntryInfo
): boolean {
  const hadOffsets = cleanOffsets === true && deleteOffsets(tables, { group })
  tables.notify('groupDeleted', group)
  return tables.groupRecords.delete(group) ? advance(tables.groupsVersion, timeMs) : hadOffsets
}

export const groupTable = {
  create: (): Own => ({
    groupRecords: new RecordMap(RECORD, jsonRecords(), { bytesOf: bytesOfGroup }),
    groupsVersion: newVersion()
  }),
  view: ({ groupRecords, groupsVersion }): GroupsView => ({
    groupBytes: groupRecords.bytes,
    groups: groupRecords.entries,
    groupsVersion
  }),
  commands: {
    putGroup: command({ number: 3, apply: putGroup, sets: 'groups' }),
    /** Removes the settings, and with `cleanOffsets` the offsets (RocketMQ's deleteSubGroup). */
    deleteGroup: command({
      number: 4,
      apply: deleteGroup,
      sets: 'groups',
      report: (change, { group }) => change.deletedGroups.push(group)
    })
  },
  records: { [RECORD]: { load: ({ groupRecords }, key, value) => groupRecords.load(key, value) } },
  unsaved: ({ groupRecords }) => groupRecords.changes,
  save: ({ groupRecords }, into) => groupRecords.save(into)
} satisfies Table<Needs>

/** Returns the parent of the lite topics that a group reads; null for an ordinary group. */
export function liteParentOf(group: GroupSettings | undefined): string | null {
  return group?.attributes?.['lite.bind.topic'] || null
}
