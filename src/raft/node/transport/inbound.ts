import { type Listener, LogThrottle, type Socket, type Timer } from '../../../platform/index.ts'
import {
  encodeFrameHead,
  FRAME_BYTES_MAX,
  type Frame,
  FrameType,
  HANDSHAKE_FRAME_BYTES_MAX,
  type HandshakeRejection,
  type Hello,
  type HelloReply,
  helloCodec,
  helloReplyCodec,
  PeerFrameReader,
  type PeerReport,
  pongCodec,
  WireError,
  WireRejectCode
} from '../../wire/index.ts'
import type { Bytes, PeerStreamOptions } from './peerStream.ts'
import { type RemoteProcess, remoteProcessOf } from './remoteProcess.ts'
import type { Nonces } from './sharedSecret.ts'
import { Traffic } from './traffic.ts'

/** How long a port that is in use is retried. */
const BIND_RETRY_MS = 3000
/** Minimum timeout for the first frame. */
const HANDSHAKE_MS = 5000
const IDLE_CHECK_MS = 3000
/**
 * Maximum connections that have not sent a Hello yet. Beyond it the oldest is closed, so that
 * unauthenticated clients cannot lock peers out.
 */
const PENDING_HANDSHAKES_MAX = 64
/** Replies that the socket has not sent yet: a few repaired entries of the largest size. */
const BUFFERED_BYTES_MAX = 64 * 1024 * 1024
const REJECTION_LOG_PERIOD_MS = 30_000

export interface InboundEvents {
  hello(): Hello
  /** Returns the contents of a pong. */
  report(): PeerReport
  /** Returns the time after which a silent connection is dead. */
  peerTimeoutMs(): number
  /** Returns null if the peer is accepted; its messages follow. */
  checkHello(hello: Hello): HandshakeRejection | null
  /** The peer's connection was lost. */
  inboundDown(peerId: string): void
  /** Throws WireError if the frame cannot be decoded. */
  frame(peerId: string, frame: Frame): void
  /** All complete frames of one read were delivered. */
  chunkDone(): void
}

interface InboundOptions extends Pick<PeerStreamOptions, 'platform' | 'logger' | 'secret'> {
  readonly events: InboundEvents
}

/** Accepts the peers' streams on the raft port. A new stream of a peer replaces its old one. */
export class Inbound {
  readonly #options: InboundOptions
  readonly #sessions = new Map<string, PeerSession>()
  readonly #sockets = new Set<Socket>()
  readonly #handshaking = new Set<Socket>()
  #listener: Listener | null = null
  /** By message: several nodes may be rejected alternately. */
  readonly #rejections: LogThrottle

  constructor(options: InboundOptions) {
    this.#options = options
    this.#rejections = new LogThrottle(options.platform.clock, REJECTION_LOG_PERIOD_MS)
  }

  async listen(port: number, host?: string): Promise<void> {
    this.#listener = await this.#options.platform.network.listen(
      { ...(host !== undefined && { host }), port, bindRetryMs: BIND_RETRY_MS },
      socket => this.#accept(socket)
    )
  }

  keepOnly(keeps: (hello: Hello) => boolean): void {
    for (const { hello, socket } of [...this.#sessions.values()]) {
      if (!keeps(hello)) socket.destroy()
    }
  }

  /** Stops listening and closes every connection. */
  async close(): Promise<void> {
    const listener = this.#listener
    this.#listener = null
    const closed = listener?.close()
    for (const socket of [...this.#sockets]) socket.destroy()
    await closed
  }

  /** Returns the state of the connection that the peer opened; null if there is none. */
  connectionOf(peerId: string): InboundConnection | null {
    return this.#sessions.get(peerId) ?? null
  }

  /**
   * Sends a reply on the peer's own connection. Buffered until `flush`; discarded if there is no
   * connection.
   */
  send(peerId: string, head: Buffer, entries: readonly Bytes[]): void {
    const session = this.#sessions.get(peerId)
    if (session === undefined) return
    session.pending.push(head)
    for (const entry of entries) session.pending.push(entry.bytes)
  }

  /** Writes everything buffered, once per connection. */
  flush(): void {
    for (const session of this.#sessions.values()) {
      if (session.pending.length === 0) continue
      const buffers = session.pending
      session.pending = []
      let bytes = 0
      for (const buffer of buffers) bytes += buffer.length
      session.traffic.sentBytes += bytes
      session.socket.write(buffers)
      if (session.socket.bufferedBytes > BUFFERED_BYTES_MAX) {
        session.socket.destroy(new Error('the peer does not read its replies'))
      }
    }
  }

  #accept(socket: Socket): void {
    if (this.#listener === null) {
      socket.destroy()
      return
    }
    if (this.#handshaking.size >= PENDING_HANDSHAKES_MAX) {
      const [oldest] = this.#handshaking
      this.#handshaking.delete(oldest!)
      oldest!.destroy()
    }
    this.#sockets.add(socket)
    this.#handshaking.add(socket)
    const { clock } = this.#options.platform
    // Read the address now: a closed socket has none.
    const address = socket.remoteAddress
    const reader = new PeerFrameReader(HANDSHAKE_FRAME_BYTES_MAX, this.#options.platform.blocks)
    const traffic = new Traffic()
    let session: PeerSession | null = null
    let nonces: Nonces | null = null
    let silentMs = 0
    /** Rejected or broken: further bytes are ignored. */
    let isDiscarding = false
    let watchdog: Timer = clock.after(
      Math.max(HANDSHAKE_MS, this.#options.events.peerTimeoutMs()),
      () => socket.destroy(new Error('no Hello was received'))
    )
    const received = (bytes: number): void => {
      if (isDiscarding) return
      traffic.receivedBytes += bytes
      silentMs = 0
      try {
        reader.received(bytes)
        for (let frame = reader.next(); frame !== null; frame = reader.next()) {
          if (session === null) {
            const hello = helloOf(frame)
            const isFirst = nonces === null
            nonces ??= this.#challenge(socket, hello)
            if (isFirst && nonces !== null) continue
            session = this.#completeHandshake(socket, hello, nonces, traffic)
            if (session === null) {
              isDiscarding = true
              return
            }
            this.#handshaking.delete(socket)
            reader.frameBytesMax = FRAME_BYTES_MAX
            watchdog.cancel()
            watchdog = clock.every(IDLE_CHECK_MS, () => {
              // The peer, which reconnects, times out first.
              if (silentMs >= 2 * this.#options.events.peerTimeoutMs())
                socket.destroy(new Error('nothing was received, not even a ping'))
              silentMs += IDLE_CHECK_MS
            })
          } else if (frame.type === FrameType.ping) {
            const wallMs = Math.max(0, Math.floor(clock.wallMs()))
            const pong = pongCodec.encode({ wallMs, ...this.#options.events.report() })
            socket.write([encodeFrameHead(FrameType.pong, pong, 0)])
            traffic.secondPassed()
            session.pingedMs = clock.wallMs()
            session.process.lastSeenMs = clock.monotonicMs()
          } else if (this.#sessions.get(session.peerId) === session) {
            this.#options.events.frame(session.peerId, frame)
          }
        }
      } catch (error) {
        if (!(error instanceof WireError)) throw error
        isDiscarding = true
        const peer = session?.peerId ?? 'an unknown peer'
        this.#options.logger.warn(`LMQ1043: Dropped a connection of ${peer}`, {
          reason: error.message,
          address: socket.remoteAddress
        })
        socket.destroy(error)
      }
      if (reader.hasPartialFrame) traffic.hasPartialFrame = true
      if (session !== null) this.#options.events.chunkDone()
    }
    socket.onData({ nextSpace: () => reader.nextSpace(), received })
    socket.onClose(error => {
      watchdog.cancel()
      // TLS failed, or nothing was received.
      if (traffic.receivedBytes === 0 && error !== null)
        this.#logRejection(`LMQ1044: Rejected a connection: ${error.message}`, address)
      this.#sockets.delete(socket)
      this.#handshaking.delete(socket)
      if (session === null || this.#sessions.get(session.peerId) !== session) return
      this.#sessions.delete(session.peerId)
      this.#options.events.inboundDown(session.peerId)
    })
  }

  /**
   * Challenges the peer if the group has a secret and the peer may know it. Returns null if the
   * Hello needs no proof. An unauthenticated peer learns nothing else.
   */
  #challenge(socket: Socket, hello: Hello): Nonces | null {
    const { secret } = this.#options
    const nonces = { opener: hello.nonce, acceptor: hello.nonce === '' ? '' : secret.nonce() }
    if (nonces.acceptor === '') return null
    const reply = helloReplyCodec.encode({
      ...EMPTY_REPLY,
      refuseCode: WireRejectCode.secret,
      remark: 'prove that you know raftSecret',
      nonce: nonces.acceptor,
      proof: secret.proofOfChallenge(nonces)
    })
    socket.write([encodeFrameHead(FrameType.helloReply, reply, 0)])
    return nonces
  }

  /** Returns why the peer may not connect; null if it has proved enough. */
  #checkAccess(hello: Hello, address: string, isProven: boolean): HandshakeRejection | null {
    const { secret } = this.#options
    const code = WireRejectCode.secret
    if (secret.isRequired && !isProven) {
      const remark =
        hello.nonce === ''
          ? 'it has no raftSecret, which this group requires'
          : 'its raftSecret is not that of this group'
      return { code, remark }
    }
    const remark = secret.rejection(hello, address, isProven)
    return remark === null ? null : { code, remark }
  }

  #completeHandshake(
    socket: Socket,
    hello: Hello,
    nonces: Nonces | null,
    traffic: Traffic
  ): PeerSession | null {
    const { secret } = this.#options
    const address = socket.remoteAddress
    const isProven = nonces !== null && secret.isOpener(hello, nonces, address)
    const proofRejection = this.#checkAccess(hello, address, isProven)
    const rejection = proofRejection ?? this.#options.events.checkHello(hello)
    const reply = helloReplyCodec.encode({
      ...(proofRejection === null ? this.#options.events.hello() : EMPTY_REPLY),
      refuseCode: rejection?.code ?? 0,
      remark: rejection?.remark ?? '',
      proof: isProven ? secret.proofOfAcceptor(nonces, address) : ''
    })
    socket.write([encodeFrameHead(FrameType.helloReply, reply, 0)])
    if (rejection !== null) {
      this.#logRejection(
        `LMQ1045: Rejected ${hello.nodeId.slice(0, 64)}: ${rejection.remark}`,
        socket.remoteAddress
      )
      socket.end()
      return null
    }
    const { clock } = this.#options.platform
    const session: PeerSession = {
      peerId: hello.nodeId,
      hello,
      socket,
      pending: [],
      traffic,
      pingedMs: clock.wallMs(),
      process: remoteProcessOf(hello, socket, clock.monotonicMs())
    }
    const before = this.#sessions.get(hello.nodeId)
    this.#sessions.set(hello.nodeId, session)
    before?.socket.destroy()
    return session
  }

  /** Logs each message at most twice a minute, because a rejected node retries twice a second. */
  #logRejection(message: string, address: string): void {
    if (this.#rejections.isDue(message)) this.#options.logger.warn(message, { address })
  }
}

const EMPTY_REPLY: HelloReply = helloReplyCodec.decode(Buffer.alloc(0))

function helloOf(frame: Frame): Hello {
  if (frame.type !== FrameType.hello) throw new WireError('the first frame is not a Hello')
  return helloCodec.decode(frame.header)
}

export interface InboundConnection {
  readonly socket: Socket
  readonly traffic: Traffic
  /** Wall-clock time of its last ping, or of its Hello. */
  readonly pingedMs: number
  readonly process: RemoteProcess
}

interface PeerSession extends InboundConnection {
  pingedMs: number
  peerId: string
  hello: Hello
  pending: Buffer[]
}
