import type { Balance, Difference, VerifyDepth, VerifyReport } from '../../protocol/index.ts'
import { imbalanceOf } from '../balance.ts'
import { NO_RECORDS } from '../files/recordKinds.ts'

/** Maximum number of differences or clients that a report lists. */
export const LISTED_MAX = 100
/** Maximum number of names in a note. */
const NAMES_MAX = 10

/** Collects the result of a verification. */
export class Findings {
  readonly counts = {
    topics: 0,
    groups: 0,
    accounts: 0,
    consumerOffsets: 0,
    queues: 0,
    messages: 0,
    bytes: 0,
    delayedMessages: 0,
    openTransactions: 0
  }
  records = NO_RECORDS
  differenceCount = 0
  /** Whether differences of the kind `access` are only notes. */
  isForced = false
  /** Ids of the new members that were compared, and of the others. */
  readonly members = new Set<string>()
  readonly omittedMembers: string[] = []
  #isComplete = true
  readonly #balances = new Map<Balance['kind'], Balance>()
  readonly #differences: Difference[] = []
  /** Names by the text of their note. */
  readonly #notes = new Map<string, Set<string>>()
  #sourceSum = 0
  #targetSum = 0
  readonly #head: Pick<VerifyReport, 'source' | 'target' | 'timeMs' | 'depth'>

  constructor(head: { source: string; target: string; timeMs: number; depth: VerifyDepth }) {
    this.#head = head
  }

  differ(kind: Difference['kind'], subject: string, text: string): void {
    if (kind === 'access' && this.isForced) {
      this.note(`${subject}: ${text}`)
      return
    }
    this.differenceCount += 1
    if (this.#differences.length < LISTED_MAX) this.#differences.push({ kind, subject, text })
  }

  /** Records what was not compared, as a note. */
  omit(text: string, name?: string): void {
    this.#isComplete = false
    this.note(text, name)
  }

  omitMember(id: string, reason: string): void {
    if (!this.members.delete(id)) return
    this.omittedMembers.push(id)
    this.omit(`The member ${id} was not compared: ${reason.trim()}`)
  }

  /** Records a remark. The names of notes with the same text are listed together. */
  note(text: string, name?: string): void {
    const names = this.#notes.get(text) ?? new Set()
    this.#notes.set(text, name === undefined ? names : names.add(name))
  }

  /** Records a balance in place of an earlier one of its kind. An imbalance is a difference. */
  balance(balance: Balance, remedy = ''): void {
    this.#balances.set(balance.kind, balance)
    if (balance.kind === 'transactions') this.counts.openTransactions = balance.source.pending
    const text = imbalanceOf(balance)
    if (text !== null) this.differ('pending', balance.kind, remedy ? `${text}: ${remedy}` : text)
  }

  addMessage(bytes: number, sourceCrc: number, targetCrc: number): void {
    this.counts.messages += 1
    this.counts.bytes += bytes
    this.#sourceSum = (this.#sourceSum + sourceCrc) >>> 0
    this.#targetSum = (this.#targetSum + targetCrc) >>> 0
  }

  report(nowMs: number): VerifyReport {
    const hex = (sum: number): string => sum.toString(16).padStart(8, '0')
    return {
      ...this.#head,
      timeMs: Math.round(this.#head.timeMs),
      durationMs: Math.round(nowMs - this.#head.timeMs),
      ...this.counts,
      balances: [...this.#balances.values()],
      records: this.records,
      sourceChecksum: hex(this.#sourceSum),
      targetChecksum: hex(this.#targetSum),
      members: [...this.members],
      isComplete: this.#isComplete,
      differenceCount: this.differenceCount,
      differences: [...this.#differences],
      notes: [...this.#notes].map(([text, names]) =>
        names.size === 0 ? text : `${text}: ${namesText([...names])}`
      )
    }
  }
}

/** Lists the first names, and counts the others. */
export function namesText(names: readonly string[]): string {
  const more = names.length - NAMES_MAX
  return names.slice(0, NAMES_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '')
}
