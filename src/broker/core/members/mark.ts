import { encodeHost, parseHostText, type RemotingCommand } from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { Caller } from '../caller.ts'

/**
 * Code of a forwarded request. No client uses it, and the hot path ignores it. The real code and
 * the client's address are in header fields. Only members of the group may send it.
 */
export const FORWARDED_REQUEST = 9_900

const fields = {
  code: '__LMQ_CODE',
  oldKey: '__LMQ_FWD',
  address: '__LMQ_ADDR',
  heldMs: '__LMQ_HELD',
  /** In a response: the receiver does not lead and did nothing. */
  notLeader: '__LMQ_NL'
} as const

/** Returns a copy of the request for another member. */
export function wrapForwarded(
  request: RemotingCommand,
  mark: { oldKey: string | null; address: string; heldMs: number }
): RemotingCommand {
  return {
    ...request,
    code: FORWARDED_REQUEST,
    extFields: {
      ...request.extFields,
      [fields.code]: String(request.code),
      ...(mark.oldKey === null ? {} : { [fields.oldKey]: mark.oldKey }),
      [fields.address]: mark.address,
      [fields.heldMs]: String(Math.round(mark.heldMs))
    }
  }
}

/** Returns the caller of a request that was not forwarded: the other end of the connection. */
export function directCaller(connection: Connection, account: string): Caller {
  return {
    connection,
    address: connection.remoteAddress,
    hostBytes: connection.remoteHostBytes,
    forwarded: false,
    heldMs: 0,
    account
  }
}

/**
 * Returns the client's request and address, and the key that members of old versions add; null if
 * the fields are invalid.
 */
export function unwrapForwarded(
  request: RemotingCommand,
  connection: Connection
): { request: RemotingCommand; caller: Caller; oldKey: string | undefined } | null {
  const {
    [fields.code]: code,
    [fields.oldKey]: oldKey,
    [fields.address]: address,
    [fields.heldMs]: held,
    ...rest
  } = request.extFields ?? {}
  if (code === undefined || address === undefined) return null
  const hostBytes = hostBytesOf(address)
  const heldMs = Number(held)
  if (hostBytes === null || !Number.isInteger(Number(code)) || !(heldMs >= 0)) return null
  return {
    request: { ...request, code: Number(code), extFields: rest },
    caller: { connection, address, hostBytes, forwarded: true, heldMs, account: '' },
    oldKey
  }
}

function hostBytesOf(address: string): Buffer | null {
  const host = parseHostText(address)
  if (host === null) return null
  try {
    return encodeHost(host.address, host.port)
  } catch {
    return null
  }
}

/** Marks a response to state that this node does not lead and did nothing. */
export function markNotLeader(response: RemotingCommand): RemotingCommand {
  response.extFields = { ...response.extFields, [fields.notLeader]: '1' }
  return response
}

export function isNotLeaderResponse(response: RemotingCommand): boolean {
  return response.extFields?.[fields.notLeader] === '1'
}
