import { compactionTable } from '../compacted/table.ts'
import { delayTable } from '../delays/table.ts'
import { epochTable, topicEpochTable } from '../epochs/table.ts'
import { expiryTable } from '../expiry/table.ts'
import { keyedTable } from '../keyed/table.ts'
import { lightTable } from '../light/table.ts'
import { lockTable } from '../locks/table.ts'
import { brokerConfigTable } from '../metadata/brokerConfig.ts'
import { groupTable } from '../metadata/groups.ts'
import { offsetTable } from '../metadata/offsets.ts'
import { topicTable } from '../metadata/topics.ts'
import { popOrderTable } from '../pop/orderTable.ts'
import { popTable } from '../pop/table.ts'
import { tieredTable } from '../tiered/table.ts'
import { trimTable } from '../tiered/trims.ts'
import { timerTable } from '../timers/table.ts'
import { transactionTable } from '../transactions/table.ts'
import { cancelledTable, completedTable } from '../values/marks.ts'
import { valueTable } from '../values/table.ts'

/** All tables, in the order in which they are created and called. A new one takes one line. */
export const TABLES = [
  valueTable,
  cancelledTable,
  completedTable,
  topicTable,
  groupTable,
  brokerConfigTable,
  offsetTable,
  trimTable,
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
  delayTable
] as const

type Result<Part> = Part extends (...args: never[]) => infer Value ? Value : Part

/** Intersection of one part of all tables; of its results if it is a function. */
export type Merged<Part extends string, List = typeof TABLES> = List extends readonly [
  infer First,
  ...infer Rest
]
  ? (Part extends keyof First ? Result<First[Part]> : unknown) & Merged<Part, Rest>
  : unknown
