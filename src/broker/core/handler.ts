import type { RemotingCommand } from '../../protocol/index.ts'
import type { Caller } from './caller.ts'
import type { CoreContext } from './context.ts'

export type { Caller }

/** Null if the response is sent later through `caller.connection.respond`, or never. */
export type HandlerResult = RemotingCommand | null | Promise<RemotingCommand | null>

/**
 * Handles one request code. An exception or rejection results in SYSTEM_ERROR (1) with its message.
 * If a handler that needs the leader throws NotLeaderError, the request is forwarded to the next
 * leader.
 */
export interface Handler<Context = CoreContext> {
  readonly code: number
  /**
   * Whether only the leader can handle it. Other members forward the request, and hold it for up to
   * `forwardHoldMillis` while there is no leader.
   */
  readonly needsLeader: boolean
  /** Whether it is forwarded to the leader until this member knows the group's consumers. */
  readonly needsKnownConsumers?: true
  /**
   * The response if no leader is elected in time: `reject` (default) sends SERVICE_NOT_AVAILABLE
   * (14). `silence` sends nothing, for requests whose clients interpret any error as "no offset".
   */
  readonly withoutLeader?: 'reject' | 'silence'
  /** Whether a slave handles it itself while its master is down. */
  readonly servedWithoutMaster?: true
  /**
   * Whether it concerns only this member, so that no other member responds for it while it
   * restarts.
   */
  readonly aboutThisMember?: true
  /** Whether a node that was removed from its group still handles it. */
  readonly servedAfterRemoval?: true
  /** Whether it is idempotent: if its leader fails, the request is sent to the next one. */
  readonly repeatable?: true
  /**
   * Returns how long the leader may hold the request, ms. Members that forward it wait that much
   * longer.
   */
  heldMs?(request: RemotingCommand): number
  /**
   * Handles a retry of a request that this member accepted as leader, of which its successor knows
   * nothing. Returns false if the request is none, and must be forwarded.
   */
  takesRetry?(request: RemotingCommand, caller: Caller): boolean
  /** A property, so that the compiler rejects a handler that needs more than it is given. */
  readonly handle: (request: RemotingCommand, caller: Caller, broker: Context) => HandlerResult
}

/** Returns the handler with its context filled in, for code in a lower layer. */
export function withContext<Context>(handler: Handler<Context>, context: Context): Handler {
  return { ...handler, handle: (request, caller) => handler.handle(request, caller, context) }
}
