/**
 * Keeps the list of the proxies, gateways and consoles that a group expects. Each group has its own
 * list in its log, because each needs to be reached by these servers.
 *
 * Servers of one kind with the same account are replicas of each other, such as the pods of a
 * Deployment, whose names change. A new replica takes the place of one that is gone, and a replica
 * that stops while another runs leaves the list. A server with its own account has no replicas, so
 * it stays until it returns, is replaced, or is retired.
 */
import { BoundedMap, getOrInsert, Mutex } from '../../../../platform/index.ts'
import {
  DENIED_REPORT_MS,
  type ExpectedServer,
  SERVER_KINDS,
  SERVER_REPORT_MS,
  type ServerState
} from '../../../../protocol/index.ts'
import type { Connection } from '../../../../remoting/index.ts'
import { CLUSTER, jsonValues, ValueMap } from '../../../../store/index.ts'
import type { CoreContext } from '../../../core/context.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'

/** Silence is counted in sweeps, so that a stall of the leader makes no server missing. */
export const SWEEP_MS = 5_000
/** Sweeps after which a server has missed one report, and after which it has missed three. */
const LATE_SWEEPS = SERVER_REPORT_MS / SWEEP_MS + 1
const MISSING_SWEEPS = (3 * SERVER_REPORT_MS) / SWEEP_MS + 1
/** Sweeps for which a denial counts. A denied server repeats its report within them. */
const DENIAL_SWEEPS = (DENIED_REPORT_MS + 3 * SERVER_REPORT_MS) / SWEEP_MS
/** Time after which a server that is probably gone on purpose leaves the list, ms. */
const EXPIRY_MS = 24 * 3_600_000
const SERVERS_MAX = 1_000
/** Anybody can cause a denial, so few are kept of servers that are not in the list. */
const UNKNOWN_DENIED_MAX = 16
const NAME = new RegExp(`^(?:${SERVER_KINDS.join('|')})@[\\w.:%[\\]-]{1,100}$`)

interface ServerRecord {
  readonly account: string
  readonly state: ServerState
  /** Time of day, ms since 1970. */
  readonly sinceMs: number
}

/** By the name of the server. */
export const SERVERS = new ValueMap('expectedServers', jsonValues<ServerRecord>())

/** The leader's knowledge of a server in the list. */
interface Contact {
  silentSweeps: number
  /** The connection of its last report; null if it has sent none in this term. */
  connection: Connection | null
  /** The sweep in which its last report was denied; null if that was admitted. */
  deniedSweep: number | null
}

type Needs = Pick<CoreContext, 'store' | 'config' | 'logger'>

/** Returns the part of a server's name before the `@`. */
export function kindOf(name: string): string {
  return name.slice(0, name.indexOf('@'))
}

/** The leader's part. A change that the log rejects is repeated with the next report or sweep. */
export class ServerWatch {
  readonly #broker: Needs
  readonly #term: LeaderTerm
  readonly #contacts = new Map<string, Contact>()
  readonly #unknownDenied = new BoundedMap<string, ExpectedServer & { readonly sweep: number }>(
    UNKNOWN_DENIED_MAX
  )
  readonly #writing = new Mutex()
  #sweeps = 0

  constructor(broker: Needs, term: LeaderTerm) {
    this.#broker = broker
    this.#term = term
  }

  /** The servers that have never been admitted, and have been denied recently. */
  get unknownDenied(): ExpectedServer[] {
    return Array.from(this.#unknownDenied.values(), ({ sweep: _, ...server }) => server)
  }

  /** Notes an admitted report. Rejects like `LeaderTerm.execute`, as do the methods below. */
  async reported(name: string, account: string, connection: Connection): Promise<void> {
    if (!NAME.test(name)) return
    this.#unknownDenied.delete(name)
    const contact = { silentSweeps: 0, connection, deniedSweep: null }
    const known = this.#record(name)
    if (known !== undefined) this.#contacts.set(name, contact)
    if (known?.state === 'up' && known.account === account && this.#writing.pending === 0) return
    await this.#writing.run(async () => {
      if (this.#record(name) === undefined && !(await this.#admit(name, account))) return
      this.#contacts.set(name, contact)
      await this.#set(name, account, 'up')
    })
  }

  /** Notes that a server has announced its stop. */
  stopping(name: string): Promise<void> {
    return this.#writing.run(async () => {
      const account = this.#record(name)?.account
      if (account === undefined) return
      // Operators also start a console for a moment, on their own machines.
      const isTemporary = kindOf(name) === 'console' && !this.#isConfigured(account)
      if (isTemporary || this.#hasRunningReplica(name, account)) await this.#remove(name, 'stopped')
      else await this.#set(name, account, 'stopping')
    })
  }

  /** Notes a denied report. It proves nothing, so it changes no server that keeps reporting. */
  denied(name: string, account: string): void {
    if (!NAME.test(name)) return
    if (this.#record(name) !== undefined) this.#contact(name).deniedSweep = this.#sweeps
    else {
      const sinceMs = this.#unknownDenied.get(name)?.sinceMs ?? this.#nowMs()
      this.#unknownDenied.set(name, {
        name,
        account,
        state: 'denied',
        sinceMs,
        sweep: this.#sweeps
      })
    }
  }

  /** Removes a server from the list, unless it runs. */
  retire(name: string): Promise<'retired' | 'running' | 'unknown'> {
    return this.#writing.run(async () => {
      const wasDenied = this.#unknownDenied.get(name) !== undefined
      this.#unknownDenied.delete(name)
      if (this.#record(name) === undefined) return wasDenied ? 'retired' : 'unknown'
      if (this.#isRunning(name)) return 'running'
      await this.#remove(name, 'retired')
      return 'retired'
    })
  }

  /** Updates the states of silent servers. It is called every `SWEEP_MS`. */
  sweep(): Promise<void> {
    this.#sweeps++
    this.#unknownDenied.evictWhile(({ sweep }) => this.#sweeps - sweep > DENIAL_SWEEPS)
    return this.#writing.run(async () => {
      for (const [name, record] of [...SERVERS.entries(this.#broker.store.tables)])
        if (++this.#contact(name).silentSweeps >= MISSING_SWEEPS) await this.#overdue(name, record)
    })
  }

  async #overdue(name: string, { account, state, sinceMs }: ServerRecord): Promise<void> {
    const { deniedSweep } = this.#contact(name)
    // A new leader has not seen the denials yet.
    const deniedSweeps = this.#sweeps - (deniedSweep ?? (state === 'denied' ? 0 : -Infinity))
    const hasStopped = state === 'stopping' || state === 'stopped'
    const next = deniedSweeps <= DENIAL_SWEEPS ? 'denied' : hasStopped ? 'stopped' : 'missing'
    if (next !== state) return await this.#set(name, account, next)
    if (next === 'denied' || this.#nowMs() - sinceMs < EXPIRY_MS) return
    if ((hasStopped && !this.#isConfigured(account)) || this.#hasRunningReplica(name, account))
      await this.#remove(name, 'gone for a day')
  }

  /**
   * Lets a new server replace a replica that is gone. A live one that a new leader has not heard
   * yet joins again with its next report, so the number of replicas stays right. Resolves to false
   * if the list is full.
   */
  async #admit(name: string, account: string): Promise<boolean> {
    const gone = this.#replicas(name, account).filter(other => !this.#isRunning(other))
    const replaced = gone.find(other => this.#record(other)?.state !== 'up') ?? gone[0]
    if (replaced !== undefined) await this.#remove(replaced, `replaced by ${name}`)
    return SERVERS.size(this.#broker.store.tables) < SERVERS_MAX
  }

  #replicas(name: string, account: string): string[] {
    return [...SERVERS.entries(this.#broker.store.tables)].flatMap(([other, record]) =>
      other !== name && kindOf(other) === kindOf(name) && record.account === account ? other : []
    )
  }

  /** A new leader takes a replica that is recorded as up for running, until it has heard of it. */
  #hasRunningReplica(name: string, account: string): boolean {
    return this.#replicas(name, account).some(
      other =>
        this.#record(other)?.state === 'up' && this.#contact(other).connection?.closed !== true
    )
  }

  #isRunning(name: string): boolean {
    const { connection, silentSweeps } = this.#contact(name)
    const isHeard = connection?.closed === false && silentSweeps <= LATE_SWEEPS
    return isHeard && this.#record(name)?.state === 'up'
  }

  /** Returns whether the account is one of `serverCredentials`, which names lasting servers. */
  #isConfigured(account: string): boolean {
    return this.#broker.config.settings.serverUsers.some(({ username }) => username === account)
  }

  #record(name: string): ServerRecord | undefined {
    return SERVERS.get(this.#broker.store.tables, name)
  }

  #contact(name: string): Contact {
    return getOrInsert(this.#contacts, name, () => ({
      silentSweeps: 0,
      connection: null,
      deniedSweep: null
    }))
  }

  async #set(name: string, account: string, state: ServerState): Promise<void> {
    const known = this.#record(name)
    if (known?.state === state && known.account === account) return
    await this.#term.execute(SERVERS.put(name, { account, state, sinceMs: this.#nowMs() }), CLUSTER)
    this.#broker.logger.info('Server recorded', { server: name, account, state })
  }

  async #remove(name: string, reason: string): Promise<void> {
    await this.#term.execute(SERVERS.put(name, null), CLUSTER)
    this.#contacts.delete(name)
    this.#broker.logger.info('Server no longer expected', { server: name, reason })
  }

  #nowMs(): number {
    return Math.round(this.#broker.store.storeClock.wallMs())
  }
}
