import type http from 'node:http'
import type net from 'node:net'
import type { Listener } from '../network.ts'
import type { Encryption } from '../tls/encryption.ts'
import { BACKLOG, queueConnections } from './acceptQueue.ts'
import { ConnectionsByAddress } from './connectionsByAddress.ts'

/** Delay before the first check of the TLS files, ms: a starting server has more urgent work. */
const FIRST_CHECK_MS = 1000
/** Interval between checks of the TLS files, which may be renewed while no client connects, ms. */
const CHECK_INTERVAL_MS = 60_000

/** Where a server listens. */
export interface ListenAddress {
  /** IP address or host name; undefined for all. */
  readonly host: string | undefined
  /** Port; 0 for any free one. */
  readonly port: number
}

/** Checks a port's TLS files periodically. Returns a function that ends it. */
export function watchTlsFiles(encryption: Encryption): () => void {
  const check = (): void => encryption.checkFiles()
  const timers = [setTimeout(check, FIRST_CHECK_MS), setInterval(check, CHECK_INTERVAL_MS)]
  for (const timer of timers) timer.unref()
  return () => timers.forEach(clearTimeout)
}

/**
 * Makes a server listen. `encryption` serves its TLS clients; null for none. Rejects with the
 * system error (EADDRINUSE, EACCES …).
 */
export function openPort(
  server: net.Server,
  { host, port }: { readonly host?: string | undefined; readonly port: number },
  encryption: Encryption | null,
  connections = new ConnectionsByAddress()
): Promise<Listener> {
  server.prependListener('connection', (socket: net.Socket) => connections.admit(socket))
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ port, host, backlog: BACKLOG }, () => {
      server.off('error', reject)
      server.on('error', () => {}) // A failed accept (EMFILE) loses only that connection.
      if (encryption !== null) server.once('close', watchTlsFiles(encryption))
      void queueConnections(server)
      resolve({
        port: (server.address() as net.AddressInfo).port,
        close: () => new Promise(closed => server.close(() => closed()))
      })
    })
  })
}

/** Like `openPort`, without TLS. Closing the listener also ends its connections. */
export async function openHttpPort(
  server: http.Server,
  address: Parameters<typeof openPort>[1]
): Promise<Listener> {
  const listener = await openPort(server, address, null)
  const close = (): Promise<void> => {
    server.closeAllConnections()
    return listener.close()
  }
  return { port: listener.port, close }
}
