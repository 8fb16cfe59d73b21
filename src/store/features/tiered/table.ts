import { topicRecordsOf } from '../../epochs/topicEpochs.ts'
import type { TopicsView } from '../../metadata/topics.ts'
import { oldestReadable, type TrimView } from '../../metadata/trims.ts'
import { command, type Dispatcher, type EntryInfo, type Table } from '../../state/table.ts'
import type { ValueTables } from '../../values/table.ts'
import { HEAD_NAMESPACE, type TieredChange, TieredTable, type TieredView } from './tiered.ts'

export interface Own {
  readonly tiered: TieredTable
}

export interface Needs extends Own, ValueTables, TopicsView, TrimView, Dispatcher {}

function apply(tables: Needs, { change }: { change: TieredChange }, entry: EntryInfo): boolean {
  if (change.kind === 'expire' && change.position > oldestReadable(tables)) return false
  if (!tables.tiered.apply(change, tables.trim, entry.position)) return false
  tables.notify('trimmed')
  return true
}

export const tieredTable = {
  feature: { name: 'tiered storage', namespace: HEAD_NAMESPACE },
  create: (tables): Own => ({ tiered: new TieredTable(topicRecordsOf(tables)) }),
  view: ({ tiered }): { readonly tiered: TieredView } => ({ tiered }),
  commands: {
    /**
     * Changes the record of the group's bucket. Members that do not support tiered storage halt
     * here.
     */
    tiered: command({ number: 70, apply, sets: 'logStart' })
  },
  loaded: ({ tiered }) => tiered.loaded(),
  topicPut: ({ tiered }, { topicName }) => tiered.topicPut(topicName),
  topicDeleted: ({ tiered }, topic, { position }) => tiered.topicDeleted(topic, position),
  invariants: {
    'segments exist only with tiered storage': ({ tiered }) =>
      tiered.isOn || tiered.segments.length === 0
  }
} satisfies Table<Needs>
