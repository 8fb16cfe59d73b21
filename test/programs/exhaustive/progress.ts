/** Checks that a group recovers once the faults have ended, in any number of further terms. */
import type { Action } from './actions.ts'
import { type Group, WIDTH } from './group.ts'
import { Violation } from './history.ts'
import type { MemberState, NumberedInput } from './members.ts'
import { RowSet } from './tables.ts'

/** Timeouts of each member: one to poll, one to learn the term, one to campaign, and a spare. */
const TIMEOUTS = 4
/** Rounds of all messages after which a group must be quiet. */
const ROUNDS_MAX = 50

export class Progress {
  /** Checks that ended with a group that waits for the operator. */
  waits = 0
  readonly #group: Group
  readonly #prompt: readonly Action[]
  readonly #heartbeat: NumberedInput
  /** Quiet states that have passed. */
  readonly #passed: RowSet
  readonly #row: Int32Array

  constructor(group: Group, actions: readonly Action[]) {
    this.#group = group
    this.#prompt = actions.filter(({ isPrompt }) => isPrompt)
    this.#heartbeat = group.table.number({ kind: 'heartbeat' })
    this.#passed = new RowSet(WIDTH)
    this.#row = new Int32Array(WIDTH)
  }

  /** Runs the group without faults, one timeout at a time. Throws a Violation if it is stuck. */
  check(): void {
    const group = this.#group
    group.reset()
    this.settle()
    group.store(this.#row)
    if (this.#passed.has(this.#row)) return
    this.#recover()
    this.#passed.add(this.#row)
  }

  /** Delivers all messages and heartbeats, until nothing changes any more. */
  settle(): void {
    const group = this.#group
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const before = group.changes
      for (const { run } of this.#prompt) run()
      if (group.changes > before) continue
      for (const [at, { role }] of group.members.entries())
        if (role === 'leader') group.step(at, this.#heartbeat)
      if (group.changes === before) return
    }
    throw new Violation('progress: the members exchange messages for ever')
  }

  #recover(): void {
    const { members, scenario } = this.#group
    let callsOperator = false
    for (let round = 0; round < TIMEOUTS; round++) {
      callsOperator = false
      for (const from of members.keys()) {
        for (const to of members.keys()) {
          if (hasRecovered(members)) return
          if (to !== from && this.#group.poll(from, to)?.callsOperator) callsOperator = true
          this.settle()
        }
      }
    }
    if (hasRecovered(members)) return
    if (!callsOperator) throw new Violation('progress: no leader, and no member logs why')
    if (!scenario.mayWait) throw new Violation('progress: no leader without the operator')
    this.waits++
  }
}

/** Whether all members of a leader are intact, and have committed its whole log. */
function hasRecovered(all: readonly MemberState[]): boolean {
  // History has checked that it may stop. The operator must then decide about its entries.
  if (all.some(({ role }) => role === 'stopped')) return true
  return all.some(({ role, term, log, members }) => {
    const isCurrent = (member: MemberState): boolean =>
      member.term === term && !member.isRecovering && member.commitIndex === log.length
    return (
      role === 'leader' && all.every(m => isCurrent(m) || !members.some(({ id }) => id === m.name))
    )
  })
}
