export type RemotingErrorCode =
  /** The address is not `host:port`. */
  | 'LMQ_BAD_ADDRESS'
  /** The peer could not be reached in time. The request was not sent. */
  | 'LMQ_CONNECT_FAILED'
  /** The connection ended while the request was pending. The peer may have executed it. */
  | 'LMQ_CONNECTION_CLOSED'
  /** No response arrived in time. The peer may have executed the request. */
  | 'LMQ_REQUEST_TIMEOUT'
  /** The limit of pending requests or bytes is reached. The request was not sent. */
  | 'LMQ_TOO_MANY_REQUESTS'
  /** The request is larger than a frame may be. It was not sent. */
  | 'LMQ_FRAME_TOO_LARGE'
  /** This client or server was closed. */
  | 'LMQ_CLOSED'

const RETRYABLE: Record<RemotingErrorCode, boolean> = {
  LMQ_BAD_ADDRESS: false,
  LMQ_CONNECT_FAILED: true,
  LMQ_CONNECTION_CLOSED: true,
  LMQ_REQUEST_TIMEOUT: true,
  LMQ_TOO_MANY_REQUESTS: true,
  LMQ_FRAME_TOO_LARGE: false,
  LMQ_CLOSED: false
}

/** A request that got no response. */
export class RemotingError extends Error {
  readonly code: RemotingErrorCode
  /** Whether a retry, here or elsewhere, may succeed. */
  readonly retryable: boolean
  /** Whether the request was sent, so that the peer may have executed it. */
  readonly mayHaveRun: boolean

  constructor(code: RemotingErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause })
    this.name = 'RemotingError'
    this.code = code
    this.retryable = RETRYABLE[code]
    this.mayHaveRun = code === 'LMQ_CONNECTION_CLOSED' || code === 'LMQ_REQUEST_TIMEOUT'
  }
}
