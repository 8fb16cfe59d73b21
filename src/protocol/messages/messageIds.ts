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

export interface UniqueKeyOptions {
  /** Numeric IP of this host. */
  address: string
  /** Its low 16 bits go into the key. */
  processId: number
  /** Four random bytes, which distinguish two generators of one process. */
  random: Uint8Array
}

/**
 * Creates client-side message ids, property UNIQ_KEY (`MessageClientIDSetter`), in hexadecimal: IP
 * (4 or 16 bytes), process id (2), a random mark (4), ms since the start of the month in UTC (4,
 * unsigned) and a counter (2); 32 or 56 characters.
 */
export class UniqueKeyGenerator {
  /** The last key. */
  readonly #key: Buffer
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
  }

  next(wallMs: number): string {
    if (wallMs < this.#monthStartMs || wallMs >= this.#monthEndMs) {
      const date = new Date(wallMs)
      this.#monthStartMs = Date.UTC(date.getUTCFullYear(), date.getUTCMonth())
      this.#monthEndMs = Date.UTC(date.getUTCFullYear(), date.getUTCMonth() + 1)
    }
    putInt32(this.#tail, 0, wallMs - this.#monthStartMs)
    putInt16(this.#tail, 4, this.#counter)
    this.#counter = (this.#counter + 1) & 0xffff
    writeHex(this.#key, this.#key.length - 2 * this.#tail.length, this.#tail)
    return this.#key.toString('latin1')
  }
}
