export type ProtocolErrorCode =
  /** A frame cannot be read. It gets no response, and its connection must be closed. */
  | 'LMQ_BAD_FRAME'
  /** A header field is missing or does not parse; the request can still get a response. */
  | 'LMQ_BAD_HEADER'
  /**
   * A body (JSON, batch, stored message, properties) does not parse; the request can still get a
   * response.
   */
  | 'LMQ_BAD_BODY'

/** The peer sent bytes that cannot be decoded. Retrying with the same bytes never helps. */
export class ProtocolError extends Error {
  readonly code: ProtocolErrorCode
  readonly retryable = false

  constructor(code: ProtocolErrorCode, message: string, options?: { cause: unknown }) {
    super(message, options)
    this.name = 'ProtocolError'
    this.code = code
  }
}
