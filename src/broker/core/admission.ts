import {
  type Declaration,
  type RemotingCommand,
  ResponseCode,
  response
} from '../../protocol/index.ts'
import type { Caller } from './caller.ts'

/** What a rule does while it is in force, and to which requests. The first listed acts first. */
interface Actions {
  /** Holds requests before their credentials are checked, then rejects them. */
  holdAll: {
    readonly reason: string
    exempts(handler: Declaration): boolean
    /** Resolves when the request has waited long enough. */
    wait(): Promise<void>
  }
  /** Passes all requests, except those about this member, to a broker outside the group. */
  forwardAll: {
    forward(handler: Declaration, request: RemotingCommand, caller: Caller): void
    /** Takes the requests that were held for a leader. Without it, they stay held. */
    release?(handler: Declaration, request: RemotingCommand, caller: Caller): void
  }
  /** Rejects all requests, except those that are declared as `servedAfterRemoval`. */
  rejectAll: { readonly reason: string }
  /** Keeps requests for the leader from running here: they are forwarded to it, or held. */
  holdWrites: {
    /** Returns whether this member handles the request anyway, whichever rules hold writes. */
    handles?(handler: Declaration): boolean
    /** Also holds every entry that this leader makes on its own, at the store's `WriteGate`. */
    readonly fencesLog?: true
    /** The leader holds them too, so nothing is forwarded, and they wait without a time limit. */
    readonly pausesGroup?: true
  }
  /** Rejects what this member would allow or deny by itself. Forwarding continues. */
  rejectLocal: {
    readonly reason: string
    exempts(handler: Declaration, request: RemotingCommand, caller: Caller): boolean
    /** Resolves when a request is to be dispatched again; null if it is rejected at once. */
    wait(): Promise<void> | null
  }
  /** Rejects new messages, except those that no other broker group could take instead. */
  rejectSends: {
    readonly reason: string
    /** Returns the response to a send; null if the topic is exempt. Called for each message. */
    rejection(topic: string): { readonly code: number; readonly remark: string } | null
  }
}

interface Rule {
  /**
   * Returns whether the rule is in force. It is asked after each change of this member's role;
   * after any other change of the result, its feature calls `Admission.update`.
   */
  applies(): boolean
  /** Returns the monotonic time, in ms, from which it applies unless a lease is renewed. */
  expiresMs?(): number
  /**
   * What clients and probes are told; it needs a row in docs/reference/rejections.md. Without one,
   * a request that is held for too long fails as during an election.
   */
  readonly reason?: string
  /** Returns the text that follows the reason. */
  detail?(): string
  /** How name servers list this member meanwhile: not at all, or as id 0 although it follows. */
  readonly listing?: 'none' | 'leader'
  /** Ends the features' leader work, and begins it again afterwards. */
  readonly suspendsLeader?: true
}

type Action = keyof Actions

/** A reason for a member not to serve some requests. Features list theirs in `admission`. */
export type AdmissionRule<A extends Action = Action> = {
  [Each in A]: Rule & { readonly action: Each } & Actions[Each]
}[A]

/** For each action, the first rule in force; all are null while the member serves everything. */
export type AdmissionState = { readonly [A in Action]: AdmissionRule<A> | null } & {
  /** All rules in force. */
  readonly rules: readonly AdmissionRule[]
  /** Whether one of them has `pausesGroup`. */
  readonly isPaused: boolean
}

/** Decides which requests this member serves (cluster/admission.ts). */
export interface Admission {
  /** The state at the last change. A lease may have expired since, if a timer is late. */
  readonly state: AdmissionState
  /** Whether a new request for the leader may run here now. */
  readonly takesNewWrites: boolean
  /** Returns the state, after checking the leases against the clock. */
  current(): AdmissionState
  /** Asks all rules again. Never call it for each message. */
  update(): void
}

/** Returns the temporary rejection of a request by a rule. */
export function unavailable({ reason }: { readonly reason: string }): RemotingCommand {
  return response(ResponseCode.SERVICE_NOT_AVAILABLE, reason)
}
