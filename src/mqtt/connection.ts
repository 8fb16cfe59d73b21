import type { Packet } from 'mqtt-packet'
import { type ClientQuota, type Engine, PauseCause } from '../gateway/index.ts'
import {
  type Clock,
  type Logger,
  type ReceiveBuffer,
  reasonOf,
  type Socket,
  type Timer
} from '../platform/index.ts'
import { BacklogCache } from './delivery/backlogCache.ts'
import type { PacketReader, PacketReceiver, Version } from './packets/codec.ts'
import { encodePacket, type PacketParser, PacketTooLargeError } from './packets/codec.ts'
import { Reason } from './packets/reasons.ts'

const RECEIVE_BUFFER_BYTES = 64 * 1024
/** Number of packets waiting for an earlier one, above which the connection is paused. */
const WAITING_MAX = 64
const WAITING_BYTES_MAX = 1024 * 1024
/** Unsent output above which a client receives no more messages (backpressure). */
const BACKPRESSURE_BYTES = 128 * 1024
/** Output that is written without waiting for the end of the event loop tick. */
const TICK_BYTES = 4 * 1024 * 1024
/** Output above which the connection is closed: acknowledgements pile up too. */
const OUTPUT_BYTES_MAX = 16 * 1024 * 1024
/** Time for a client to close its side, ms. */
const LINGER_MS = 3_000
/** Timeout for CONNECT, ms. */
const CONNECT_WITHIN_MS = 10_000

/** The state that all connections of a gateway share. */
export interface ConnectionParts extends Pick<Engine, 'inputs' | 'outputs' | 'deliveries'> {
  readonly reader: PacketReader
  readonly flusher: OutputFlusher
  readonly logger: Logger
  readonly clock: Clock
}

/** Handles the packets of one connection. */
export interface PacketHandler {
  /** A returned promise blocks the following packets. */
  handle(packet: Packet): void | Promise<void>
  /** Called when the client can receive messages again. */
  drained(): void
  /** Called as soon as the connection is closed on this side. */
  ended(): void
  /** Called once, when the socket has closed too. */
  closed(): void
}

/** Flushes the output of all connections once per event loop tick. */
export class OutputFlusher {
  readonly #clock: Clock
  readonly #connections: MqttConnection[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(connection: MqttConnection): void {
    if (this.#connections.push(connection) > 1) return
    this.#clock.atTickEnd(() => {
      for (const each of this.#connections.splice(0)) each.flush()
    })
  }
}

/** The receive buffer that all connections share. */
const sharedBuffer = Buffer.allocUnsafeSlow(RECEIVE_BUFFER_BYTES)

/** A client's connection: packets in both directions, in their order. */
export class MqttConnection implements PacketReceiver, ReceiveBuffer {
  version: Version | null = null
  partial: PacketParser | null = null
  /** null without an account. */
  quota: ClientQuota | null = null
  readonly socket: Socket
  readonly #parts: ConnectionParts
  #cache: BacklogCache | null = null
  /** Retains the connection and its session until it is cancelled. */
  #linger: Timer | null = null
  #handler: PacketHandler | null = null
  #waiting: Packet[] | null = null
  #waitingBytes = 0
  /** Bytes of an incomplete WebSocket message. */
  #incompleteBytes = 0
  #isBusy: boolean = false
  /** `ended` means that anything the client sends from now on is left for another gateway. */
  #reading: 'on' | 'paused' | 'ended' = 'on'
  #pauseCauses = 0
  #isClosed: boolean = false
  #output: Buffer[] = []
  #outputBytes = 0
  /** Bytes in the socket, if a drain will follow. */
  #bufferedBytes = 0
  /** Bytes of `writeShared` since the last drain. */
  #sharedBytes = 0
  /** Monotonic time of the last packet, or part of one, ms. */
  #lastPacketMs: number
  #idleTimeoutMs: number = CONNECT_WITHIN_MS

  constructor(socket: Socket, parts: ConnectionParts) {
    this.socket = socket
    this.#parts = parts
    this.#lastPacketMs = parts.clock.monotonicMs()
  }

  start(handler: PacketHandler): void {
    this.#handler = handler
    const { socket } = this
    socket.onClose(() => {
      this.#isClosed = true
      this.partial = null
      this.#waiting = null
      this.#countWaiting(-this.#waitingBytes)
      this.#parts.inputs.set(this, 0)
      this.#parts.outputs.closed(this)
      this.#cache?.close()
      this.#linger?.cancel()
      handler.closed()
    })
    socket.onDrain(() => {
      this.#written(0)
      handler.drained()
    })
    socket.onIncomplete?.(bytes => {
      this.#incompleteBytes = bytes
      // A complete message is counted when it has been parsed.
      if (bytes > 0) this.#countInput()
    })
    socket.onData(this)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get isPaused(): boolean {
    return this.#reading !== 'on'
  }

  get sentBytes(): number {
    return this.socket.sentBytes ?? 0
  }

  get isBackpressured(): boolean {
    if (this.quota?.isReadBlocked === true) return true
    const { outputs } = this.#parts
    const bytes = this.#bufferedBytes
    return bytes > BACKPRESSURE_BYTES || !outputs.admits(bytes) || outputs.isWaiting(this)
  }

  get cache(): BacklogCache {
    this.#cache ??= new BacklogCache(this.#parts.deliveries)
    if (this.#isClosed) this.#cache.close()
    return this.#cache
  }

  /** Returns whether a message may be sent now. If not, `drained` follows. */
  hasMemory(bytes: number, payload?: Buffer): boolean {
    return this.#isClosed || this.#parts.outputs.hasMemory(this, bytes, payload)
  }

  onReadable(): void {
    if (!this.#isClosed) this.#handler?.drained()
  }

  destroy(): void {
    this.socket.destroy()
  }

  nextSpace(): Buffer {
    return sharedBuffer
  }

  received(bytes: number): void {
    if (this.#isClosed) return
    // Copy the bytes, because payloads are views of them.
    this.#parts.reader.read(Buffer.from(sharedBuffer.subarray(0, bytes)), this)
    this.#countInput()
  }

  #countInput(): void {
    if (this.#isClosed) return
    const bytes = (this.partial?.bufferedBytes ?? 0) + this.#incompleteBytes
    this.#parts.inputs.set(this, bytes)
    // A client cannot ping within a packet, and a large one may take longer than its keep alive.
    // The CONNECT, which sets the version, has a fixed time.
    if (bytes > 0 && this.version !== null) this.#lastPacketMs = this.#parts.clock.monotonicMs()
  }

  packet(packet: Packet): void {
    this.#lastPacketMs = this.#parts.clock.monotonicMs()
    if (packet.cmd === 'connect') this.version ??= packet.protocolVersion ?? 4
    if (!this.#isBusy) this.#handle(packet)
    else if (!this.#isClosed) {
      this.#waiting ??= []
      this.#countWaiting(packet.length ?? 0)
      if (this.#waiting.push(packet) > WAITING_MAX || this.#waitingBytes > WAITING_BYTES_MAX)
        this.pause(PauseCause.busy)
    }
  }

  malformed(error: Error): void {
    this.#parts.logger.info('A client sent a malformed packet', {
      address: this.socket.remoteAddress,
      reason: error.message
    })
    // The parser's message for an unknown protocol level.
    if (this.version === null && error.message === 'Invalid protocol version')
      this.send({ cmd: 'connack', returnCode: 1, sessionPresent: false })
    this.close(error instanceof PacketTooLargeError ? Reason.PACKET_TOO_LARGE : Reason.MALFORMED)
  }

  /** Restarts the idle timeout with this length in ms, which may be infinite. */
  setIdleTimeout(ms: number): void {
    this.#idleTimeoutMs = ms
    this.#lastPacketMs = this.#parts.clock.monotonicMs()
  }

  /** Closes the connection if the client was silent for too long. */
  check(nowMs: number): void {
    // A paused connection cannot receive pings.
    if (this.#reading !== 'on') return
    if (nowMs - this.#lastPacketMs > this.#idleTimeoutMs) this.close(Reason.KEEP_ALIVE_TIMEOUT)
  }

  /** Stops reading, which slows the client down. */
  pause(cause: PauseCause): void {
    this.#pauseCauses |= cause
    if (this.#reading !== 'on') return
    this.#reading = 'paused'
    this.socket.pause()
  }

  resume(cause: PauseCause): void {
    this.#pauseCauses &= ~cause
    if (this.#reading !== 'paused' || this.#pauseCauses !== 0) return
    this.#reading = 'on'
    this.#lastPacketMs = this.#parts.clock.monotonicMs()
    this.socket.resume()
  }

  /** Stops reading permanently. Packets that were already read still get their responses. */
  endReading(): void {
    // A closed connection keeps reading until the client closes its side.
    if (this.#isClosed) return
    this.#reading = 'ended'
    this.socket.pause()
  }

  send(packet: Packet): void {
    if (!this.#isClosed) this.write(encodePacket(packet, this.version ?? 4))
  }

  write(bytes: Buffer): void {
    if (this.#isClosed) return
    this.#outputBytes += bytes.length
    if (this.#output.push(bytes) === 1) this.#parts.flusher.add(this)
    this.#countOutput()
    // The operating system usually takes it at once, which frees the memory.
    if (this.#outputBytes > TICK_BYTES || !this.#parts.outputs.admits(this.#outputBytes))
      this.#writeOutput()
  }

  /** Writes a payload that other connections may send too, without copying it. */
  writeShared(payload: Buffer): void {
    if (this.#isClosed) return
    this.#parts.outputs.retain(this, payload)
    this.#sharedBytes += payload.length
    this.write(payload)
  }

  flush(): void {
    const wasBackpressured = this.isBackpressured
    this.#writeOutput()
    // The OS accepted everything at once, in which case a WebSocket does not call back.
    if (wasBackpressured && !this.isBackpressured) this.#handler?.drained()
  }

  #writeOutput(): void {
    const output = this.#output
    if (output.length === 0) return
    this.#output = []
    this.#outputBytes = 0
    if (this.#isClosed) return
    this.#written(this.socket.write(output) ? 0 : this.socket.bufferedBytes)
    if (this.#bufferedBytes <= OUTPUT_BYTES_MAX) return
    this.#isClosed = true
    this.socket.destroy()
  }

  #written(bufferedBytes: number): void {
    this.#bufferedBytes = bufferedBytes
    if (bufferedBytes + this.#outputBytes > 0) this.#countOutput()
    else {
      this.#sharedBytes = 0
      this.#parts.outputs.drained(this)
    }
  }

  #countOutput(): void {
    const bytes = this.#bufferedBytes + this.#outputBytes - this.#sharedBytes
    this.#parts.outputs.set(this, Math.max(0, bytes))
  }

  #countWaiting(moreBytes: number): void {
    const { share } = this.#parts.inputs
    this.#waitingBytes += moreBytes
    if (moreBytes > 0) share.forceAcquire(moreBytes)
    else share.release(-moreBytes)
  }

  /** Ends the connection. MQTT 5 clients receive the reason. */
  close(reasonCode: Reason | null): void {
    if (this.#isClosed) return
    if (reasonCode !== null && this.version === 5) this.send({ cmd: 'disconnect', reasonCode })
    this.flush()
    this.#isClosed = true
    // Publish the will now, not when the socket closes.
    this.#handler?.ended()
    this.socket.end()
    // A paused socket would not notice that the client closes its side.
    this.socket.resume()
    // Linger, or further data from the client would make the OS discard output that it has not read
    // yet.
    this.#linger = this.#parts.clock.after(LINGER_MS, () => this.socket.destroy())
  }

  #handle(packet: Packet): void {
    if (this.#isClosed) return
    try {
      const done = this.#handler?.handle(packet)
      if (done === undefined) return
      this.#isBusy = true
      done.then(
        () => this.#next(),
        (error: unknown) => this.#failed(error)
      )
    } catch (error) {
      this.#failed(error)
    }
  }

  #next(): void {
    this.#isBusy = false
    while (!this.#isBusy) {
      const packet = this.#waiting?.shift()
      if (packet === undefined) break
      this.#countWaiting(-(packet.length ?? 0))
      this.#handle(packet)
    }
    if (this.#waiting?.length === 0) {
      this.#waiting = null
      this.resume(PauseCause.busy)
    }
  }

  #failed(error: unknown): void {
    const { remoteAddress: address } = this.socket
    this.#parts.logger.warn('LMQ6201: A packet could not be handled', {
      address,
      reason: reasonOf(error)
    })
    this.close(Reason.UNSPECIFIED)
  }
}
