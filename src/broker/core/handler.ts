import type { RemotingCommand } from '../../protocol/index.ts'
import type { Caller } from './caller.ts'
import type { CoreContext } from './context.ts'

export type { Caller }

/** null if the request is answered later through `caller.connection.respond`, or never. */
export type Answer = RemotingCommand | null | Promise<RemotingCommand | null>

/**
 * Handles one request code. A throw or rejection is answered with SYSTEM_ERROR (1) and its message.
 * After a NotLeaderError of a handler that needs the leader, the next leader gets the request.
 */
export interface Handler<Context = CoreContext> {
  readonly code: number
  /**
   * Whether only the leader can do it. Other members forward the request, and hold it up to
   * `forwardHoldMillis` while there is no leader.
   */
  readonly needsLeader: boolean
  /** Whether the leader does it as long as this member does not know the group's consumers. */
  readonly needsKnownConsumers?: true
  /**
   * Answer if no leader is elected in time: `refuse` (default) sends SERVICE_NOT_AVAILABLE (14),
   * `silence` nothing, for requests for which clients take any error as "no offset".
   */
  readonly withoutLeader?: 'refuse' | 'silence'
  /** Whether a slave answers it itself while its master is gone. */
  readonly servedWithoutMaster?: true
  /** Whether it is about this member alone: no other one answers for it while it restarts. */
  readonly aboutThisMember?: true
  /** Whether a node that was removed from its group answers it too. */
  readonly servedAfterRemoval?: true
  /** Whether it can safely run twice: if its leader fails, the request is sent to the next one. */
  readonly repeatable?: true
  /**
   * Returns how long the leader may hold the request, ms. Members that forward it wait that much
   * longer.
   */
  heldMs?(request: RemotingCommand): number
  /** A property, so that the compiler rejects a handler that needs more than it is given. */
  readonly handle: (request: RemotingCommand, caller: Caller, broker: Context) => Answer
}

/** Returns the handler with its context filled in, for code in a lower layer. */
export function withContext<Context>(handler: Handler<Context>, context: Context): Handler {
  return { ...handler, handle: (request, caller) => handler.handle(request, caller, context) }
}
