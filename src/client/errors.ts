/**
 * Kind of failure of a `ClientError`.
 *
 * | code | meaning |
 * |---|---|
 * | `BAD_ARGUMENT` | what was given cannot be right; nothing was sent |
 * | `NOT_STARTED`, `CLOSED` | the client was not started yet, or closed |
 * | `NO_NAME_SERVER` | none of the name servers answered |
 * | `NO_ROUTE` | no name server knows the topic |
 * | `NO_LEADER` | the broker group has no leader at present |
 * | `CONNECTION` | a server is unreachable, or the connection broke: a request may have arrived |
 * | `TIMEOUT` | no answer in time: what was sent may have arrived |
 * | `MOVED` | another broker leads by now |
 * | `REFUSED` | a server answered with the code in `responseCode` |
 * | `MALFORMED_ANSWER` | an answer that cannot be read |
 * | `TOO_MANY_IN_FLIGHT` | a limit of this client was reached |
 * | `ABORTED` | the `signal` that was given fired: what was sent may have arrived |
 * | `INVALID_MESSAGE` | a received message is no JSON, or does not fit its schema |
 * | `ANSWER_FAILED` | the consumer that was asked failed, for the reason in the message |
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
  | 'ANSWER_FAILED'

/** Details of a `ClientError`. */
export interface ClientErrorDetails {
  /** RocketMQ's response code if a server answered, else null. */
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
 * The error of every rejected call, except for what functions of the application throw. `message`
 * is one sentence.
 */
export class ClientError extends Error {
  override readonly name = 'ClientError'
  /** Kind of failure. */
  readonly code: ClientErrorCode
  /** Response code of the server; null if none answered. */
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

/** Creates the error for an answer with an unexpected code. */
export function refused(address: string, responseCode: number, remark: string | null): ClientError {
  const text = remark === null || remark === '' ? `code ${responseCode} without a remark` : remark
  return new ClientError('REFUSED', text, { responseCode, address })
}

export function badArgument(message: string): ClientError {
  return new ClientError('BAD_ARGUMENT', message)
}

export function closedError(cause?: unknown): ClientError {
  return new ClientError('CLOSED', 'the client was closed', { cause })
}

/** Creates the error for something that was thrown, whose message stands behind `message`. */
export function because(code: ClientErrorCode, message: string, cause: unknown): ClientError {
  return new ClientError(code, `${message}: ${asError(cause).message}`, { cause })
}

export function malformedAnswer(address: string, cause: unknown): ClientError {
  const message = `the answer of ${address} cannot be read: ${asError(cause).message}`
  return new ClientError('MALFORMED_ANSWER', message, { address, cause })
}

/** Converts a thrown value to an error with a message. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown), { cause: thrown })
}

/**
 * Gives an error the stack of an earlier call, where `place` was created: that of a timer or a
 * connection does not lead to the application.
 */
export function placed(error: ClientError, place: Error): ClientError {
  const [, ...frames] = (place.stack ?? '').split('\n')
  error.stack = [`${error.name}: ${error.message}`, ...frames].join('\n')
  return error
}

/** Whether the error is a rejection with this response code. */
export function isRefusal(error: unknown, responseCode: number): error is ClientError {
  return error instanceof ClientError && error.responseCode === responseCode
}
