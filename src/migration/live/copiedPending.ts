import type { Balance, RecordCounts, Tally } from '../../protocol/index.ts'
import type { Command, Store } from '../../store/index.ts'
import { type StoredMessageView, TIMER_TOPIC } from '../../store/parts.ts'
import { OUTCOMES_PER_BATCH, TimerOutcomes } from '../files/loggedTimers.ts'
import { copyOfHalf, LoggedTransactions } from '../files/loggedTransactions.ts'
import { NO_RECORDS } from '../files/recordKinds.ts'
import type { Findings } from '../verify/findings.ts'
import { endedTimers } from './copiedTimers.ts'
import type { CopyWriter } from './copyWriter.ts'
import { START_OVER } from './links/logLink.ts'
import { TALLIED, type Tallied } from './state.ts'

const TIMERS_PER_COMMAND = 1_000
const NOTHING: Tallied = {
  position: 0,
  halvesFrom: 0,
  records: NO_RECORDS,
  timers: { stored: 0, rolled: 0, done: 0 },
  transactionsDone: 0
}

/**
 * Follows the timer messages and transactions in a running master's log. Timers may be millions, so
 * they wait in the store. Half messages stay in the leader's memory until the cutover.
 */
export class CopiedPending {
  readonly transactions = new LoggedTransactions(copyOfHalf)
  readonly #store: Store
  readonly #writer: CopyWriter
  readonly #outcomes = new TimerOutcomes()
  readonly #records: Record<keyof RecordCounts, number>
  readonly #timers: Record<keyof Tallied['timers'], number>
  #tallied: Tallied
  /** Whether the log is read again, only to find the open transactions. */
  #isRepeating = true
  /** The result of the last `settle`. */
  #settled: { timers: Balance; transactions: Tally } | null = null

  constructor(store: Store, writer: CopyWriter) {
    this.#store = store
    this.#writer = writer
    this.#tallied = TALLIED.get(store) ?? NOTHING
    const { records, timers } = this.#tallied
    this.#records = { ...records }
    // A leader may have recorded its counts, and failed before it ended the timers.
    const ended = store.queues.maxOffset(TIMER_TOPIC, 0) - store.tables.timers.count
    const rolled = Math.min(timers.rolled, ended)
    this.#timers = { ...timers, rolled, done: Math.min(timers.done, ended - rolled) }
  }

  /** Whether `settle` must be called to free memory. */
  get isFull(): boolean {
    return this.#outcomes.size >= OUTCOMES_PER_BATCH
  }

  /** Takes note of a record of the master's log. */
  see(kind: keyof RecordCounts, topic: string, message: StoredMessageView): void {
    if (this.#isNew(message.physicalOffset)) {
      this.#records[kind] += 1
      if (kind !== 'pops' && this.#outcomes.see(topic, message) !== null) this.#timers.stored += 1
    }
    this.transactions.see(topic, message)
  }

  /** Ends the timers whose outcomes were seen. The log is read and stored up to `position`. */
  async settle(position: number): Promise<void> {
    if (!this.#isNew(position)) return
    if (position > this.#tallied.position) await this.#record(position)
    const { queues, tables } = this.#store
    const { stored, rolled, done } = this.#timers
    const accepted = queues.maxOffset(TIMER_TOPIC, 0) - rolled
    const source = { accepted: stored - rolled, done, pending: stored - rolled - done }
    const target = { accepted, done, pending: tables.timers.count }
    const timers = { kind: 'timer messages', source, target } as const
    this.#settled = { timers, transactions: this.transactions.tally() }
  }

  /**
   * Reports the last `settle`. `halves`: the number in the store, once the cutover has put them
   * there.
   */
  report(findings: Findings, halves?: number): void {
    const { timers, transactions: source } = this.#settled!
    const target = { accepted: source.pending, done: 0, pending: halves ?? source.pending }
    findings.records = this.#tallied.records
    findings.balance(timers, START_OVER)
    findings.balance({ kind: 'transactions', source, target })
  }

  #isNew(position: number): boolean {
    if (position < this.#tallied.position) return false
    if (this.#isRepeating) this.transactions.resume(this.#tallied.transactionsDone)
    this.#isRepeating = false
    return true
  }

  async #record(position: number): Promise<void> {
    const { done, rolled } = await endedTimers(this.#store, this.#outcomes)
    this.#outcomes.clear()
    this.#timers.done += done.length
    this.#timers.rolled += rolled.length
    this.#tallied = {
      position,
      halvesFrom: Math.min(position, this.transactions.oldestPosition),
      records: { ...this.#records },
      timers: { ...this.#timers },
      transactionsDone: this.transactions.tally().done
    }
    // The position comes first: a delivery that was read twice would end an identical timer too.
    const commands: Command[] = [TALLIED.put(this.#tallied)]
    const ended = [...rolled, ...done]
    for (let at = 0; at < ended.length; at += TIMERS_PER_COMMAND)
      commands.push({ type: 'timersDone', timers: ended.slice(at, at + TIMERS_PER_COMMAND) })
    await this.#writer.execute(commands)
  }
}
