/**
 * Kind of failure of a `ClientError`.
 *
 * | code | meaning |
 * |---|---|
 * | `BAD_ARGUMENT` | an argument is invalid; nothing was sent |
 * | `NOT_STARTED`, `CLOSED` | the client has not been started, or was closed |
 * | `NO_NAME_SERVER` | no name server responded |
 * | `NO_ROUTE` | no route exists for the topic |
 * | `NO_LEADER` | the broker group currently has no leader |
 * | `CONNECTION` | a server is unreachable or the connection broke; the request may have arrived |
 * | `TIMEOUT` | no response arrived in time; the request may have arrived |
 * | `MOVED` | another broker has become the leader |
 * | `REFUSED` | a server rejected the request with the code in `responseCode` |
 * | `MALFORMED_ANSWER` | a response or reply cannot be decoded |
 * | `TOO_MANY_IN_FLIGHT` | a limit of this client was reached |
 * | `ABORTED` | the caller's `signal` fired; the request may have arrived |
 * | `INVALID_MESSAGE` | a received message is not JSON, or does not match its schema |
 * | `RESPONDER_FAILED` | the consumer that handled the request failed; the message has the reason |
 */
export type ClientErrorCode =
  | 'BAD_ARGUMENT'
  | 'NOT_STARTED'
  | 'CLOSED'
  | 'NO_NAME_SERVER'
  | 'NO_ROUTE'
  | 'NO_LEADER'
  | 'CONNECTION'
  | 'TIMEOUT'
  | 'MOVED'
  | 'REFUSED'
  | 'MALFORMED_ANSWER'
  | 'TOO_MANY_IN_FLIGHT'
  | 'ABORTED'
  | 'INVALID_MESSAGE'
  | 'RESPONDER_FAILED'

/** Details of a `ClientError`. */
export interface ClientErrorDetails {
  /** RocketMQ's response code, if a server responded. */
  responseCode?: number
  /** `host:port` of the server concerned. */
  address?: string
  cause?: unknown
}

const RETRYABLE: ReadonlySet<ClientErrorCode> = new Set([
  'NO_NAME_SERVER',
  'NO_ROUTE',
  'NO_LEADER',
  'CONNECTION',
  'TIMEOUT',
  'MOVED',
  'TOO_MANY_IN_FLIGHT'
])

/**
 * Response codes after which the same request may succeed (`DefaultMQProducer.retryResponseCodes`).
 */
const RETRYABLE_RESPONSES: ReadonlySet<number> = new Set([1, 2, 14, 16, 17, 204, 205, 215, 1500])

/**
 * The error with which all calls reject, except for errors thrown by the application's own
 * functions. `message` is one sentence.
 */
export class ClientError extends Error {
  override readonly name = 'ClientError'
  /** Kind of failure. */
  readonly code: ClientErrorCode
  /** The server's response code, or null if no server responded. */
  readonly responseCode: number | null
  /** `host:port` of the server; null if none was involved. */
  readonly address: string | null
  /** Whether the same call may succeed later without changes. */
  readonly retryable: boolean

  constructor(code: ClientErrorCode, message: string, details: ClientErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = code
    this.responseCode = details.responseCode ?? null
    this.address = details.address ?? null
    this.retryable =
      RETRYABLE.has(code) ||
      (code === 'REFUSED' && RETRYABLE_RESPONSES.has(details.responseCode ?? -1))
  }
}

/** Creates the error for a response with an unexpected code. */
export function rejectionError(
  address: string,
  responseCode: number,
  remark: string | null
): ClientError {
  const text = remark === null || remark === '' ? `code ${responseCode} without a remark` : remark
  // Brokers use RocketMQ's remark, which does not name the setting.
  const hint =
    text.startsWith('timer message illegal, the delay time') && !text.includes('timerMaxDelaySec')
      ? `. The brokers' timerMaxDelaySec sets the limit`
      : ''
  return exactRejectionError(address, responseCode, text + hint)
}

/** Returns REFUSED with exactly this text. */
export function exactRejectionError(
  address: string,
  responseCode: number,
  text: string
): ClientError {
  return new ClientError('REFUSED', text, { responseCode, address })
}

/** Throws if there are errors: the only one, or one like the first with the messages of all. */
export function throwAll(errors: readonly unknown[]): void {
  if (errors.length === 0) return
  const [first] = errors
  const messages = new Set(errors.map(error => asError(error).message))
  if (messages.size === 1 || !(first instanceof ClientError)) throw first
  const details = first.responseCode === null ? {} : { responseCode: first.responseCode }
  throw new ClientError(first.code, [...messages].join('; '), { ...details, cause: first })
}

export function badArgument(message: string): ClientError {
  return new ClientError('BAD_ARGUMENT', message)
}

export function closedError(cause?: unknown): ClientError {
  return new ClientError('CLOSED', 'the client was closed', { cause })
}

/** Wraps a thrown value in an error, appending its message to `message`. */
export function wrapError(code: ClientErrorCode, message: string, cause: unknown): ClientError {
  return new ClientError(code, `${message}: ${asError(cause).message}`, { cause })
}

export function malformedResponse(address: string, cause: unknown): ClientError {
  const message = `the response from ${address} cannot be decoded: ${asError(cause).message}`
  return new ClientError('MALFORMED_ANSWER', message, { address, cause })
}

/** Converts a thrown value to an error with a message. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown), { cause: thrown })
}

/**
 * Replaces an error's stack with that of `callSite`, because the stack of a timer or connection
 * callback does not lead to the application.
 */
export function withCallSite(error: ClientError, callSite: Error): ClientError {
  const [, ...frames] = (callSite.stack ?? '').split('\n')
  error.stack = [`${error.name}: ${error.message}`, ...frames].join('\n')
  return error
}

/** Whether the error is a rejection with this response code. */
export function isRejection(error: unknown, responseCode: number): error is ClientError {
  return error instanceof ClientError && error.responseCode === responseCode
}

/** Returns a `catch` handler that turns a ClientError with this code into null. */
export function nullOnCode(code: ClientErrorCode): (error: unknown) => null {
  return error => {
    if (error instanceof ClientError && error.code === code) return null
    throw error
  }
}
