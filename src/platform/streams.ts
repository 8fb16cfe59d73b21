import net from 'node:net'
import { Encryption } from './encryption.ts'
import type { Logger } from './logger.ts'
import type { Listener } from './network.ts'
import { openPort } from './openPort.ts'
import { HANDSHAKE } from './realSocket.ts'
import type { TlsSettings } from './tls.ts'

const SILENCE_MS = 30_000

/** Options of a port for streams. */
export interface StreamListenOptions {
  /** IP address or host name; undefined for all. */
  readonly host: string | undefined
  /** Port; 0 for any free one. */
  readonly port: number
  readonly tls: TlsSettings
  /** Further connections are closed at once. */
  readonly connectionsMax: number
  /** Protocol offered to TLS clients by ALPN. */
  readonly protocol: string
  /** Time after which a connection that sent nothing is closed, ms. Default 30 000. */
  readonly silenceMs?: number
  /** Reports TLS files that cannot be used. */
  readonly logger?: Logger
}

/**
 * Accepts connections as Node.js streams, for packages that implement their own protocol. Clients
 * choose whether to use TLS, unless the settings forbid one of the two. Rejects with the system
 * error (EADDRINUSE, EACCES …).
 */
export async function listenForStreams(
  options: StreamListenOptions,
  onStream: (stream: net.Socket) => void
): Promise<Listener> {
  const encryption = new Encryption(options.tls, [options.protocol], options.logger)
  const { mode } = options.tls
  /** Connections not yet passed to `onStream`, which nothing else could close. */
  const opening = new Set<net.Socket>()
  const server = net.createServer({ noDelay: true }, socket => {
    // Without a listener an error would end the process. The stream's owner is notified of its end.
    socket.on('error', () => {})
    opening.add(socket)
    socket.once('close', () => opening.delete(socket))
    const opened = (stream: net.Socket): void => {
      opening.delete(socket)
      onStream(stream)
    }
    socket.setTimeout(options.silenceMs ?? SILENCE_MS, () => socket.destroy())
    socket.once('readable', () => {
      socket.setTimeout(0)
      const first: Buffer | null = socket.read()
      if (first === null) return
      const isTls = first[0] === HANDSHAKE
      if (mode === (isTls ? 'disabled' : 'enforcing')) socket.destroy()
      else if (isTls) encryption.accept(socket, () => first).then(opened, () => socket.destroy())
      else {
        socket.unshift(first)
        opened(socket)
      }
    })
  })
  server.maxConnections = options.connectionsMax
  const listener = await openPort(server, options, mode === 'disabled' ? null : encryption)
  return {
    port: listener.port,
    close() {
      for (const socket of opening) socket.destroy()
      return listener.close()
    }
  }
}
