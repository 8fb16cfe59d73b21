import {
  isTlsError,
  type Logger,
  type Platform,
  type Socket,
  type Timer
} from '../../../platform/index.ts'
import type { RaftTimings } from '../../types.ts'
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
import type { ClockReading } from '../clocks/groupClock.ts'
import { PING_PERIOD_MS, Pings } from './pings.ts'
import { type RemoteProcess, remoteProcessOf } from './remoteProcess.ts'
import { SentBytes } from './sentBytes.ts'
import type { SharedSecret } from './sharedSecret.ts'
import { Traffic } from './traffic.ts'

/**
 * Bytes that the socket has not sent yet: the send window and some more. Beyond this the peer does
 * not read.
 */
const BUFFERED_BYTES_MAX = 48 * 1024 * 1024
/** Delay between the two refused connections that prove that the process is dead (R-E4). */
const DEATH_CONFIRM_DELAY_MS = 20
/** Longer than the TCP timeout, which is too short for a busy member to read its files and sign. */
const TLS_HANDSHAKE_MS = 5000
/** The timeout for the reply to a Hello doubles each time it expires, at most this often. */
const HELLO_DOUBLINGS_MAX = 5
/** A peer that stops closes one or two connections without a reason. */
const RESETS_MIN = 4
/** Minimum time before the same rejection is logged again. */
const REJECTION_LOG_PERIOD_MS = 30_000

/** Payload after a header: entries, or chunks of a snapshot. */
export interface Bytes {
  readonly bytes: Buffer
}

export interface Address {
  readonly host: string
  readonly port: number
}

/** Addresses of a peer, the likeliest first; not empty. */
export interface PeerAddresses {
  readonly id: string
  readonly addresses: readonly Address[]
}

export interface PeerStreamEvents {
  /** Returns this node's current Hello. */
  hello(): Hello
  /** Returns the time after which a silent connection is dead. */
  peerTimeoutMs(): number
  /**
   * The connection is established and messages may be sent. A returned rejection closes it, if this
   * is not the expected peer.
   */
  streamUp(peerId: string, reply: HelloReply): HandshakeRejection | null
  /** The peer has reported its current disk size and settings. */
  reported(peerId: string, report: PeerReport): void
  /** An established connection was lost. */
  streamDown(peerId: string): void
  /**
   * The peer's process is dead: its port refused two connections in a row. Reported once until the
   * next connection.
   */
  peerGone(peerId: string): void
  /** A reply arrived. Throws WireError if it cannot be decoded. */
  frame(peerId: string, frame: Frame): void
  /** All complete frames of one read were delivered. */
  chunkDone(): void
  /** The peer rejected this node. */
  rejectedBy(peerId: string, rejection: HandshakeRejection): void
}

export interface PeerStreamOptions {
  readonly platform: Platform
  readonly logger: Logger
  readonly timings: RaftTimings
  readonly secret: SharedSecret
  readonly events: PeerStreamEvents
}

interface Opening {
  readonly kind: 'opening'
  readonly socket: Socket
  deadline: Timer | null
  /** This side's random number; '' without a secret. */
  readonly nonce: string
  /** The peer's random number once it has sent a challenge; otherwise ''. */
  challenge: string
}

type State =
  | { kind: 'stopped' }
  | { kind: 'waiting'; timer: Timer }
  | Opening
  | { kind: 'up'; socket: Socket; pings: Timer }

/**
 * This node's ordered stream to one peer. It connects, sends a Hello, reconnects with backoff, and
 * detects quickly if the peer's process is dead.
 */
export class PeerStream {
  readonly #id: string
  #addresses: readonly Address[]
  /** Index of the next address to try. */
  #at = 0
  /** Address of the last established connection. */
  #connectedAt: Address | null = null
  /** The peer's reply to the Hello; null while not connected. */
  #reply: HelloReply | null = null
  #process: RemoteProcess | null = null
  readonly #options: PeerStreamOptions
  #state: State = { kind: 'stopped' }
  #backoffMs = 0
  /** The node that responded is not the expected member; it is retried like an unreachable one. */
  #isWrongPeer = false
  /** Whether either side has rejected this connection with a reason. */
  #isRejected = false
  #connectFailuresInARow = 0
  /** Consecutive connections that the peer closed without replying to the Hello. */
  #resetsInARow = 0
  #reportedDead = false
  /** Consecutive connections on which the reply to the Hello timed out. */
  #helloTimeoutsInARow = 0
  /** Of the current or last connection. */
  #pings = new Pings()
  #pending: Buffer[] = []
  /** Holds the memory of what the socket may still have to send. */
  readonly #sent: SentBytes
  #lastRejection = ''
  #lastRejectionMs = 0
  #lastError = ''
  /** Why one side rejects this connection; null if neither does, or the peer is unreachable. */
  #problem: string | null = null
  readonly traffic = new Traffic()

  constructor(peer: PeerAddresses, options: PeerStreamOptions) {
    this.#options = options
    this.#sent = new SentBytes(options.platform.blocks)
    this.#id = peer.id
    this.#addresses = peer.addresses
  }

  get up(): boolean {
    return this.#state.kind === 'up'
  }

  /** The process at the other end; null while not connected. */
  get process(): RemoteProcess | null {
    return this.up ? this.#process : null
  }

  /** null while not connected, or if the peer does not report its time. */
  get clockReading(): ClockReading | null {
    return this.up ? this.#pings.clockReading : null
  }

  /** In whole ms; null while not connected. */
  get roundTripMs(): number | null {
    return this.up
      ? Math.round(this.#pings.roundTripMs(this.#options.platform.clock.monotonicMs()))
      : null
  }

  get problem(): string | null {
    return this.up ? null : this.#problem
  }

  start(): void {
    if (this.#state.kind === 'stopped') this.#connect()
  }

  /** Connects at once instead of after the backoff, because something has changed. */
  reconnectNow(): void {
    if (this.#state.kind !== 'waiting') return
    this.#state.timer.cancel()
    this.#connect()
  }

  get #address(): Address {
    return this.#addresses[this.#at % this.#addresses.length] as Address
  }

  /** Changes the addresses. An established connection stays. */
  setAddresses(addresses: readonly Address[]): void {
    const text = addressesText(addresses)
    if (text === addressesText(this.#addresses)) return
    this.#addresses = addresses
    this.#at = 0
    this.#connectedAt = null
    this.#connectFailuresInARow = 0
    this.#options.logger.info(`Address of ${this.#id} changed`, { addresses: text })
    this.reconnectNow()
  }

  keepOnly(keeps: (hello: Hello) => boolean): void {
    if (this.#state.kind !== 'up' || this.#reply === null || keeps(this.#reply)) return
    this.#state.socket.destroy(new Error('it is no longer a member of the group'))
  }

  /** Buffered until `flush`; discarded if the stream is not connected. */
  send(head: Buffer, entries: readonly Bytes[]): void {
    if (this.#state.kind !== 'up') return
    this.#pending.push(head)
    for (const { bytes } of entries) {
      this.#pending.push(bytes)
      this.#options.platform.blocks.hold(bytes)
    }
  }

  /** Writes everything buffered, in one socket write. */
  flush(): void {
    if (this.#pending.length === 0) return
    const buffers = this.#pending
    this.#pending = []
    if (this.#state.kind !== 'up') return
    const { socket } = this.#state
    for (const buffer of buffers) this.traffic.sentBytes += buffer.length
    this.#sent.written(buffers)
    socket.write(buffers)
    this.#sent.releaseSent(socket.bufferedBytes)
    if (socket.bufferedBytes > BUFFERED_BYTES_MAX) {
      socket.destroy(new Error(`${socket.bufferedBytes} bytes are waiting, the peer does not read`))
    }
  }

  /** Closes the stream. With `drain`, buffered messages are still sent. */
  stop(drain = false): void {
    const state = this.#state
    if (drain) this.flush()
    this.#state = { kind: 'stopped' }
    this.#pending = []
    switch (state.kind) {
      case 'stopped':
        return
      case 'waiting':
        state.timer.cancel()
        return
      case 'opening':
        state.deadline?.cancel()
        state.socket.destroy()
        return
      case 'up':
        state.pings.cancel()
        if (drain) state.socket.end()
        else state.socket.destroy()
    }
  }

  #connect(): void {
    const { host, port } = this.#address
    const { connectTimeoutMs } = this.#options.timings
    const helloTimeoutMs =
      connectTimeoutMs * 2 ** Math.min(this.#helloTimeoutsInARow, HELLO_DOUBLINGS_MAX)
    const peerTimeoutMs = this.#options.events.peerTimeoutMs()
    const socket = this.#options.platform.network.connect({
      host,
      port,
      timeoutMs: connectTimeoutMs + Math.min(this.#pings.lastRoundTripMs, peerTimeoutMs),
      handshakeTimeoutMs: Math.max(TLS_HANDSHAKE_MS, peerTimeoutMs)
    })
    const nonce = this.#options.secret.nonce()
    const opening: Opening = { kind: 'opening', socket, deadline: null, nonce, challenge: '' }
    this.#state = opening
    const reader = new PeerFrameReader(HANDSHAKE_FRAME_BYTES_MAX, this.#options.platform.blocks)
    let broken = false
    socket.onConnect(() => {
      if (this.#state !== opening) return
      this.#connectFailuresInARow = 0
      opening.deadline = this.#options.platform.clock.after(helloTimeoutMs, () => {
        this.#helloTimeoutsInARow += 1
        socket.destroy(new Error('no reply to the Hello'))
      })
      this.#sendHello(opening)
    })
    const received = (bytes: number): void => {
      if (this.#state.kind === 'stopped' || broken) return
      this.traffic.receivedBytes += bytes
      this.#pings.bytesReceived()
      if (this.#isUpOn(socket)) this.#sent.releaseSent(socket.bufferedBytes)
      try {
        reader.received(bytes)
        for (let frame = reader.next(); frame !== null; frame = reader.next()) {
          if (frame.type === FrameType.pong) this.#onPong(frame)
          else if (frame.type !== FrameType.helloReply) {
            if (this.#isUpOn(socket)) this.#options.events.frame(this.#id, frame)
          } else if (this.#state === opening) {
            const reply = helloReplyCodec.decode(frame.header)
            if (this.#isChallenge(opening, reply)) continue
            reader.frameBytesMax = FRAME_BYTES_MAX
            this.#onHelloReply(socket, opening, reply)
          }
        }
      } catch (error) {
        if (!(error instanceof WireError)) throw error
        broken = true
        socket.destroy(error)
      }
      if (reader.hasPartialFrame) this.traffic.hasPartialFrame = true
      this.#options.events.chunkDone()
    }
    socket.onData({ nextSpace: () => reader.nextSpace(), received })
    socket.onClose(error => this.#closed(socket, error))
  }

  #sendHello({ socket, nonce, challenge }: Opening): void {
    const hello = { ...this.#options.events.hello(), nonce }
    const nonces = { opener: nonce, acceptor: challenge }
    if (challenge !== '')
      hello.proof = this.#options.secret.proofOfOpener(hello, nonces, socket.remoteAddress)
    socket.write([encodeFrameHead(FrameType.hello, helloCodec.encode(hello), 0)])
  }

  /**
   * Responds to the peer's challenge, unless the peer has another `raftSecret`. Returns whether the
   * reply was a challenge.
   */
  #isChallenge(opening: Opening, reply: HelloReply): boolean {
    const isSecretChallenge = reply.refuseCode === WireRejectCode.secret && reply.nonce !== ''
    if (!isSecretChallenge || opening.nonce === '' || opening.challenge !== '') return false
    if (
      this.#options.secret.isOtherGroup(reply, { opener: opening.nonce, acceptor: reply.nonce })
    ) {
      this.#logRejection(`${this.#id} has a different raftSecret than this node`)
      opening.socket.destroy()
    } else {
      opening.challenge = reply.nonce
      this.#sendHello(opening)
    }
    return true
  }

  /** Returns why a peer that has accepted this node is not accepted in turn; else null. */
  #accessProblem({ socket, nonce, challenge }: Opening, reply: HelloReply): string | null {
    const { secret } = this.#options
    const address = socket.remoteAddress
    const nonces = { opener: nonce, acceptor: challenge }
    const isProven = challenge !== '' && secret.isAcceptor(reply, nonces, address)
    if (secret.isRequired && !isProven)
      return `${this.#id} has no raftSecret, which this node requires`
    const reason = secret.rejection(reply, address, isProven)
    return reason === null ? null : `${this.#id} is rejected: ${reason}`
  }

  #onHelloReply(socket: Socket, opening: Opening, reply: HelloReply): void {
    opening.deadline?.cancel()
    this.#helloTimeoutsInARow = 0
    const problem = reply.refuseCode === 0 ? this.#accessProblem(opening, reply) : null
    if (problem !== null) {
      this.#logRejection(problem)
      socket.destroy()
      return
    }
    if (reply.refuseCode !== 0) {
      const rejection = { code: reply.refuseCode, remark: reply.remark }
      this.#logRejection(`${this.#id} rejected this node: ${reply.remark}`)
      socket.destroy()
      this.#options.events.rejectedBy(this.#id, rejection)
      return
    }
    this.#reportedDead = false
    this.#pings = new Pings()
    const pings = this.#options.platform.clock.every(PING_PERIOD_MS, () => this.#ping(socket))
    this.#state = { kind: 'up', socket, pings }
    this.#connectedAt = this.#address
    this.#reply = reply
    this.#process = remoteProcessOf(reply, socket, this.#options.platform.clock.monotonicMs())
    // Ping before any vote is requested: a leader must know the time.
    this.#ping(socket)
    const rejection = this.#options.events.streamUp(this.#id, reply)
    this.#isWrongPeer = rejection !== null
    if (rejection !== null) {
      this.#logRejection(
        `A node other than ${this.#id} responded at its address: ${rejection.remark}`
      )
      socket.destroy()
      return
    }
    this.#backoffMs = 0
    this.#lastError = ''
    this.#lastRejection = ''
    const { host, port } = this.#address
    this.#options.logger.info(`Connected to ${this.#id}`, { host, port })
  }

  #isUpOn(socket: Socket): boolean {
    return this.#state.kind === 'up' && this.#state.socket === socket
  }

  #ping(socket: Socket): void {
    this.traffic.secondPassed()
    const { silentMs } = this.#pings
    if (silentMs >= this.#options.events.peerTimeoutMs()) {
      socket.destroy(new Error(`nothing was received for ${silentMs} ms`))
      return
    }
    this.#pings.sent(this.#options.platform.clock.monotonicMs())
    socket.write([PING_FRAME])
  }

  #onPong({ header }: Frame): void {
    const nowMs = this.#options.platform.clock.monotonicMs()
    if (this.#process !== null) this.#process.lastSeenMs = nowMs
    const { wallMs, ...report } = pongCodec.decode(header)
    this.#pings.pong(wallMs, nowMs)
    if (this.up) this.#options.events.reported(this.#id, report)
  }

  #closed(socket: Socket, error: Error | null): void {
    const state = this.#state
    if (state.kind === 'stopped' || state.kind === 'waiting' || state.socket !== socket) return
    const wasUp = state.kind === 'up'
    if (state.kind === 'up') state.pings.cancel()
    else state.deadline?.cancel()
    this.#pending = []
    this.#sent.abandon()
    if (!this.#isWrongPeer && !this.#isRejected) this.#logDisconnect(state, error)
    this.#isRejected = false
    const isPortClosed = (error as NodeJS.ErrnoException | null)?.code === 'ECONNREFUSED'
    this.#connectFailuresInARow = isPortClosed ? this.#connectFailuresInARow + 1 : 0
    // Reconnect immediately after a loss, and again soon after the first refused connection: two in
    // a row prove that the process is dead.
    let delayMs = 0
    // A refused connection proves nothing at an address that never accepted one.
    const canConfirmDeath = this.#addresses.length === 1 || this.#connectedAt === this.#address
    if (isPortClosed && canConfirmDeath && this.#connectFailuresInARow === 1 && !this.#reportedDead)
      delayMs = DEATH_CONFIRM_DELAY_MS
    else if (!wasUp || this.#isWrongPeer) {
      delayMs = this.#nextBackoff()
      this.#at = (this.#at + 1) % this.#addresses.length
    }
    this.#isWrongPeer = false
    const timer = this.#options.platform.clock.after(delayMs, () => this.#connect())
    this.#state = { kind: 'waiting', timer }
    if (wasUp) this.#options.events.streamDown(this.#id)
    if (canConfirmDeath && this.#connectFailuresInARow >= 2 && !this.#reportedDead) {
      this.#reportedDead = true
      this.#options.events.peerGone(this.#id)
    }
  }

  #nextBackoff(): number {
    const { reconnectMinMs, reconnectMaxMs } = this.#options.timings
    this.#backoffMs = Math.min(reconnectMaxMs, Math.max(reconnectMinMs, this.#backoffMs * 2))
    return this.#backoffMs
  }

  /** Logs each new cause once, not every attempt. */
  #logDisconnect(state: State, error: Error | null): void {
    const cause = error === null ? 'closed by the peer' : error.message
    const isReset = error === null || (error as NodeJS.ErrnoException).code === 'ECONNRESET'
    const sentHello = state.kind === 'opening' && state.deadline !== null
    this.#resetsInARow = isReset && sentHello ? this.#resetsInARow + 1 : 0
    if (isTlsError(error)) this.#warn(`No TLS connection to ${this.#id}: ${cause}`)
    else if (this.#resetsInARow >= RESETS_MIN)
      this.#warn(
        `${this.#id} closes connections without replying, and its log has the reason: it may not trust this node's certificate`
      )
    else {
      if (this.#resetsInARow === 0) this.#problem = null
      if (state.kind === 'up')
        this.#options.logger.warn(`LMQ1047: Lost connection to ${this.#id}`, { cause })
      else if (cause !== this.#lastError && error !== null)
        this.#options.logger.info(`Cannot reach ${this.#id}`, { cause })
    }
    this.#lastError = cause
  }

  #logRejection(message: string): void {
    this.#isRejected = true
    this.#warn(message)
  }

  /** Logs a persistent problem, at most twice a minute. */
  #warn(message: string): void {
    const nowMs = this.#options.platform.clock.monotonicMs()
    this.#problem = message
    this.#backoffMs = this.#options.timings.reconnectMaxMs
    if (message === this.#lastRejection && nowMs - this.#lastRejectionMs < REJECTION_LOG_PERIOD_MS)
      return
    this.#lastRejection = message
    this.#lastRejectionMs = nowMs
    this.#options.logger.warn(`LMQ1048: ${message}`)
  }
}

function addressesText(addresses: readonly Address[]): string {
  return addresses.map(({ host, port }) => `${host}:${port}`).join(' ')
}

const PING_FRAME = encodeFrameHead(FrameType.ping, new Uint8Array(0), 0)
