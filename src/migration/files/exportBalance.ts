import { isDeepStrictEqual } from 'node:util'
import {
  type Balance,
  encodeHost,
  encodeProperties,
  MessageProperty,
  SystemTopic,
  storedMessageSize,
  type Tally,
  writeStoredMessage
} from '../../protocol/index.ts'
import { StoredMessageView } from '../../store/parts.ts'
import { assertBalanced } from '../balance.ts'
import { LoggedTimers } from './loggedTimers.ts'
import { LoggedTransactions } from './loggedTransactions.ts'
import { recordKind } from './recordKinds.ts'
import { SourceError } from './sourceLog.ts'
import { decodeView } from './sourceTimer.ts'

/** See `RemoteBroker.status`. */
type Status = ReadonlyMap<string, string>

/** Counts the timer messages and transactions on both sides of an export, which carries none. */
export class ExportBalance {
  readonly #group: readonly [timers: Tally, transactions: Tally]
  readonly #view = new StoredMessageView()
  readonly #timers = new LoggedTimers()
  readonly #transactions = new LoggedTransactions(half =>
    decodeView(half).topic === SystemTopic.TRANS_HALF ? [half.queueOffset] : []
  )

  /** Throws SourceError if the group, which has this status, has pending ones. */
  constructor(status: Status) {
    this.#group = talliesOf(status)
    const [timers, halves] = this.#group.map(({ pending }) => pending)
    if (Number.isNaN(halves))
      throw new SourceError('the group does not report its open transactions: upgrade it first')
    if (timers !== 0 || halves !== 0)
      throw new SourceError(
        `the group has ${timers} pending timer messages and ${halves} open transactions, which an export would lose: wait until they have ended, or use mqadmin migrate rollback`
      )
    // The groups' offsets are past these messages.
    if (Number(status.get('popBatchesInFlight')) > 0)
      throw new SourceError(
        'POP consumers have messages in flight, which an export would skip: wait until their invisible time has ended, or use mqadmin migrate rollback'
      )
  }

  /** Takes note of a record in RocketMQ's log. Throws like `recordKind`. */
  see(bytes: Buffer, at: number): void {
    const view = this.#view
    view.read(bytes, at, bytes.length)
    const topic = bytes.toString('utf8', view.topicStart, view.topicEnd)
    if (recordKind(topic) === 'pops') return
    this.#timers.see(topic, view, view.physicalOffset)
    this.#transactions.see(topic, view)
  }

  /**
   * Returns op records, from `queueOffset` on, for the transactions that the group has taken over
   * and ended. A later migration would otherwise find them open.
   */
  opRecords(queueOffset: number, timeMs: number): Buffer[] {
    const host = encodeHost('127.0.0.1', 0)
    return this.#transactions
      .open()
      .flat()
      .map((half, at) => {
        const fields = {
          topicBytes: Buffer.from(SystemTopic.TRANS_OP_HALF),
          queueId: 0,
          queueOffset: queueOffset + at,
          flag: 0,
          sysFlag: 0,
          bornTimestamp: timeMs,
          bornHost: host,
          storeTimestamp: timeMs,
          storeHost: host,
          reconsumeTimes: 0,
          preparedTransactionOffset: 0,
          body: Buffer.from(String(half)),
          properties: encodeProperties([[MessageProperty.TAGS, 'd']])
        }
        const record = Buffer.alloc(storedMessageSize(fields))
        writeStoredMessage(record, 0, fields)
        return record
      })
  }

  /** Returns the balances. Throws SourceError if the group's counts have changed meanwhile. */
  close(status: Status): Balance[] {
    if (!isDeepStrictEqual(talliesOf(status), this.#group))
      throw new SourceError(
        'the group has accepted timer messages or transactions during the export: stop the producers, and try again'
      )
    const balances: Balance[] = [
      { kind: 'timer messages', source: this.#group[0], target: this.#timers.tally() },
      { kind: 'transactions', source: this.#group[1], target: this.#transactions.tally() }
    ]
    assertBalanced(balances)
    return balances
  }
}

function talliesOf(status: Status): [Tally, Tally] {
  const tally = (stored: string, open: string): Tally => {
    const [accepted, pending] = [Number(status.get(stored)), Number(status.get(open))]
    return { accepted, done: accepted - pending, pending }
  }
  return [
    tally('timerMessagesStored', 'timerCongestNum'),
    tally('transactionsStored', 'transactionsOpen')
  ]
}
