import type net from 'node:net'
import { type Logger, silentLogger } from './logger.ts'
import { numeric } from './realSocket.ts'

let limit = { max: Number.POSITIVE_INFINITY, logger: silentLogger }

/**
 * Limits the connections that one IP address may have at each port of this process. `logger`
 * reports refusals.
 */
export function limitConnectionsByAddress(max: number, logger: Logger): void {
  limit = { max, logger }
}

/** Counts the connections of one port. Every port has one, whatever its protocol. */
export class ConnectionsByAddress {
  readonly #open = new Map<string, number>()

  /** Counts a new connection until it closes. Destroys it if its address has too many. */
  admit(socket: net.Socket): void {
    const { max, logger } = limit
    if (max === Number.POSITIVE_INFINITY) return
    const address = numeric(socket.remoteAddress)
    const open = this.#open.get(address) ?? 0
    if (open >= max) {
      const fields = { address, port: socket.localPort ?? 0, max }
      logger.warn('Connection refused: too many connections from its address', fields)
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
