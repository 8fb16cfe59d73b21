/** Record: H i64 physical offset → see `encodeTransaction`. */
import { getInt64, putInt64, SystemTopic } from '../../../protocol/index.ts'
import type { QuotaUsageView } from '../../state/quotaUsage.ts'
import { isLastCopy, readRelocated } from '../../state/relocated.ts'
import { command, type EntryInfo, type Table } from '../../state/table.ts'
import type { WaitingValues } from '../compaction/waitingValues.ts'
import {
  decodeChecks,
  decodeTransaction,
  encodeChecks,
  encodeTransaction,
  type TransactionCheck,
  TransactionTable,
  type UnresolvedTransaction
} from './transactions.ts'

const RECORD = 'H'
const POSITION_BYTES = 8

export interface TransactionsView {
  /** Half messages neither committed nor rolled back, by log position, oldest first. */
  readonly transactions: ReadonlyMap<number, UnresolvedTransaction>
  /** Their count by producer group. */
  readonly transactionUsage: QuotaUsageView
  /** Their count by the topic to which they were sent. */
  readonly transactionsOfTopics: QuotaUsageView
}

export interface Own {
  readonly unresolved: TransactionTable
}

export interface Needs extends Own {
  readonly waitingValues: WaitingValues
}

export interface Checks {
  checks: readonly TransactionCheck[]
}

export interface Close {
  physicalOffset: number
}

function check({ unresolved }: Needs, { checks }: Checks, { timeMs }: EntryInfo): boolean {
  let any = false
  for (const check of checks) any = unresolved.check(check, timeMs) || any
  return any
}

function close({ unresolved, waitingValues }: Needs, { physicalOffset }: Close): boolean {
  if (!unresolved.close(physicalOffset)) return false
  waitingValues.end(physicalOffset)
  return true
}

/** Returns `prefix` followed by the position as i64. */
function withPosition(prefix: string, position: number): Buffer {
  const bytes = Buffer.allocUnsafe(prefix.length + POSITION_BYTES)
  if (prefix !== '') bytes.write(prefix)
  putInt64(bytes, prefix.length, position)
  return bytes
}

export const transactionTable = {
  feature: { name: 'transactions', topic: SystemTopic.TRANS_HALF },
  create: (): Own => ({ unresolved: new TransactionTable() }),
  view: ({ unresolved }): TransactionsView => ({
    transactions: unresolved.byOffset,
    transactionUsage: unresolved.usage,
    transactionsOfTopics: unresolved.topicUsage
  }),
  messageApplied({ unresolved, waitingValues }, message, _topic, timeMs) {
    waitingValues.begin(message)
    unresolved.open(message, timeMs)
  },
  commands: {
    /** Counts transaction checks before they are sent to the producers. Each check counts once. */
    checkTransactions: command({
      number: 20,
      codec: {
        encode: ({ checks }: Checks) => encodeChecks(checks),
        decode: bytes => ({ checks: decodeChecks(bytes) })
      },
      apply: check
    }),
    /** Ends a transaction that was committed, rolled back or discarded. */
    closeTransaction: command({
      number: 21,
      codec: {
        encode: ({ physicalOffset }: Close) => withPosition('', physicalOffset),
        decode: bytes => ({ physicalOffset: getInt64(bytes, 0) })
      },
      apply: close
    })
  },
  records: {
    [RECORD]: {
      load: ({ unresolved }, key, value) =>
        unresolved.put(decodeTransaction(getInt64(key, 1), value))
    }
  },
  unsaved: ({ unresolved }) => unresolved.changes,
  save({ unresolved }, into) {
    for (const position of unresolved.takeDirty()) {
      const transaction = unresolved.byOffset.get(position)
      const value = transaction === undefined ? null : encodeTransaction(transaction)
      into.push({ key: withPosition(RECORD, position), value })
    }
  },
  changes: {
    /** New half messages. */
    transactions: ({ unresolved }): readonly UnresolvedTransaction[] => unresolved.takeOpened()
  },
  copyApplied({ unresolved }, copy) {
    if (isLastCopy(copy)) return
    const { physicalOffset, checkpoint } = readRelocated(copy)
    if (checkpoint === null) unresolved.relocated(physicalOffset, copy.physicalOffset)
  },
  copyOf: ({ unresolved }, position) => unresolved.byOffset.get(position)?.copyPosition,
  oldestOnDisk: ({ unresolved }) => unresolved.oldestPosition,
  pinned: ({ unresolved }) => unresolved.oldestPosition,
  invariants: {
    'each transaction counts for one group and one topic': ({ unresolved }) =>
      unresolved.usage.total === unresolved.byOffset.size &&
      unresolved.topicUsage.total === unresolved.byOffset.size
  }
} satisfies Table<Needs>
