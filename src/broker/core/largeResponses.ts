import { type Clock, endOfTick, Mutex } from '../../platform/index.ts'
import { type RemotingCommand, ResponseCode, response } from '../../protocol/index.ts'
import { QuotaUsage } from '../../store/index.ts'
import type { Caller } from './caller.ts'

/** Maximum number of queues that are added to a response in one event loop tick. */
const QUEUES_AT_ONCE = 1_000
/** Maximum number of queues that fit into a frame, at 150 to 250 bytes each. */
const QUEUES_MAX = 80_000
/** Maximum number of requests that wait for a large response. */
const WAITING_MAX = 256

/**
 * Builds responses with tens of thousands of queues, which take seconds and tens of megabytes. It
 * builds one at a time, and yields to other requests every thousand queues. Rejects those that
 * exceed a frame.
 */
export class LargeResponses {
  readonly #clock: Clock
  /** Bodies with whole tables by request code. */
  readonly #tables = new Map<number, { readonly version: string; readonly body: Buffer }>()
  readonly #mutex = new Mutex()
  readonly #waiting = new QuotaUsage()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Returns the body with a whole table, encoded once per version of its content: slaves, proxies
   * and consoles request it every few seconds, and 5000 groups take 50 ms.
   */
  ofTable(code: number, contentVersion: object, encode: () => Buffer): Buffer {
    const version = JSON.stringify(contentVersion)
    const known = this.#tables.get(code)
    if (known?.version === version) return known.body
    const body = encode()
    this.#tables.set(code, { version, body })
    return body
  }

  /**
   * Runs `build`, which awaits `yielder.step()` for each queue. Resolves to null if the client has
   * disconnected.
   */
  run(
    queues: number,
    { connection, account }: Pick<Caller, 'connection' | 'account'>,
    build: (yielder: Yielder) => Promise<RemotingCommand>
  ): Promise<RemotingCommand | null> {
    const yielder = new Yielder(this.#clock)
    if (queues <= QUEUES_AT_ONCE) return build(yielder)
    if (queues > QUEUES_MAX)
      return reject(`${queues} queues do not fit into a response, the limit is ${QUEUES_MAX}`)
    // As in `FairLimit`, no account may use more than remains free.
    if (this.#waiting.total + (account === '' ? 0 : this.#waiting.of(account)) >= WAITING_MAX)
      return reject(
        `${WAITING_MAX} requests with large responses are already waiting, try again later`
      )
    this.#waiting.add(account)
    return this.#mutex
      .run(async () => (connection.closed ? null : build(yielder)))
      .finally(() => this.#waiting.remove(account))
  }
}

/** Yields to the event loop periodically during long-running work. */
export class Yielder {
  readonly #clock: Clock
  #steps = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns a promise to await every thousand queues, else null. */
  step(queues = 1): Promise<void> | null {
    this.#steps += queues
    if (this.#steps < QUEUES_AT_ONCE) return null
    this.#steps = 0
    return endOfTick(this.#clock)
  }
}

function reject(remark: string): Promise<RemotingCommand> {
  return Promise.resolve(response(ResponseCode.SYSTEM_ERROR, remark))
}
