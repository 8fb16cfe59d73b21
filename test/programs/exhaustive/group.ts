import type { Member } from '../../../src/raft/core/index.ts'
import { Histories, type History } from './history.ts'
import { type MemberState, Members, type NumberedInput, type Step } from './members.ts'
import { emptyDisk } from './replica.ts'
import type { Scenario } from './scenarios.ts'

export const IDS: readonly string[] = ['n0', 'n1', 'n2']
/** Integers in a stored state: the members, the history, the delayed message and the budgets. */
export const WIDTH = IDS.length + 3
/** Bits for the used part of each budget. */
const BUDGET_BITS = 3

/** The outcome of a request's response. */
export type Response = 'delivered' | 'lost' | 'delayed'

/** The current state of a group, which the search loads, changes by one action, and stores. */
export class Group {
  readonly scenario: Scenario
  readonly table: Members
  readonly members: MemberState[]
  /** Grows whenever the state changes. */
  changes = 0
  /** Whether actions use no budget, as in a prefix. */
  isUnlimited = false
  onStep: ((state: MemberState, input: NumberedInput) => void) | null = null
  readonly #histories: Histories
  readonly #linkDown: readonly NumberedInput[]
  readonly #timeout: readonly NumberedInput[]
  readonly #useDelay: () => boolean
  #budgets = 0
  #history: History
  /** A message that is delayed, and its receiver. */
  #late: NumberedInput | null = null
  #lateTo = 0
  #used = 0

  constructor(scenario: Scenario) {
    const { hasSlowLeader = false, hasFallback = true } = scenario
    const founders = IDS.map(
      (id): Member => ({
        id,
        uid: `uid-${id}`,
        role: 'voter',
        raftAddress: `${id}:40911`,
        brokerAddress: `${id}:10911`,
        priority: 0
      })
    )
    const table = new Members({ ids: IDS, hasSlowLeader, hasFallback })
    this.scenario = scenario
    this.table = table
    this.members = IDS.map(id =>
      table.start(id, emptyDisk(id === scenario.notBootstrapped ? null : founders))
    )
    this.#linkDown = IDS.map(peer => table.number({ kind: 'linkDown', peer }))
    this.#timeout = IDS.map(peer => table.number({ kind: 'timeout', peer }))
    this.#useDelay = this.budget(scenario.delays ?? 0)
    this.#histories = new Histories(entry => table.isFork(entry))
    this.#history = this.#histories.empty
  }

  store(row: Int32Array): void {
    const size = IDS.length
    for (let at = 0; at < size; at++) row[at] = this.members[at]!.id
    row[size] = this.#history.id
    row[size + 1] = this.#late === null ? -1 : this.#late.id * size + this.#lateTo
    row[size + 2] = this.#used
  }

  load(row: Int32Array): void {
    const size = IDS.length
    const late = row[size + 1]!
    for (let at = 0; at < size; at++) this.members[at] = this.table.states.values[row[at]!]!
    this.#history = this.#histories.all.values[row[size]!]!
    this.#late = late < 0 ? null : this.table.inputs.values[Math.floor(late / size)]!
    this.#lateTo = late % size
    this.#used = row[size + 2]!
  }

  /** Adds a counter to the state. The result uses one unit, or returns false if none is left. */
  budget(limit: number): () => boolean {
    const shift = BUDGET_BITS * this.#budgets++
    return () => {
      if (this.isUnlimited) return true
      if (((this.#used >> shift) & ((1 << BUDGET_BITS) - 1)) >= limit) return false
      this.#used += 1 << shift
      this.changes++
      return true
    }
  }

  /** Restores the budgets, and loses a delayed message. */
  reset(): void {
    this.#used = 0
    this.#late = null
  }

  /** Passes an input to one member. Throws a Violation if that breaks a rule. */
  step(at: number, input: NumberedInput): Step {
    const before = this.members[at]!
    const step = this.table.step(before, input)
    if (step.next === before && step.error === null) return step
    this.onStep?.(before, input)
    this.changes++
    this.members[at] = step.next
    this.#history = this.#histories.afterStep(this.#history, before, step)
    return step
  }

  /** Delivers the latest request from one member to another. Returns false if there is none. */
  send(from: number, to: number, response: Response): boolean {
    const request = this.#requestOf(from, to)
    if (request === null) return false
    const { response: input } = this.step(to, request)
    if (input === null || response === 'lost') return true
    if (response === 'delayed') return this.#delay(input, from)
    this.step(from, input)
    return true
  }

  /**
   * Lets a member time out, and exchanges its pre-vote with one other member. That is also how a
   * recovering member polls (R-D6w). Returns the step of the timeout; null if nothing was sent.
   */
  poll(from: number, to: number): Step | null {
    const state = this.members[from]!
    if (state.role === 'leader' || !this.#isLinked(from, to)) return null
    const { response: request } = this.table.step(state, this.#timeout[to]!)
    if (request === null) return null
    const { changes } = this
    const voter = this.members[to]
    const timeout = this.step(from, this.#timeout[to]!)
    const { response } = this.step(to, request)
    if (response !== null) this.step(from, response)
    if (this.members[from] === state && this.members[to] === voter) this.changes = changes
    return timeout
  }

  /** Keeps a copy of the latest request, which may then arrive at any time, even at a later process. */
  delayRequest(from: number, to: number): boolean {
    const request = this.#requestOf(from, to)
    return request !== null && this.#delay(request, to)
  }

  deliverLate(): boolean {
    const late = this.#late
    if (late === null) return false
    this.#late = null
    this.changes++
    this.step(this.#lateTo, late)
    return true
  }

  /** Connects to the current process of a member. Returns false if it already is connected. */
  connect(from: number, to: number): boolean {
    if (this.#isLinked(from, to)) return false
    if (this.members[from]!.linkedTo[to] !== 0) this.step(from, this.#linkDown[to]!)
    if (this.step(to, this.members[from]!.hello).isRejected) return true
    const { linkUp, leaderLinkUp } = this.members[to]!
    this.step(from, this.members[from]!.role === 'leader' ? leaderLinkUp : linkUp)
    return true
  }

  /** Restarts a member. A leader notices that later, and counts old acknowledgements until then. */
  restart(at: number, input: NumberedInput): void {
    this.step(at, input)
    this.#history = this.#histories.afterPowerLoss(this.#history, this.members)
    // A response travels on the connection of the process that sent the request.
    const late = this.#late?.input
    if (late?.kind === 'receive' && this.#lateTo === at && late.message.type.endsWith('Reply'))
      this.#late = null
    for (let other = 0; other < this.members.length; other++) {
      if (other === at) continue
      this.connect(at, other)
      if (this.members[other]!.role !== 'leader') this.connect(other, at)
    }
  }

  #isLinked(from: number, to: number): boolean {
    return this.members[from]!.linkedTo[to] === this.members[to]!.incarnation
  }

  #requestOf(from: number, to: number): NumberedInput | null {
    return this.#isLinked(from, to) ? this.members[from]!.requests[to]! : null
  }

  #delay(input: NumberedInput, to: number): boolean {
    if (this.#late !== null || !this.#useDelay()) return false
    this.#late = input
    this.#lateTo = to
    return true
  }
}
