import net from 'node:net'
import { type Logger, silentLogger } from './logger.ts'
import { numeric } from './network.ts'

let limit = { max: Number.POSITIVE_INFINITY, logger: silentLogger, exempt: addressList([]) }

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

  /** Counts a new connection until it closes. Destroys it if its address has too many. */
  admit(socket: net.Socket): void {
    const { max, logger, exempt } = limit
    if (max === Number.POSITIVE_INFINITY) return
    const address = numeric(socket.remoteAddress)
    const open = this.#open.get(address) ?? 0
    if (open >= max && !exempt.check(address, familyOf(address))) {
      const fields = { address, port: socket.localPort ?? 0, max }
      logger.warn('LMQ7029: Connection rejected: too many connections from its address', fields)
      socket.destroy()
      return
    }
    this.#open.set(address, open + 1)
    socket.once('close', () => {
      const left = this.#open.get(address)! - 1
      if (left === 0) this.#open.delete(address)
      else this.#open.set(address, left)
    })
  }
}
