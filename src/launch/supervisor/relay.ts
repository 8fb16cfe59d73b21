import type net from 'node:net'
import type { FallbackBrokers } from '../../platform/process/supervision.ts'
import { connectTo } from '../../platform/real/realLookup.ts'
import { isLoadBalancer } from '../../platform/sockets/connectionsByAddress.ts'
import { parseProxyHeader, setClient } from '../../platform/sockets/proxyProtocol.ts'
import type { TlsSettings } from '../../platform/tls/tls.ts'
import {
  CommandFlag,
  OWN_LANGUAGE,
  type RemotingCommand,
  request,
  response
} from '../../protocol/frames/command.ts'
import { decodeCommand, encodeCommand } from '../../protocol/frames/commandCodec.ts'
import { FRAME_PREFIX_BYTES, type Frame, FrameReader } from '../../protocol/frames/frame.ts'
import { parseHostText } from '../../protocol/hosts.ts'
import { pullAgain } from '../../protocol/pullAgain.ts'
import { memberRequests } from '../../protocol/requests/declarations/members.ts'
import type { Deferrable } from '../../protocol/requests/deferral.ts'
import type { Declaration } from '../../protocol/requests/define.ts'
import { ResponseCode } from '../../protocol/responseCodes.ts'

/**
 * Timeout for a member to accept a connection, ms. It doubles on each timeout, because all members
 * may be busy.
 */
const CONNECT_TIMEOUT_MS = 500
const CONNECT_TIMEOUT_MS_MAX = 4_000
/** Delay before the members are tried again, ms. */
const RECONNECT_PAUSE_MS = 100
/** Longest time for which a client waits for a member or the broker, ms. */
const WAIT_MS = 10_000
/** Time after which a client no longer waits for a response that may be withheld, ms. */
const SILENCE_MS = 30_000
/** Start of the header of the first frame from another supervisor. */
const RELAY_HEADER_PREFIX = `{"code":${memberRequests.CHALLENGE.code},`
/** First byte of a TLS handshake; no frame begins with it. */
const TLS_HANDSHAKE = 0x16

/** Receives a client's connection together with the bytes already read from it. */
export type HandOff = (client: net.Socket, received: Buffer) => void

/**
 * One client's connection while the broker is down: its frames are relayed to another member.
 *
 *   silent ── first bytes ──▶ dialing ── a member takes it ──▶ relaying ─ handOver() ─▶ draining
 *      └──── handOver() ─────────┴─────────────────────▶ handed over ◀───── none pending ──┘
 *
 * Once the broker is back, no further request is read. The broker takes the connection over when
 * those in flight have completed, so that the client notices nothing.
 */
export class SupervisorRelay {
  readonly #client: net.Socket
  readonly #fallbacks: () => FallbackBrokers
  readonly #ended: () => void
  readonly #requests = new FrameReader()
  readonly #responses = new FrameReader()
  /** Pending requests by `opaque`. */
  readonly #pending = new Map<number, RemotingCommand>()
  /** Expiry times of those to which the member may never respond, the earliest first. */
  readonly #expiries = new Map<number, number>()
  /** A load balancer's header, or its beginning. The broker reads it again when it takes over. */
  #proxyHeader = Buffer.alloc(0)
  /** Known once a member has been dialed. */
  #declarations: ReadonlyMap<number, Declaration> | undefined
  #bindsClient: ((command: RemotingCommand) => boolean) | undefined
  #responsesAfterCrash: ((open: RemotingCommand[]) => Buffer) | undefined
  #mayGetNoResponse: ((request: Deferrable) => boolean) | undefined
  /** Whether one of RocketMQ's clients polls on the connection, which a reset would stall. */
  #isKept: boolean = false
  /** Whether a proxy has named its client. Any other broker would authorize the proxy's address. */
  #isBound: boolean = false
  #untilMs = 0
  #connectTimeoutMs = CONNECT_TIMEOUT_MS
  #member: net.Socket | null = null
  #timer: NodeJS.Timeout | undefined
  #isRelaying: boolean = false
  /** Whether responses of this relay's own are being written, which delays a handover. */
  #isWriting: boolean = false
  #handOff: HandOff | null = null

  /** `client` is paused. `ended` is called once, when the relay is finished. */
  constructor(client: net.Socket, fallbacks: () => FallbackBrokers, ended: () => void) {
    this.#client = client
    this.#fallbacks = fallbacks
    this.#ended = ended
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
    this.#client.pause()
    this.#requests.push(chunk)
    // Two supervisors could otherwise relay a connection back and forth forever.
    const header = chunk.subarray(FRAME_PREFIX_BYTES)
    if (header.indexOf(RELAY_HEADER_PREFIX) === 0) throw new Error('relayed already')
    this.#untilMs = performance.now() + WAIT_MS
    // Only the broker itself can complete a TLS handshake.
    if (chunk[0] !== TLS_HANDSHAKE) this.#connectToFallback(0)
  }

  #connectToFallback(attempt: number): void {
    const fallbacks = this.#fallbacks()
    const address = fallbacks.members[attempt]
    if (address === undefined) {
      if (performance.now() > this.#untilMs) this.#client.resetAndDestroy()
      else this.#timer = setTimeout(() => this.#connectToFallback(0), RECONNECT_PAUSE_MS)
      return
    }
    const { address: host, port } = parseHostText(address)!
    const member = connectTo(host, port)
    this.#member = member
    member.on('error', () => {})
    const next = (): void => {
      clearTimeout(this.#timer)
      member.off('close', next).destroy()
      if (this.#member === member) this.#connectToFallback(attempt + 1)
    }
    this.#timer = setTimeout(() => {
      this.#connectTimeoutMs = Math.min(CONNECT_TIMEOUT_MS_MAX, 2 * this.#connectTimeoutMs)
      next()
    }, this.#connectTimeoutMs)
    member.once('close', next)
    this.#introduce(member, address, fallbacks).then(accepted => {
      if (this.#member !== member) return
      clearTimeout(this.#timer)
      member.off('close', next)
      this.#relay(accepted)
    }, next)
  }

  /** Resolves when the member at `address` has accepted the client, and rejects otherwise. */
  async #introduce(
    plain: net.Socket,
    address: string,
    { key, tls }: FallbackBrokers
  ): Promise<net.Socket> {
    // Loaded when a broker has died, to keep this process small.
    const { membershipProof } = await import('../../protocol/membershipProof.ts')
    const { challengeOf, introductionRequest } = await import('../../protocol/introduction.ts')
    const { declarations, RequestCode } = await import('../../protocol/requests/registry.ts')
    this.#declarations = declarations
    const { fieldText } = await import('../../protocol/requests/commands.ts')
    this.#bindsClient = command =>
      command.code === RequestCode.CHECK_ACCESS && fieldText(command, 'client') !== undefined
    this.#responsesAfterCrash = (await import('./openRequests.ts')).responsesAfterCrash
    this.#mayGetNoResponse = (await import('../../protocol/requests/deferral.ts')).mayGetNoResponse
    const member = tls === null ? plain : await encrypted(plain, tls)
    const { remoteAddress = '', remotePort = 0 } = this.#client
    const client = { host: remoteAddress, port: remotePort }
    const number = challengeOf(await this.#invoke(member, request(memberRequests.CHALLENGE.code)))
    await this.#invoke(
      member,
      introductionRequest(membershipProof(key, address, number, client), client)
    )
    return member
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
    member.once('close', () => this.#memberClosed())
    member.on('data', this.#guarded(this.#responded))
    member.on('drain', () => this.#resumeClient())
    client.on('data', this.#guarded(this.#onRequestData))
    client.on('drain', () => member.resume())
    this.#forwardRequests()
    this.#resumeClient()
  }

  /** Continues at another member, or makes the client retry its requests on a new connection. */
  #memberClosed(): void {
    const client = this.#client
    if (!this.#isKept || this.#isBound) {
      client.resetAndDestroy()
      return
    }
    this.#disconnectMember()
    this.#responses.takeRest()
    client.pause().removeAllListeners('data').removeAllListeners('drain')
    const responses = this.#responsesAfterCrash!([...this.#pending.values()])
    this.#pending.clear()
    this.#expiries.clear()
    this.#isWriting = true
    client.write(responses, error => {
      if (error) return
      this.#isWriting = false
      // A client that no longer polls, and that the members therefore drop, loses its connection.
      this.#isKept = false
      this.#isRelaying = false
      this.#untilMs = performance.now() + WAIT_MS
      this.#timer = setTimeout(() => this.#connectToFallback(0), RECONNECT_PAUSE_MS)
      this.#drain()
    })
  }

  /** Reads the client's next requests, unless they should go to the broker. */
  #resumeClient(): void {
    this.#client.resume()
    this.#drain()
  }

  #guarded(take: (chunk: Buffer) => void): (chunk: Buffer) => void {
    return chunk => {
      try {
        take(chunk)
      } catch {
        this.#client.resetAndDestroy()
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
      const { code, opaque, flag, extFields, language } = command
      const effect = this.#declarations?.get(code)?.effect
      this.#isKept ||= language !== OWN_LANGUAGE && (effect === 'pulls' || effect === 'polls')
      this.#isBound ||= this.#bindsClient!(command)
      if ((flag & (CommandFlag.response | CommandFlag.oneway)) === 0) {
        this.#pending.set(opaque, { ...response(code, null, extFields), opaque, language })
        if (this.#mayGetNoResponse!({ code, language }))
          this.#expiries.set(opaque, performance.now() + SILENCE_MS)
      }
      if (this.#member?.write(bytesOf(frame)) === false) this.#client.pause()
    }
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
    this.#drain()
  }

  #removePending(opaque: number): void {
    this.#pending.delete(opaque)
    this.#expiries.delete(opaque)
  }

  /**
   * Hands the connection to the broker if a handover is pending and no other request is in flight.
   */
  #drain(): void {
    const handOff = this.#handOff
    if (handOff === null || this.#isWriting || this.#client.destroyed) return
    if (!this.#isRelaying) {
      this.#finish(handOff)
      return
    }
    const waiting = [...this.#pending.values()]
    const effects = waiting.map(({ code }) => this.#declarations?.get(code)?.effect)
    // The client is served during a wait that may be long.
    if (!effects.includes('polls') && this.#expiries.size === 0) this.#client.pause()
    if (effects.some(effect => effect !== 'pulls') || this.#responses.pendingBytes > 0) return
    const retryResponses = waiting.flatMap(pull => encodeCommand(pullAgain(pull)))
    this.#client.pause()
    this.#disconnectMember()
    this.#client.write(Buffer.concat(retryResponses), () => this.#finish(handOff))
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
      // A reset could discard the last responses.
      client.removeAllListeners('data').resume().end()
      return
    }
    this.#disconnectMember()
    client.off('close', this.#closed).removeAllListeners('data').removeAllListeners('drain')
    const unread = client.read() as Buffer | null
    setReading(client, false)
    const received = Buffer.concat([
      this.#proxyHeader,
      this.#requests.takeRest(),
      unread ?? Buffer.alloc(0)
    ])
    this.#ended()
    handOff(client, received)
  }

  readonly #closed = (): void => {
    this.#disconnectMember()
    this.#ended()
  }
}

async function encrypted(plain: net.Socket, tls: TlsSettings): Promise<net.Socket> {
  const { Encryption } = await import('../../platform/tls/encryption.ts')
  const secure = await new Encryption(tls).connect(plain)
  return secure.on('error', () => {})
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
