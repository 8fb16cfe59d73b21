import { type Origin, type RemotingCommand, type Sender, senderOf } from '../../protocol/index.ts'
import type { Connection, FailedAt } from '../../remoting/index.ts'
import { hostOf } from './limits/index.ts'

/**
 * The sender of a request. A request forwarded by another member comes over that member's
 * connection.
 */
export interface Caller {
  /** Connection for the response; the member's if `forwarded`. */
  readonly connection: Connection
  /** `ip:port` of the client itself, IPv6 in brackets. */
  readonly address: string
  /** Address and port as a stored message's born host, 8 or 20 bytes. */
  readonly hostBytes: Buffer
  /** Whether another member forwarded the request. It is not forwarded again. */
  readonly forwarded: boolean
  /** How long that member held the request, ms; 0 if it came directly. */
  readonly heldMs: number
  /** The account whose quotas apply: the signer, or the client of a proxy; '' if there is none. */
  readonly account: string
  /**
   * Gets the response of a held or forwarded request instead of the connection, even if that is
   * closed. It gets null if RocketMQ has taken the request over.
   */
  readonly onResponse?: (reply: RemotingCommand | null) => void
  /** Gets the place of the message that a kept send-back means. */
  readonly onFound?: (at: FailedAt) => void
}

/** Null if the response is sent later through `caller.connection.respond`, or never. */
export type HandlerResult = RemotingCommand | null | Promise<RemotingCommand | null>

/** Responds to a request that was held or forwarded. */
export function respondTo(caller: Caller, request: RemotingCommand, reply: RemotingCommand): void {
  if (caller.onResponse === undefined) caller.connection.respond(request, reply)
  else caller.onResponse(reply)
}

/** Returns the address of the client itself, for `AccessGate`. */
export function originOf({ connection, address, hostBytes, forwarded }: Caller): Origin {
  if (!forwarded) return connection
  const remoteHost = address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '')
  return { remoteHost, remoteHostBytes: hostBytes, remoteAddress: address }
}

/** Returns the owner of what a caller uses of a shared limit: its account, or else its host. */
export function shareOwnerOf({ account, address }: Pick<Caller, 'account' | 'address'>): string {
  return account || hostOf(address)
}

/** Returns the client that sent a request, for `AccessGate`. */
export function clientOf(request: RemotingCommand, caller: Caller): Sender {
  return senderOf(request, originOf(caller))
}
