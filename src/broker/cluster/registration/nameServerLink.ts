import {
  afterUptime,
  type Clock,
  type Logger,
  reasonOf,
  type Timer
} from '../../../platform/index.ts'
import {
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  responseHeader,
  typedRequest,
  Version
} from '../../../protocol/index.ts'
import type { RemotingClient } from '../../../remoting/index.ts'
import { LeaderRelay } from './leaderRelay.ts'
import type { CachedTable, RegistrationRequests } from './requests.ts'

const UNREGISTER_TIMEOUT_MS = 3_000
/** Maximum wait for a name server before responding to a request that created a topic, in ms. */
const TOPIC_TIMEOUT_MS = 1_000
/** Delay before registering again with a name server that failed or disconnected, in ms. */
const RETRY_MS = 1_000
/** Maximum number of callers that wait for one name server; further ones return without waiting. */
const WAITING_MAX = 10_000
/** If more topics change at once, the whole table is registered. */
const TOPICS_MAX = 1_000

export interface NameServerHost {
  readonly clock: Clock
  readonly logger: Logger
  readonly client: RemotingClient
  readonly requests: RegistrationRequests
  /** Timeout of a registration, in ms. */
  timeoutMs(): number
  /** Whether this broker belongs in the routes. */
  isMember(): boolean
  /** Called with the response body of a full registration. */
  onResponse(body: Buffer): void
  /** Called when the name server has accepted this broker as its group's leader. */
  onRegistered?(address: string): void
  /** Returns the groups that the name server should wait for if it has restarted. */
  peersAt?(address: string): readonly string[]
  /** Called if this broker is empty, and the one at `address` has or had its name. */
  nameConflict(address: string, isRejected: boolean): void
}

/**
 * Registers this broker with one name server. Requests are sent one after the other, so that the
 * name server, which has several threads, applies them in order.
 */
export class NameServerLink {
  readonly address: string
  /** Address of a broker that registers there under this name with another log; null if none. */
  otherLog: string | null = null
  readonly #host: NameServerHost
  readonly #relay: LeaderRelay
  #isOpen: boolean = true
  #isBusy: boolean = false
  /** Whether this broker is, or is about to be, in the routes. */
  #isRegistered: boolean = false
  /** Whether the whole table must be sent. */
  #isTableDue: boolean = false
  /** Topics to send if the whole table is not sent. */
  readonly #topics = new Set<string>()
  /** The leader's term whose table was accepted over this connection; null if there is none. */
  #tableTerm: number | null = null
  #cached: CachedTable | null = null
  /** The name server's version, as reported in its responses. */
  #version: number = 0
  /**
   * Why the last request failed; null if it did not. Only the first failure and the recovery are
   * logged.
   */
  failure: string | null = null
  /** Monotonic time of the last response, in ms. */
  #respondedMs: number = Number.NEGATIVE_INFINITY
  /** Whether a caller timed out. Others do not wait until the next response arrives. */
  #isLate: boolean = false
  /**
   * Address of the broker that the name server considers the leader instead of this one, or null.
   */
  conflictingAddress: string | null = null
  #retry: Timer | null = null
  /** Callbacks for when the next request that is sent completes or fails. */
  #waiting: (() => void)[] = []

  constructor(address: string, host: NameServerHost) {
    this.address = address
    this.#host = host
    this.#relay = new LeaderRelay(host.clock, () => {
      if (this.#isOpen && host.isMember()) this.register()
    })
  }

  /**
   * Returns whether this name server lists the broker, or null before its first response or
   * failure. A response older than `freshMs` does not count.
   */
  lists(freshMs: number): boolean | null {
    if (this.failure !== null) return false
    if (this.#respondedMs === Number.NEGATIVE_INFINITY) return null
    return this.#host.clock.monotonicMs() - this.#respondedMs <= freshMs
  }

  /** Sends the whole table. */
  register(): void {
    this.#isRegistered = true
    this.#isTableDue = true
    void this.#run()
  }

  /** Withdraws a leader that this follower has registered: no closed connection would remove it. */
  leaderLost(): void {
    if (this.#relay.hasRelayed && this.#host.isMember()) this.register()
  }

  /**
   * Registers new or changed topics. Resolves when the name server has responded, failed, or taken
   * longer than 1 s; immediately if it was already unresponsive.
   */
  registerTopics(names: readonly string[]): Promise<void> {
    // A failing name server receives the whole table next.
    if (this.failure !== null || names.length === 0) return Promise.resolve()
    for (const name of names) this.#topics.add(name)
    const isKnown = this.#tableTerm === this.#host.requests.leaderTerm
    if (!isKnown || this.#topics.size > TOPICS_MAX || this.#host.requests.needTable(names))
      this.#isTableDue = true
    const responded =
      this.#isLate || this.#waiting.length >= WAITING_MAX ? Promise.resolve() : this.#nextResponse()
    void this.#run()
    return responded
  }

  /** Sends the whole table. Resolves like `registerTopics`. */
  async registerAndWait(): Promise<void> {
    const responded = this.failure !== null || this.#isLate ? null : this.#nextResponse()
    this.register()
    await responded
  }

  /** Removes this broker from the routes if it is listed. Resolves after 3 s at most. */
  async unregister(): Promise<void> {
    // RocketMQ 4 removes whichever broker has the id, which would be the successor.
    if (this.#host.requests.cedes) return
    this.#clearPending()
    if (!this.#isRegistered) return
    this.#isRegistered = false
    this.otherLog = null
    this.#cached = null
    const { logger, requests } = this.#host
    const nameServer = this.address
    try {
      await this.#send(requests.unregister(), UNREGISTER_TIMEOUT_MS)
      logger.info('Unregistered', { nameServer })
    } catch (error) {
      logger.warn('LMQ3011: Failed to unregister from a name server', {
        nameServer,
        reason: reasonOf(error)
      })
    }
  }

  /** Stops sending, except for `unregister`. */
  close(): void {
    this.#isOpen = false
    this.#host.requests.oldNameServers.delete(this.address)
    this.#retry?.cancel()
    this.#relay.close()
    this.#clearPending()
  }

  /** Registers again soon: a name server that was restarted knows no broker. */
  disconnected(): void {
    this.otherLog = null
    this.#tableTerm = null
    this.#cached = null
    if (!this.#isOpen) return
    this.#retry ??= this.#host.clock.after(RETRY_MS, () => {
      this.#retry = null
      if (this.#host.isMember()) this.register()
    })
  }

  #clearPending(): void {
    this.#isTableDue = false
    this.#topics.clear()
    for (const notify of this.#waiting.splice(0)) notify()
  }

  #nextResponse(): Promise<void> {
    return new Promise(resolve => {
      const timer = afterUptime(this.#host.clock, TOPIC_TIMEOUT_MS, () => {
        this.#isLate = true
        resolve()
      })
      this.#waiting.push(() => {
        timer.cancel()
        resolve()
      })
    })
  }

  async #run(): Promise<void> {
    if (this.#isBusy) return
    this.#isBusy = true
    while (this.#isOpen && (this.#isTableDue || this.#topics.size > 0)) {
      const waiting = this.#waiting
      this.#waiting = []
      try {
        await (this.#isTableDue ? this.#sendTable() : this.#sendTopics())
        this.#succeeded()
      } catch (error) {
        this.#failed(reasonOf(error))
      }
      for (const notify of waiting) notify()
    }
    this.#isBusy = false
  }

  async #sendTable(): Promise<void> {
    this.#isTableDue = false
    this.#topics.clear()
    const { command, ...sent } = this.#host.requests.table(
      this.#host.peersAt?.(this.address),
      this.#cached
    )
    const hasBody = command.body !== null && command.body.length > 0
    const response = await this.#invoke(command, hasBody ? undefined : ResponseCode.QUERY_NOT_FOUND)
    if (response.code === ResponseCode.QUERY_NOT_FOUND) {
      this.#cached = null
      this.#isTableDue = this.#isRegistered
      return
    }
    const { body, version } = response
    const header = responseHeader(RequestCode.REGISTER_BROKER, response)
    if (hasBody) this.#cached = header.tableId ? { body: command.body, id: header.tableId } : null
    this.#version = version
    this.otherLog = header.otherLog ?? null
    const other = header.nameHeldBy ?? header.nameTakenFrom
    if (other !== undefined) this.#host.nameConflict(other, header.nameHeldBy === other)
    const isLeader = sent.brokerId === 0
    this.#compareLeader(command, isLeader ? header.masterAddr : undefined)
    this.#tableTerm = isLeader && this.conflictingAddress === null ? sent.term : null
    this.#host.logger.debug('Registered', { nameServer: this.address, ...sent })
    if (body !== null && body.length > 0) this.#host.onResponse(body)
    if (this.#tableTerm !== null) this.#host.onRegistered?.(this.address)
    const { requests } = this.#host
    const leader = this.#isOpen && this.#isRegistered ? requests.knownLeader : null
    if (this.#relay.isDue(leader, header)) await this.#invoke(requests.relayed(leader!))
  }

  /** Warns once if another broker is the leader for clients. `leader` is missing if this one is. */
  #compareLeader(command: RemotingCommand, leader: string | undefined): void {
    const { header } = typedRequest(RequestCode.REGISTER_BROKER, command)
    const conflictingAddress = leader === undefined || leader === header.brokerAddr ? null : leader
    if (conflictingAddress !== null && conflictingAddress !== this.conflictingAddress)
      this.#host.logger.warn(
        `LMQ3012: Clients do not see this broker: ${conflictingAddress} has the same brokerName. If it replaced this broker, start this one with an empty storePathRootDir, as its slave; if both are members of one group, ignore this; else set another brokerName`,
        { nameServer: this.address, brokerName: header.brokerName }
      )
    this.conflictingAddress = conflictingAddress
  }

  async #sendTopics(): Promise<void> {
    const names = [...this.#topics]
    this.#topics.clear()
    const commands = this.#host.requests.topics(names, this.#version)
    await Promise.all(commands.map(command => this.#invoke(command)))
  }

  async #invoke(command: RemotingCommand, acceptedCode?: number): Promise<RemotingCommand> {
    const { timeoutMs, requests } = this.#host
    const response = await this.#send(command, timeoutMs())
    if (response.version < Version.V5_0_0 && this.#isOpen) requests.oldNameServers.add(this.address)
    else requests.oldNameServers.delete(this.address)
    if (response.code === ResponseCode.SUCCESS || response.code === acceptedCode) return response
    throw new Error(`code ${response.code}: ${response.remark ?? ''}`)
  }

  /** During a change of the brokers' password, a name server may know only the previous one. */
  async #send(command: RemotingCommand, timeoutMs: number): Promise<RemotingCommand> {
    const { client, requests } = this.#host
    const response = await client.invoke(this.address, command, timeoutMs)
    const again =
      response.code === ResponseCode.NO_PERMISSION ? requests.withPreviousPassword(command) : null
    return again === null ? response : await client.invoke(this.address, again, timeoutMs)
  }

  #succeeded(): void {
    if (this.failure !== null)
      this.#host.logger.info('Name server reachable again', { nameServer: this.address })
    this.failure = null
    this.#isLate = false
    this.#respondedMs = this.#host.clock.monotonicMs()
  }

  #failed(reason: string): void {
    this.disconnected()
    const isNew = this.failure === null
    this.failure = reason
    if (!isNew || !this.#isOpen) return
    this.#host.logger.warn('LMQ3013: Registration failed, retrying', {
      nameServer: this.address,
      retryMs: RETRY_MS,
      reason
    })
  }
}
