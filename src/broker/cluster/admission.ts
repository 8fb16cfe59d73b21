import type { Timer } from '../../platform/index.ts'
import type { Declaration } from '../../protocol/index.ts'
import type { RaftStatus } from '../../raft/index.ts'
import type { Admission, AdmissionRule, AdmissionState } from '../core/admission.ts'
import type { CoreContext } from '../core/context.ts'

type Needs = Pick<CoreContext, 'platform' | 'store' | 'term'>

/**
 * Derives from the rules of the core and of all features which requests this member serves, holds,
 * forwards or rejects. It does so when something changes, so that a request only reads the result.
 */
export class MemberAdmission implements Admission {
  readonly #follows: AdmissionRule = {
    action: 'holdWrites',
    applies: () => !this.#broker.term.isActive
  }
  state: AdmissionState = stateOf([this.#follows])
  takesNewWrites: boolean = false
  /** Called after `state` has changed. */
  onChange: () => void = () => {}
  readonly #broker: Needs
  /** Null until the Raft node has reported its role. */
  #status: RaftStatus | null = null
  #isStopping: boolean = false
  #hasHeldRequests: boolean = false
  #fencesLog: boolean = false
  /** Monotonic time at which the first lease expires, ms. */
  #expiresMs = Number.POSITIVE_INFINITY
  #timer: Timer | null = null

  /** Requests wait for the next leader. Probes still find this one: the transfer may fail. */
  readonly #transfer: AdmissionRule = {
    action: 'holdWrites',
    applies: () => this.#broker.store.raft.isHandingOver
  }
  readonly #stopping: AdmissionRule = {
    action: 'holdWrites',
    reason: 'this broker is stopping',
    applies: () => this.#isStopping
  }
  /** The core's rules, then those of the features. */
  readonly rules: AdmissionRule[] = [
    this.#follows,
    this.#transfer,
    this.#stopping,
    {
      action: 'rejectAll',
      reason:
        'this broker has lost its state and serves no clients until it has received a snapshot',
      applies: () => this.#status?.lacksState === true
    },
    {
      action: 'rejectAll',
      reason: 'this broker was removed from its group and serves no clients',
      applies: () => this.#status?.membership === 'removed'
    }
  ]

  constructor(broker: Needs) {
    this.#broker = broker
  }

  current(): AdmissionState {
    const expires = this.#expiresMs !== Number.POSITIVE_INFINITY
    if (expires && this.#broker.platform.clock.monotonicMs() >= this.#expiresMs) this.update()
    return this.state
  }

  update(): void {
    const inForce: AdmissionRule[] = []
    let expiresMs = Number.POSITIVE_INFINITY
    for (const rule of this.rules) {
      if (rule.applies()) inForce.push(rule)
      else expiresMs = Math.min(expiresMs, rule.expiresMs?.() ?? expiresMs)
    }
    if (expiresMs !== this.#expiresMs) {
      this.#expiresMs = expiresMs
      this.#awaitExpiry()
    }
    const { rules } = this.state
    if (inForce.length === rules.length && inForce.every((rule, at) => rule === rules[at])) return
    this.state = stateOf(inForce)
    this.#fencesLog = inForce.some(rule => rule.action === 'holdWrites' && rule.fencesLog)
    this.setHeld(this.#hasHeldRequests)
    this.onChange()
  }

  /** Sends read only a field, so a timer ends their lease. `mayAppend` covers a late one. */
  #awaitExpiry(): void {
    const { clock } = this.#broker.platform
    this.#timer?.cancel()
    if (this.#isStopping || this.#expiresMs === Number.POSITIVE_INFINITY) return
    this.#timer = clock.after(Math.max(1, this.#expiresMs - clock.monotonicMs()), () => {
      this.update()
      this.#awaitExpiry()
    })
  }

  roleChanged(status: RaftStatus): void {
    this.#status = status
    this.update()
  }

  /** Holds all further writes for the next leader. */
  stop(): void {
    this.#isStopping = true
    this.#timer?.cancel()
    this.update()
  }

  /** Notes whether requests are held. If a transfer fails, no new write may overtake them. */
  setHeld(hasHeldRequests: boolean): void {
    this.#hasHeldRequests = hasHeldRequests
    this.takesNewWrites = this.state.holdWrites === null && !hasHeldRequests
  }

  /** Returns whether an entry may be appended now. The store asks before it writes each one. */
  readonly mayAppend = (): boolean => {
    if (this.#expiresMs !== Number.POSITIVE_INFINITY) this.current()
    return !this.#fencesLog
  }

  /** Returns whether held requests may run here. */
  takesHeldWrites(): boolean {
    // The store fails the writes of a lost term before it reports the new role.
    return this.current().holdWrites === null && this.#broker.term.isActive
  }

  /** Returns whether this member serves clients' writes, or will if a running transfer fails. */
  acceptsWrites(): boolean {
    const holds = (rule: AdmissionRule) => rule.action === 'holdWrites' && rule !== this.#transfer
    return !this.current().rules.some(holds) && this.#broker.term.isActive
  }

  /** Returns whether a request for the leader runs here although writes are held. */
  handlesAnyway(handler: Declaration): boolean {
    return this.state.rules.some(rule => rule.action === 'holdWrites' && rule.handles?.(handler))
  }

  /** Returns whether a rule in force asks for that listing at the name servers. */
  isListed(listing: NonNullable<AdmissionRule['listing']>): boolean {
    return this.state.rules.some(rule => rule.listing === listing)
  }

  get isStopping(): boolean {
    return this.#isStopping
  }

  /** Why this member takes no new clients; null if it does. */
  get rejectionReason(): string | null {
    return textOf(this.#isStopping ? this.#stopping : this.state.rejectAll)
  }

  /** Why this member serves no messages although its group has a leader; null if it does. */
  get obstacle(): string | null {
    const { holdAll, rejectLocal } = this.current()
    return textOf(holdAll ?? rejectLocal) ?? this.writeProblem
  }

  /** Why this member holds writes although it leads; null if that is as brief as an election. */
  get writeProblem(): string | null {
    if (!this.#broker.term.isActive) return null
    const holds = this.current().rules.filter(({ action }) => action === 'holdWrites')
    return textOf(holds.find(rule => rule.reason !== undefined && rule !== this.#stopping) ?? null)
  }
}

function textOf(rule: AdmissionRule | null): string | null {
  return rule?.reason === undefined ? null : rule.reason + (rule.detail?.() ?? '')
}

function stateOf(rules: readonly AdmissionRule[]): AdmissionState {
  const forwardAll = rules.find(rule => rule.action === 'forwardAll') ?? null
  return {
    rules,
    // The receiver of forwarded requests checks their credentials.
    holdAll: forwardAll === null ? (rules.find(rule => rule.action === 'holdAll') ?? null) : null,
    forwardAll,
    rejectAll: rules.find(rule => rule.action === 'rejectAll') ?? null,
    holdWrites: rules.find(rule => rule.action === 'holdWrites') ?? null,
    rejectLocal: rules.find(rule => rule.action === 'rejectLocal') ?? null,
    rejectSends: rules.find(rule => rule.action === 'rejectSends') ?? null,
    isPaused: rules.some(rule => rule.action === 'holdWrites' && rule.pausesGroup)
  }
}
