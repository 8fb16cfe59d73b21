import {
  AccessField,
  Enforcement,
  IS_ACCOUNT,
  type RemotingCommand,
  userNamedIn
} from '../protocol/index.ts'
import { ANY_HOST, type Host } from './account.ts'

/** The address of a client, as its connection reports it. */
export interface Origin extends Host {
  readonly remoteAddress: string
  /** The host whose wrong passwords are counted, if not `remoteHost`; null if they are not. */
  readonly guessesFrom?: string | null
  /** Identifies a connection to a proxy, which has no object of its own on this server. */
  readonly connectionKey?: string | undefined
}

/** The sender of a request that has passed the gate. */
export interface Sender {
  /** Access key of the request; '' if it has none. */
  readonly user: string
  readonly origin: Origin
  /** Request code. */
  readonly code: number
  /** Whether the sender's proxy demands that its policies are enforced. */
  readonly isRequired?: boolean
  readonly client?: NamedClient | undefined
}

/** The user for whom a proxy, gateway or console acts. */
export interface NamedClient {
  readonly name: string
  /** False if it may be unknown to brokers, as the console's own users are. */
  readonly isAccount: boolean
  readonly host: Host
}

export function senderOf(request: RemotingCommand, origin: Origin): Sender {
  const name = userNamedIn(request)
  return {
    client: name === '' ? undefined : { name, isAccount: has(request, IS_ACCOUNT), host: ANY_HOST },
    user: nameIn(request),
    origin,
    code: request.code,
    isRequired: has(request, Enforcement.AUTHORIZATION)
  }
}

/** A request that the gate has rejected. */
export interface Denial {
  /** Has only its code and its account if a handler checked the permission. */
  readonly request: RemotingCommand
  readonly origin: Origin
  /** The topic or group for which a permission is missing, such as `Topic:Orders`. */
  readonly resource: string | null
  /** May be more detailed than the response. */
  readonly reason: string
  readonly isAuthenticated: boolean
  readonly response: RemotingCommand
}

export function has({ extFields }: RemotingCommand, field: string): boolean {
  return extFields?.[field] !== undefined
}

export function nameIn({ extFields }: RemotingCommand): string {
  return extFields?.[AccessField.ACCESS_KEY] ?? ''
}
