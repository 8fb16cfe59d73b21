import { Enforcement } from '../bodies/extensions/access.ts'
import type { RemotingCommand } from '../frames/command.ts'
import { IS_ACCOUNT, userNamedIn } from '../onBehalfOf.ts'
import { AccessField } from '../signature.ts'

/** Address of a client. */
export interface ClientHost {
  readonly remoteHost: string
  /** Address and port, 8 or 20 bytes. */
  readonly remoteHostBytes: Buffer
}

/** Stands for a client whose address is unknown. It gets what is allowed from some address. */
export const ANY_HOST: ClientHost = { remoteHost: 'any address', remoteHostBytes: Buffer.alloc(0) }

/** The address of a client, as its connection reports it. */
export interface Origin extends ClientHost {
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
  readonly host: ClientHost
}

export function senderOf(request: RemotingCommand, origin: Origin): Sender {
  const name = userNamedIn(request)
  return {
    client:
      name === '' ? undefined : { name, isAccount: hasField(request, IS_ACCOUNT), host: ANY_HOST },
    user: accessKeyOf(request),
    origin,
    code: request.code,
    isRequired: hasField(request, Enforcement.AUTHORIZATION)
  }
}

export function hasField({ extFields }: RemotingCommand, field: string): boolean {
  return extFields?.[field] !== undefined
}

export function accessKeyOf({ extFields }: RemotingCommand): string {
  return extFields?.[AccessField.ACCESS_KEY] ?? ''
}
