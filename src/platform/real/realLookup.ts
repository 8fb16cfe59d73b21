import dns from 'node:dns'
import net from 'node:net'
import process from 'node:process'
import type { ConnectOptions } from '../network.ts'
import { AddressCache } from '../sockets/addressCache.ts'
import { backgroundClock } from './realClock.ts'

/** One cache serves the whole process, as does the thread pool in which lookups run. */
const cache = new AddressCache(
  backgroundClock,
  host =>
    new Promise((resolve, reject) => {
      // These are the hints of `net.connect`.
      const hints = process.platform === 'win32' ? 0 : dns.ADDRCONFIG
      dns.lookup(host, { all: true, hints }, (error, found) =>
        error ? reject(error) : resolve(found.map(({ address }) => address))
      )
    })
)

/** Implements `Network.addressOf`. */
export async function addressOf(host: string): Promise<string> {
  if (net.isIP(host) !== 0) return host
  const found = await cache.resolve(host)
  return found.find(address => net.isIPv4(address)) ?? found[0]!
}

/** Returns a `lookup` option for Node.js that uses `AddressCache.resolve`. */
export function cachedLookup(onOutdated?: (error: Error) => void): net.LookupFunction {
  return (host, { all }, callback) => {
    cache.resolve(host, onOutdated).then(
      addresses => {
        const found = addresses.map(address => ({ address, family: net.isIP(address) }))
        if (all === true) callback(null, found)
        else callback(null, found[0]!.address, found[0]!.family)
      },
      (error: Error) => callback(error, '')
    )
  }
}

/** Opens a TCP connection, which fails if it turns out to lead to a former address of the host. */
export function connectTo(host: string, port: number, via?: ConnectOptions['via']): net.Socket {
  const lookup = cachedLookup(error => socket.destroy(error))
  const socket: net.Socket = via ? new net.Socket() : net.connect({ host, port, lookup })
  void via?.then(to => {
    if (socket.writable) socket.connect({ host: to.address, port: to.port, lookup })
    else socket.destroy()
  })
  return socket.setNoDelay()
}
