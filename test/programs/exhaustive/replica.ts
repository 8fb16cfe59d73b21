import type { Effect, Event, Member, Message, NodeId } from '../../../src/raft/core/index.ts'
import type { TestEntry } from '../../raft/core/invariants.ts'
import {
  type AppendOwn,
  defaultSettings,
  type Environment,
  TestNode
} from '../../raft/core/testNode.ts'
import {
  endRound,
  expireHeartbeat,
  expireTimeout,
  keyOf,
  normalize,
  normalized
} from './abstraction.ts'

/** The input that one action gives one member. */
export type Input =
  | Exclude<Event, { kind: 'tick' }>
  | { readonly kind: 'heartbeat' | 'write' | 'checkpoint' }
  /** The pre-vote for `peer` is the response to this input; those for the others are lost. */
  | { readonly kind: 'timeout'; readonly peer: NodeId | null }
  | Restart

export interface Restart {
  readonly kind: 'restart'
  /** Entries that a power loss takes from the end of the log; null if the process is killed. */
  readonly loses: number | null
  /** Whether the commit index was saved as far as the remaining log allows (R-D5), or not at all. */
  readonly keepsCommit: boolean
}

export type Disk = Pick<
  TestNode,
  'hard' | 'written' | 'taken' | 'savedCommit' | 'recoverNext' | 'incarnation'
>

export interface ReplicaOptions {
  readonly ids: readonly NodeId[]
  /** Whether a leader's own entries reach its disk only with the input `write`. */
  readonly hasSlowLeader: boolean
  readonly hasFallback: boolean
  readonly crcOf: (entry: AppendOwn, prevCrc: number) => number
}

/** One frame with one entry at a time, so that the latest request never replaces an open one. */
const SETTINGS = {
  ...defaultSettings,
  flush: 'async',
  limits: { windowFrames: 1, frameBytes: 1 }
} as const

/** TestNode checks what one node can know. The rules of the whole group are in history.ts. */
const LOCAL_INVARIANTS: Environment['invariants'] = {
  fail(text) {
    throw new Error(text)
  },
  leads() {},
  voted() {},
  stored() {},
  commits() {}
}

export function emptyDisk(founders: readonly Member[] | null): Disk {
  const hard = { term: 0, vote: null, founders, clusterId: '' }
  return { hard, written: [], taken: [], savedCommit: 0, recoverNext: false, incarnation: 0 }
}

/** One process of a member: the real core on the disk model of the core simulation. */
export class Replica implements Environment {
  readonly invariants = LOCAL_INVARIANTS
  readonly snapshots = new Map()
  readonly node: TestNode
  readonly crcOf: ReplicaOptions['crcOf']
  /** The latest request to each member, until the role or the term changes. */
  readonly requests: (Input | null)[]
  /** Incarnation of each member to which this one is connected; 0 without a connection. */
  readonly linkedTo: number[]
  /** The response to the last input, and its effects. */
  response: Input | null = null
  effects: Effect[] = []
  readonly #options: ReplicaOptions
  #savedCommit: number
  #role = ''
  #polled: NodeId | null = null

  constructor(id: NodeId, disk: Disk, options: ReplicaOptions) {
    this.#options = options
    this.crcOf = options.crcOf
    this.requests = options.ids.map(() => null)
    this.linkedTo = options.ids.map(() => 0)
    this.#savedCommit = disk.savedCommit
    this.node = new TestNode(id, options.ids, SETTINGS, this)
    Object.assign(this.node, disk, { written: [...disk.written], taken: [...disk.taken] })
    this.node.boot(1)
    this.#finish()
  }

  /** Handles an input, and completes the saves, writes and reads that it causes. */
  handle(input: Exclude<Input, Restart>): void {
    const { node } = this
    this.response = null
    this.effects = []
    this.#polled = input.kind === 'timeout' ? input.peer : null
    switch (input.kind) {
      case 'timeout':
      case 'heartbeat':
        if (input.kind === 'timeout') expireTimeout(node.state!)
        else expireHeartbeat(node.state!)
        node.step({ kind: 'tick', count: 1 })
        break
      case 'write':
        node.finishWrite()
        break
      case 'checkpoint':
        node.checkpoint()
        this.#savedCommit = node.savedCommit
        break
      case 'linkUp':
        this.#link(input.peer, input.hello.incarnation)
        node.step(input)
        if (this.effects.some(({ kind }) => kind === 'refuseHello')) this.#link(input.peer, 0)
        break
      case 'linkDown':
        this.#link(input.peer, 0)
        node.step(input)
        break
      default:
        node.step(input)
    }
    this.#finish()
  }

  /** Returns the disk that the next process finds. */
  diskAfter({ loses, keepsCommit }: Restart): Disk {
    const { hard, taken, incarnation, log, committed } = this.node
    const written = this.node.written.slice(0, this.node.written.length - (loses ?? 0))
    const isKept = ({ index, headerCrc }: TestEntry): boolean =>
      index <= committed && log[index - 1]?.headerCrc === headerCrc
    const savedCommit = keepsCommit ? written.filter(isKept).length : this.#savedCommit
    const recoverNext = this.node.recoverNext || loses !== null
    return { hard, written, taken, savedCommit, recoverNext, incarnation }
  }

  /** A text that is equal for processes that behave alike from now on, except for their requests. */
  get key(): string {
    const { state, incarnation, log, written, synced, taken, recoverNext } = this.node
    const disk = [log.at(-1)?.headerCrc, written.length, synced.length, this.#savedCommit]
    const configurations = [...new Set(taken.map(({ headerCrc }) => headerCrc))]
    return [incarnation, this.linkedTo, disk, configurations, recoverNext, keyOf(state!)].join(' ')
  }

  #link(peer: NodeId, incarnation: number): void {
    const at = this.#options.ids.indexOf(peer)
    this.linkedTo[at] = incarnation
    this.requests[at] = null
  }

  #finish(): void {
    const { node } = this
    const { hasSlowLeader, hasFallback } = this.#options
    const write = (): boolean =>
      !(hasSlowLeader && node.core!.role === 'leader') && node.finishWrite()
    while (node.finishSave() || write() || node.finishApply() || node.finishRead());
    if (this.#polled === null) endRound(node.state!)
    normalize(node.state!, hasFallback)
  }

  transmit(from: NodeId, to: NodeId, sent: Message, entries: readonly TestEntry[]): void {
    const input = { kind: 'receive', from, message: normalized(sent), entries } as const
    const at = this.#options.ids.indexOf(to)
    if (sent.type === 'appendReply' || sent.type === 'voteReply') this.response = input
    else if (sent.type === 'vote' && sent.pre) {
      if (to === this.#polled) this.response = input
    } else if (this.linkedTo[at] !== 0) this.requests[at] = input
  }

  note(_node: TestNode, effect: Effect): void {
    this.effects.push(effect)
    if (effect.kind !== 'roleChanged') return
    const role = `${effect.role} ${effect.term}`
    if (role !== this.#role) this.requests.fill(null)
    this.#role = role
  }

  recordEvent(): void {}

  /** A commit without a majority shows in a later election instead. */
  countDurable(_entry: TestEntry, voters: readonly Member[]): number {
    return voters.length
  }
}
