import type { Clock, Network, Socket, Timer } from '../../../platform/index.ts'
import { getInt32, getInt64, putInt32, putInt64 } from '../../../protocol/index.ts'
import type { LogLink } from './logLink.ts'
import { ReceiveQueue } from './receiveQueue.ts'

const CONNECT_TIMEOUT_MS = 3_000
const BUFFER_BYTES = 256 * 1024
/** Frame header: i64 offset · i32 size. */
const HEAD_BYTES = 12
/**
 * Frame headers in controller mode: i32 state · i32 size · i64 offset · i32 epoch, and after the
 * handshake also i64 start of the epoch · i64 confirmed offset.
 */
const HANDSHAKE_HEAD_BYTES = 20
const TRANSFER_HEAD_BYTES = 36
/** `HAConnectionState` */
const HANDSHAKE = 1
const TRANSFER = 2
/** A broker id that no controller assigns: they count from 1. */
const LEARNER_ID = 1_000_000
/** Receive buffer of RocketMQ's slaves, which no frame exceeds. */
const FRAME_BYTES_MAX = 4 * 1024 * 1024
/**
 * Interval of offset reports. The master disconnects after 20 s without one
 * (`haHousekeepingInterval`).
 */
const REPORT_MS = 5_000
/** Idle time after which the connection counts as lost, ms. */
const IDLE_TIMEOUT_MS = 20_000

export interface HaLinkOptions {
  readonly clock: Clock
  readonly network: Network
  readonly host: string
  readonly port: number
  /** First byte to read. */
  readonly position: number
  /** Whether the master is in controller mode. */
  readonly isLearner: boolean
}

/**
 * Replicates the CommitLog of a RocketMQ master as its slave, through its haListenPort
 * (`HAConnection` of 4.x, `DefaultHAConnection` of 5.x). The slave reports the end of its log in 8
 * bytes; the first report specifies where to start. The master sends frames, which may split
 * messages anywhere.
 *
 * In controller mode (`AutoSwitchHAConnection`), a handshake comes first. It declares the slave an
 * asynchronous learner, which never joins the in-sync set and so cannot be elected.
 */
export class HaLink extends ReceiveQueue implements LogLink {
  readonly start: number
  readonly term = 0
  readonly #socket: Socket
  readonly #clock: Clock
  readonly #timer: Timer
  readonly #buffer = Buffer.allocUnsafeSlow(BUFFER_BYTES)
  readonly #isLearner: boolean
  /** `handshake`: the master's response to it has not begun yet. */
  #stage: 'handshake' | 'epochs' | 'transfer'
  #head: Buffer
  #headBytes = 0
  /** Bytes of the current frame that are still to come. */
  #frameBytes = 0
  /** Next byte of the master's log. */
  #end: number
  #reported: number
  #receivedMs: number

  constructor(o: HaLinkOptions) {
    super()
    this.#isLearner = o.isLearner
    this.#stage = o.isLearner ? 'handshake' : 'transfer'
    this.#head = Buffer.alloc(o.isLearner ? HANDSHAKE_HEAD_BYTES : HEAD_BYTES)
    this.#clock = o.clock
    this.#receivedMs = o.clock.monotonicMs()
    this.start = o.position
    this.#end = o.position
    if (o.position === 0) {
      // Reporting 0 would request only the last file. The first byte of the log is the high byte of
      // a message's length, which is 0.
      this.add(Buffer.alloc(1))
      this.#end = 1
    }
    this.#reported = this.#end
    const { host, port } = o
    this.#socket = o.network.connect({ host, port, timeoutMs: CONNECT_TIMEOUT_MS })
    this.#socket.onConnect(() => (o.isLearner ? this.#shakeHands() : this.report(this.#reported)))
    this.#socket.onData({
      nextSpace: () => this.#buffer,
      received: bytes => this.#received(this.#buffer.subarray(0, bytes))
    })
    this.#socket.onClose(error => this.fail(error ?? new Error('the master closed the connection')))
    this.#timer = o.clock.every(REPORT_MS, () => this.#checkIdle())
  }

  /** Resolves to an empty buffer on the master's heartbeats, every 5 s. */
  override async read(bytesMax?: number): Promise<Buffer> {
    const bytes = await super.read(bytesMax)
    if (!this.isFull) this.#socket.resume()
    return bytes
  }

  report(position: number): void {
    this.#reported = Math.max(1, position)
    if (this.#stage === 'handshake') return
    const bytes = Buffer.alloc(this.#isLearner ? 12 : 8)
    if (this.#isLearner) putInt32(bytes, 0, TRANSFER)
    putInt64(bytes, bytes.length - 8, this.#reported)
    this.#socket.write([bytes])
  }

  /** Sends i32 state · i16 starts at the last file · i16 is a learner · i64 broker id. */
  #shakeHands(): void {
    const bytes = Buffer.alloc(16)
    putInt32(bytes, 0, HANDSHAKE)
    bytes.writeInt16BE(1, 6)
    putInt64(bytes, 8, LEARNER_ID)
    this.#socket.write([bytes])
  }

  endsAt(): Promise<boolean> {
    // A master sends what it has written, and never truncates it.
    return Promise.resolve(true)
  }

  #checkIdle(): void {
    // The socket is paused meanwhile.
    if (this.isFull) this.#receivedMs = this.#clock.monotonicMs()
    if (this.#clock.monotonicMs() - this.#receivedMs > IDLE_TIMEOUT_MS)
      this.fail(new Error(`the master sent nothing for ${IDLE_TIMEOUT_MS / 1000} s`))
    else this.report(this.#reported)
  }

  #received(bytes: Buffer): void {
    this.#receivedMs = this.#clock.monotonicMs()
    for (let at = 0; at < bytes.length && !this.hasFailed; ) {
      if (this.#frameBytes > 0) {
        const some = bytes.subarray(at, at + this.#frameBytes)
        this.#frameBytes -= some.length
        at += some.length
        if (this.#stage === 'epochs') continue
        this.add(some)
        this.#end += some.length
      } else {
        const some = bytes.subarray(at, at + this.#head.length - this.#headBytes)
        this.#head.set(some, this.#headBytes)
        this.#headBytes += some.length
        at += some.length
        if (this.#headBytes === this.#head.length) this.#beginFrame()
      }
    }
    if (this.isFull) this.#socket.pause()
    this.wake()
  }

  #beginFrame(): void {
    this.#headBytes = 0
    const offset = getInt64(this.#head, this.#isLearner ? 8 : 0)
    const size = getInt32(this.#head, this.#isLearner ? 4 : 8)
    this.#stage = this.#stage === 'handshake' ? 'epochs' : 'transfer'
    if (this.#stage === 'epochs') {
      this.#head = Buffer.alloc(TRANSFER_HEAD_BYTES)
      this.report(this.#reported)
    }
    if (this.#stage === 'transfer' && offset !== this.#end)
      this.fail(new Error(`the master sends its log from ${offset}, not from ${this.#end}`))
    else if (size < 0 || size > FRAME_BYTES_MAX)
      this.fail(new Error(`a frame of ${size} bytes is not RocketMQ's: is this the haListenPort?`))
    else this.#frameBytes = size
  }

  override fail(error: Error): void {
    if (this.hasFailed) return
    this.#timer.cancel()
    this.#socket.destroy()
    super.fail(error)
  }
}
