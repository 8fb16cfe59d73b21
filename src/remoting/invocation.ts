import type { RemotingCommand } from '../protocol/index.ts'
import { Deadline, type DeadlineWheel, TICK_MS } from './deadlines.ts'
import { RemotingError } from './errors.ts'
import type { RequestTimeout, ResponseReceiver } from './types.ts'

/** An outgoing request that awaits its response. */
class Invocation extends Deadline {
  readonly opaque: number
  /** null when the request has ended. */
  receiver: ResponseReceiver | null
  readonly timeout: RequestTimeout
  readonly sinceTick: number
  readonly #owner: Invocations

  constructor(
    owner: Invocations,
    opaque: number,
    timeout: RequestTimeout,
    sinceTick: number,
    receiver: ResponseReceiver
  ) {
    super()
    this.sinceTick = sinceTick
    this.#owner = owner
    this.opaque = opaque
    this.timeout = timeout
    this.receiver = receiver
  }

  expire(): void {
    this.#owner.expired(this)
  }
}

/** Pending outgoing requests of one connection, by opaque. */
export class Invocations {
  readonly #wheel: DeadlineWheel
  readonly #remoteAddress: string
  readonly #onSilence: (silentMs: number) => void
  readonly #waiting = new Map<number, Invocation>()
  /** When the connection last received bytes. */
  receivedTick = -1
  /** When the peer was last seen to take a part of a backlog, such as a large request. */
  sendingTick = -1

  /** `onSilence` is called after a timeout during which the connection made no progress. */
  constructor(wheel: DeadlineWheel, remoteAddress: string, onSilence: (silentMs: number) => void) {
    this.#onSilence = onSilence
    this.#wheel = wheel
    this.#remoteAddress = remoteAddress
  }

  get size(): number {
    return this.#waiting.size
  }

  /** Time for which a request has been pending while nothing arrived, ms. */
  get silentMs(): number {
    const [oldest] = this.#waiting.values()
    if (oldest === undefined) return 0
    return (this.#wheel.now - Math.max(oldest.sinceTick, this.receivedTick)) * TICK_MS
  }

  has(opaque: number): boolean {
    return this.#waiting.has(opaque)
  }

  add(opaque: number, timeout: RequestTimeout, receiver: ResponseReceiver): void {
    const invocation = new Invocation(this, opaque, timeout, this.#wheel.now, receiver)
    this.#waiting.set(opaque, invocation)
    this.#wheel.add(invocation, typeof timeout === 'number' ? timeout : timeout.idleMs)
  }

  /** Returns false if no request is pending for the response. */
  responded(response: RemotingCommand): boolean {
    const invocation = this.#waiting.get(response.opaque)
    if (invocation === undefined) return false
    this.#remove(invocation)?.responded(response)
    return true
  }

  expired(invocation: Invocation): void {
    const { timeout, sinceTick } = invocation
    const progressTick = Math.max(this.receivedTick, this.sendingTick)
    let isSilent = progressTick <= sinceTick
    let waitedMs = typeof timeout === 'number' ? timeout : timeout.idleMs
    if (typeof timeout !== 'number' && !isSilent) {
      const leftMs = timeout.idleMs - (this.#wheel.now - progressTick) * TICK_MS
      isSilent = leftMs <= 0
      if (!isSilent) waitedMs = (this.#wheel.now - sinceTick) * TICK_MS
      if (!isSilent && waitedMs < timeout.totalMs) {
        this.#wheel.add(invocation, leftMs)
        return
      }
    }
    const message = `${this.#remoteAddress} did not respond within ${Math.ceil(waitedMs)} ms`
    this.#remove(invocation)?.failed(new RemotingError('LMQ_REQUEST_TIMEOUT', message))
    if (isSilent) this.#onSilence(waitedMs)
  }

  /** Fails all requests, because the connection has closed. */
  fail(error: RemotingError): void {
    for (const invocation of [...this.#waiting.values()]) this.#remove(invocation)?.failed(error)
  }

  /** Ends a request. Returns its receiver; null if it has ended before. */
  #remove(invocation: Invocation): ResponseReceiver | null {
    const { receiver } = invocation
    // Discarded tables of the Map still point to the invocation until a full collection. Through
    // the receiver they would retain the response's body, and cause such a collection for each 64
    // MiB.
    invocation.receiver = null
    this.#waiting.delete(invocation.opaque)
    this.#wheel.remove(invocation)
    return receiver
  }
}
