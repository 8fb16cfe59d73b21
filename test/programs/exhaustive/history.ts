/** The group's decisions so far, and the safety rules that each step must keep. */
import type { NodeId } from '../../../src/raft/core/index.ts'
import type { TestEntry } from '../../raft/core/invariants.ts'
import type { MemberState, Step } from './members.ts'
import { Interned } from './tables.ts'

export class Violation extends Error {}

interface Commit {
  readonly crc: number
  /** Term and voters of the leader that committed the entry. */
  readonly term: number
  readonly voters: readonly NodeId[]
}

export interface History {
  readonly id: number
  /** One bit for each term that has had a leader. */
  readonly ledTerms: number
  /** By index - 1. */
  readonly committed: readonly Commit[]
  /** Committed entries that all their voters have lost. Only these may be missing later. */
  readonly lost: readonly Commit[]
}

const nameOf = ({ index, term }: TestEntry): string => `${index}/t${term}`

export class Histories {
  readonly all = new Interned<History>()
  readonly empty = this.#number({ ledTerms: 0, committed: [], lost: [] })
  readonly #isFork: (entry: TestEntry) => boolean

  constructor(isFork: (entry: TestEntry) => boolean) {
    this.#isFork = isFork
  }

  /** Returns the history after a member's step. Throws a Violation if the step breaks a rule. */
  afterStep(history: History, before: MemberState, step: Step): History {
    const { next, error, hasDiverged } = step
    if (error !== null) throw new Violation(error)
    if (hasDiverged) {
      const { headerCrc } = before.log[before.commitIndex - 1]!
      if (!history.lost.some(({ crc }) => crc === headerCrc))
        throw new Violation(`${next.name} stops, because its leader lacks a committed entry`)
    }
    if (next.role === 'leader' && before.role !== 'leader') return this.#elected(history, next)
    return next.commitIndex > before.commitIndex ? this.#commits(history, next) : history
  }

  /** Returns the history after a power loss, which may have taken the last copy of an entry. */
  afterPowerLoss(history: History, members: readonly MemberState[]): History {
    const { committed, lost, ledTerms } = history
    const last = committed.findLastIndex(({ crc, voters }, at) =>
      members.some(({ name, log }) => log[at]?.headerCrc === crc && voters.includes(name))
    )
    if (last === committed.length - 1) return history
    return this.#number({
      ledTerms,
      committed: committed.slice(0, last + 1),
      lost: [...lost, ...committed.slice(last + 1)]
    })
  }

  #elected({ ledTerms, committed, lost }: History, { name, term, log }: MemberState): History {
    if ((ledTerms & (1 << term)) !== 0)
      throw new Violation(`election safety: ${name} is the second leader of term ${term}`)
    const has = ({ crc }: Commit): boolean => log.some(({ headerCrc }) => headerCrc === crc)
    const missing = committed.findIndex(commit => commit.term < term && !has(commit))
    if (missing >= 0)
      throw new Violation(
        `leader completeness: ${name} leads term ${term} without committed entry ${missing + 1}, which a voter still has`
      )
    const isMarked = (commit: Commit): boolean =>
      log.some(entry => entry.term > commit.term && this.#isFork(entry))
    if (lost.some(commit => commit.term < term && !has(commit) && !isMarked(commit)))
      throw new Violation(
        `unmarked fork: ${name} leads term ${term} without a lost committed entry, and its log records no fork (R-F1)`
      )
    return this.#number({ ledTerms: ledTerms | (1 << term), committed, lost })
  }

  #commits(history: History, member: MemberState): History {
    const { name, role, term, log, commitIndex, members } = member
    const { ledTerms, committed, lost } = history
    const added: Commit[] = []
    for (let at = 0; at < commitIndex; at++) {
      const entry = log[at]!
      const crc = entry.headerCrc
      if (committed[at]?.crc === crc) continue
      if (role !== 'leader' && lost.some(commit => commit.crc === crc)) continue
      if (role !== 'leader' || at < committed.length)
        throw new Violation(
          `state machine safety: ${name} commits ${nameOf(entry)}, which the group has not`
        )
      added.push({ crc, term, voters: members.filter(m => m.role === 'voter').map(m => m.id) })
    }
    if (added.length === 0) return history
    return this.#number({ ledTerms, committed: [...committed, ...added], lost })
  }

  #number({ ledTerms, committed, lost }: Omit<History, 'id'>): History {
    let key = `${ledTerms} ${committed.length}`
    for (const { crc, term, voters } of [...committed, ...lost]) key += ` ${crc} ${term} ${voters}`
    return this.all.get(key, id => ({ id, ledTerms, committed, lost }))
  }
}
