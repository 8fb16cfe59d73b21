import { runMqadmin } from '../../../../src/admin/index.ts'
import { type Broker, LiveConfig, openBroker } from '../../../../src/broker/index.ts'
import type { ClientOptions } from '../../../../src/client/index.ts'
import { NameServer, NamesrvConfig } from '../../../../src/namesrv/index.ts'
import type { Logger } from '../../../../src/platform/index.ts'
import type { KeyValueStore } from '../../../../src/store/index.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { BROKER_PORT, CLUSTER, describe } from '../cluster.ts'
import { Machine, type SimProcess } from '../machine.ts'
import { SimNetwork } from '../network.ts'
import { Scheduler } from '../scheduler.ts'
import { LogRecorder } from '../simLogger.ts'
import type { ForkPlan } from './plan.ts'

export const STORE = '/store'
export const RAFT_PORT = 40911
const NAME_SERVER_PORT = 9876
/** Virtual time for anything that has to happen, ms. */
const TIMEOUT_MS = 120_000
const POLL_MS = 100

/** Two sites with real brokers, a name server, and machines for clients and the operator. */
export class Environment {
  readonly plan: ForkPlan
  readonly scheduler = new Scheduler()
  readonly log = new LogRecorder(() => this.scheduler.nowMs)
  readonly network: SimNetwork
  readonly firstSite: readonly Machine[]
  readonly slave: Machine
  /** The only broker of the group `a`. Gateways choose it as their home if it runs. */
  readonly secondGroup: Machine
  readonly gateways: readonly Machine[]
  readonly clients: SimProcess
  readonly operator: SimProcess
  readonly running = new Map<Machine, Broker>()
  readonly violations: string[] = []
  /** How often each case was reached. */
  readonly counts = new Map<string, number>()
  /** Number of restores of a backup from before a wipe. */
  undoneWipes = 0
  readonly #nameServer: Machine
  #databases = 0

  constructor(plan: ForkPlan, random: SeededRandom) {
    const { scheduler } = this
    this.plan = plan
    this.network = new SimNetwork(scheduler, random.fork('network'), {
      latencyMs: plan.latencyMs,
      windowBytes: 262_144,
      violation: text => this.violation(text)
    })
    const machine = (name: string, host: number): Machine => {
      const settings = { clockRate: 1, diskMs: 0.1, syncMs: 1 }
      const made = new Machine(name, `10.0.0.${host}`, scheduler, random.fork(name), settings)
      this.network.add(made)
      return made
    }
    this.firstSite = Array.from({ length: plan.members }, (_, i) => machine(`n${i}`, 10 + i))
    this.slave = machine('s10', 19)
    this.secondGroup = machine('a0', 18)
    this.gateways = [machine('g0', 40), machine('g1', 41)]
    this.#nameServer = machine('ns', 20)
    this.clients = this.spawn(machine('clients', 30))
    this.operator = this.spawn(machine('operator', 31))
    scheduler.onThrow = (error, owner) => {
      this.violation(`${owner?.name ?? 'the simulator'} threw: ${describe(error)}`)
    }
  }

  get nowMs(): number {
    return this.scheduler.nowMs
  }

  get brokers(): Machine[] {
    return [...this.firstSite, this.slave]
  }

  get clientOptions(): ClientOptions {
    const { platform } = this.clients
    return { nameServers: this.nameServerAddress, platform, routePollIntervalMs: 3_000 }
  }

  get nameServerAddress(): string {
    return `${this.#nameServer.ip}:${NAME_SERVER_PORT}`
  }

  addressOf({ ip }: Machine): string {
    return `${ip}:${BROKER_PORT}`
  }

  violation(text: string): void {
    this.violations.push(`at ${this.nowMs.toFixed(3)} ms: ${text}`)
    this.log.add('VIOLATION', 'checker', text)
    this.scheduler.stop()
  }

  count(name: string, times = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + times)
  }

  /** Counts a step of the scenario, and logs it. */
  step(name: string): void {
    this.count(name)
    this.log.add('STEP', 'scenario', name)
  }

  /** Lets a task run beside the scenario. Its failure is a violation. */
  background(task: Promise<unknown>): void {
    task.catch((error: unknown) => this.violation(describe(error)))
  }

  /** Polls until `holds`. Rejects after two virtual minutes. */
  async until(
    what: string | (() => string),
    holds: () => boolean | Promise<boolean>
  ): Promise<void> {
    const deadlineMs = this.nowMs + TIMEOUT_MS
    while (!(await holds())) {
      if (this.nowMs > deadlineMs)
        throw new Error(typeof what === 'string' ? `timed out: ${what}` : what())
      await this.scheduler.delay(POLL_MS)
    }
  }

  /** Repeats a command of mqadmin until it succeeds. */
  async mqadmin(...line: string[]): Promise<void> {
    let output = ''
    const print = (text: string): void => {
      output = text.trim()
      this.log.add('mqadmin', line[0]!, output)
    }
    const env = { NAMESRV_ADDR: this.nameServerAddress }
    const io = { platform: this.operator.platform, env, stdout: print, stderr: print }
    await this.until(
      () => `timed out: mqadmin ${line.join(' ')}: ${output}`,
      async () => {
        if ((await runMqadmin(line, io)) === 0) return true
        await this.scheduler.delay(1_000)
        return false
      }
    )
  }

  async startSecondGroup(): Promise<void> {
    this.start(this.secondGroup)
    await this.until(
      'the second group has a leader',
      () => this.running.get(this.secondGroup)?.admission.acceptsWrites() === true
    )
  }

  /** Returns the machine that accepts writes, once exactly one does. */
  async leader(): Promise<Machine> {
    const leaders = (): Machine[] =>
      this.brokers.filter(m => this.running.get(m)?.admission.acceptsWrites())
    let found: Machine[] = []
    await this.until('one leader', () => {
      found = leaders()
      return found.length === 1
    })
    return found[0]!
  }

  /** Waits until all brokers have applied what the leader has committed by now. */
  async replicated(): Promise<void> {
    const { logId, commitIndex } = this.running.get(await this.leader())!.store.raft.status()
    await this.until('all brokers have the log', () =>
      this.brokers.every(machine => {
        const status = this.running.get(machine)?.store.raft.status()
        const isMember = status?.membership === 'voter' || status?.membership === 'learner'
        return isMember && status.logId === logId && status.appliedIndex >= commitIndex
      })
    )
  }

  spawn(machine: Machine): SimProcess {
    return machine.spawn(process => this.network.of(process))
  }

  logger(process: SimProcess): Logger {
    return this.log.of(process.name, () => !process.alive)
  }

  async startNameServer(): Promise<void> {
    const process = this.spawn(this.#nameServer)
    const entries = new Map([['kvConfigPath', '/ns/kvConfig.json']])
    const home = { userHome: '/ns', rocketmqHome: '/ns', configFile: '/ns/namesrv.conf' }
    const config = NamesrvConfig.parse(entries, home)
    await new NameServer(config, process.platform, this.logger(process)).start()
  }

  killNameServer(): void {
    this.#nameServer.kill()
  }

  start(machine: Machine): void {
    if (machine.process === null) this.background(this.#runBroker(this.spawn(machine)))
  }

  kill(machine: Machine): void {
    this.running.delete(machine)
    machine.kill()
  }

  wipe(machine: Machine): void {
    this.kill(machine)
    machine.disk.wipe()
    machine.state.wipe()
  }

  /** Blocks or opens the links between two sets of machines, in both directions. */
  partition(some: readonly Machine[], others: readonly Machine[], isCut: boolean): void {
    const set = (from: Machine, to: Machine): void =>
      isCut ? this.network.block(from.ip, to.ip) : this.network.unblock(from.ip, to.ip)
    for (const a of some) {
      for (const b of others) {
        set(a, b)
        set(b, a)
      }
    }
  }

  /** Cuts the first site off from all but the clients, or connects it again. */
  isolateFirstSite(isCut: boolean): void {
    this.partition(this.firstSite, [this.slave, this.#nameServer, this.operator.machine], isCut)
  }

  /**
   * Opens the simulated state database. A file names it, so that it goes along when its directory
   * is moved or removed.
   */
  async openState({ machine, platform }: SimProcess, directory: string): Promise<KeyValueStore> {
    const { disk } = platform
    const path = `${directory}/name`
    if (!(await disk.exists(path))) {
      await disk.makeDirectory(directory)
      await disk.writeFileAtomic(path, Buffer.from(String(this.#databases++)))
    }
    return machine.state.open(String(await disk.readFile(path)))
  }

  async #runBroker(process: SimProcess): Promise<void> {
    const { machine, platform } = process
    const config = new LiveConfig(Object.entries(this.#settings(machine)), {}, platform)
    const restart = async (): Promise<void> => {
      const broker = await starting
      this.running.delete(machine)
      await broker.stop()
      this.kill(machine)
      this.start(machine)
    }
    const starting = openBroker(config, platform, this.logger(process), {
      onFatal: reason => this.violation(`${process.name} ended by itself: ${reason}`),
      onRestart: () => this.background(restart()),
      adapters: { openState: directory => this.openState(process, directory) }
    }).then(async broker => {
      await broker.start()
      if (process.alive) this.running.set(machine, broker)
      return broker
    })
    await starting
  }

  #settings(machine: Machine): Record<string, string> {
    const isSecond = machine === this.secondGroup
    const members = isSecond ? [machine] : this.firstSite
    const peers = members.map(({ name, ip }) => `${name}-${ip}:${RAFT_PORT}`).join(';')
    const role =
      machine === this.slave
        ? { brokerRole: 'SLAVE', brokerId: '10' }
        : { enableDLegerCommitLog: 'true', dLegerPeers: peers, dLegerSelfId: machine.name }
    return {
      ...role,
      ...(this.plan.hasWitness ? { siteWitness: this.nameServerAddress } : {}),
      brokerClusterName: CLUSTER,
      brokerName: 'b',
      dLegerGroup: 'b',
      brokerIP1: machine.ip,
      namesrvAddr: this.nameServerAddress,
      storePathRootDir: STORE,
      mappedFileSizeCommitLog: '262144',
      mappedFileSizeConsumeQueue: '2000',
      flushDiskType: 'SYNC_FLUSH',
      messageDelayLevel: '1s 2s 3s 4s',
      shutdownGraceSeconds: '2',
      ...(isSecond ? { brokerName: 'a', dLegerGroup: 'a', autoCreateTopicEnable: 'false' } : {})
    }
  }
}
