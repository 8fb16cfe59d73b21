import net from 'node:net'
import { addToCount } from '../collections/addToCount.ts'
import { type Logger, silentLogger } from '../logger.ts'
import { unmapIpv4 } from '../network.ts'
import { readProxyHeader } from './proxyProtocol.ts'

let limit = { max: Number.POSITIVE_INFINITY, logger: silentLogger, exempt: addressList([]) }
let loadBalancers: net.BlockList | null = null

/** Accepts the PROXY protocol from these addresses and ranges, at this process's client ports. */
export function trustLoadBalancers(entries: readonly string[]): void {
  loadBalancers = entries.length === 0 ? null : addressList(entries)
}

export function hasLoadBalancers(): boolean {
  return loadBalancers !== null
}

export function isLoadBalancer(socket: net.Socket): boolean {
  if (loadBalancers === null) return false
  const address = unmapIpv4(socket.remoteAddress)
  return address !== '' && loadBalancers.check(address, familyOf(address))
}

/**
 * Limits the connections that one IP address may have at each port of this process, except for the
 * addresses and ranges in `exempt`. `logger` reports rejections.
 */
export function limitConnectionsByAddress(
  max: number,
  logger: Logger,
  exempt: readonly string[] = []
): void {
  limit = { max, logger, exempt: addressList(exempt) }
}

/** Parses IP addresses and ranges such as `10.0.0.0/8`. Throws an Error that names a bad one. */
export function addressList(entries: readonly string[]): net.BlockList {
  const list = new net.BlockList()
  for (const entry of entries) {
    const [, address = '', bits] = /^([^/]+)(?:\/(\d+))?$/.exec(entry) ?? []
    const bitsMax = net.isIPv6(address) ? 128 : 32
    if (net.isIP(address) === 0 || Number(bits) > bitsMax)
      throw new Error(`${entry} is neither an IP address nor a range such as 10.0.0.0/8`)
    list.addSubnet(address, Number(bits ?? bitsMax), familyOf(address))
  }
  return list
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return net.isIPv6(address) ? 'ipv6' : 'ipv4'
}

/** Counts the connections of one port. Every port has one, whatever its protocol. */
export class ConnectionsByAddress {
  readonly #open = new Map<string, number>()

  /**
   * Calls back once a load balancer's connection has the address of its client, for which it then
   * counts; for other connections, at once. `received` and `rest` were read from the socket.
   */
  identify(socket: net.Socket, received: Buffer, done: (rest: Buffer) => void): void {
    if (!isLoadBalancer(socket)) {
      done(received)
      return
    }
    readProxyHeader(socket, received, rest => {
      this.admit(socket)
      if (!socket.destroyed) done(rest)
    })
  }

  /** Counts a new connection until it closes. Destroys it if its address has too many. */
  admit(socket: net.Socket): void {
    const { max, logger, exempt } = limit
    if (max === Number.POSITIVE_INFINITY || isLoadBalancer(socket)) return
    const address = unmapIpv4(socket.remoteAddress)
    const open = this.#open.get(address) ?? 0
    if (open >= max && !exempt.check(address, familyOf(address))) {
      const fields = { address, port: socket.localPort ?? 0, max }
      logger.warn('LMQ7029: Connection rejected: too many connections from its address', fields)
      socket.destroy()
      return
    }
    this.#open.set(address, open + 1)
    socket.once('close', () => addToCount(this.#open, address, -1))
  }
}
