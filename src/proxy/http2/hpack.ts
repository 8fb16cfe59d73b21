import { unpackText } from './huffman.ts'

/** Most bytes of the table that a client fills (SETTINGS_HEADER_TABLE_SIZE, the default). */
const TABLE_BYTES = 4_096
/** Bytes that each field counts besides its texts. */
const FIELD_BYTES = 32
/** Most bytes of a request's fields. */
const LIST_BYTES_MAX = 64 * 1_024
/** Longest number that is read, in groups of seven bits. */
const NUMBER_BITS_MAX = 21

/** Fields that both sides know (RFC 7541, Appendix A): names, some with a value. */
const STATIC = `:authority
:method GET
:method POST
:path /
:path /index.html
:scheme http
:scheme https
:status 200
:status 204
:status 206
:status 304
:status 400
:status 404
:status 500
accept-charset
accept-encoding gzip, deflate
accept-language
accept-ranges
accept
access-control-allow-origin
age
allow
authorization
cache-control
content-disposition
content-encoding
content-language
content-length
content-location
content-range
content-type
cookie
date
etag
expect
expires
from
host
if-match
if-modified-since
if-none-match
if-range
if-unmodified-since
last-modified
link
location
max-forwards
proxy-authenticate
proxy-authorization
range
referer
refresh
retry-after
server
set-cookie
strict-transport-security
transfer-encoding
user-agent
vary
via
www-authenticate`

export interface Field {
  readonly name: string
  readonly value: string
}

const STATIC_FIELDS: readonly Field[] = STATIC.split('\n').map(line => {
  const [name = '', value = ''] = line.split(/ (.*)/s)
  return { name, value }
})

/** Returns the first value of a field; empty if it is missing. */
export function headerOf(fields: readonly Field[], name: string): string {
  for (const field of fields) if (field.name === name) return field.value
  return ''
}

/**
 * The client broke the rules of the compression, or sent too many bytes: its connection must end.
 */
export class HeaderError extends Error {
  override readonly name = 'HeaderError'
}

const NOTHING = Buffer.alloc(0)

/** Decodes the header blocks of one connection, which build upon each other (RFC 7541). */
export class HeaderDecoder {
  /** Fields that the client has added, oldest first. */
  #fields: Field[] = []
  #bytes = 0
  #bytesMax = TABLE_BYTES
  #block: Buffer = NOTHING
  #at = 0

  /** Throws a HeaderError. */
  decode(block: Buffer): Field[] {
    const fields: Field[] = []
    this.#block = block
    this.#at = 0
    let bytes = 0
    while (this.#at < block.length) {
      const first = block[this.#at]!
      if ((first & 0xe0) === 0x20) {
        this.#resize(this.#number(5))
        continue
      }
      const field = this.#field(first)
      bytes += sizeOf(field)
      if (bytes > LIST_BYTES_MAX) throw new HeaderError('too many header fields')
      fields.push(field)
    }
    this.#block = NOTHING
    return fields
  }

  #field(first: number): Field {
    if ((first & 0x80) !== 0) return this.#known(this.#number(7))
    const isAdded = (first & 0x40) !== 0
    const index = this.#number(isAdded ? 6 : 4)
    const name = index === 0 ? shared(this.#text()) : this.#known(index).name
    const field = { name, value: this.#text() }
    if (isAdded) this.#add(field)
    return field
  }

  #known(index: number): Field {
    const field =
      index <= STATIC_FIELDS.length
        ? STATIC_FIELDS[index - 1]
        : this.#fields[this.#fields.length - (index - STATIC_FIELDS.length)]
    if (field === undefined) throw new HeaderError(`unknown header field ${index}`)
    return field
  }

  #add(field: Field): void {
    this.#fields.push(field)
    this.#bytes += sizeOf(field)
    this.#evict()
  }

  #resize(bytes: number): void {
    if (bytes > TABLE_BYTES) throw new HeaderError('the header table is too large')
    this.#bytesMax = bytes
    this.#evict()
  }

  #evict(): void {
    let gone = 0
    while (this.#bytes > this.#bytesMax) this.#bytes -= sizeOf(this.#fields[gone++]!)
    if (gone > 0) this.#fields.splice(0, gone)
  }

  /** Reads a number that begins in the last `bits` of a byte. */
  #number(bits: number): number {
    const most = 2 ** bits - 1
    let value = this.#byte() & most
    if (value < most) return value
    for (let shift = 0; shift <= NUMBER_BITS_MAX; shift += 7) {
      const byte = this.#byte()
      value += (byte & 0x7f) << shift
      if (byte < 0x80) return value
    }
    throw new HeaderError('a number in the header fields is too long')
  }

  #byte(): number {
    const byte = this.#block[this.#at++]
    if (byte === undefined) throw new HeaderError('the header fields end too early')
    return byte
  }

  #text(): string {
    const isPacked = (this.#block[this.#at] ?? 0) >= 0x80
    const length = this.#number(7)
    const start = this.#at
    this.#at += length
    if (this.#at > this.#block.length) throw new HeaderError('the header fields end too early')
    const text = isPacked
      ? unpackText(this.#block, start, this.#at)
      : this.#block.toString('latin1', start, this.#at)
    if (text === null) throw new HeaderError('a header field is packed wrongly')
    return text
  }
}

/** Names that clients use, which are mostly the same: one copy serves all connections. */
const names = new Map<string, string>()
const NAMES_MAX = 200
const SHARED_CHARACTERS_MAX = 64

function shared(name: string): string {
  const known = names.get(name)
  if (known !== undefined) return known
  if (names.size < NAMES_MAX && name.length <= SHARED_CHARACTERS_MAX) names.set(name, name)
  return name
}

/** Returns about how much memory the fields take. */
export function bytesOf(fields: readonly Field[]): number {
  let bytes = 0
  for (const field of fields) bytes += sizeOf(field)
  return bytes
}

function sizeOf({ name, value }: Field): number {
  return name.length + value.length + FIELD_BYTES
}

/** Says that this side uses no table, as it must if the client wants a smaller one. */
const NO_TABLE = 0x20

/**
 * Encodes header fields without compression. Blocks do not depend on each other, so that they can
 * be kept.
 */
export function headerBlock(headers: Readonly<Record<string, string>>): Buffer {
  const parts: Buffer[] = [Buffer.of(NO_TABLE)]
  for (const [name, value] of Object.entries(headers))
    parts.push(Buffer.of(0), packedText(name), packedText(value))
  return Buffer.concat(parts)
}

function packedText(text: string): Buffer {
  const length: number[] = []
  const bytes = Buffer.from(text, 'latin1')
  if (bytes.length < 0x7f) length.push(bytes.length)
  else {
    let rest = bytes.length - 0x7f
    length.push(0x7f)
    for (; rest >= 0x80; rest >>>= 7) length.push((rest & 0x7f) | 0x80)
    length.push(rest)
  }
  return Buffer.concat([Buffer.from(length), bytes])
}
