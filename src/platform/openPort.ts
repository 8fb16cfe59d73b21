import type net from 'node:net'
import { ConnectionsByAddress } from './connectionsByAddress.ts'
import type { Encryption } from './encryption.ts'
import type { Listener } from './network.ts'

/** Delay before TLS is prepared, ms: a starting server has more urgent work. */
const PREPARE_TLS_MS = 1000
/** Interval between checks of the TLS files, which may be renewed while no client connects, ms. */
const LOOK_AT_TLS_MS = 60_000

/** Prepares TLS for a port, now and then. Returns a function that ends it. */
export function keepPrepared(encryption: Encryption): () => void {
  const prepare = (): void => encryption.prepare()
  const timers = [setTimeout(prepare, PREPARE_TLS_MS), setInterval(prepare, LOOK_AT_TLS_MS)]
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
  encryption: Encryption | null
): Promise<Listener> {
  const connections = new ConnectionsByAddress()
  server.prependListener('connection', (socket: net.Socket) => connections.admit(socket))
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen({ port, host, backlog: 4096 }, () => {
      server.off('error', reject)
      server.on('error', () => {}) // a failed accept (EMFILE) costs that connection only
      if (encryption !== null) server.once('close', keepPrepared(encryption))
      resolve({
        port: (server.address() as net.AddressInfo).port,
        close: () => new Promise(closed => server.close(() => closed()))
      })
    })
  })
}
