import type net from 'node:net'
import type { TLSSocket } from 'node:tls'
import { type Socket, unmapIpv4 } from '../network.ts'
import type { ShareConnection } from '../process/sharedConnections.ts'
import type { ConnectionRecord } from '../sockets/connectionRecord.ts'
import { readInto, readsDirectly, replaceReceiveBuffer } from '../sockets/readInto.ts'
import { fill, type ReceiveBuffer } from '../sockets/receiveBuffer.ts'
import { sentBytesOf } from '../sockets/sentBytes.ts'
import { type Encryption, plainSocketOf } from '../tls/encryption.ts'

/**
 * First byte of a TLS connection. No RocketMQ frame begins with it, because it would have 352 MB.
 */
export const HANDSHAKE = 0x16

/**
 * Average size up to which several buffers are joined: copying them costs less than the per-buffer
 * overhead of a socket write.
 */
const JOINED_BYTES_MAX = 2_048

const nothing = (): void => {}
const NOTHING = Buffer.alloc(0)

/**
 * A connection of this machine. It begins without TLS, which is added if the peer starts a
 * handshake, or by `encrypt`.
 */
export class RealSocket implements Socket {
  #socket: net.Socket
  /** null if the peer cannot choose TLS. */
  readonly #offered: Encryption | null
  /** Bytes that another process has read before. */
  readonly #received: Buffer
  readonly #waitsForTls: boolean
  #share: ShareConnection | null
  #error: Error | null = null
  #receiveBuffer: ReceiveBuffer | null = null
  #onConnect = nothing
  #onDrain = nothing
  #onClose: (error: Error | null) => void = nothing
  #onSettled: (isConnected: boolean) => void = nothing

  /** `waitsForTls`: nothing is read before `encrypt`. */
  constructor(
    socket: net.Socket,
    offered: Encryption | null,
    received: Buffer = NOTHING,
    waitsForTls = false,
    share: ShareConnection | null = null
  ) {
    this.#share = share
    this.#socket = socket
    this.#waitsForTls = waitsForTls
    this.#offered = offered
    this.#received = received
    this.#watch(socket)
  }

  get remoteAddress(): string {
    return unmapIpv4(this.#socket.remoteAddress)
  }

  get remotePort(): number {
    return this.#socket.remotePort ?? 0
  }

  get localAddress(): string {
    return unmapIpv4(this.#socket.localAddress)
  }

  get localPort(): number {
    return this.#socket.localPort ?? 0
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  get sentBytes(): number {
    return sentBytesOf(this.#socket)
  }

  peerCertificates(): Buffer[] {
    const chain = new Set<Buffer>()
    let next = (this.#socket as Partial<TLSSocket>).getPeerCertificate?.(true)
    // A root is its own issuer.
    for (; next?.raw !== undefined && !chain.has(next.raw); next = next.issuerCertificate)
      chain.add(next.raw)
    return [...chain]
  }

  onConnect(callback: () => void): void {
    this.#onConnect = callback
  }

  onData(receiveBuffer: ReceiveBuffer): void {
    this.#receiveBuffer = receiveBuffer
    // Deno would pass the handshake bytes to a listener of the plain socket.
    if (this.#waitsForTls) return
    const offered = this.#offered
    const opening = offered === null ? receiveBuffer : this.#detectTls(receiveBuffer, offered)
    const socket = this.#socket
    // A socket has no handle while `ConnectOptions.via` is pending.
    if (socket.pending && !socket.connecting)
      socket.once('connect', () => readInto(socket, opening))
    else readInto(socket, opening)
    // Before more arrives, and after the receiver is complete.
    if (this.#received.length > 0) process.nextTick(fill, opening, this.#received)
  }

  onDrain(callback: () => void): void {
    this.#onDrain = callback
  }

  onClose(callback: (error: Error | null) => void): void {
    this.#onClose = callback
  }

  write(buffers: readonly Buffer[]): boolean {
    const socket = this.#socket
    if (socket.destroyed || socket.writableEnded) return false
    if (buffers.length === 1) return socket.write(buffers[0]!)
    let bytes = 0
    for (const buffer of buffers) bytes += buffer.length
    if (bytes <= JOINED_BYTES_MAX * buffers.length)
      return socket.write(Buffer.concat(buffers as Buffer[], bytes))
    socket.cork()
    let space = true
    for (const buffer of buffers) space = socket.write(buffer)
    socket.uncork()
    return space
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  end(): void {
    this.#socket.end()
  }

  destroy(error?: Error): void {
    if (error !== undefined) this.#error ??= error
    this.#socket.destroy()
  }

  share(): ConnectionRecord | null {
    const socket = this.#socket
    if (this.#share === null) return null
    if ('encrypted' in socket) {
      // The keys of a TLS session die with this process, so the supervisor can only end it.
      this.#share(plainSocketOf(socket), null)
      this.#share = null
      return null
    }
    if (socket.writableLength > 0 || !readsDirectly(socket)) return null
    const record = this.#share(socket, this.#receiveBuffer!)
    if (record === null) return null
    this.#receiveBuffer = record
    readInto(socket, record)
    return record
  }

  /** Calls back when the connection is established or has failed, TLS included. */
  onceSettled(callback: (isConnected: boolean) => void): void {
    this.#onSettled = callback
  }

  #settled(isConnected: boolean): void {
    const callback = this.#onSettled
    this.#onSettled = nothing
    callback(isConnected)
  }

  /** Reports that the connection is established and writable. */
  connected(): void {
    this.#settled(true)
    this.#onConnect()
  }

  /** Starts TLS on an established outgoing connection to `host`, before `connected`. */
  encrypt(encryption: Encryption, host: string): void {
    encryption.connect(this.#socket, host).then(
      secure => {
        secure.once('secureConnect', () => this.connected())
        if (this.#use(secure)) secure.on('data', chunk => fill(this.#receiveBuffer!, chunk))
      },
      error => this.destroy(error as Error)
    )
  }

  /** Checks the first byte before it passes data on to `receiveBuffer`. */
  #detectTls(receiveBuffer: ReceiveBuffer, offered: Encryption): ReceiveBuffer {
    let space: Buffer
    let begun: 'plain' | 'tls' | null = null
    const handshake: Buffer[] = []
    return {
      nextSpace: () => {
        space = receiveBuffer.nextSpace()
        return space
      },
      received: bytes => {
        if (begun === null) {
          begun = space[0] === HANDSHAKE ? 'tls' : 'plain'
          if (begun === 'tls') this.#accept(offered, handshake)
          else if (offered.settings.mode === 'enforcing')
            this.destroy(new Error('not encrypted, and this port requires TLS'))
        }
        if (begun === 'tls') handshake.push(Buffer.from(space.subarray(0, bytes)))
        else if (!this.#socket.destroyed) {
          replaceReceiveBuffer(this.#socket, this.#receiveBuffer!)
          receiveBuffer.received(bytes)
        }
      }
    }
  }

  /** Accepts TLS; `handshake` has the bytes received so far. */
  #accept(offered: Encryption, handshake: readonly Buffer[]): void {
    const plain = this.#socket
    plain.pause()
    offered
      .accept(plain, () => Buffer.concat(handshake))
      .then(
        secure => {
          if (!this.#use(secure)) return
          // Data can come with the end of the handshake.
          const early = secure.read() as Buffer | null
          secure.resume()
          if (early !== null) fill(this.#receiveBuffer!, early)
          readInto(secure, this.#receiveBuffer!)
          // Only a pause from now on stops the reads.
          if (secure.isPaused()) secure.pause()
        },
        error => this.destroy(error as Error)
      )
  }

  /** Replaces the plain socket. Returns false if that has ended meanwhile. */
  #use(secure: net.Socket): boolean {
    if (this.#socket.destroyed) {
      // Its end has been reported, or will be.
      secure.destroy()
      return false
    }
    this.#socket = secure
    this.#watch(secure)
    return true
  }

  /** Watches a socket. Below TLS, only its errors matter. */
  #watch(socket: net.Socket): void {
    // Shared functions: closures would take memory with every idle connection.
    Object.assign(socket, { [OWNER]: this })
    socket.on('error', onError)
    socket.on('drain', onDrain)
    socket.on('close', onClose)
  }

  /** Keeps an error of its socket for `onClose`. */
  failed(error: Error): void {
    this.#error ??= error
  }

  drained(): void {
    this.#onDrain()
  }

  closed(socket: net.Socket): void {
    if (socket !== this.#socket) return
    this.#settled(false)
    this.#onClose(this.#error)
  }
}

const OWNER = Symbol('owner')

function ownerOf(socket: net.Socket): RealSocket {
  return (socket as unknown as { [OWNER]: RealSocket })[OWNER]
}

/** Without a listener an error would end the process. */
function onError(this: net.Socket, error: Error): void {
  ownerOf(this).failed(error)
}

function onDrain(this: net.Socket): void {
  ownerOf(this).drained()
}

function onClose(this: net.Socket): void {
  ownerOf(this).closed(this)
}
