import net from 'node:net'
import type { Logger } from '../logger.ts'
import type { Listener } from '../network.ts'
import { HANDSHAKE } from '../real/realSocket.ts'
import { Encryption } from '../tls/encryption.ts'
import type { TlsSettings } from '../tls/tls.ts'
import { AnonymousConnections } from './anonymousConnections.ts'
import { ConnectionsByAddress } from './connectionsByAddress.ts'
import { type ListenAddress, openPort } from './openPort.ts'

const NOTHING = Buffer.alloc(0)
const SILENCE_MS = 30_000
/** Connections that a port needs beyond its owner's limit, so that the owner sees the new ones. */
export const OPENING_MIN = 16

/** Options of a port for streams. */
export interface StreamListenOptions extends ListenAddress {
  readonly tls: TlsSettings
  /** A further connection displaces one that is still opening, or is closed at once. */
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
 * error (EADDRINUSE, EACCES …). `onStream` calls `opened` when the stream has an owner.
 */
export async function listenForStreams(
  options: StreamListenOptions,
  onStream: (stream: net.Socket, opened: () => void) => void
): Promise<Listener> {
  const encryption = new Encryption(options.tls, [options.protocol], options.logger)
  const { mode } = options.tls
  /** Connections without an owner, which nothing else could close. */
  const opening = new AnonymousConnections<net.Socket>()
  let count = 0
  const connections = new ConnectionsByAddress()
  const begin = (socket: net.Socket, first: Buffer | null): void => {
    socket.setTimeout(0)
    if (first === null) return
    const opened = (stream: net.Socket): void => onStream(stream, () => opening.delete(socket))
    const isTls = first[0] === HANDSHAKE
    if (mode === (isTls ? 'disabled' : 'enforcing')) socket.destroy()
    else if (isTls) encryption.accept(socket, () => first).then(opened, () => socket.destroy())
    else {
      socket.unshift(first)
      opened(socket)
    }
  }
  const server = net.createServer({ noDelay: true }, socket => {
    // Without a listener an error would end the process. The stream's owner is notified of its end.
    socket.on('error', () => {})
    if (socket.destroyed) return
    count += 1
    socket.once('close', () => {
      count -= 1
      opening.delete(socket)
    })
    if (count > options.connectionsMax) (opening.evict() ?? socket).destroy()
    if (socket.destroyed) return
    opening.add(socket, socket.remoteAddress ?? '', 0)
    socket.setTimeout(options.silenceMs ?? SILENCE_MS, () => socket.destroy())
    connections.identify(socket, NOTHING, rest => {
      if (rest.length > 0) begin(socket, rest)
      // Node.js resets its state for a removed listener in the next tick.
      else process.nextTick(() => socket.once('readable', () => begin(socket, socket.read())))
    })
  })
  const listener = await openPort(
    server,
    options,
    mode === 'disabled' ? null : encryption,
    connections
  )
  return {
    port: listener.port,
    close() {
      for (const socket of opening.keys()) socket.destroy()
      return listener.close()
    }
  }
}
