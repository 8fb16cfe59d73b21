/**
 * Checks a request's signature in its frame. `signature.ts` does the same for a decoded request,
 * with the same result, in five times the time.
 */
import { createHmac, hash } from 'node:crypto'
import type { Frame } from '../frames/frame.ts'
import { ON_BEHALF_OF } from '../onBehalfOf.ts'
import { AccessField } from '../signature.ts'
import { HotHeader } from './hotHeader.ts'
import { names } from './names.ts'
import { scanHeader } from './scanHeader.ts'

/** Sizes of SHA-1, bytes. */
const BLOCK_BYTES = 64
const DIGEST_BYTES = 20
/** Length of a digest in Base64. */
const SIGNATURE_BYTES = 28
/** Maximum size of a header's values, and of a body that is copied after them. */
const VALUES_BYTES_MAX = 40 * 1024
const COPIED_BYTES_MAX = 16 * 1024
/** A loop copies a value of up to this size faster than a native call. */
const LOOPED_BYTES_MAX = 40
const FIELDS_MAX = 32
const EMPTY = Buffer.alloc(0)

/** A secret key with the two pads of HMAC-SHA1 (RFC 2104). */
export class SigningKey {
  readonly text: string
  readonly innerPad: Uint8Array
  /** The outer pad, and space for the inner digest. */
  readonly outerInput = new Uint8Array(BLOCK_BYTES + DIGEST_BYTES)

  constructor(text: string) {
    const bytes = Buffer.from(text)
    const key = new Uint8Array(BLOCK_BYTES)
    key.set(bytes.length > BLOCK_BYTES ? hash('sha1', bytes, 'buffer') : bytes)
    this.text = text
    this.innerPad = key.map(byte => byte ^ 0x36)
    this.outerInput.set(key.map(byte => byte ^ 0x5c))
  }
}

/** A header field whose value is `source[at, at + length)`. */
class FieldRange {
  name = ''
  source: Buffer = EMPTY
  at = 0
  length = 0

  set(source: Buffer, at: number, length: number): void {
    this.source = source
    this.at = at
    this.length = length
  }

  equals(source: Buffer, at: number, length: number): boolean {
    if (length !== this.length) return false
    for (let i = 0; i < length; i++) if (source[at + i] !== this.source[this.at + i]) return false
    return true
  }
}

/**
 * Sender, signature and signed values of a request. Reused: valid until the next scan of any
 * header.
 */
export class SignedValues extends HotHeader {
  /** Empty if the request names none. */
  accessKey = ''
  /** The field ON_BEHALF_OF; empty if it is missing. */
  onBehalfOf = ''
  readonly signature = new FieldRange()
  /** The first `count` are the signed fields, sorted by name. */
  readonly fields: FieldRange[] = Array.from({ length: FIELDS_MAX }, () => new FieldRange())
  count = 0
  /** Input of the inner hash: pad, values, body. */
  readonly #input = Buffer.allocUnsafeSlow(BLOCK_BYTES + VALUES_BYTES_MAX + COPIED_BYTES_MAX)
  /** The part of it that the last request used; a producer's next one often has the same size. */
  #used: Buffer = EMPTY

  /** Reads a frame's header. Returns false if only the decoded request can be checked. */
  scan(frame: Frame): boolean {
    return frame.bodyAt - frame.headerAt <= VALUES_BYTES_MAX && scanHeader(frame, this)
  }

  override reset(): void {
    this.accessKey = ''
    this.onBehalfOf = ''
    this.signature.length = 0
    this.count = 0
  }

  override setField(
    keySource: Buffer,
    keyAt: number,
    keyBytes: number,
    source: Buffer,
    at: number,
    length: number
  ): boolean {
    const name = names.text(keySource, keyAt, keyBytes)
    if (name === AccessField.ACCESS_KEY) this.accessKey = names.text(source, at, length)
    else if (name === ON_BEHALF_OF) this.onBehalfOf = names.text(source, at, length)
    if (name !== AccessField.SIGNATURE) return this.#insert(name, source, at, length)
    this.signature.set(source, at, length)
    return true
  }

  /** Returns false if the name has another value already, or if there are too many fields. */
  #insert(name: string, source: Buffer, at: number, length: number): boolean {
    const { fields } = this
    let slot = this.count
    while (slot > 0 && fields[slot - 1]!.name > name) slot--
    // A signed binary header of the Java client (4.9.8, `rocketMQProtocolEncode`) has each field
    // of a send twice: from the header's class, and from `extFields`.
    if (slot > 0 && fields[slot - 1]!.name === name)
      return fields[slot - 1]!.equals(source, at, length)
    if (this.count === FIELDS_MAX) return false
    const field = fields[this.count]!
    for (let i = this.count++; i > slot; i--) fields[i] = fields[i - 1]!
    fields[slot] = field
    field.name = name
    field.set(source, at, length)
    return true
  }

  override complete(): boolean {
    return true
  }

  /**
   * Returns whether this key signed values and body. Takes the same time for every wrong signature.
   */
  areSignedWith(key: SigningKey, body: Buffer): boolean {
    const { source, at, length } = this.signature
    if (length !== SIGNATURE_BYTES) return false
    const expected = this.#sign(key, body)
    let difference = 0
    for (let i = 0; i < SIGNATURE_BYTES; i++) difference |= source[at + i]! ^ expected.charCodeAt(i)
    return difference === 0
  }

  #sign(key: SigningKey, body: Buffer): string {
    const input = this.#input
    let to = BLOCK_BYTES
    for (let i = 0; i < this.count; i++) {
      const { source, at, length } = this.fields[i]!
      if (length > LOOPED_BYTES_MAX) to += source.copy(input, to, at, at + length)
      else for (let from = at; from < at + length; from++) input[to++] = source[from]!
    }
    if (body.length > COPIED_BYTES_MAX)
      return createHmac('sha1', key.text)
        .update(input.subarray(BLOCK_BYTES, to))
        .update(body)
        .digest('base64')
    // For 1 KiB, `createHmac` takes 3.7 µs, and two calls of `hash` that return texts 1.4 µs.
    input.set(key.innerPad)
    input.set(body, to)
    if (this.#used.length !== to + body.length) this.#used = input.subarray(0, to + body.length)
    const inner = hash('sha1', this.#used, 'binary')
    const { outerInput } = key
    for (let i = 0; i < DIGEST_BYTES; i++) outerInput[BLOCK_BYTES + i] = inner.charCodeAt(i)
    return hash('sha1', outerInput, 'base64')
  }
}
