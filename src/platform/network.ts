import type { ConnectionRecord } from './sockets/connectionRecord.ts'
import type { ReceiveBuffer } from './sockets/receiveBuffer.ts'
import type { TlsSettings } from './tls/tls.ts'

/** A TCP connection. All callbacks are set once, right after the socket was received. */
export interface Socket {
  /** IP address of the peer, without brackets; empty before the connection is established. */
  readonly remoteAddress: string
  readonly remotePort: number
  readonly localAddress: string
  readonly localPort: number
  /** Bytes passed to `write` that the operating system has not accepted yet. */
  readonly bufferedBytes: number
  /** Bytes that the peer, or else the operating system, has accepted, also within one write. */
  readonly sentBytes?: number
  onConnect(callback: () => void): void
  onData(receiveBuffer: ReceiveBuffer): void
  /** Reports the approximate size of an incomplete WebSocket message, which `onData` gets later. */
  onIncomplete?(callback: (bytes: number) => void): void
  /** Called when the operating system has taken everything, after a `write` that returned false. */
  onDrain(callback: () => void): void
  /** Called exactly once, as the last callback; `error` is null after an orderly end. */
  onClose(callback: (error: Error | null) => void): void
  /**
   * Writes all buffers in order, as one packet if possible. They must not change afterwards.
   * Returns false to make the caller wait for `onDrain`.
   */
  write(buffers: readonly Buffer[]): boolean
  /** Pauses `onData`, which applies backpressure to the peer. */
  pause(): void
  resume(): void
  /** Sends buffered data, then closes. */
  end(): void
  /** Returns the peer's certificate chain in DER; empty without a full TLS handshake. */
  peerCertificates?(): Buffer[]
  /** Closes at once. */
  destroy(error?: Error): void
  /**
   * Lets the supervisor continue the connection if this process dies. The caller keeps the record
   * up to date, and must be between two frames of its output. Returns null if that is not possible
   * now.
   */
  share?(): ConnectionRecord | null
}

export interface Listener {
  /** The port in use, even if 0 was requested. */
  readonly port: number
  /** Accepts no more connections; open ones stay. */
  close(): Promise<void>
}

export interface ListenOptions {
  /** IP address or host name; undefined for all. */
  host?: string | undefined
  port: number
  /**
   * How long an occupied port is retried, ms. Default 0. A broker's usual port is in the
   * range for outgoing connections, so any program's connection may use it for a moment.
   */
  bindRetryMs?: number
  /**
   * Whether connections are reset instead of closed gracefully when this process dies or on
   * `destroy`, if the system supports it.
   */
  resetOnDeath?: boolean
  /**
   * Whether the port is held by the process' supervisor, if there is one, so that it outlives the
   * process (docs/operating/failover.md).
   */
  supervised?: boolean
  /**
   * Whether the port serves RocketMQ's clients: a client that begins with a TLS handshake is served
   * over TLS, unless the settings forbid it. Other ports pass their own settings.
   */
  tls?: boolean | TlsSettings
}

export interface ConnectOptions {
  host: string
  port: number
  /** Timeout for connecting, TLS included, ms. */
  timeoutMs: number
  /** Timeout for TLS, which replaces `timeoutMs` when TCP is connected, ms. */
  handshakeTimeoutMs?: number
  /** Resolves to the address that replaces `host` and `port`. `timeoutMs` then starts again. */
  via?: Promise<{ readonly address: string; readonly port: number }> | undefined
  /** The client for which the connection is opened. A header of the PROXY protocol announces it. */
  client?: { readonly address: string; readonly port: number } | undefined
  /**
   * Whether the server serves RocketMQ's clients, in which case the connection uses TLS if the
   * settings enable it. Other callers pass their own settings.
   */
  tls?: boolean | TlsSettings
}

/** The internal addresses of brokers, by their advertised ones. All are `host:port`. */
export interface BrokerAddresses {
  /** Records a broker's addresses. A member of the own group is tried at the internal one first. */
  add(advertised: string, internal: string, isMember: boolean): void
  /** Records the `internalAddrs` of a name server's response. */
  addListed(pairs: string): void
  /** Returns undefined unless the broker has a different internal address. */
  internalOf(advertised: string): string | undefined
  /** Returns `ConnectOptions.via` for a connection to that broker. Never rejects. */
  choose(advertised: string, network: Network): ConnectOptions['via']
  /** Resolves to whether the broker that advertises `advertised` responds at `address`. */
  leadsTo(address: string, advertised: string, network: Network): Promise<boolean>
}

/** Access to the network. TCP_NODELAY is always set. */
export interface Network {
  /** Rejects with the system error (EADDRINUSE, EACCES, …). */
  listen(options: ListenOptions, onConnection: (socket: Socket) => void): Promise<Listener>
  /**
   * Opens a connection. Never throws: a failure is reported to `onClose` (ECONNREFUSED, ETIMEDOUT
   * …).
   */
  connect(options: ConnectOptions): Socket
  /** Returns this host's IP addresses, IPv4 first, loopback last. */
  hostAddresses(): string[]
  /**
   * Resolves a host name to an IP address, IPv4 first. Rejects with the system error (ENOTFOUND,
   * EAI_AGAIN …) if the name never had one. Later calls and connections use the last address while
   * lookups are slow or fail.
   */
  addressOf(host: string): Promise<string>
  /** Absent in applications, which use advertised addresses only. */
  readonly brokerAddresses?: BrokerAddresses | undefined
}

/** Returns the network with these settings for all its ports and connections. */
export function withTls(network: Network, tls: TlsSettings): Network {
  return {
    listen: (options, onConnection) => network.listen({ ...options, tls }, onConnection),
    connect: options => network.connect({ ...options, tls }),
    hostAddresses: () => network.hostAddresses(),
    addressOf: host => network.addressOf(host)
  }
}

/**
 * Returns the network whose connections to name servers and brokers have the settings that `tls`
 * returns. It caches certificates by that object.
 */
export function withClientTls(network: Network, tls: () => TlsSettings): Network {
  return {
    brokerAddresses: network.brokerAddresses,
    listen: (options, onConnection) => network.listen(options, onConnection),
    connect: options =>
      network.connect(options.tls === true ? { ...options, tls: tls() } : options),
    hostAddresses: () => network.hostAddresses(),
    addressOf: host => network.addressOf(host)
  }
}

const IPV4_MAPPED_PREFIX = '::ffff:'

/** Converts an IPv4-mapped IPv6 address to IPv4, and returns other addresses unchanged. */
export function unmapIpv4(address: string | undefined): string {
  if (address === undefined) return ''
  return address.startsWith(IPV4_MAPPED_PREFIX) ? address.slice(IPV4_MAPPED_PREFIX.length) : address
}

/**
 * Returns `ListenOptions.host` for the setting `bindAddress`. As in Java, 0.0.0.0 means all
 * addresses, including those of IPv6.
 */
export function listenHostOf(bindAddress: string): string | undefined {
  return bindAddress === '' || bindAddress === '0.0.0.0' ? undefined : bindAddress
}

const PROBE_TIMEOUT_MS = 1_000

/** Resolves to whether a server accepts connections at this address. */
export function isListening(network: Network, host: string, port: number): Promise<boolean> {
  return new Promise(resolve => {
    const socket = network.connect({ host, port, timeoutMs: PROBE_TIMEOUT_MS })
    socket.onConnect(() => {
      resolve(true)
      socket.destroy()
    })
    socket.onClose(() => resolve(false))
  })
}
