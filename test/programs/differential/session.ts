import { setTimeout as sleep } from 'node:timers/promises'
import {
  LanguageCode,
  type RemotingCommand,
  RequestCode,
  request,
  response,
  SerializeType,
  Version
} from '../../../src/protocol/index.ts'
import type { RemotingClient } from '../../../src/remoting/index.ts'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import {
  type Both,
  both,
  type Exchange,
  mismatchesOf,
  type Release,
  type Side,
  type View
} from './comparison.ts'
import { type Counts, describe, note } from './counts.ts'
import { type Addresses, newClient } from './servers.ts'
import { Equivalents, viewOf, viewOfRequest } from './views.ts'

export type RequestName = keyof typeof RequestCode
export type Fields = Record<string, string | number | boolean | undefined>
type PerSide<T> = T | ((side: Side) => T)

export interface Run {
  readonly release: Release
  readonly addresses: Both<Addresses>
  readonly tally: Counts
  /** Each exchange is printed. */
  readonly traces: boolean
  /** Steps that are rare because they are slow get more weight. */
  readonly favorsRare: boolean
  readonly hasGrpc: boolean
  /** Whether the run's time is used up. Scenarios then skip their remaining steps. */
  isOver(): boolean
  /** A scenario continues after an unlisted difference. */
  readonly keepGoing: boolean
}

export interface CallOptions {
  /** Bytes, or an object to send as JSON. */
  readonly body?: PerSide<object>
  readonly situation?: string | undefined
  readonly to?: 'broker' | 'nameServer'
  /** Changes a response before the comparison: sorts it, or removes other scenarios' names. */
  readonly select?: (view: View, side: Side) => void
}

/** Ends a scenario whose two systems may no longer be in the same state. */
export class Diverged extends Error {}

export const TIMEOUT_MS = 120_000
/** RocketMQ builds queues, indexes and POP offsets in the background. */
const CATCH_UP_PAUSES_MS = [5, 20, 100, 400, 1500, 4000]
const BINARY_CODE_MAX = 32_767

/** One seed's connections to both systems. Many sessions run at once, each with its own names. */
export class Session {
  readonly random: SeededRandom
  readonly run: Run
  /** Whether RocketMQ is 5.x. Requests carry the version of its client. */
  readonly is5: boolean
  readonly seed: number
  /** The requests compared so far. */
  requests = 0
  /** Requests that the brokers have sent to this client. */
  readonly #received: Both<RemotingCommand[]> = both(() => [])
  readonly #clients: Both<RemotingClient> = both(() => newClient())
  readonly #equivalents: Equivalents
  #names = 0

  constructor(run: Run, seed: number) {
    this.run = run
    this.random = SeededRandom.ofHistory(seed)
    this.is5 = run.release !== '4.9.7'
    this.seed = seed
    this.#equivalents = new Equivalents(run.addresses)
    both(side =>
      this.#clients[side].handleDefault(command => {
        if (command.code !== RequestCode.NOTIFY_CONSUMER_IDS_CHANGED)
          this.#received[side].push(command)
        return response(0)
      })
    )
  }

  /** Returns a name that no other session uses. */
  newName(kind: string): string {
    return `dt${this.seed}${kind}${this.#names++}`
  }

  /** Sends a request to both systems, and compares their responses. */
  async call(
    name: RequestName,
    fields: PerSide<Fields>,
    options: CallOptions = {}
  ): Promise<Both<View>> {
    return this.#exchange(name, fields, options, [])
  }

  /**
   * Like `call`, for a request without effects. RocketMQ gets it again while it may be catching up;
   * LedgerMQ's first response counts.
   */
  read(name: RequestName, fields: PerSide<Fields>, options: CallOptions = {}): Promise<Both<View>> {
    return this.#exchange(name, fields, options, CATCH_UP_PAUSES_MS)
  }

  /** Sends a request to one system, without comparing or counting it. */
  async invoke(
    side: Side,
    name: RequestName,
    fields: Fields,
    { body, to = 'broker', select }: CallOptions = {},
    serializeType: number = SerializeType.JSON
  ): Promise<View> {
    const header: Record<string, string> = {}
    for (const key in fields) if (fields[key] !== undefined) header[key] = String(fields[key])
    const content = typeof body === 'function' ? body(side) : body
    const bytes = Buffer.isBuffer(content)
      ? content
      : content && Buffer.from(JSON.stringify(content))
    const command = request(RequestCode[name], header, bytes ?? null)
    // A Java client gets only its earlier locks if a commit takes 500 ms, as on a slow machine.
    command.language = name === 'LOCK_BATCH_MQ' ? LanguageCode.OTHER : LanguageCode.JAVA
    command.version = this.is5 ? Version.V5_5_0 : Version.V4_9_7
    command.serializeType = serializeType
    const address = this.run.addresses[side][to]
    const view = viewOf(name, await this.#clients[side].invoke(address, command, TIMEOUT_MS))
    select?.(view, side)
    return view
  }

  /** Polls until the condition holds for each of the sides. */
  async until(
    what: string,
    holds: (side: Side) => Promise<boolean> | boolean,
    sides: readonly Side[] = ['ours', 'theirs']
  ): Promise<void> {
    const endMs = performance.now() + TIMEOUT_MS
    for (const side of sides) {
      for (let pauseMs = 2; !(await holds(side)); pauseMs = Math.min(pauseMs * 3, 400)) {
        if (performance.now() > endMs) throw new Error(`${side}: waited in vain for ${what}`)
        await sleep(pauseMs)
      }
    }
  }

  /** Waits until a queue has at least this many messages. */
  filled(topic: string, queueId: number, end: number, sides?: readonly Side[]): Promise<void> {
    const holds = async (side: Side): Promise<boolean> =>
      (await this.invoke(side, 'GET_MAX_OFFSET', { topic, queueId })).header.offset >= end
    return this.until(`offset ${end} of ${topic}:${queueId}`, holds, sides)
  }

  /** Compares and counts an exchange. Throws `Diverged` for an unlisted difference. */
  compare(exchange: Exchange, encoding: string): void {
    const mismatches = mismatchesOf(exchange, this.#equivalents.test)
    this.requests++
    const isListed = this.run.tally.record(exchange.request, encoding, mismatches, this)
    if (this.run.traces) note(`seed ${this.seed}, request ${this.requests}: ${describe(exchange)}`)
    if (!isListed && !this.run.keepGoing) throw new Diverged()
  }

  /** Compares the next request that each broker sends to this client. */
  async compareReceived(name: RequestName): Promise<void> {
    await this.until(name, side => this.#received[side].length > 0)
    const views = both(side => viewOfRequest(this.#received[side].shift()!))
    const { release } = this.run
    this.compare({ release, request: name, situation: undefined, sent: {}, ...views }, 'to clients')
  }

  async close(): Promise<void> {
    await Promise.all([this.#clients.theirs.close(), this.#clients.ours.close()])
  }

  async #exchange(
    name: RequestName,
    given: PerSide<Fields>,
    options: CallOptions,
    pausesMs: readonly number[]
  ): Promise<Both<View>> {
    const fields = both(side => (typeof given === 'function' ? given(side) : given))
    const isBinary = this.random.chance(0.5) && RequestCode[name] <= BINARY_CODE_MAX
    const type = isBinary ? SerializeType.ROCKETMQ : SerializeType.JSON
    const invoke = (side: Side): Promise<View> =>
      this.invoke(side, name, fields[side], options, type)
    const [theirs, ours] = await Promise.all([invoke('theirs'), invoke('ours')])
    const { release, tally } = this.run
    const { situation } = options
    const exchange = { release, request: name, situation, sent: fields.theirs, theirs, ours }
    for (const pauseMs of pausesMs) {
      const unlisted = mismatchesOf(exchange, this.#equivalents.test).filter(
        each => !tally.explain(each)
      )
      // Waiting does not pay for a failure that has already been reported.
      if (unlisted.every(each => tally.hasFailed(this.seed, each))) break
      await sleep(pauseMs)
      exchange.theirs = await invoke('theirs')
    }
    this.compare(exchange, isBinary ? 'binary headers' : 'JSON headers')
    return exchange
  }
}
