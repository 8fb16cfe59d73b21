import { decodeCommand, type Frame, ResponseCode } from '../../src/protocol/index.ts'

const DIGITS = 6
const SUCCESS = Buffer.from(`{"code":${ResponseCode.SUCCESS},`)
const KEY = Buffer.from('"opaque":')

/**
 * Extracts code and opaque from send responses, for six-digit opaques. In a JSON response, the part
 * after the opaque is constant per connection, so from the second response on the opaque is located
 * from the end. Everything else is scanned as a client would. A load generator must not take CPU
 * from the brokers that it measures.
 */
export class ResponseReader {
  code = 0
  opaque = 0
  /** From the end of the opaque to the end of the header. */
  #tailBytes = -1

  /** Throws ProtocolError if the response is malformed. */
  read(frame: Frame): void {
    const { bytes, headerAt, bodyAt } = frame
    const digitsAt = bodyAt - this.#tailBytes - DIGITS
    if (
      this.#tailBytes >= 0 &&
      digitsAt - KEY.length > headerAt + SUCCESS.length &&
      standsAt(bytes, headerAt, SUCCESS) &&
      standsAt(bytes, digitsAt - KEY.length, KEY)
    ) {
      this.code = ResponseCode.SUCCESS
      this.opaque = 0
      for (let at = digitsAt; at < digitsAt + DIGITS; at += 1)
        this.opaque = this.opaque * 10 + bytes[at]! - 48
      return
    }
    const { code, opaque } = decodeCommand(frame)
    this.code = code
    this.opaque = opaque
    const keyAt = bytes.lastIndexOf(KEY, bodyAt - 1)
    this.#tailBytes = keyAt < headerAt ? -1 : bodyAt - keyAt - KEY.length - DIGITS
  }
}

function standsAt(bytes: Uint8Array, at: number, expected: Uint8Array): boolean {
  for (let i = 0; i < expected.length; i += 1) if (bytes[at + i] !== expected[i]) return false
  return true
}
