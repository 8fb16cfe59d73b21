import { getInt64, putInt16, putInt32 } from '../bytes.ts'
import { decodeHost, encodeAddress, encodeHost, type Host } from '../hosts.ts'
import { writeHex, writeHexLong } from '../hot/decimal.ts'

const idBytes = Buffer.alloc(56)

/**
 * Returns the server's message id: store host (8 or 20 bytes) and physical offset in hexadecimal,
 * 32 or 56 characters.
 */
export function offsetMessageId(storeHost: Uint8Array, physicalOffset: number): string {
  const end = writeHexLong(idBytes, writeHex(idBytes, 0, storeHost), physicalOffset)
  return idBytes.toString('latin1', 0, end)
}

/** Returns the `offsetMessageId` of a stored message. */
export function offsetIdOf(message: { storeHost: Host; physicalOffset: number }): string {
  const { address, port } = message.storeHost
  return offsetMessageId(encodeHost(address, port), message.physicalOffset)
}

/**
 * Parses an offset message id. Returns null if the text is not one. A client's unique key has the
 * same format and yields a meaningless host.
 */
export function parseOffsetMessageId(id: string): { host: Host; physicalOffset: number } | null {
  if ((id.length !== 32 && id.length !== 56) || !/^[0-9a-fA-F]+$/.test(id)) return null
  const bytes = Buffer.from(id, 'hex')
  const hostBytes = bytes.length - 8
  return { host: decodeHost(bytes, 0, hostBytes), physicalOffset: getInt64(bytes, hostBytes) }
}

const DAY_MS = 86_400_000

/**
 * Returns the start of the month of `wallMs` and that of the next one, in the time zone
 * `utcOffsetMs` east of UTC.
 */
function monthOf(wallMs: number, utcOffsetMs: number): { startMs: number; endMs: number } {
  // Days since 0000-03-01 in a calendar whose year begins with March, so that leap days come last.
  const days = Math.floor((wallMs + utcOffsetMs) / DAY_MS) + 719_468
  const era = Math.floor(days / 146_097)
  const dayOfEra = days - era * 146_097
  const year = Math.floor(
    (dayOfEra -
      Math.floor(dayOfEra / 1460) +
      Math.floor(dayOfEra / 36_524) -
      Math.floor(dayOfEra / 146_096)) /
      365
  )
  const dayOfYear = dayOfEra - (365 * year + Math.floor(year / 4) - Math.floor(year / 100))
  const month = Math.floor((5 * dayOfYear + 2) / 153)
  const firstOf = (m: number): number => Math.floor((153 * m + 2) / 5)
  const toMs = (day: number): number => (days - dayOfYear + day - 719_468) * DAY_MS - utcOffsetMs
  // The year ends with February, with or without a leap day.
  const fullYear = era * 400 + year + 1
  const leap = fullYear % 4 === 0 && (fullYear % 100 !== 0 || fullYear % 400 === 0)
  const endDay = month === 11 ? 365 + (leap ? 1 : 0) : firstOf(month + 1)
  return { startMs: toMs(firstOf(month)), endMs: toMs(endDay) }
}

export interface UniqueKeyOptions {
  /** Numeric IP of this host. */
  address: string
  /** Its low 16 bits go into the key. */
  processId: number
  /** Four random bytes, which distinguish two generators of one process. */
  random: Uint8Array
  /**
   * Offset of local time from UTC, ms; tools that show the key's time expect local time. Default 0.
   */
  utcOffsetMs?: number
}

/**
 * Creates client-side message ids, property UNIQ_KEY (`MessageClientIDSetter`), in hexadecimal: IP
 * (4 or 16 bytes), process id (2), a random mark (4), ms since the start of the month (4, unsigned)
 * and a counter (2); 32 or 56 characters.
 */
export class UniqueKeyGenerator {
  /** The last key. */
  readonly #key: Buffer
  readonly #utcOffsetMs: number
  readonly #tail = Buffer.alloc(6)
  #monthStartMs = 0
  #monthEndMs = 0
  #counter = 0

  constructor(options: UniqueKeyOptions) {
    const ip = encodeAddress(options.address)
    const prefix = Buffer.alloc(ip.length + 6)
    prefix.set(ip)
    putInt16(prefix, ip.length, options.processId)
    prefix.set(options.random.subarray(0, 4), ip.length + 2)
    this.#key = Buffer.alloc(2 * (prefix.length + this.#tail.length))
    writeHex(this.#key, 0, prefix)
    this.#utcOffsetMs = options.utcOffsetMs ?? 0
  }

  next(wallMs: number): string {
    if (wallMs < this.#monthStartMs || wallMs >= this.#monthEndMs) {
      const month = monthOf(wallMs, this.#utcOffsetMs)
      this.#monthStartMs = month.startMs
      this.#monthEndMs = month.endMs
    }
    putInt32(this.#tail, 0, wallMs - this.#monthStartMs)
    putInt16(this.#tail, 4, this.#counter)
    this.#counter = (this.#counter + 1) & 0xffff
    writeHex(this.#key, this.#key.length - 2 * this.#tail.length, this.#tail)
    return this.#key.toString('latin1')
  }
}
