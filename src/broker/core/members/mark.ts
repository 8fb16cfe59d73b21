import {
  encodeHost,
  type FieldTexts,
  parseHostText,
  type RemotingCommand,
  RequestCode,
  requestOf,
  responseHeader,
  responseTo
} from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import type { Caller } from '../caller.ts'

const NOT_LEADER = responseTo(RequestCode.FORWARDED_REQUEST, { __LMQ_NL: '1' })

/** Returns a copy of the request for another member. */
export function wrapForwarded(
  request: RemotingCommand,
  mark: { address: string; heldMs: number }
): RemotingCommand {
  const { code, extFields } = requestOf(RequestCode.FORWARDED_REQUEST, {
    __LMQ_CODE: request.code,
    __LMQ_ADDR: mark.address,
    __LMQ_HELD: Math.round(mark.heldMs)
  })
  return { ...request, code, extFields: { ...request.extFields, ...extFields } }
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

/** Returns the client's request and address; null if the fields are invalid. */
export function unwrapForwarded(
  request: RemotingCommand,
  connection: Connection
): { request: RemotingCommand; caller: Caller } | null {
  const texts: FieldTexts<'FORWARDED_REQUEST'> = request.extFields ?? {}
  const { __LMQ_CODE: code, __LMQ_ADDR: address, __LMQ_HELD: held, ...rest } = texts
  if (code === undefined || address === undefined) return null
  const hostBytes = hostBytesOf(address)
  const heldMs = Number(held)
  if (hostBytes === null || !Number.isInteger(Number(code)) || !(heldMs >= 0)) return null
  return {
    request: { ...request, code: Number(code), extFields: rest },
    caller: { connection, address, hostBytes, forwarded: true, heldMs, account: '' }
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
  response.extFields = { ...response.extFields, ...NOT_LEADER.extFields }
  return response
}

export function isNotLeaderResponse(response: RemotingCommand): boolean {
  return responseHeader(RequestCode.FORWARDED_REQUEST, response).__LMQ_NL === '1'
}
