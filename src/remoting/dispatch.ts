/** Passes received frames to the handlers, and responds on behalf of those that fail. */
import { reasonOf } from '../platform/index.ts'
import {
  CommandFlag,
  decodeCommand,
  encodeCommand,
  type Frame,
  fieldText,
  OWN_LANGUAGE,
  OWN_VERSION,
  ProtocolError,
  peekCode,
  type RemotingCommand,
  ResponseCode,
  response
} from '../protocol/index.ts'
import type { Endpoint } from './endpoint.ts'
import { rejectLongHeader } from './longHeaders.ts'
import type { OwnedConnection, RequestHead } from './types.ts'

const REMARK_CHARACTERS_MAX = 2_048

/**
 * Handles a frame. Returns null if that is done, else a promise that resolves when the handler is.
 * Throws ProtocolError for an unreadable frame.
 */
export function dispatch(
  endpoint: Endpoint,
  connection: OwnedConnection,
  frame: Frame
): Promise<void> | null {
  const { frameHandlers, limits } = endpoint
  if (frame.bodyAt - frame.headerAt > limits.headerBytesMax) {
    rejectLongHeader(connection, frame, limits.headerBytesMax)
    return null
  }
  if (frameHandlers !== null) {
    const handler = frameHandlers.get(peekCode(frame))
    if (handler !== undefined) {
      try {
        if (handler(frame, connection)) return null
      } catch (error) {
        respondWithError(endpoint, connection, decodeCommand(frame), error)
        return null
      }
    }
  }
  const command = decodeCommand(frame)
  // The handler may continue after this tick, and the shared receive buffer is reused.
  if (command.body?.buffer === endpoint.received.buffer) command.body = Buffer.from(command.body)
  if ((command.flag & CommandFlag.response) === 0)
    return handleRequest(endpoint, connection, command)
  connection.responded(command)
  return null
}

function handleRequest(
  endpoint: Endpoint,
  connection: OwnedConnection,
  request: RemotingCommand
): Promise<void> | null {
  const handler = endpoint.handlers.get(request.code) ?? endpoint.defaultHandler
  if (handler === null) {
    const remark = ` request type ${request.code} not supported`
    connection.respond(request, response(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, remark))
    return null
  }
  connection.track(request, request.flag, Number(fieldText(request, 'queueOffset') ?? 0))
  const fail = (error: unknown): void => respondWithError(endpoint, connection, request, error)
  try {
    const result = handler(request, connection)
    if (result instanceof Promise)
      return result
        .then(value => {
          if (value !== null) connection.respond(request, value)
        }, fail)
        .catch(fail)
    if (result !== null) connection.respond(request, result)
  } catch (error) {
    fail(error)
  }
  return null
}

/**
 * Responds on behalf of a handler that threw. A ProtocolError is the client's fault; any other
 * error is ours.
 */
function respondWithError(
  { rateLimitedLog }: Endpoint,
  connection: OwnedConnection,
  request: RequestHead & { readonly code: number },
  error: unknown
): void {
  const message = reasonOf(error)
  if (!(error instanceof ProtocolError)) {
    rateLimitedLog.warn('LMQ7038: Request handler failed', {
      code: request.code,
      remote: connection.remoteAddress,
      error: error instanceof Error ? (error.stack ?? message) : message
    })
  }
  const { opaque, flag, serializeType } = request
  connection.respond(
    // A malformed request is not deferred: no retry can succeed.
    error instanceof ProtocolError ? { opaque, flag, serializeType } : request,
    response(ResponseCode.SYSTEM_ERROR, message.slice(0, REMARK_CHARACTERS_MAX))
  )
}

/** Fills in the fields that make `reply` the response to a request, and encodes it. */
export function encodeResponse(request: RequestHead, reply: RemotingCommand): Buffer[] {
  reply.opaque = request.opaque
  reply.serializeType = request.serializeType
  reply.flag = CommandFlag.response
  reply.language = OWN_LANGUAGE
  reply.version = OWN_VERSION
  return encodeCommand(reply)
}
