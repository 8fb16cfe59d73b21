import { getInt32, putInt32 } from './bytes.ts'

/** Sizes of an address in a stored message: 4 or 16 bytes of IP, then the port as i32. */
export const IPV4_HOST_BYTES = 8
export const IPV6_HOST_BYTES = 20

export interface Host {
  /** Numeric, IPv6 without brackets. */
  address: string
  port: number
}

/**
 * Encodes a numeric address and port. IPv4 mapped into IPv6 (`::ffff:10.0.0.1`) becomes IPv4.
 * Throws RangeError if it is not an address.
 */
export function encodeHost(address: string, port: number): Buffer {
  const ip = encodeAddress(address)
  const host = Buffer.alloc(ip.length + 4)
  host.set(ip)
  putInt32(host, ip.length, port)
  return host
}

/** `length` is 8 or 20. */
export function decodeHost(bytes: Uint8Array, at = 0, length = bytes.length): Host {
  const ipBytes = length - 4
  return { address: decodeAddress(bytes, at, ipBytes), port: getInt32(bytes, at + ipBytes) }
}

/** `ip:port`, as RocketMQ prints peers; IPv6 in brackets. */
export function hostText(host: Host): string {
  return host.address.includes(':')
    ? `[${host.address}]:${host.port}`
    : `${host.address}:${host.port}`
}

/**
 * Reads `ip:port`, `[ip]:port`, `name:port` and RocketMQ's bare IPv6 `a:b::c:port`; null without a
 * port from 0 to 65535.
 */
export function parseHostText(text: string): Host | null {
  const colon = text.lastIndexOf(':')
  const port = text.slice(colon + 1)
  if (colon < 1 || !/^\d{1,5}$/.test(port) || Number(port) > 65_535) return null
  const address = text.slice(0, colon).replace(/^\[(.*)\]$/, '$1')
  return address === '' ? null : { address, port: Number(port) }
}

/** Returns whether the text is an IP address. */
export function isNumeric(host: string): boolean {
  try {
    encodeAddress(host)
    return true
  } catch {
    return false
  }
}

/** Returns whether the text is an IP address or a host name, without a port; or empty. */
export function isHost(text: string): boolean {
  return /^[\w.-]{0,253}$/.test(text) || isNumeric(text)
}

/** 4 or 16 bytes. */
export function encodeAddress(address: string): Buffer {
  // Splitting a text of megabytes at its colons would take more memory than a server may have.
  if (address.length > 255) throw new RangeError('the text is too long for an IP address')
  const plain = address.replace(/%.*$/, '')
  const mapped = /^::ffff:(\d+\.\d+\.\d+\.\d+)$/i.exec(plain)
  const v4 = encodeV4(mapped?.[1] ?? plain)
  if (v4 !== null) return v4
  const v6 = encodeV6(plain)
  if (v6 === null) throw new RangeError(`'${address}' is not a numeric IP address`)
  return v6
}

function encodeV4(address: string): Buffer | null {
  const parts = address.split('.')
  if (parts.length !== 4 || !parts.every(part => /^\d{1,3}$/.test(part) && Number(part) < 256))
    return null
  return Buffer.from(parts.map(Number))
}

function encodeV6(address: string): Buffer | null {
  if (!/^[\da-f:.]+$/i.test(address) || !URL.canParse(`http://[${address}]`)) return null
  const [head = [], tail = []] = canonicalV6(address)
    .split('::')
    .map(half => half.split(':'))
  const groups = [...head, ...new Array<string>(8 - head.length - tail.length).fill(''), ...tail]
  return Buffer.from(groups.map(group => group.padStart(4, '0')).join(''), 'hex')
}

/** Returns an IPv6 address in hexadecimal groups, with the longest run of zeros shortened. */
function canonicalV6(address: string): string {
  return new URL(`http://[${address}]`).hostname.slice(1, -1)
}

/** The last addresses, by their last bits. Most messages come from a few hosts. */
const lastV4 = Array.from({ length: 16 }, () => ({ ip: 0, text: '0.0.0.0' }))

function decodeV4(ip: number): string {
  const last = lastV4[ip & 15]!
  if (last.ip !== ip) {
    last.ip = ip
    last.text = [ip >>> 24, (ip >> 16) & 255, (ip >> 8) & 255, ip & 255].join('.')
  }
  return last.text
}

function decodeAddress(bytes: Uint8Array, at: number, length: number): string {
  if (length === 4) return decodeV4(getInt32(bytes, at))
  const parts: string[] = []
  for (let i = 0; i < 16; i += 2)
    parts.push(((bytes[at + i]! << 8) | bytes[at + i + 1]!).toString(16))
  return canonicalV6(parts.join(':'))
}
