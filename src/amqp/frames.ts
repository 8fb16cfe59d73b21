import { EventEmitter } from 'node:events'
import type { ClientQuota, Engine, PauseCause } from '../gateway/index.ts'
import type { Clock, ReceiveBuffer, Socket, Timer } from '../platform/index.ts'

const RECEIVE_BUFFER_BYTES = 64 * 1024
/** Largest frame that clients may send, as announced in `open`. */
export const FRAME_BYTES_MAX = 1024 * 1024
/** Period of the event `alive`, which restarts the idle timeout, while reading is paused, ms. */
const PAUSED_ALIVE_MS = 20_000
const FRAME_BYTES_MIN = 8
/** First bytes of a protocol header, which is not a frame. */
const AMQP = Buffer.from('AMQP')
/** Protocol ids in the header (AMQP 1.0 part 2, 2.2, and part 5, 5.3.1). */
const PLAIN_ID = 0
const SASL_ID = 3
/** The first bytes that clients of other protocols send, as Latin-1. */
const OTHER_PROTOCOLS: readonly (readonly [begin: string, protocol: string])[] = [
  ['AMQP\x00\x00\x09\x01', 'AMQP 0-9-1'],
  ['AMQP\x01\x01\x00\x09', 'AMQP 0-9'],
  ['AMQP\x01\x01\x00\x0a', 'AMQP 0-10'],
  ['AMQP\x01\x01\x08\x00', 'AMQP 0-8'],
  ['CONNECT', 'STOMP'],
  ['STOMP', 'STOMP'],
  ['GET ', 'HTTP'],
  ['\x10', 'MQTT']
]
/** Unsent output above which a client is backpressured and receives no more messages. */
const BACKPRESSURE_BYTES = 1024 * 1024
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024
/** Time that a disconnected client gets to read the reason, ms. */
const LINGER_MS = 250

/** The receive buffer that all connections share. */
const sharedBuffer = Buffer.allocUnsafeSlow(RECEIVE_BUFFER_BYTES)

/**
 * The socket as `rhea` expects it. It emits only complete frames within the size limit, and writes
 * once per event loop tick. It emits `foreign` with the name of the protocol if a client starts
 * with another one.
 */
export class FrameSocket extends EventEmitter implements ReceiveBuffer {
  readonly socket: Socket
  /** null without an account. */
  quota: ClientQuota | null = null
  /** Bytes of the complete frames of incomplete messages. */
  incompleteBytes = 0
  readonly #clock: Clock
  readonly #memory: Pick<Engine, 'inputs' | 'outputs'>
  /** Bytes of messages that the library has not framed yet. */
  #unsentBytes = 0
  /** Bytes of messages that it has framed in this tick. */
  #framedBytes = 0
  /** Bytes in the socket, if a drain will follow. */
  #bufferedBytes = 0
  /** Whether a consumer waits for the output to shrink. */
  #needsDrain: boolean = false
  /** Beginning of a frame. */
  #parts: Buffer[] = []
  #partBytes = 0
  #output: Buffer[] = []
  #produce: (() => void) | null = null
  /** Whether a flush is scheduled for the end of this tick. */
  #isFlushScheduled: boolean = false
  #isClosed: boolean = false
  #protocol: 'unknown' | 'amqp' | 'foreign' = 'unknown'
  #ignoresInput: boolean = false
  #pauseCauses = 0
  /** Runs while it is paused. */
  #excusing: Timer | null = null

  constructor(socket: Socket, clock: Clock, memory: Pick<Engine, 'inputs' | 'outputs'>) {
    super()
    this.#memory = memory
    this.socket = socket
    this.#clock = clock
    socket.onData(this)
    socket.onDrain(() => this.#written(0))
    socket.onClose(error => {
      this.#isClosed = true
      this.#excusing?.cancel()
      this.#parts = []
      memory.inputs.set(this, 0)
      memory.outputs.closed(this)
      this.emit('end', error ?? undefined)
      this.emit('gone')
    })
  }

  get isBackpressured(): boolean {
    const bytes = this.#bufferedBytes + this.#framedBytes
    const isFull =
      bytes > BACKPRESSURE_BYTES || !this.#memory.outputs.admits(bytes + this.#unsentBytes)
    this.#needsDrain ||= isFull
    return isFull || this.quota?.isReadBlocked === true
  }

  get sentBytes(): number {
    return this.socket.sentBytes ?? 0
  }

  get hasOutput(): boolean {
    return this.#unsentBytes + this.#framedBytes + this.#bufferedBytes > 0
  }

  /** Returns whether a message of this size may be sent now. If not, `drain` follows. */
  hasMemory(bytes: number): boolean {
    return !this.#isClosed && this.#memory.outputs.hasMemory(this, bytes)
  }

  /** Counts messages that were passed to the library; negative when it has framed them. */
  countUnsent(moreBytes: number): void {
    this.#unsentBytes += moreBytes
    if (moreBytes > 0) this.#countOutput()
    else {
      this.#framedBytes -= moreBytes
      this.scheduleFlush()
    }
  }

  #countOutput(): void {
    const bytes = this.#unsentBytes + this.#framedBytes + this.#bufferedBytes
    if (bytes === 0 || this.#isClosed) this.#memory.outputs.drained(this)
    else this.#memory.outputs.set(this, bytes)
  }

  #written(bufferedBytes: number): void {
    this.#bufferedBytes = bufferedBytes
    this.#countOutput()
    if (!this.#needsDrain || this.isBackpressured) return
    this.#needsDrain = false
    this.emit('drain')
  }

  /** Returns whether the incomplete messages exceed both this size and the whole share. */
  exceedsInput(bytes: number): boolean {
    return this.incompleteBytes > Math.max(bytes, this.#memory.inputs.share.limitBytes)
  }

  get isPaused(): boolean {
    return this.#pauseCauses !== 0
  }

  pause(cause: PauseCause): void {
    // The client's heartbeats cannot arrive meanwhile.
    if (!this.isPaused && !this.#isClosed)
      this.#excusing = this.#clock.every(PAUSED_ALIVE_MS, () => this.emit('alive'))
    this.#pauseCauses |= cause
    this.socket.pause()
  }

  resume(cause: PauseCause): void {
    this.#pauseCauses &= ~cause
    if (this.isPaused) return
    this.#excusing?.cancel()
    this.socket.resume()
  }

  onReadable(): void {
    this.emit('drain')
  }

  nextSpace(): Buffer {
    return sharedBuffer
  }

  received(bytes: number): void {
    if (this.#isClosed || this.#ignoresInput || this.#protocol === 'foreign') return
    this.#parse(bytes)
    // `rhea` sees only whole frames, and on a slow link one may take longer than the idle timeout.
    if (this.#partBytes > 0) this.emit('alive')
    if (!this.#isClosed) this.#memory.inputs.set(this, this.#partBytes + this.incompleteBytes)
  }

  #parse(bytes: number): void {
    this.#parts.push(Buffer.from(sharedBuffer.subarray(0, bytes)))
    this.#partBytes += bytes
    if (this.#protocol === 'unknown' && !this.#hasHeader()) return
    const first = this.#parts[0]!
    if (this.#parts.length > 1 && first.length >= 4 && this.#partBytes < sizeAt(first, 0)) return
    const all = this.#parts.length === 1 ? first : Buffer.concat(this.#parts)
    let end = 0
    while (all.length - end >= 4) {
      const size = sizeAt(all, end)
      if (size < FRAME_BYTES_MIN || size > FRAME_BYTES_MAX) {
        this.destroy()
        return
      }
      if (size > all.length - end) break
      end += size
    }
    const rest = all.subarray(end)
    this.#parts = rest.length === 0 ? [] : [rest]
    this.#partBytes = rest.length
    if (end > 0) this.emit('data', all.subarray(0, end))
  }

  /** Returns whether the client has begun with a header of AMQP 1.0. */
  #hasHeader(): boolean {
    if (this.#partBytes < FRAME_BYTES_MIN) return false
    const header = Buffer.concat(this.#parts, FRAME_BYTES_MIN)
    const isOurs = [false, true].some(isSasl => header.equals(protocolHeader(isSasl)))
    this.#protocol = isOurs ? 'amqp' : 'foreign'
    if (isOurs) return true
    const [, known] =
      OTHER_PROTOCOLS.find(([begin]) => header.toString('latin1').startsWith(begin)) ?? []
    this.emit('foreign', known ?? `unknown, begins with 0x${header.toString('hex')}`)
    return false
  }

  write(bytes: Buffer): boolean {
    if (this.#isClosed) return true
    this.#output.push(bytes)
    this.scheduleFlush()
    return true
  }

  /** Calls `produce`, which writes, once at the end of this tick. */
  writeLater(produce: () => void): void {
    this.#produce = produce
    this.scheduleFlush()
  }

  /** Schedules a flush for the end of this tick, after the work that is already scheduled. */
  scheduleFlush(): void {
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    this.#clock.atTickEnd(() => this.#flush())
  }

  #flush(): void {
    const produce = this.#produce
    this.#produce = null
    // The library would set timers for a closed connection.
    if (!this.#isClosed) produce?.()
    this.#isFlushScheduled = false
    const output = this.#output
    this.#output = []
    this.#framedBytes = 0
    if (this.#isClosed) return
    if (output.length === 0) this.#written(this.#bufferedBytes)
    else this.#written(this.socket.write(output) ? 0 : this.socket.bufferedBytes)
    if (this.socket.bufferedBytes > OUTPUT_BYTES_MAX) this.destroy()
  }

  end(): void {
    this.#flush()
    this.socket.end()
  }

  /**
   * Stops reading frames, and closes the connection once the last output has had time to be sent.
   */
  closeAfterLinger(): void {
    this.#ignoresInput = true
    const timer = this.#clock.after(LINGER_MS, () => this.destroy())
    this.once('gone', () => timer.cancel())
  }

  destroy(): void {
    this.socket.destroy()
  }
}

/**
 * Returns the header of AMQP 1.0, which is also sent to a client of another protocol (part 2, 2.2).
 */
export function protocolHeader(isSasl: boolean): Buffer {
  return Buffer.from([...AMQP, isSasl ? SASL_ID : PLAIN_ID, 1, 0, 0])
}

/** Returns the size of a frame or protocol header. */
function sizeAt(bytes: Buffer, at: number): number {
  return bytes.subarray(at, at + 4).equals(AMQP) ? FRAME_BYTES_MIN : bytes.readUInt32BE(at)
}
