import type { RaftStatus } from '../../raft/index.ts'
import type { Connection } from '../../remoting/index.ts'
import type { AdmissionRule } from './admission.ts'
import type { ConsumeFeature } from './consumeHooks.ts'
import type { CoreContext } from './context.ts'
import type { MetricFamilies } from './families.ts'
import type { Handler, Handlers } from './handler.ts'
import type { LeaderTerm } from './leaderTerm.ts'
import type { PinnedMessages } from './pinned.ts'

/**
 * The hooks that a feature provides to the broker; all are optional. `Context` is the context of
 * the feature's layer, which its handlers receive. features.ts lists all features.
 * `SendFeature` adds the hooks for sends.
 */
export interface Feature<Context = CoreContext> extends ConsumeFeature {
  /** Set by the features that a configuration or a log can require (requirements.ts). */
  readonly name?: string
  /** Returns the handlers of its request codes. Called once, before the start. */
  handlers?(): Handlers<Context>
  /** Wraps the handler of each request, of any feature. A later feature's wrapper runs first. */
  around?(handler: Handler): Handler
  /** Its reasons not to serve requests. Of two rules with the same action, the first one acts. */
  readonly admission?: readonly AdmissionRule[]
  /** Called once, before the Raft node starts. If it fails, so does the broker's start. */
  open?(): void | Promise<void>
  /**
   * Begins work that every member does. Called once, before the server accepts clients. The Raft
   * node runs already, so `roleChanged` and `lead` may have been called.
   */
  start?(): void
  /** Called once, when the server listens and the broker has begun to register. */
  announce?(): void
  /** Called when the broker begins to stop, before it transfers the leadership. */
  stopping?(): void
  /** Ends what `start` began. Called after the last term has ended. */
  stop?(): void
  /** Called after the server has stopped, and before the store does. */
  close?(): void | Promise<void>
  /**
   * Begins the leader's work. All entries of earlier leaders are applied. Timers, listeners and
   * state are registered with the term, which ends them.
   */
  lead?(term: LeaderTerm): void
  /**
   * Creates the state without which a group must not serve. Each leader calls it before it
   * registers, and again after a rejection.
   */
  initialize?(): Promise<void>
  /**
   * Takes over what a new group needs from its cluster, calls `initialize`, and clears `JOINING`.
   * Resolves after the first attempt, and continues until one succeeds. At most one feature has it.
   */
  joinCluster?(term: LeaderTerm, initialize: () => Promise<void>): Promise<void>
  /** Called on every member when its role or its group's leader changes, before `lead`. */
  roleChanged?(status: RaftStatus): void
  /** Clears the state of a client's closed connection. */
  closed?(connection: Connection): void
  /** Its messages that pin old segments of the log. */
  readonly pinned?: PinnedMessages
  /** Adds its metrics to a scrape. */
  metrics?(families: MetricFamilies): void | Promise<void>
}

/** Returns a feature that consists of request handlers. */
export function requests<Context>(handlers: Handlers<Context>): Feature<Context> {
  return { handlers: () => handlers }
}
