import { existsSync } from 'node:fs'
import net from 'node:net'
import os from 'node:os'
import type { Timer } from '../clock.ts'
import { getOrInsert } from '../collections/getOrInsert.ts'
import type { Logger } from '../logger.ts'
import type { ConnectOptions, Listener, ListenOptions, Network, Socket } from '../network.ts'
import { prepareSharedConnections } from '../process/sharedConnections.ts'
import { findSupervisor, type Supervisor, type TakeSocket } from '../process/supervision.ts'
import { ConnectionsByAddress, isLoadBalancer } from '../sockets/connectionsByAddress.ts'
import { prepareLingerReset } from '../sockets/lingerReset.ts'
import { openPort, watchTlsFiles } from '../sockets/openPort.ts'
import { proxyHeader } from '../sockets/proxyProtocol.ts'
import { afterUptime } from '../time/awake.ts'
import { pause } from '../time/pause.ts'
import { Encryption } from '../tls/encryption.ts'
import { TLS_DEFAULTS, type TlsSettings } from '../tls/tls.ts'
import { realClock } from './realClock.ts'
import { addressOf, connectTo } from './realLookup.ts'
import { RealSocket } from './realSocket.ts'

const LISTEN_RETRY_MS = 100
const NOTHING = Buffer.alloc(0)

interface DenoPermissions {
  readonly permissions: { querySync(requested: object): { readonly state: string } }
}

function connectTimeout({ host, port, timeoutMs }: ConnectOptions): NodeJS.ErrnoException {
  const error = new Error(`no connection to ${host}:${port} within ${timeoutMs} ms`)
  return Object.assign(error, { code: 'ETIMEDOUT' })
}

async function listenOnce(
  options: ListenOptions,
  encryption: Encryption | null,
  isBackground: boolean,
  onConnection: (socket: Socket) => void
): Promise<Listener> {
  const offered = encryption?.settings.mode === 'disabled' ? null : encryption
  const listening = options.resetOnDeath === true ? await prepareLingerReset() : () => {}
  const supervisor = options.supervised === true ? findSupervisor() : null
  const share = supervisor === null ? null : await prepareSharedConnections(supervisor)
  const connections = new ConnectionsByAddress()
  const accept = (socket: net.Socket, received: Buffer): void => {
    // Members connect to each other directly.
    if (options.tls !== true || !isLoadBalancer(socket))
      onConnection(new RealSocket(socket, offered, received, false, share))
    else
      connections.identify(socket, received, rest => {
        socket.resume()
        onConnection(new RealSocket(socket, offered, rest))
      })
  }
  if (supervisor !== null) {
    const take: TakeSocket = (socket, received, isDecrypted) => {
      connections.admit(socket)
      if (socket.destroyed) return
      listening(socket)
      if (isDecrypted) onConnection(new RealSocket(socket, null))
      else accept(socket, received)
    }
    return listenViaSupervisor(supervisor, options, offered, take)
  }
  const server = net.createServer({ noDelay: true }, socket => {
    if (isBackground) socket.unref()
    if (!socket.destroyed) accept(socket, NOTHING)
  })
  if (isBackground) server.unref()
  const listener = await openPort(server, options, offered, connections)
  listening(server)
  return listener
}

/** Lets the supervisor listen, which shares the port with this process. */
async function listenViaSupervisor(
  supervisor: Supervisor,
  { port, host }: ListenOptions,
  offered: Encryption | null,
  take: TakeSocket
): Promise<Listener> {
  if (offered !== null)
    offered.onIdentity = identity => supervisor.send({ type: 'identity', identity })
  const listening = await supervisor.listen(port, host, take)
  const ended = offered === null ? () => {} : watchTlsFiles(offered)
  return {
    port: listening.port,
    close: async () => {
      ended()
      listening.close()
    }
  }
}

/**
 * Returns the machine's TCP, with TLS on ports and connections for RocketMQ's clients. With
 * `isBackground`, they do not keep the process alive.
 */
export function createRealNetwork(
  tls: TlsSettings = TLS_DEFAULTS,
  logger?: Logger,
  isBackground = false
): Network {
  const clientEncryption = new Encryption(tls, [], logger)
  const others = new WeakMap<TlsSettings, Encryption>()
  const encryptionOf = (requested: boolean | TlsSettings | undefined): Encryption | null => {
    if (typeof requested !== 'object') return requested === true ? clientEncryption : null
    return getOrInsert(others, requested, () => new Encryption(requested, [], logger))
  }
  /** Servers that failed the last handshake: the next connection is without TLS. */
  const plaintextServers = new Set<string>()
  return {
    async listen(options: ListenOptions, onConnection): Promise<Listener> {
      const offered = encryptionOf(options.tls)
      const deadlineMs = realClock.monotonicMs() + (options.bindRetryMs ?? 0)
      for (;;) {
        try {
          return await listenOnce(options, offered, isBackground, onConnection)
        } catch (error) {
          const taken = (error as NodeJS.ErrnoException).code === 'EADDRINUSE'
          if (!taken || realClock.monotonicMs() >= deadlineMs) throw error
          await pause(realClock, LISTEN_RETRY_MS)
        }
      }
    },

    connect(options: ConnectOptions): Socket {
      const raw = connectTo(options.host, options.port, options.via)
      if (isBackground) raw.unref()
      const server = `${options.host}:${options.port}`
      const encryption = encryptionOf(options.tls)
      const encrypts = encryption?.settings.connects === true && !plaintextServers.delete(server)
      let isEncrypting = false
      const socket = new RealSocket(raw, null, undefined, encrypts)
      const limit = (timeoutMs: number): Timer =>
        afterUptime(realClock, timeoutMs, () =>
          socket.destroy(connectTimeout({ ...options, timeoutMs }))
        )
      let deadline = limit(options.timeoutMs)
      void options.via?.then(() => {
        deadline.cancel()
        if (!raw.destroyed) deadline = limit(options.timeoutMs)
      })
      socket.onceSettled(isConnected => {
        deadline.cancel()
        if (isEncrypting && !isConnected && encryption?.settings.fallsBack === true)
          plaintextServers.add(server)
      })
      raw.once('connect', () => {
        if (options.client !== undefined) raw.write(proxyHeader(options.client, options.port))
        // If no server is listening, the system may connect a socket to itself by assigning it the
        // requested port. That would also prevent the server from binding again.
        if (raw.localPort === raw.remotePort && raw.localAddress === raw.remoteAddress)
          raw.resetAndDestroy()
        else if (encrypts) {
          isEncrypting = true
          if (options.handshakeTimeoutMs !== undefined) {
            deadline.cancel()
            deadline = limit(options.handshakeTimeoutMs)
          }
          socket.encrypt(encryption, options.host)
        } else socket.connected()
      })
      return socket
    },

    hostAddresses,
    addressOf
  }
}

/**
 * Returns no addresses if Deno would have to prompt for permission; a client does not need them.
 */
function hostAddresses(): string[] {
  const { Deno } = globalThis as { Deno?: DenoPermissions }
  const state = Deno?.permissions.querySync({ name: 'sys', kind: 'networkInterfaces' }).state
  return (state ?? 'granted') === 'granted' ? orderAddresses(os.networkInterfaces(), isBridge) : []
}

function isBridge(name: string): boolean {
  try {
    return existsSync(`/sys/class/net/${name}/bridge`)
  } catch {
    // Deno opens /sys only with all permissions.
    return false
  }
}

/**
 * Returns the addresses of these interfaces, IPv4 first, loopback last. Bridges, such as Docker's,
 * lead to containers on this machine only: they are omitted unless nothing else leads outside.
 */
export function orderAddresses(
  interfaces: NodeJS.Dict<os.NetworkInterfaceInfo[]>,
  isBridge: (name: string) => boolean
): string[] {
  const names = Object.keys(interfaces)
  const without = names.filter(name => !isBridge(name))
  const leadsOutside = without.some(name => interfaces[name]!.some(({ internal }) => !internal))
  const rank = (info: os.NetworkInterfaceInfo): number =>
    (info.internal ? 4 : 0) +
    (info.family === 'IPv6' ? 2 : 0) +
    (info.address.startsWith('fe80:') ? 1 : 0)
  return (leadsOutside ? without : names)
    .flatMap(name => interfaces[name]!)
    .sort((a, b) => rank(a) - rank(b))
    .map(info => info.address)
}
