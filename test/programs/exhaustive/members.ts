/**
 * The states of single members, and the steps between them. A group has millions of states, but
 * they combine only thousands of these, so each step runs once on the real core and is remembered.
 */
import {
  type Effect,
  type HelloFacts,
  isDiverged,
  type Member,
  type NodeId,
  type RoleName
} from '../../../src/raft/core/index.ts'
import type { TestEntry } from '../../raft/core/invariants.ts'
import { type Disk, type Input, Replica, type ReplicaOptions, type Restart } from './replica.ts'
import { Interned } from './tables.ts'

export interface NumberedInput {
  readonly id: number
  readonly input: Input
}

/** A way to reach a state. A core cannot be copied, so it is rebuilt from this. */
interface Path {
  readonly disk: Disk
  readonly inputs: readonly Exclude<Input, Restart>[]
}

export interface MemberState {
  readonly id: number
  readonly name: NodeId
  readonly role: RoleName
  readonly term: number
  readonly incarnation: number
  readonly isRecovering: boolean
  readonly log: readonly TestEntry[]
  readonly commitIndex: number
  /** Number of entries that a power loss may take. */
  readonly unsynced: number
  readonly hasWrites: boolean
  readonly members: readonly Member[]
  readonly requests: readonly (NumberedInput | null)[]
  readonly linkedTo: readonly number[]
  /** Its Hello as an input of the member that it connects to, and of one that connects to it. */
  readonly hello: NumberedInput
  readonly linkUp: NumberedInput
  /** Only a leader reads where the log ends. */
  readonly leaderLinkUp: NumberedInput
  readonly steps: Map<number, Step>
  readonly path: Path
  /** The last other path that reached it. */
  otherPath: Path | null
}

export interface Step {
  readonly next: MemberState
  readonly response: NumberedInput | null
  /** Whether it rejected a Hello, a proposal or a change of members. */
  readonly isRejected: boolean
  /** Whether it logged that the group waits for the operator (R-D6x). */
  readonly callsOperator: boolean
  /** Whether it stopped because the leader lacks an entry that is committed here (R-L4). */
  readonly hasDiverged: boolean
  /** A failed assertion of the core or the disk model, or another reason to stop. */
  readonly error: string | null
}

/** Fields of a Hello that the core does not read. */
const UNREAD = { term: 0, recovering: false }
const NO_LOG = { lastIndex: 0, lastTerm: 0 }

export class Members {
  readonly states = new Interned<MemberState>()
  readonly inputs = new Interned<NumberedInput>()
  readonly #entries = new Interned<{ readonly crc: number; readonly isFork: boolean }>()
  readonly #options: ReplicaOptions

  constructor(options: Omit<ReplicaOptions, 'crcOf'>) {
    this.#options = {
      ...options,
      crcOf: ({ term, entryKind, configuration, isFork }, prevCrc) => {
        const key = JSON.stringify([prevCrc, term, entryKind, configuration, isFork])
        return this.#entries.get(key, id => ({ crc: id + 1, isFork })).crc
      }
    }
  }

  isFork({ headerCrc }: TestEntry): boolean {
    return this.#entries.values[headerCrc - 1]!.isFork
  }

  number(input: Input): NumberedInput {
    return this.inputs.get(JSON.stringify(input), id => ({ id, input }))
  }

  start(name: NodeId, disk: Disk): MemberState {
    return this.#stateOf(new Replica(name, disk, this.#options), { disk, inputs: [] })
  }

  step(state: MemberState, { id, input }: NumberedInput): Step {
    let step = state.steps.get(id)
    if (step === undefined) {
      step = this.#run(state, state.path, input).step
      state.steps.set(id, step)
    }
    return step
  }

  effectsOf(state: MemberState, { input }: NumberedInput): readonly Effect[] {
    return this.#run(state, state.path, input).effects
  }

  /**
   * Repeats each state's steps from another path to it. Throws if a result differs: then the key
   * omits something that matters, and the search has missed states.
   */
  verifyKeys(): void {
    for (const state of [...this.states.values]) {
      const { otherPath, steps, name } = state
      if (otherPath === null) continue
      for (const [id, step] of steps) {
        const { input } = this.inputs.values[id]!
        const other = this.#run(state, otherPath, input).step
        if ((Object.keys(step) as (keyof Step)[]).some(field => step[field] !== other[field]))
          throw new Error(
            `Two states of ${name} have one key, and differ in ${JSON.stringify(input)}`
          )
      }
    }
  }

  #run(state: MemberState, path: Path, input: Input): { step: Step; effects: readonly Effect[] } {
    const replica = new Replica(state.name, path.disk, this.#options)
    for (const earlier of path.inputs) replica.handle(earlier)
    let next = state
    let error: string | null = null
    try {
      if (input.kind === 'restart') {
        replica.effects = []
        replica.response = null
        next = this.start(state.name, replica.diskAfter(input))
      } else {
        replica.handle(input)
        next = this.#stateOf(replica, { disk: path.disk, inputs: [...path.inputs, input] })
      }
    } catch (thrown) {
      error = (thrown as Error).message
    }
    const { effects, response } = replica
    const { ended } = replica.node
    const hasDiverged = isDiverged(ended)
    const step = {
      next,
      response: response === null ? null : this.number(response),
      isRejected: effects.some(isRejection),
      callsOperator: effects.some(e => e.kind === 'report' && e.text.startsWith('LMQ1059')),
      hasDiverged,
      error: error ?? (ended === '' || hasDiverged ? null : `${state.name} stops: ${ended}`)
    }
    return { step, effects }
  }

  #stateOf(replica: Replica, path: Path): MemberState {
    const { node, linkedTo } = replica
    const core = node.core!
    const requests = replica.requests.map(input => (input === null ? null : this.number(input)))
    const key = `${requests.map(request => request?.id)} ${replica.key}`
    const helloAs = (kind: 'hello' | 'linkUp', changed: Partial<HelloFacts>): NumberedInput =>
      this.number({ kind, peer: node.id, hello: { ...core.hello(), ...UNREAD, ...changed } })
    const state = this.states.get(key, id => ({
      id,
      name: node.id,
      role: core.role,
      term: core.term,
      incarnation: node.incarnation,
      isRecovering: core.recovering,
      log: node.log,
      commitIndex: core.commitIndex,
      unsynced: node.written.length - node.synced.length,
      hasWrites: node.writes.length > 0,
      members: core.configuration?.members ?? [],
      requests,
      linkedTo,
      hello: helloAs('hello', NO_LOG),
      linkUp: helloAs('linkUp', NO_LOG),
      leaderLinkUp: helloAs('linkUp', {}),
      steps: new Map(),
      path,
      otherPath: null
    }))
    if (state.path !== path) state.otherPath = path
    return state
  }
}

function isRejection(effect: Effect): boolean {
  if (effect.kind === 'membershipEnded') return effect.refusal !== null && effect.refusal !== 'lost'
  return effect.kind === 'refuseHello' || effect.kind === 'proposalRefused'
}
