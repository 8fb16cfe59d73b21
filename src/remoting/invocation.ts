import type { RemotingCommand } from '../protocol/index.ts'
import { Deadline, type DeadlineWheel } from './deadlines.ts'
import { RemotingError } from './errors.ts'
import type { ResponseReceiver } from './types.ts'

/** An outgoing request that awaits its response. */
class Invocation extends Deadline {
  readonly opaque: number
  /** null when the request has ended. */
  receiver: ResponseReceiver | null
  readonly timeoutMs: number
  readonly sinceTick: number
  readonly #owner: Invocations

  constructor(
    owner: Invocations,
    opaque: number,
    timeoutMs: number,
    sinceTick: number,
    receiver: ResponseReceiver
  ) {
    super()
    this.sinceTick = sinceTick
    this.#owner = owner
    this.opaque = opaque
    this.timeoutMs = timeoutMs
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
  readonly #onTimeout: (sinceTick: number, timeoutMs: number) => void
  readonly #waiting = new Map<number, Invocation>()

  /** `onTimeout` is called after a request has timed out. */
  constructor(
    wheel: DeadlineWheel,
    remoteAddress: string,
    onTimeout: (sinceTick: number, timeoutMs: number) => void
  ) {
    this.#onTimeout = onTimeout
    this.#wheel = wheel
    this.#remoteAddress = remoteAddress
  }

  get size(): number {
    return this.#waiting.size
  }

  has(opaque: number): boolean {
    return this.#waiting.has(opaque)
  }

  add(opaque: number, timeoutMs: number, receiver: ResponseReceiver): void {
    const invocation = new Invocation(this, opaque, timeoutMs, this.#wheel.now, receiver)
    this.#waiting.set(opaque, invocation)
    this.#wheel.add(invocation, timeoutMs)
  }

  /** Returns false if no request is pending for the response. */
  responded(response: RemotingCommand): boolean {
    const invocation = this.#waiting.get(response.opaque)
    if (invocation === undefined) return false
    this.#remove(invocation)?.responded(response)
    return true
  }

  expired(invocation: Invocation): void {
    const message = `${this.#remoteAddress} did not respond within ${Math.ceil(invocation.timeoutMs)} ms`
    this.#remove(invocation)?.failed(new RemotingError('LMQ_REQUEST_TIMEOUT', message))
    this.#onTimeout(invocation.sinceTick, invocation.timeoutMs)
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

export class PromiseReceiver implements ResponseReceiver {
  readonly #resolve: (response: RemotingCommand) => void
  readonly #reject: (error: Error) => void

  constructor(resolve: (response: RemotingCommand) => void, reject: (error: Error) => void) {
    this.#resolve = resolve
    this.#reject = reject
  }

  responded(response: RemotingCommand): void {
    this.#resolve(response)
  }

  failed(error: Error): void {
    this.#reject(error)
  }
}
