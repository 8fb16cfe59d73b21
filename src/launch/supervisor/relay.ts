import type net from 'node:net'
import type { Endpoints, FallbackBrokers } from '../../platform/process/supervision.ts'
import { connectTo } from '../../platform/real/realLookup.ts'
import { isLoadBalancer } from '../../platform/sockets/connectionsByAddress.ts'
import { parseProxyHeader, setClient } from '../../platform/sockets/proxyProtocol.ts'
import type { Encryption } from '../../platform/tls/encryption.ts'
import {
  CommandFlag,
  isOwnClient,
  type RemotingCommand,
  request,
  response
} from '../../protocol/frames/command.ts'
import { decodeCommand, encodeCommand } from '../../protocol/frames/commandCodec.ts'
import { FRAME_PREFIX_BYTES, type Frame, FrameReader } from '../../protocol/frames/frame.ts'
import { parseHostText } from '../../protocol/hosts.ts'
import { pullAgain } from '../../protocol/pullAgain.ts'
import { memberRequests } from '../../protocol/requests/declarations/members.ts'
import { ResponseCode } from '../../protocol/responseCodes.ts'
import type { RelayMemory } from './relayMemory.ts'
import { socketPair } from './socketPair.ts'

/**
 * Timeout for each step of a connection to a member, ms. It doubles on each timeout, because all
 * members may be busy.
 */
const CONNECT_TIMEOUT_MS = 500
const CONNECT_TIMEOUT_MS_MAX = 4_000
/** Delay before the members are tried again, ms. */
const RECONNECT_PAUSE_MS = 100
/** Longest time for which a client waits for a member or the broker, ms. */
const WAIT_MS = 10_000
/** Time after which a client no longer waits for a response that may be withheld, ms. */
const SILENCE_MS = 30_000
/**
 * Idle time after which a TLS client is sent back to the broker, ms. It is below the interval of
 * heartbeats, and no multiple of the 5 s in which clients send other periodic requests.
 */
const IDLE_MS = 13_000
/** Rough memory of a relay, and of a pending request without its header. */
const RELAY_BYTES = 32 * 1024
const REQUEST_BYTES = 256
/** Start of the header of the first frame from another supervisor. */
const RELAY_HEADER_PREFIX = `{"code":${memberRequests.CHALLENGE.code},`
/** First byte of a TLS handshake; no frame begins with it. */
const TLS_HANDSHAKE = 0x16

/**
 * Receives a client's connection together with the bytes already read from it. With `decrypted`,
 * it is a local connection that carries the frames of that TLS client.
 */
export type HandOff = (client: net.Socket, received: Buffer, decrypted?: Endpoints) => void

export interface RelayOwner {
  readonly memory: RelayMemory
  fallbacks(): FallbackBrokers
  encryption(): Promise<Encryption>
  /** Called once, when the relay is finished. */
  ended(): void
}

/** The number of responses from each member in the introductions of all relays, by address. */
const progress = new Map<string, number>()

/** Set before any member is dialed. */
let protocol: typeof import('./protocol.ts')

/** Loads the code that is needed only when a broker has died, which keeps this process small. */
export async function loadProtocol(): Promise<typeof protocol> {
  protocol = await import('./protocol.ts')
  return protocol
}

/**
 * One client's connection while the broker is down: its frames are relayed to another member.
 *
 *   silent ── first bytes ──▶ dialing ── a member takes it ──▶ relaying ─ handOver() ─▶ draining
 *      └──── handOver() ─────────┴─────────────────────▶ handed over ◀───── none pending ──┘
 *
 * Once the broker is back, no further request is read. The broker takes the connection over when
 * those in flight have completed, so that the client notices nothing. A TLS session cannot move to
 * another process, so its frames are relayed to the broker from then on, until it is idle.
 */
export class SupervisorRelay {
  readonly #plain: net.Socket
  /** `#plain`, or the TLS socket above it. */
  #client: net.Socket
  readonly #owner: RelayOwner
  readonly #requests = new FrameReader()
  readonly #responses = new FrameReader()
  /** Pending requests by `opaque`. */
  readonly #pending = new Map<number, RemotingCommand & { bytes: number }>()
  #pendingBytes = 0
  /** Expiry times of those to which the member may never respond, the earliest first. */
  readonly #expiries = new Map<number, number>()
  /** A load balancer's header, or its beginning. The broker reads it again when it takes over. */
  #proxyHeader = Buffer.alloc(0)
  /** Whether one of RocketMQ's clients polls on the connection, which a reset would stall. */
  #isKept: boolean = false
  /** Whether a proxy has named its client. Any other broker would authorize the proxy's address. */
  #isBound: boolean = false
  #untilMs = 0
  /** Whether the client is reset as soon as all members have refused it. */
  #failsFast: boolean = false
  #connectTimeoutMs = CONNECT_TIMEOUT_MS
  #member: net.Socket | null = null
  #timer: NodeJS.Timeout | undefined
  #isRelaying: boolean = false
  /** Whether the frames go to the supervisor's own broker. */
  #isAtBroker: boolean = false
  /** Whether a handshake, or a write of this relay's own responses, delays a handover. */
  #isBusy: boolean = false
  #handOff: HandOff | null = null

  /** `client` is paused. */
  constructor(client: net.Socket, owner: RelayOwner) {
    this.#plain = client
    this.#client = client
    this.#owner = owner
    client.once('close', this.#closed)
    client.once(
      'data',
      this.#guarded(isLoadBalancer(client) ? this.#onProxyHeader : this.#onFirstData)
    )
    client.resume()
  }

  /** Hands the connection over as soon as no response would be lost. */
  handOver(handOff: HandOff): void {
    this.#handOff = handOff
    this.#drain()
  }

  /** Keeps relaying, because the broker has ended again. */
  cancelHandOver(): void {
    if (this.#handOff !== null && this.#isRelaying) this.#client.resume()
    this.#handOff = null
  }

  get #isEncrypted(): boolean {
    return this.#client !== this.#plain
  }

  readonly #onProxyHeader = (chunk: Buffer): void => {
    const bytes = Buffer.concat([this.#proxyHeader, chunk])
    const header = parseProxyHeader(bytes)
    if (header === 'invalid') throw new Error('invalid header of the PROXY protocol')
    if (header === 'incomplete') {
      this.#proxyHeader = bytes
      this.#client.once('data', this.#guarded(this.#onProxyHeader))
      return
    }
    this.#proxyHeader = bytes.subarray(0, header.bytes)
    setClient(this.#client, header)
    if (bytes.length > header.bytes) this.#onFirstData(bytes.subarray(header.bytes))
    else this.#client.once('data', this.#guarded(this.#onFirstData))
  }

  readonly #onFirstData = (chunk: Buffer): void => {
    const { members, tls } = this.#owner.fallbacks()
    const isTls = chunk[0] === TLS_HANDSHAKE
    if (tls.mode === (isTls ? 'disabled' : 'enforcing')) throw new Error('forbidden by the mode')
    // Without other members, the handshake waits for the broker like a request.
    if (isTls && members.length > 0) this.#acceptTls(chunk).catch(this.#reset)
    else this.#onFirstFrame(chunk)
  }

  async #acceptTls(hello: Buffer): Promise<void> {
    this.#plain.pause()
    this.#isBusy = true
    this.#countMemory()
    const encryption = await this.#owner.encryption()
    this.#client = await encryption.accept(this.#plain, () => hello)
    this.#isBusy = false
    this.#failsFast = true
    this.#client.on('error', this.#reset).once('data', this.#guarded(this.#onFirstFrame))
    this.#drain()
  }

  readonly #onFirstFrame = (chunk: Buffer): void => {
    this.#client.pause()
    this.#requests.push(chunk)
    // Two supervisors could otherwise relay a connection back and forth forever.
    const header = chunk.subarray(FRAME_PREFIX_BYTES)
    if (header.indexOf(RELAY_HEADER_PREFIX) === 0) throw new Error('relayed already')
    this.#untilMs = performance.now() + WAIT_MS
    this.#connectToFallback(0)
  }

  #connectToFallback(attempt: number): void {
    const fallbacks = this.#owner.fallbacks()
    const address = fallbacks.members[attempt]
    if (address === undefined) {
      if (this.#failsFast || performance.now() > this.#untilMs) this.#reset()
      else this.#timer = setTimeout(() => this.#connectToFallback(0), RECONNECT_PAUSE_MS)
      return
    }
    const { address: host, port } = parseHostText(address)!
    const member = connectTo(host, port)
    this.#member = member
    member.on('error', () => {})
    const next = (): void => {
      member.off('close', next).destroy()
      if (this.#member !== member) return
      this.#disconnectMember()
      this.#responses.takeRest()
      this.#connectToFallback(attempt + 1)
    }
    const startTimeout = (): void => {
      if (this.#member !== member) return
      clearTimeout(this.#timer)
      const before = progress.get(address)
      const expire = (): void => {
        if (this.#timer !== timer || this.#member !== member || this.#isRelaying) return
        // The member is busy with other clients, and starting over would add to that work.
        if (progress.get(address) !== before && performance.now() < this.#untilMs) {
          startTimeout()
          return
        }
        this.#connectTimeoutMs = Math.min(CONNECT_TIMEOUT_MS_MAX, 2 * this.#connectTimeoutMs)
        this.#failsFast = false
        next()
      }
      // Responses are read first: other clients' handshakes may have used up the time.
      const timer: NodeJS.Timeout = setTimeout(() => setImmediate(expire), this.#connectTimeoutMs)
      this.#timer = timer
    }
    member.once('connect', startTimeout).once('close', next)
    this.#introduce(member, address, startTimeout)
      .then(accepted => {
        if (this.#member !== member) return
        clearTimeout(this.#timer)
        member.off('close', next)
        this.#relay(accepted)
      }, next)
      .catch(this.#reset)
  }

  /** Resolves when the member at `address` has accepted the client, and rejects otherwise. */
  async #introduce(plain: net.Socket, address: string, onStep: () => void): Promise<net.Socket> {
    const { challengeOf, introductionRequest, membershipProof } = await loadProtocol()
    const { key, relayKey, tls } = this.#owner.fallbacks()
    // Members that forward in plaintext may have no client certificate.
    const encrypts = tls.connects || (this.#isEncrypted && tls.clientCertificate !== 'require')
    const host = address.slice(0, address.lastIndexOf(':'))
    const member: net.Socket = encrypts
      ? await (await this.#owner.encryption()).connect(plain, host, address)
      : plain
    const onResponse = (): void => {
      progress.set(address, (progress.get(address) ?? 0) + 1)
      onStep()
    }
    member.on('error', () => plain.destroy()).once('secureConnect', onResponse)
    onStep()
    const { remoteAddress = '', remotePort = 0 } = this.#client
    const client = { host: remoteAddress, port: remotePort }
    const number = challengeOf(await this.#invoke(member, request(memberRequests.CHALLENGE.code)))
    onResponse()
    const proofOf = (each: string): string => membershipProof(each, address, number, client)
    await this.#invoke(member, introductionRequest(proofOf(key), client, proofOf(relayKey)))
    return member
  }

  /** Continues a TLS client's connection at the broker. */
  async #connectToBroker(handOff: HandOff): Promise<void> {
    const client = this.#client
    this.#isAtBroker = true
    await loadProtocol()
    const [member, brokerEnd] = await socketPair()
    if (client.destroyed) {
      member.destroy()
      brokerEnd.destroy()
      return
    }
    const { remoteAddress, remotePort, localAddress, localPort } = client
    handOff(brokerEnd, Buffer.alloc(0), { remoteAddress, remotePort, localAddress, localPort })
    client.setTimeout(IDLE_MS).removeAllListeners('timeout')
    client.on('timeout', () => {
      if (this.#isAtBroker && this.#pending.size + this.#requests.pendingBytes === 0) this.#end()
    })
    this.#relay(member)
  }

  /** Resolves to the response; rejects if it is an error response. */
  #invoke(member: net.Socket, command: RemotingCommand): Promise<RemotingCommand> {
    for (const part of encodeCommand(command)) member.write(part)
    return new Promise((resolve, reject) => {
      member.once('data', chunk => {
        this.#responses.push(chunk)
        const frame = this.#responses.next()
        const reply = frame === null ? null : decodeCommand(frame)
        if (reply?.code === ResponseCode.SUCCESS) resolve(reply)
        else reject(new Error('rejected'))
      })
    })
  }

  #relay(member: net.Socket): void {
    const client = this.#client
    this.#member = member
    this.#isRelaying = true
    this.#failsFast = false
    member.once('close', hadError => {
      // A broker that stops in order ends its clients' connections in order.
      if (this.#isAtBroker && !hadError) this.#end()
      else this.#memberClosed()
    })
    member.on('data', this.#guarded(this.#responded))
    member.on('drain', () => this.#resumeClient())
    client.on('data', this.#guarded(this.#onRequestData))
    client.on('drain', () => member.resume())
    this.#forwardRequests()
    this.#resumeClient()
  }

  /** Continues at another member, or makes the client retry its requests on a new connection. */
  #memberClosed(): void {
    if (!this.#isKept || this.#isBound) {
      this.#reset()
      return
    }
    // A client that no longer polls, and that the members therefore drop, loses its connection.
    this.#isKept = false
    this.#leaveMember(protocol.responsesAfterCrash([...this.#pending.values()]))
  }

  /** Ends the pending requests with `responses`, and continues at the broker or a member. */
  #leaveMember(responses: Buffer): void {
    this.#disconnectMember()
    this.#responses.takeRest()
    this.#client.pause().removeAllListeners('data').removeAllListeners('drain')
    this.#pending.clear()
    this.#pendingBytes = 0
    this.#expiries.clear()
    this.#isRelaying = false
    this.#isBusy = true
    this.#client.write(responses, error => {
      if (error || this.#client.destroyed) return
      this.#isBusy = false
      this.#untilMs = performance.now() + WAIT_MS
      this.#timer = setTimeout(() => {
        this.#isAtBroker = false
        if (this.#handOff === null) this.#connectToFallback(0)
        else this.#drain()
      }, RECONNECT_PAUSE_MS)
      this.#drain()
    })
  }

  /** Reads the client's next requests, unless they should go to the broker. */
  #resumeClient(): void {
    this.#client.resume()
    this.#countMemory()
    this.#drain()
  }

  #guarded(take: (chunk: Buffer) => void): (chunk: Buffer) => void {
    return chunk => {
      try {
        take(chunk)
      } catch {
        this.#reset()
      }
    }
  }

  readonly #onRequestData = (chunk: Buffer): void => {
    this.#requests.push(chunk)
    this.#forwardRequests()
  }

  /** Forwards the client's complete frames. */
  #forwardRequests(): void {
    for (let frame = this.#requests.next(); frame !== null; frame = this.#requests.next()) {
      const command = decodeCommand(frame)
      const { code, opaque, flag, extFields, language, version } = command
      const effect = protocol.declarations.get(code)?.effect
      this.#isKept ||= !isOwnClient(command) && (effect === 'pulls' || effect === 'polls')
      this.#isBound ||= protocol.bindsClient(command)
      if ((flag & (CommandFlag.response | CommandFlag.oneway)) === 0) {
        const bytes = REQUEST_BYTES + frame.header.length
        this.#removePending(opaque)
        this.#pendingBytes += bytes
        const head = { opaque, language, version, bytes }
        this.#pending.set(opaque, { ...response(code, null, extFields), ...head })
        if (protocol.mayGetNoResponse(command))
          this.#expiries.set(opaque, performance.now() + SILENCE_MS)
      }
      if (this.#member?.write(bytesOf(frame)) === false) this.#client.pause()
    }
    this.#countMemory()
  }

  #countMemory(): void {
    if (this.#plain.destroyed) return
    const inputBytes = this.#requests.pendingBytes + (this.#member?.writableLength ?? 0)
    const bytes = RELAY_BYTES + inputBytes + this.#pendingBytes
    this.#owner.memory.update(this.#reset, bytes, this.#owner.fallbacks().memoryBytes)
  }

  readonly #responded = (chunk: Buffer): void => {
    this.#responses.push(chunk)
    for (let frame = this.#responses.next(); frame !== null; frame = this.#responses.next()) {
      const { opaque, flag } = decodeCommand(frame)
      if ((flag & CommandFlag.response) !== 0) this.#removePending(opaque)
      if (!this.#client.write(bytesOf(frame))) this.#member?.pause()
    }
    for (const [opaque, expiryMs] of this.#expiries) {
      if (expiryMs > performance.now()) break
      this.#removePending(opaque)
    }
    this.#countMemory()
    this.#drain()
  }

  #removePending(opaque: number): void {
    this.#pendingBytes -= this.#pending.get(opaque)?.bytes ?? 0
    this.#pending.delete(opaque)
    this.#expiries.delete(opaque)
  }

  /**
   * Hands the connection to the broker if a handover is pending and no other request is in flight.
   */
  #drain(): void {
    const handOff = this.#handOff
    if (handOff === null || this.#isBusy || this.#isAtBroker || this.#client.destroyed) return
    if (!this.#isRelaying) {
      this.#finish(handOff)
      return
    }
    const waiting = [...this.#pending.values()]
    const effects = waiting.map(({ code }) => protocol.declarations.get(code)?.effect)
    // The client is served during a wait that may be long.
    if (!effects.includes('polls') && this.#expiries.size === 0) this.#client.pause()
    if (effects.some(effect => effect !== 'pulls') || this.#responses.pendingBytes > 0) return
    this.#leaveMember(Buffer.concat(waiting.flatMap(pull => encodeCommand(pullAgain(pull)))))
  }

  #disconnectMember(): void {
    clearTimeout(this.#timer)
    const member = this.#member
    this.#member = null
    member?.removeAllListeners('close').removeAllListeners('data').destroy()
  }

  #finish(handOff: HandOff): void {
    const client = this.#client
    if (client.destroyed) return
    if (this.#isBound) {
      this.#end()
      return
    }
    this.#disconnectMember()
    client.removeAllListeners('data')
    if (this.#isEncrypted) {
      client.pause()
      this.#responses.takeRest()
      this.#connectToBroker(handOff).catch(this.#reset)
      return
    }
    client.off('close', this.#closed)
    const unread = client.read() as Buffer | null
    setReading(client, false)
    const received = Buffer.concat([
      this.#proxyHeader,
      this.#requests.takeRest(),
      unread ?? Buffer.alloc(0)
    ])
    this.#closed()
    handOff(client, received)
  }

  /** Ends the connection in order: a reset could discard the last responses. */
  #end(): void {
    this.#disconnectMember()
    this.#isBusy = true
    this.#client.removeAllListeners('data').resume().end()
    this.#timer = setTimeout(() => this.#plain.destroy(), SILENCE_MS)
  }

  readonly #reset = (): void => {
    // A connection whose end is being sent cannot be reset.
    if (this.#client.writableEnded) this.#plain.destroy()
    else this.#plain.resetAndDestroy()
  }

  readonly #closed = (): void => {
    this.#disconnectMember()
    this.#owner.memory.release(this.#reset)
    this.#owner.ended()
  }
}

/** Starts or stops reading. A paused socket would still take bytes away from the broker. */
export function setReading(socket: net.Socket, isReading: boolean): void {
  const { _handle: handle } = socket as unknown as { _handle?: ReadingHandle | null }
  if (!handle) return
  handle.reading = isReading
  if (isReading) handle.readStart()
  else handle.readStop()
}

/** Part of a socket's internal handle in Node.js. */
interface ReadingHandle {
  reading: boolean
  readStart(): void
  readStop(): void
}

function bytesOf(frame: Frame): Buffer {
  return frame.bytes.subarray(frame.headerAt - FRAME_PREFIX_BYTES, frame.end)
}
