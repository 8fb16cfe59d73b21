/**
 * A header that is filled from a frame's bytes in one pass, without a command or any allocation.
 * The object is reused: its values are valid until the next scan, and only as long as the frame's
 * bytes are.
 */
export abstract class HotHeader {
  code = 0
  language = 0
  version = 0
  opaque = 0
  /** CommandFlag bits of the frame. */
  commandFlag = 0
  serializeType = 0

  /** Sets all custom fields to their defaults. */
  abstract reset(): void
  /**
   * Sets a custom field; its value is unescaped and may be in another buffer. Returns false if it
   * does not parse, in which case the caller must decode the frame.
   */
  abstract setField(
    keySource: Buffer,
    keyAt: number,
    keyBytes: number,
    bytes: Buffer,
    at: number,
    length: number
  ): boolean
  /** Returns false if a required field is missing. */
  abstract complete(): boolean
}
