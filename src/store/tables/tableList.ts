import { epochTable, topicEpochTable } from '../epochs/table.ts'
import { compactionTable } from '../features/compaction/table.ts'
import { delayTable } from '../features/delays/table.ts'
import { keyedTable } from '../features/keyed/table.ts'
import { lightTable } from '../features/lite/table.ts'
import { popOrderTable } from '../features/pop/orderTable.ts'
import { popTable } from '../features/pop/table.ts'
import { tieredTable } from '../features/tiered/table.ts'
import { timerTable } from '../features/timers/table.ts'
import { expiryTable } from '../features/timeToLive/table.ts'
import { transactionTable } from '../features/transactions/table.ts'
import { lockTable } from '../locks/table.ts'
import { groupTable } from '../metadata/groups.ts'
import { levelTable } from '../metadata/levels.ts'
import { movedTable } from '../metadata/moved.ts'
import { offsetTable } from '../metadata/offsets.ts'
import { CompactedTopics, LightQueues, TieredRanges } from '../metadata/optional.ts'
import { sendIdTable } from '../metadata/sendIds.ts'
import { topicTable } from '../metadata/topics.ts'
import { trimTable } from '../metadata/trims.ts'
import { cancelledTable, completedTable } from '../values/marks.ts'
import { valueTable } from '../values/table.ts'

/** All tables, in the order in which they are created and called. A new one takes one line. */
export const TABLES = [
  valueTable,
  cancelledTable,
  completedTable,
  topicTable,
  groupTable,
  offsetTable,
  sendIdTable,
  trimTable,
  movedTable,
  epochTable,
  topicEpochTable,
  expiryTable,
  tieredTable,
  lightTable,
  lockTable,
  transactionTable,
  popTable,
  popOrderTable,
  keyedTable,
  timerTable,
  compactionTable,
  delayTable,
  levelTable
] as const

/** Creates what the core asks of features, in a store that is opened without them. */
export const STAND_INS = {
  create: () => ({
    light: new LightQueues(),
    compacted: new CompactedTopics(),
    tiered: new TieredRanges()
  })
}

/** Returns the tables of a store, in their order. */
export function tablesOf(isCoreOnly: boolean) {
  return TABLES.filter(table => !(isCoreOnly && 'feature' in table))
}

type Result<Part> = Part extends (...args: never[]) => infer Value ? Value : Part

/** Intersection of one part of all tables; of its results if it is a function. */
export type Merged<Part extends string, List = typeof TABLES> = List extends readonly [
  infer First,
  ...infer Rest
]
  ? (Part extends keyof First ? Result<First[Part]> : unknown) & Merged<Part, Rest>
  : unknown
