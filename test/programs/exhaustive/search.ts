/** Visits all states of a scenario, breadth first, so that a violation has a shortest trace. */
import { isKeyEffect, showEffect, showMessage } from '../../raft/core/show.ts'
import { type Action, actionsOf, UNSYNCED_MAX } from './actions.ts'
import { Group, WIDTH } from './group.ts'
import { Violation } from './history.ts'
import { Progress } from './progress.ts'
import type { Scenario } from './scenarios.ts'
import { RowSet } from './tables.ts'

/** A search with more states fails, before it exhausts the memory. */
const STATES_MAX = 30_000_000
const TEXT_MAX = 100

export interface Result {
  readonly states: number
  /** Distinct states of single members, including those of the progress checks. */
  readonly memberStates: number
  /** Actions on the longest of the shortest paths. */
  readonly depth: number
  /** Quiet states from which the group waits for the operator, as R-D6x permits. */
  readonly waits: number
  /** null if all rules hold. */
  readonly violation: string | null
  /** The actions from the end of the prefix to the violation, with their effects indented. */
  readonly trace: readonly string[]
}

export class Search {
  readonly #group: Group
  readonly #all: readonly Action[]
  readonly #actions: readonly Action[]
  readonly #progress: Progress
  readonly #states: RowSet
  /** The first state of each depth. */
  readonly #levels = [0]
  readonly #row: Int32Array
  readonly #next: Int32Array

  constructor(scenario: Scenario) {
    this.#group = new Group(scenario)
    this.#all = actionsOf(this.#group)
    this.#actions = this.#all.filter(({ isSearched }) => isSearched)
    this.#progress = new Progress(this.#group, this.#actions)
    this.#states = new RowSet(WIDTH)
    this.#row = new Int32Array(WIDTH)
    this.#next = new Int32Array(WIDTH)
  }

  /** Throws if the prefix is impossible, or the scenario has more than `statesMax` states. */
  run(statesMax = STATES_MAX): Result {
    const states = this.#states
    this.#runPrefix()
    this.#group.store(this.#row)
    states.add(this.#row)
    for (let number = 0, levelEnd = 1; number < states.size; number++) {
      if (number === levelEnd) {
        this.#levels.push(number)
        levelEnd = states.size
      }
      if (states.size > statesMax)
        throw new Error(`More than ${statesMax} states at depth ${this.#levels.length}.`)
      const failure = this.#expand(number)
      if (failure !== null) return this.#result(failure.text, this.#trace(number, failure.action))
    }
    return this.#result(null, [])
  }

  /** Throws if states with one key behave differently. Call it after `run`. */
  verifyKeys(): void {
    this.#group.table.verifyKeys()
  }

  #runPrefix(): void {
    const group = this.#group
    group.isUnlimited = true
    for (const name of group.scenario.prefix) {
      const before = group.changes
      if (name === 'settle') this.#progress.settle()
      else if (!this.#all.find(each => each.name === name)?.run() || group.changes === before)
        throw new Error(`The prefix of ${group.scenario.name} cannot ${name}.`)
    }
    group.isUnlimited = false
  }

  /** Adds the successors of a state. Returns a violation and its action, which is null for progress. */
  #expand(number: number): { text: string; action: Action | null } | null {
    const group = this.#group
    const { lastTerm } = group.scenario
    this.#load(number)
    for (const { role, unsynced } of group.members) {
      if (role === 'stopped') return null
      if (unsynced > UNSYNCED_MAX) throw new Error(`A log has ${unsynced} unsynced entries.`)
    }
    let action: Action | null = null
    try {
      let isQuiet = true
      const isEnd = group.members.some(m => m.role === 'leader' && m.term === lastTerm)
      for (action of isEnd ? [] : this.#actions) {
        if (!this.#try(action)) continue
        if (action.isPrompt) isQuiet = false
        this.#states.add(this.#next)
      }
      action = null
      // Without faults, each execution arrives at a quiet state or at the bound of terms.
      if (isQuiet) this.#progress.check()
      return null
    } catch (error) {
      if (!(error instanceof Violation)) throw error
      return { text: error.message, action }
    }
  }

  #load(number: number): void {
    this.#states.read(number, this.#row)
    this.#group.load(this.#row)
  }

  /** Runs an action and undoes it. Returns whether it leads to another state in bounds, `#next`. */
  #try(action: Action): boolean {
    const group = this.#group
    const before = group.changes
    let isValid = action.run()
    if (group.changes === before) return false
    for (const { term } of group.members) if (term > group.scenario.lastTerm) isValid = false
    group.store(this.#next)
    group.load(this.#row)
    return isValid
  }

  /** Finds the actions that lead to a state, level by level, so that no parents need to be stored. */
  #pathTo(number: number): Action[] {
    const path: Action[] = []
    const target = new Int32Array(WIDTH)
    this.#states.read(number, target)
    const reaches = (action: Action): boolean =>
      this.#try(action) && this.#next.every((value, at) => value === target[at])
    for (const first of this.#levels.slice(0, -1).reverse()) {
      let action: Action | undefined
      for (let parent = first; action === undefined; parent++) {
        this.#load(parent)
        action = this.#actions.find(reaches)
      }
      path.unshift(action)
      target.set(this.#row)
    }
    return path
  }

  #trace(number: number, last: Action | null): string[] {
    const group = this.#group
    const ending = { name: 'no more faults', run: () => this.#progress.check() }
    const path = [...this.#pathTo(number), last ?? ending]
    const lines: string[] = []
    this.#load(0)
    group.onStep = (state, numbered) => {
      const { input } = numbered
      const effects = group.table.effectsOf(state, numbered).filter(isKeyEffect)
      const texts = effects.flatMap(effect => showEffect(effect)?.slice(0, TEXT_MAX) ?? [])
      if (input.kind === 'receive') texts.unshift(`<- ${showMessage(input.message)}`)
      if (texts.length > 0) lines.push(`    ${state.name} ${texts.join('; ')}`)
    }
    try {
      for (const { name, run } of path) {
        lines.push(name)
        run()
      }
    } catch (error) {
      if (!(error instanceof Violation)) throw error
    }
    group.onStep = null
    for (const { name, role, term, log, commitIndex, isRecovering } of group.members) {
      const entries = log.map(entry => `${entry.index}/t${entry.term}`).join(' ')
      const recovering = isRecovering ? ', recovering' : ''
      lines.push(
        `    = ${name} ${role} t${term}${recovering}, commit ${commitIndex}, log ${entries}`
      )
    }
    return lines
  }

  #result(violation: string | null, trace: readonly string[]): Result {
    return {
      states: this.#states.size,
      memberStates: this.#group.table.states.values.length,
      depth: this.#levels.length - 1,
      waits: this.#progress.waits,
      violation,
      trace
    }
  }
}
