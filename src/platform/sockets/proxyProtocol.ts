/**
 * HAProxy's PROXY protocol, versions 1 and 2: a load balancer begins a connection with the address
 * of its client (https://www.haproxy.org/download/3.0/doc/proxy-protocol.txt).
 */
import net from 'node:net'
import { unmapIpv4 } from '../network.ts'

const V1 = Buffer.from('PROXY ')
const V1_BYTES_MAX = 107
const V1_LINE = /^PROXY (?:UNKNOWN.*|TCP[46] (\S+) \S+ (\d{1,5}) \d{1,5})$/
const V2 = Buffer.from('\r\n\r\n\0\r\nQUIT\n', 'latin1')
const V2_FIXED_BYTES = 16
const V2_LOCAL = 0x20
const V2_PROXY = 0x21
/** Bytes of an address, by the byte that names the family and protocol. */
const V2_ADDRESS_BYTES: Readonly<Record<number, number>> = { 17: 4, 33: 16 }
const PORT_MAX = 65_535
/** Time in which a load balancer must send its header, ms. */
const HEADER_WITHIN_MS = 5_000
const NO_HEADER: ProxyHeader = { bytes: 0, client: null }

export interface ProxyHeader {
  /** Its length; 0 if the connection does not begin with one. */
  readonly bytes: number
  /** null if the load balancer connects by itself, as for a health check. */
  readonly client: { readonly address: string; readonly port: number } | null
}

/** Returns a header of version 1. Its destination is unspecified, in the client's family. */
export function proxyHeader(client: NonNullable<ProxyHeader['client']>, port: number): string {
  const address = client.address.replace(/%.*/, '')
  const [family, destination] = net.isIPv4(address) ? ['TCP4', '0.0.0.0'] : ['TCP6', '::']
  return `PROXY ${family} ${address} ${destination} ${client.port} ${port}\r\n`
}

/** Parses the first bytes of a connection. */
export function parseProxyHeader(bytes: Buffer): ProxyHeader | 'incomplete' | 'invalid' {
  const beginsWith = (signature: Buffer): boolean =>
    signature.subarray(0, bytes.length).equals(bytes.subarray(0, signature.length))
  if (beginsWith(V1)) return parseText(bytes)
  return beginsWith(V2) ? parseBinary(bytes) : NO_HEADER
}

function parseText(bytes: Buffer): ReturnType<typeof parseProxyHeader> {
  const end = bytes.subarray(0, V1_BYTES_MAX).indexOf('\r\n')
  if (end < 0) return bytes.length < V1_BYTES_MAX ? 'incomplete' : 'invalid'
  const [line, address, port] = V1_LINE.exec(bytes.toString('latin1', 0, end)) ?? []
  if (line === undefined) return 'invalid'
  if (address === undefined) return { bytes: end + 2, client: null }
  if (net.isIP(address) === 0 || Number(port) > PORT_MAX) return 'invalid'
  return { bytes: end + 2, client: { address: canonical(address), port: Number(port) } }
}

function parseBinary(bytes: Buffer): ReturnType<typeof parseProxyHeader> {
  if (bytes.length < V2_FIXED_BYTES) return 'incomplete'
  const command = bytes[V2.length]
  const end = V2_FIXED_BYTES + bytes.readUInt16BE(V2.length + 2)
  if (command !== V2_LOCAL && command !== V2_PROXY) return 'invalid'
  if (bytes.length < end) return 'incomplete'
  const size = V2_ADDRESS_BYTES[bytes[V2.length + 1]!]
  if (command === V2_LOCAL || size === undefined) return { bytes: end, client: null }
  // Source and destination address, then their ports.
  const portAt = V2_FIXED_BYTES + 2 * size
  if (end < portAt + 4) return 'invalid'
  const source = bytes.subarray(V2_FIXED_BYTES, V2_FIXED_BYTES + size)
  const address =
    size === 4 ? source.join('.') : source.toString('hex').replace(/.{4}(?!$)/g, '$&:')
  return { bytes: end, client: { address: canonical(address), port: bytes.readUInt16BE(portAt) } }
}

/** Returns an address in the form that a socket reports. */
function canonical(address: string): string {
  if (net.isIPv4(address)) return address
  return unmapIpv4(new net.SocketAddress({ address, family: 'ipv6' }).address)
}

/** Makes a socket report its client's address instead of the load balancer's. */
export function setClient(socket: net.Socket, { client }: Pick<ProxyHeader, 'client'>): void {
  if (client === null) return
  Object.defineProperties(socket, {
    remoteAddress: { value: client.address, configurable: true },
    remotePort: { value: client.port, configurable: true }
  })
}

/** Gives a TLS socket the client of the connection below it. */
export function inheritClient(secure: net.Socket, plain: net.Socket): void {
  if (Object.hasOwn(plain, 'remoteAddress'))
    setClient(secure, { client: { address: plain.remoteAddress!, port: plain.remotePort! } })
}

/**
 * Reads the header of a load balancer's connection, if it has one, and calls back with the bytes
 * after it. `received` was read before. Destroys the socket if the header is invalid.
 */
export function readProxyHeader(
  socket: net.Socket,
  received: Buffer,
  done: (rest: Buffer) => void
): void {
  let bytes = received
  const finish = (header: ProxyHeader | 'invalid'): void => {
    clearTimeout(deadline)
    socket.off('readable', read)
    if (header === 'invalid') socket.destroy()
    else if (!socket.destroyed) {
      setClient(socket, header)
      done(bytes.subarray(header.bytes))
    }
  }
  const read = (): void => {
    const chunk = socket.read() as Buffer | null
    if (chunk !== null) bytes = Buffer.concat([bytes, chunk])
    const header = parseProxyHeader(bytes)
    if (header !== 'incomplete') finish(header)
  }
  // A server on the load balancer's host may connect without a header, and stay silent.
  const deadline = setTimeout(
    () => finish(bytes.length === 0 ? NO_HEADER : 'invalid'),
    HEADER_WITHIN_MS
  ).unref()
  socket.on('error', () => {})
  const header = parseProxyHeader(bytes)
  if (header === 'incomplete') socket.on('readable', read)
  else finish(header)
}
