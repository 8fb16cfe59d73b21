import {
  type Blocks,
  type ConnectionRecord,
  collectedBlocks,
  type MemoryReservation,
  reasonOf,
  type Socket,
  StallDetector
} from '../platform/index.ts'
import {
  CommandFlag,
  encodeCommand,
  encodeHost,
  hostText,
  isLongPoll,
  isOwnClient,
  type RemotingCommand,
  ResponseCode,
  response
} from '../protocol/index.ts'
import { TICK_MS } from './deadlines.ts'
import { dispatch, encodeResponse } from './dispatch.ts'
import type { Endpoint } from './endpoint.ts'
import { RemotingError } from './errors.ts'
import { InputQueue } from './input.ts'
import { Invocations } from './invocation.ts'
import { OutputBuffer } from './output.ts'
import { lengthOf, overloadError, sizeError } from './requestLimits.ts'
import { ReservedOutput } from './reservedOutput.ts'
import type {
  OwnedConnection,
  RequestHead,
  RequestTimeout,
  Reservation,
  ResponseReceiver,
  TrackedRequest
} from './types.ts'

/** Shortest request timeout whose expiry indicates a dead connection, ms. */
const SILENCE_MIN_MS = 1_000
/** Delay of an empty result that replaces a rejection, ms. Clients repeat the request at once. */
const DEFERRAL_MS = 250
/** Maximum number of such results that one connection delays. */
const DEFERRED_MAX = 1_024

/**
 * A socket with its incoming and outgoing frames. Both sides send requests. The flag's lowest bit
 * marks responses, because both sides count `opaque` from the same numbers.
 *
 * Reading is *held* (backpressure) while the peer does not read its responses, or too many requests
 * are being handled:
 *
 *   reading --(output over outputPauseBytes, handlingMax, muted, or the server is quiesced)--> held
 *   held --(output written, handlers done)--> reading
 *
 * It is also held while its frame waits for the `InputBudget`, or while it has unread output and
 * that of all connections is full.
 *
 * While held, the socket is paused, and frames already received wait.
 */
export class SocketConnection implements OwnedConnection {
  readonly id: number
  readonly openedMs: number
  remoteHost: string
  remotePort: number
  remoteAddress: string
  isRelayed: boolean = false
  localHost: string
  readonly localPort: number | undefined
  connected: boolean
  closed = false
  thinkTimeMs = 0
  attachment: unknown = null
  account: string | null = null
  hasNamedServer: boolean = false
  accountedOutputBytes = 0
  /** Tick of the last traffic in either direction. */
  activeTick: number
  /** Outgoing requests that await responses. */
  readonly invocations: Invocations
  readonly outputStall = new StallDetector()
  isHeld: boolean = false

  readonly #endpoint: Endpoint
  readonly #socket: Socket
  readonly #input: InputQueue
  readonly #output: OutputBuffer
  #reserved: ReservedOutput | null = null
  #remoteHostBytes: Buffer | null = null
  #flushScheduled = false
  /** Monotonic time of the last output, ms. */
  #flushedMs: number
  /** Bytes that the socket had not written when last checked. */
  #socketBytes = 0
  #submittedBytes = 0
  #isMuted = false
  #pumping = false
  /** Pending promises of handlers. */
  #handling = 0
  #deferred = 0
  #closeReason: string | null = null
  /** Set from the first long poll of one of RocketMQ's clients, if there is a supervisor. */
  #record: ConnectionRecord | null = null
  #actsForClient = false

  constructor(endpoint: Endpoint, socket: Socket, connectedTo: string | null) {
    this.#endpoint = endpoint
    this.#socket = socket
    this.id = endpoint.nextConnectionId()
    this.openedMs = endpoint.clock.monotonicMs()
    this.#flushedMs = this.openedMs
    this.#input = new InputQueue(endpoint, this)
    this.#output = new OutputBuffer(endpoint.pool)
    this.activeTick = endpoint.wheel.now
    this.connected = connectedTo === null
    this.remoteHost = socket.remoteAddress
    this.remotePort = socket.remotePort
    this.localHost = socket.localAddress
    this.localPort = socket.localPort
    this.remoteAddress =
      connectedTo ?? hostText({ address: this.remoteHost, port: this.remotePort })
    this.invocations = new Invocations(endpoint.wheel, this.remoteAddress, ms => {
      if (connectedTo !== null) this.#closeSilent(ms)
    })
    endpoint.connections.add(this)
    socket.onData({ nextSpace: () => this.#input.nextSpace(), received: n => this.#received(n) })
    socket.onDrain(() => this.#drained())
    socket.onClose(error => this.#ended(error))
    if (connectedTo !== null) socket.onConnect(() => this.#established())
  }

  get accountedInputBytes(): number {
    return this.#input.unreservedBytes
  }

  get bufferedBytes(): number {
    return this.#output.pendingBytes + this.#socketBytes
  }

  get remoteHostBytes(): Buffer {
    const bytes = this.#remoteHostBytes ?? encodeHost(this.remoteHost, this.remotePort)
    this.#remoteHostBytes = bytes
    return bytes
  }

  actFor(host: string, port: number, isRelayed: boolean = true): void {
    this.isRelayed ||= isRelayed
    // The connection must end with this process: the next would authorize the proxy's address.
    this.#actsForClient = true
    this.#record?.close()
    this.remoteHost = host
    this.remotePort = port
    this.remoteAddress = hostText({ address: host, port })
    this.#remoteHostBytes = null
  }

  respond(request: RequestHead, reply: RemotingCommand): void {
    if (this.closed || (request.flag & CommandFlag.oneway) !== 0) return
    const safe = this.#endpoint.safeResponse(request, reply)
    if (safe === reply) this.#respond(request, reply)
    else if (safe !== null) this.#respondLater(request, safe)
    else {
      this.#record?.responded(request.opaque)
      this.#endpoint.rateLimitedLog.warn(
        'LMQ7060: A rejection is not sent, because the client would misread it',
        { code: request.code, remote: this.remoteAddress, reason: reply.remark }
      )
    }
  }

  #respondLater({ opaque, flag, serializeType }: RequestHead, reply: RemotingCommand): void {
    const respond = (): void => {
      this.#deferred -= 1
      this.#respond({ opaque, flag, serializeType }, reply)
    }
    this.#deferred += 1
    if (this.#deferred > DEFERRED_MAX) respond()
    else this.#endpoint.clock.after(DEFERRAL_MS, respond)
  }

  #respond(request: RequestHead, reply: RemotingCommand): void {
    const parts = encodeResponse(request, reply)
    const bytes = lengthOf(parts)
    if (bytes <= this.#endpoint.limits.frameBytesMax) {
      this.writeChunks(parts)
      this.#record?.responded(request.opaque)
      return
    }
    const remark = `the response has ${bytes} bytes, limit ${this.#endpoint.limits.frameBytesMax}`
    this.#endpoint.rateLimitedLog.warn('LMQ7036: Response too large', {
      remote: this.remoteAddress,
      bytes
    })
    this.respond(request, response(ResponseCode.SYSTEM_ERROR, remark))
  }

  reserve(bytesMax: number): Reservation {
    return this.#output.reserve(bytesMax)
  }

  commit(bytes: number, opaque?: number): void {
    this.#output.commit(bytes)
    this.#written(false)
    if (opaque !== undefined) this.#record?.responded(opaque)
  }

  track(request: TrackedRequest, flag: number, offset: number): void {
    // Our client fails its requests at a reset, and a relay responds to those of its client.
    if (isOwnClient(request) || this.#actsForClient || (flag & CommandFlag.oneway) !== 0) return
    if (this.#record === null && isLongPoll(request.code))
      this.#record = this.#socket.share?.() ?? null
    this.#record?.requested(request, offset)
  }

  writeChunks(chunks: readonly Buffer[], blocks: Blocks = collectedBlocks): void {
    if (this.closed) return
    for (const chunk of chunks) this.#output.append(chunk, blocks)
    this.#written(true)
  }

  releaseWhenWritten(memory: MemoryReservation): void {
    if (this.closed || memory.grantedBytes === 0) memory.release()
    else {
      this.#reserved ??= new ReservedOutput()
      this.#reserved.add(memory)
      this.#scheduleFlush()
    }
  }

  invoke(command: RemotingCommand, timeoutMs: number): Promise<RemotingCommand> {
    return new Promise((resolve, reject) => {
      this.call(command, timeoutMs, { responded: resolve, failed: reject })
    })
  }

  call(command: RemotingCommand, timeout: RequestTimeout, receiver: ResponseReceiver): void {
    const rejection = this.#rejectionError()
    if (rejection !== null) {
      receiver.failed(rejection)
      return
    }
    let opaque = this.#endpoint.nextOpaque()
    while (this.invocations.has(opaque)) opaque = this.#endpoint.nextOpaque()
    command.opaque = opaque
    command.flag = 0
    const parts = encodeCommand(command)
    const tooLarge = sizeError(parts, this.#endpoint.limits)
    if (tooLarge !== null) {
      receiver.failed(tooLarge)
      return
    }
    this.invocations.add(opaque, timeout, receiver)
    this.writeChunks(parts)
  }

  oneway(command: RemotingCommand): void {
    if (this.closed || this.bufferedBytes > this.#endpoint.limits.outputMaxBytes / 2) return
    command.opaque = this.#endpoint.nextOpaque()
    command.flag = CommandFlag.oneway
    const parts = encodeCommand(command)
    const tooLarge = sizeError(parts, this.#endpoint.limits)
    if (tooLarge !== null) throw tooLarge
    this.writeChunks(parts)
  }

  mute(ms: number, isOver?: () => boolean): void {
    if (this.#isMuted) return
    this.#isMuted = true
    this.#hold()
    const { clock } = this.#endpoint
    const endMs = clock.monotonicMs() + ms
    clock.after(isOver === undefined ? ms : 1, () => {
      this.#isMuted = false
      const leftMs = endMs - clock.monotonicMs()
      if (leftMs > 0 && isOver?.() === false) this.mute(leftMs, isOver)
      else this.#resumeIfPossible()
    })
  }

  close(reason: string): void {
    if (this.closed) return
    this.closed = true
    this.#closeReason = reason
    this.#output.discard()
    this.#discardInput()
    this.#socket.destroy()
  }

  drop(reason: string): void {
    if (this.closed) return
    this.#endpoint.rateLimitedLog.warn('LMQ7037: Connection dropped', {
      remote: this.remoteAddress,
      reason
    })
    this.close(reason)
  }

  end(reason: string): void {
    if (this.closed) return
    if (!this.connected) {
      this.close(reason)
      return
    }
    this.flush()
    if (this.closed) return
    this.closed = true
    this.#closeReason = reason
    this.#discardInput()
    this.#socket.end()
  }

  abort(): void {
    this.closed = true
    this.#closeReason ??= 'aborted'
    this.#socket.destroy()
  }

  flush(): void {
    this.#flushScheduled = false
    if (this.closed || !this.connected) return
    if (this.#output.pendingBytes > 0) {
      this.#flushedMs = this.#endpoint.clock.monotonicMs()
      this.#write(true)
    }
    this.#reserved?.flushed()
    this.#checkSocket()
    this.#resumeIfPossible()
  }

  sweep(): void {
    if (this.closed) return
    const { limits, wheel } = this.#endpoint
    if (this.connected) {
      this.#checkSocket()
      const stall = this.outputStall
      const unsent = this.#socketBytes
      stall.observe(unsent > 0 ? (this.#socket.sentBytes ?? this.#submittedBytes - unsent) : null)
      if (stall.hasAdvanced) this.invocations.sendingTick = wheel.now
      if (stall.stalledMs >= limits.outputStallMs)
        this.drop(`read none of ${this.bufferedBytes} pending bytes for ${limits.outputStallMs} ms`)
      else if (stall.isStalled && this.#reserved?.isContended)
        this.drop('does not read its responses, and others wait for their memory')
      else if (stall.stalledMs === 0 && this.#socketBytes > 0) this.activeTick = wheel.now
      this.#resumeIfPossible()
    }
    if (this.#input.isWaiting) this.activeTick = wheel.now
    const idleMs = (wheel.now - this.activeTick) * TICK_MS
    if (idleMs >= limits.idleMs) this.close(`idle for ${limits.idleMs} ms`)
  }

  #rejectionError(): RemotingError | null {
    if (!this.closed) return overloadError(this, this.invocations.size, this.#endpoint.limits)
    return new RemotingError('LMQ_CONNECTION_CLOSED', `${this.remoteAddress}: ${this.#closeReason}`)
  }

  #established(): void {
    if (this.closed) return
    this.connected = true
    this.remoteHost = this.#socket.remoteAddress
    this.remotePort = this.#socket.remotePort
    this.localHost = this.#socket.localAddress
    this.activeTick = this.#endpoint.wheel.now
    this.#endpoint.opened(this)
    this.flush()
  }

  #write(endsFrame: boolean): void {
    this.activeTick = this.#endpoint.wheel.now
    this.#record?.writing(this.#output.pendingBytes, endsFrame)
    this.#submittedBytes += this.#output.pendingBytes
    this.#reserved?.submitted(this.#output.pendingBytes)
    this.#socket.write(this.#output.take())
  }

  /** Called after output was added. The body of a pull's response follows its `commit`. */
  #written(endsFrame: boolean): void {
    if (this.closed) {
      this.#output.discard()
      return
    }
    const { outputPauseBytes, outputMaxBytes } = this.#endpoint.limits
    if (this.#output.pendingBytes > outputPauseBytes && this.connected) {
      // With much output in one tick, flush before checking the limit.
      this.#write(endsFrame)
      this.#checkSocket()
    }
    if (this.bufferedBytes > outputMaxBytes && this.connected) {
      this.drop(`${this.bufferedBytes} bytes of output pending, limit ${outputMaxBytes}`)
      return
    }
    this.#scheduleFlush()
  }

  #scheduleFlush(): void {
    if (!this.#flushScheduled) this.#endpoint.scheduleFlush(this)
    this.#flushScheduled = true
  }

  #checkSocket(): void {
    const bytes = this.#socket.bufferedBytes
    this.#reserved?.release(bytes)
    if (bytes === 0) this.#output.released()
    if (bytes + this.#output.pendingBytes === 0) this.#record?.flushed()
    this.#socketBytes = bytes
    const unreserved = Math.max(0, bytes - (this.#reserved?.bytes ?? 0))
    const accounted = bytes === 0 ? 0 : unreserved + this.#output.heldBytes
    const change = accounted - this.accountedOutputBytes
    this.accountedOutputBytes = accounted
    if (change !== 0) this.#endpoint.outputChanged(change)
  }

  #drained(): void {
    if (this.closed) return
    this.activeTick = this.#endpoint.wheel.now
    this.#checkSocket()
    this.#resumeIfPossible()
  }

  #mustHold(): boolean {
    const { isQuiesced, limits } = this.#endpoint
    const { outputPauseBytes, handlingMax } = limits
    if (isQuiesced || this.#isMuted || this.#input.isWaiting) return true
    if (this.#socketBytes > 0 && this.#endpoint.isOutputFull) return true
    return this.bufferedBytes > outputPauseBytes || this.#handling >= handlingMax
  }

  #resumeIfPossible(): void {
    if (!this.isHeld || this.closed || this.#mustHold()) return
    this.isHeld = false
    this.#pump()
    if (!this.isHeld && !this.closed) this.#socket.resume()
  }

  #received(bytes: number): void {
    if (this.closed) return
    this.activeTick = this.#endpoint.wheel.now
    this.invocations.receivedTick = this.activeTick
    this.thinkTimeMs = (this.#endpoint.clock.monotonicMs() - this.#flushedMs) | 0
    this.#input.push(this.#endpoint.received.subarray(0, bytes))
    this.#pump()
    this.#input.copyRemainder()
  }

  /**
   * Closes a connection on which nothing has arrived during a whole request (RocketMQ
   * `clientCloseSocketIfTimeout`): its machine may be dead, while new connections to the address
   * reach another one.
   */
  #closeSilent(silentMs: number): void {
    if (silentMs >= SILENCE_MIN_MS && !this.isHeld) this.close(`silent for ${silentMs} ms`)
  }

  /** Handles received frames until held. */
  #pump(): void {
    if (this.#pumping) return
    this.#pumping = true
    try {
      while (!this.closed && !this.isHeld) {
        const frame = this.#input.next()
        if (frame === null) break
        const handler = dispatch(this.#endpoint, this, frame)
        if (handler !== null) this.#await(handler)
        if (this.#mustHold()) this.#hold()
      }
    } catch (error) {
      this.drop(`malformed frame: ${reasonOf(error)}`)
    } finally {
      this.#pumping = false
    }
    this.#record?.handled(this.#input.pendingBytes)
    if (!this.closed) this.#input.account()
  }

  /** Checks again whether to keep reading, after a change outside of this connection. */
  holdIfNeeded(): void {
    if (this.#mustHold()) this.#hold()
  }

  #hold(): void {
    if (this.isHeld || this.closed) return
    this.isHeld = true
    this.#socket.pause()
    this.#scheduleFlush()
  }

  #discardInput(): void {
    this.#record?.close()
    this.#record = null
    this.#input.discard()
  }

  responded(reply: RemotingCommand): void {
    if (this.invocations.responded(reply)) return
    const fields = { remote: this.remoteAddress, opaque: reply.opaque }
    this.#endpoint.logger.debug('Unexpected or late response', fields)
  }

  #await(handler: Promise<void>): void {
    this.#handling += 1
    void handler.finally(() => {
      this.#handling -= 1
      if (this.isHeld && this.#output.pendingBytes === 0) this.#resumeIfPossible()
    })
  }

  #ended(error: Error | null): void {
    this.closed = true
    const reason = this.#closeReason ?? error?.message ?? 'closed by the peer'
    this.#closeReason = reason
    this.#output.discard()
    this.#discardInput()
    this.#reserved?.releaseAll()
    const output = this.accountedOutputBytes
    this.accountedOutputBytes = 0
    this.#socketBytes = 0
    if (output !== 0) this.#endpoint.outputChanged(-output)
    const code = this.connected ? 'LMQ_CONNECTION_CLOSED' : 'LMQ_CONNECT_FAILED'
    const message = `${this.remoteAddress}: ${reason}`
    this.invocations.fail(new RemotingError(code, message, error ?? undefined))
    this.#endpoint.closed(this, reason)
  }
}
