import { topicRecordsOf } from '../epochs/topicEpochs.ts'
import type { TopicsView } from '../metadata/topics.ts'
import { command, type Dispatcher, type EntryInfo, type Table } from '../state/table.ts'
import { oldestReadable, type TrimView } from '../state/trims.ts'
import type { ValueTables } from '../values/table.ts'
import { type HistoryChange, HistoryTable, type HistoryView } from './history.ts'

export interface Own {
  readonly history: HistoryTable
}

export interface View {
  /** Segments in the group's bucket. Their messages stay readable before `trim`. */
  readonly history: HistoryView
}

export interface Needs extends Own, ValueTables, TopicsView, TrimView, Dispatcher {}

function apply(tables: Needs, { change }: { change: HistoryChange }, entry: EntryInfo): boolean {
  if (change.kind === 'expire' && change.position > oldestReadable(tables)) return false
  if (!tables.history.apply(change, tables.trim, entry.position)) return false
  tables.notify('trimmed')
  return true
}

export const historyTable = {
  create: (tables): Own => ({ history: new HistoryTable(topicRecordsOf(tables)) }),
  view: ({ history }): View => ({ history }),
  commands: {
    /**
     * Changes the record of the group's bucket. Members that do not support tiered storage halt
     * here.
     */
    tiered: command({ number: 70, apply })
  },
  loaded: ({ history }) => history.loaded(),
  topicPut: ({ history }, { topicName }) => history.topicPut(topicName),
  topicDeleted: ({ history }, topic, { position }) => history.topicDeleted(topic, position),
  invariants: {
    'segments exist only with tiered storage': ({ history }) =>
      history.isOn || history.segments.length === 0
  }
} satisfies Table<Needs>
