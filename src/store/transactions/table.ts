/** Record: H i64 physical offset → see `encodeTransaction`. */
import { getInt64, putInt64, SystemTopic } from '../../protocol/index.ts'
import type { WaitingValues } from '../compacted/waitingValues.ts'
import { isLastCopy, readRelocated } from '../state/carried.ts'
import type { SharesView } from '../state/shares.ts'
import { command, type EntryInfo, type Table } from '../state/table.ts'
import {
  decodeChecks,
  decodeTransaction,
  encodeChecks,
  encodeTransaction,
  type TransactionCheck,
  type TransactionInDoubt,
  TransactionTable
} from './transactions.ts'

const RECORD = 'H'

export interface TransactionsView {
  /** Half messages neither committed nor rolled back, by log position, oldest first. */
  readonly transactions: ReadonlyMap<number, TransactionInDoubt>
  /** Their count by producer group. */
  readonly transactionShares: SharesView
  /** Their count by the topic to which they were sent. */
  readonly transactionsOfTopics: SharesView
}

export interface Own {
  readonly inDoubt: TransactionTable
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

function check({ inDoubt }: Needs, { checks }: Checks, { timeMs }: EntryInfo): boolean {
  let any = false
  for (const check of checks) any = inDoubt.check(check, timeMs) || any
  return any
}

function close({ inDoubt, waitingValues }: Needs, { physicalOffset }: Close): boolean {
  if (!inDoubt.close(physicalOffset)) return false
  waitingValues.end(physicalOffset)
  return true
}

/** Returns `prefix` followed by the position as i64. */
function withPosition(prefix: string, position: number): Buffer {
  const bytes = Buffer.from(`${prefix}........`)
  putInt64(bytes, prefix.length, position)
  return bytes
}

export const transactionTable = {
  create: (): Own => ({ inDoubt: new TransactionTable() }),
  view: ({ inDoubt }): TransactionsView => ({
    transactions: inDoubt.byOffset,
    transactionShares: inDoubt.shares,
    transactionsOfTopics: inDoubt.topicShares
  }),
  messages: {
    [SystemTopic.TRANS_HALF]({ inDoubt, waitingValues }, message, timeMs) {
      waitingValues.begin(message)
      inDoubt.open(message, timeMs)
    }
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
      load: ({ inDoubt }, key, value) => inDoubt.put(decodeTransaction(getInt64(key, 1), value)),
      namesCopy: (_, value) => decodeTransaction(0, value).place !== undefined
    }
  },
  save({ inDoubt }, into) {
    for (const position of inDoubt.takeDirty()) {
      const transaction = inDoubt.byOffset.get(position)
      const value = transaction === undefined ? null : encodeTransaction(transaction)
      into.push({ key: withPosition(RECORD, position), value })
    }
  },
  changes: {
    /** New half messages. */
    transactions: ({ inDoubt }): readonly TransactionInDoubt[] => inDoubt.takeOpened()
  },
  copyApplied({ inDoubt }, copy) {
    if (isLastCopy(copy)) return
    const { physicalOffset, checkpoint } = readRelocated(copy)
    if (checkpoint === null) inDoubt.relocated(physicalOffset, copy.physicalOffset)
  },
  copyOf: ({ inDoubt }, position) => inDoubt.byOffset.get(position)?.place,
  oldestOnDisk: ({ inDoubt }) => inDoubt.oldestPosition,
  pinned: ({ inDoubt }) => inDoubt.oldestPosition,
  invariants: {
    'each transaction counts for one group and one topic': ({ inDoubt }) =>
      inDoubt.shares.total === inDoubt.byOffset.size &&
      inDoubt.topicShares.total === inDoubt.byOffset.size
  }
} satisfies Table<Needs>
