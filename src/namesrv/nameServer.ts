import { dirname } from 'node:path'
import { type AuditFiles, nameServerRules, OperatorsGate } from '../access/index.ts'
import {
  type Logger,
  Mutex,
  type Platform,
  replaceFile,
  type Timer,
  withMemoryBudget
} from '../platform/index.ts'
import {
  RequestCode,
  type RequestName,
  typedRequest,
  writePropertiesFile
} from '../protocol/index.ts'
import { RemotingServer, serverLimitsOn } from '../remoting/index.ts'
import { BrokerUsers } from './brokerUsers.ts'
import type { NamesrvConfig } from './config.ts'
import { configHandlers } from './configHandlers.ts'
import type { NameServerContext } from './context.ts'
import { hasAllGroups, notifyLeaders } from './groupRecords.ts'
import { kvHandlers } from './kvHandlers.ts'
import { KvTable } from './kvTable.ts'
import { LogClaims, requestRegistration } from './logClaims.ts'
import { NameHolders } from './nameHolders.ts'
import { registrationHandlers } from './registrationHandlers.ts'
import { routeHandlers } from './routeHandlers.ts'
import { RouteTable } from './routeTable.ts'
import { WarmUp } from './warmUp.ts'

/**
 * A RocketMQ name server: brokers register with it, and clients query it for routes. Name servers
 * do not know each other. Instances share nothing, so several can run in one process.
 */
export class NameServer {
  readonly config: NamesrvConfig
  readonly #platform: Platform
  readonly #log: Logger
  readonly #table: RouteTable
  readonly #gate: OperatorsGate
  #server: RemotingServer | null = null
  #kv: KvTable | null = null
  #scan: Timer | null = null
  #lastScanMs = 0
  #startedMs = 0
  readonly #saving = new Mutex()

  constructor(config: NamesrvConfig, platform: Platform, logger: Logger, auditFiles?: AuditFiles) {
    this.#gate = new OperatorsGate({
      users: config.users,
      rules: nameServerRules,
      platform,
      logger,
      server: 'namesrv',
      auditFiles,
      askBrokers: (request, origin) => brokerUsers.verdict(request, origin)
    })
    this.config = config
    this.#platform = withMemoryBudget(platform, 'nameServer')
    this.#log = logger
    const { state } = this.#platform.memory.shares
    state.track(() => this.#table.memoryBytes)
    this.#table = new RouteTable({
      bytesMax: state.limitBytes,
      groupsChanged: cluster => {
        if (this.#server !== null) notifyLeaders({ kv: this.#kv!, table: this.#table }, cluster)
      },
      leaderLeft: group => {
        group.leaderlessSinceMs = platform.clock.monotonicMs()
        if (this.#server === null || group.topicChanges === undefined) return
        // The followers thus show that they run, and register a leader that is alive (R-E17).
        for (const member of group.members.values()) requestRegistration(member)
      },
      deleteMissingTopics: () => config.values.deleteTopicWithBrokerRegistration
    })
    const brokerUsers = new BrokerUsers(this.#table)
  }

  /** The port in use, even if 0 was configured. Throws before `start()`. */
  get port(): number {
    if (this.#server === null) throw new Error('the name server is not started')
    return this.#server.port
  }

  /** Rejects if it cannot listen, or if its KV file cannot be read. */
  async start(): Promise<void> {
    const { clock, network, disk } = this.#platform
    const config = this.config
    for (const warning of config.warnings) this.#log.warn(warning)
    if (config.keysWithoutEffect.length > 0)
      this.#log.info('Keys without effect', { keys: config.keysWithoutEffect.join(' ') })
    this.#kv = await KvTable.open(disk, config.values.kvConfigPath)
    this.#kv.limitTo(this.#platform.memory.shares.state)
    const server = new RemotingServer({
      clock,
      network,
      logger: this.#log,
      host: config.bindAddress,
      port: config.values.listenPort,
      memory: this.#platform.memory,
      limits: {
        ...serverLimitsOn(this.#platform),
        idleMs: config.values.serverChannelMaxIdleTimeSeconds * 1_000
      }
    })
    const context = this.#context(this.#kv, server)
    const handlers = [registrationHandlers, routeHandlers, kvHandlers, configHandlers]
    for (const [name, handler] of handlers.flatMap(make => Object.entries(make(context)))) {
      const code = RequestCode[name as RequestName]
      server.handle(code, (request, connection) =>
        this.#gate.pass(request, connection, admitted =>
          handler(typedRequest(code, admitted) as never, connection)
        )
      )
    }
    server.onClose((connection, reason) => {
      context.claims.connectionLost(connection)
      const lost = this.#table.connectionLost(connection)
      if (this.#server === null) return
      for (const { brokerName, brokerId, brokerAddr } of lost) {
        this.#log.warn('LMQ7022: Broker channel destroyed', {
          brokerName,
          brokerId,
          brokerAddr,
          reason
        })
      }
    })
    await server.start()
    this.#server = server
    this.#startedMs = clock.monotonicMs()
    this.#lastScanMs = this.#startedMs
    this.#scheduleScan()
  }

  /** Resolves when all connections are closed and nothing is being written. */
  async stop(): Promise<void> {
    this.#scan?.cancel()
    this.#scan = null
    const server = this.#server
    this.#server = null
    await server?.stop()
    this.#gate.stop()
    await this.#kv?.settled()
    await this.#saving.settled()
  }

  #context(kv: KvTable, server: RemotingServer): NameServerContext {
    const { clock } = this.#platform
    return {
      config: this.config,
      clock,
      table: this.#table,
      claims: new LogClaims(this.#log),
      holders: new NameHolders(),
      kv,
      memory: this.#platform.memory,
      server,
      warmUp: new WarmUp(clock, this.config, this.#table, () =>
        hasAllGroups({ kv, table: this.#table }, clock.wallMs())
      ),
      log: this.#log,
      wallMs: () => clock.wallMs(),
      nowMs: () => clock.monotonicMs(),
      ready: () => clock.monotonicMs() - this.#startedMs >= this.config.serviceDelayMs,
      saveConfig: () => this.#saving.coalesce(() => this.#saveConfig())
    }
  }

  async #saveConfig(): Promise<void> {
    const path = this.config.values.configStorePath
    const text = writePropertiesFile(this.config.entries())
    await this.#platform.disk.makeDirectory(dirname(path))
    await replaceFile(this.#platform.disk, path, Buffer.from(text, 'latin1'))
  }

  /** Schedules one scan at a time, so that a changed interval applies from the next one. */
  #scheduleScan(): void {
    this.#scan = this.#platform.clock.after(this.config.values.scanNotActiveBrokerInterval, () => {
      this.#expire(this.config.values.scanNotActiveBrokerInterval)
      this.#scheduleScan()
    })
  }

  #expire(intervalMs: number): void {
    const nowMs = this.#platform.clock.monotonicMs()
    const lateMs = nowMs - this.#lastScanMs - intervalMs
    this.#lastScanMs = nowMs
    if (lateMs > intervalMs) {
      // This process was suspended, so the brokers' messages are still waiting in its sockets.
      this.#table.extendDeadlines(lateMs)
      return
    }
    for (const { member, silentMs, connection } of this.#table.expire(nowMs)) {
      const { brokerName, brokerId, brokerAddr } = member
      this.#log.warn('LMQ7023: Broker expired', { brokerName, brokerId, brokerAddr, silentMs })
      connection?.close(`broker ${brokerAddr} expired`)
    }
  }
}
