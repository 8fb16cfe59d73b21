import type { Clock, Timer } from '../../../platform/index.ts'

/** Time for the leader to register by itself, or for this member to learn that it is gone, ms. */
const CONFIRM_MS = 300

/** The leader as a follower knows it. */
export interface KnownLeader {
  readonly term: number
  readonly brokerAddr: string
  readonly haServerAddr: string
  /** Grows with each change of the routes that the follower has applied. */
  readonly topicChanges: number
  /** Client addresses of all members. */
  readonly members: readonly string[]
}

/** The leader as a name server lists it. RocketMQ's do not report `topicChanges`. */
interface ListedLeader {
  readonly masterAddr: string | undefined
  readonly topicChanges: number | undefined
}

/** Decides when a follower registers its leader with a name server that misses it (R-E17). */
export class LeaderRelay {
  readonly #clock: Clock
  readonly #register: () => void
  /** The leader that the name server missed at its last response; null if it was up to date. */
  #missed: KnownLeader | null = null
  #confirmation: Timer | null = null
  #relayedTerm: number | null = null

  /** `register` repeats the follower's own registration. */
  constructor(clock: Clock, register: () => void) {
    this.#clock = clock
    this.#register = register
  }

  /** Whether this member has ever registered a leader there. */
  get hasRelayed(): boolean {
    return this.#relayedTerm !== null
  }

  /** Evaluates the response to an own registration. Returns whether to register the leader now. */
  isDue(leader: KnownLeader | null, listed: ListedLeader): boolean {
    if (this.#confirmation !== null) return false
    const missed = this.#missed
    this.#missed = null
    // A broker outside the group is a conflict of names, which the leaders report.
    if (leader === null || !leader.members.includes(listed.masterAddr ?? leader.brokerAddr))
      return false
    if (missed?.term === leader.term && this.#misses(missed, listed)) {
      this.#relayedTerm = leader.term
      return true
    }
    if (!this.#misses(leader, listed)) return false
    this.#missed = leader
    this.#confirmation = this.#clock.after(CONFIRM_MS, () => {
      this.#confirmation = null
      this.#register()
    })
    return false
  }

  #misses(leader: KnownLeader, { masterAddr, topicChanges }: ListedLeader): boolean {
    if (masterAddr !== leader.brokerAddr) return true
    // Such a name server does not show whether the leader has taken over its registration.
    if (topicChanges === undefined) return this.#relayedTerm === leader.term
    return topicChanges < leader.topicChanges
  }

  close(): void {
    this.#confirmation?.cancel()
  }
}
