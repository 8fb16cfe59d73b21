import { NameServer, NamesrvConfig } from '../../../src/namesrv/index.ts'
import type { Platform } from '../../../src/platform/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { Availability } from './availability/checker.ts'
import { Machine, type SimProcess } from './machine.ts'
import { hostNameOf, SimNetwork } from './network.ts'
import type { Plan } from './plan.ts'
import { Scheduler } from './scheduler.ts'
import { LogRecorder } from './simLogger.ts'

export const CLUSTER = 'C'
const NAME_SERVER_PORT = 9876
export const BROKER_PORT = 10911
/** Number of members with which a group begins. */
export const FOUNDERS = 3

/** The parts that all groups of a run share: time, the network, machines and name servers. */
export class SimCluster {
  readonly plan: Plan
  readonly scheduler = new Scheduler()
  readonly network: SimNetwork
  readonly log: LogRecorder
  readonly availability = new Availability(this.scheduler, text => this.violation(text))
  readonly addMachine: (name: string, ip: string) => Machine
  /** By group: its founders, and then its spares. Group 1 has n10, n11 and so on. */
  readonly brokerMachines: readonly Machine[][]
  readonly nameServers: Machine[]
  readonly clients: Machine[]
  readonly violations: string[] = []
  /** Why processes ended by themselves. */
  readonly fatals: string[] = []
  readonly #added = new Map<string, Machine>()

  constructor(plan: Plan, random: SeededRandom) {
    const { scheduler } = this
    this.plan = plan
    this.log = new LogRecorder(() => scheduler.nowMs)
    this.network = new SimNetwork(scheduler, random.fork('network'), {
      latencyMs: plan.latencyMs,
      windowBytes: plan.windowBytes,
      violation: text => this.violation(text)
    })
    const machine = (name: string, ip: string): Machine => {
      const settings = {
        clockRate: plan.clockDrift ? random.between(0.95, 1.05) : 1,
        diskMs: plan.diskMs,
        syncMs: plan.syncMs
      }
      const made = new Machine(name, ip, scheduler, random.fork(name), settings)
      this.network.add(made)
      return made
    }
    this.addMachine = machine
    const broker = (group: number, i: number): Machine =>
      machine(`n${10 * group + i}`, `10.0.${group}.${10 + i}`)
    this.brokerMachines = Array.from({ length: plan.groups }, (_, group) =>
      Array.from({ length: FOUNDERS }, (_, i) => broker(group, i))
    )
    this.nameServers = [0, 1].map(i => machine(`ns${i}`, `10.0.0.${20 + i}`))
    this.clients = [0, 1].map(i => machine(`c${i}`, `10.0.0.${30 + i}`))
    if (plan.faults.has('members'))
      for (const [group, machines] of this.brokerMachines.entries())
        machines.push(broker(group, FOUNDERS), broker(group, FOUNDERS + 1))
    scheduler.onThrow = (error, owner) => {
      this.violation(`${owner?.name ?? 'the simulator'} threw: ${describe(error)}`)
    }
  }

  get nameServerAddresses(): string {
    return this.nameServers.map(machine => `${this.hostOf(machine)}:${NAME_SERVER_PORT}`).join(';')
  }

  hostOf(machine: Machine): string {
    return this.plan.faults.has('slowLookups') ? hostNameOf(machine) : machine.ip
  }

  violation(text: string): void {
    this.violations.push(`at ${this.scheduler.nowMs.toFixed(3)} ms: ${text}`)
    this.log.add('VIOLATION', 'judge', text)
    this.scheduler.stop()
  }

  spawnClient(at: number): SimProcess {
    return this.clients[at]!.spawn(process => this.network.of(process))
  }

  /** Kills the process on a further client machine, and returns the platform of a new one. */
  respawn(name: string): Platform {
    const machine = this.#added.get(name) ?? this.addMachine(name, `10.1.0.${this.#added.size + 1}`)
    this.#added.set(name, machine)
    machine.kill()
    return machine.spawn(process => this.network.of(process)).platform
  }

  /** See `Machine.skipTime`. */
  skipTime(ms: number): void {
    for (const machine of [...this.brokerMachines.flat(), ...this.nameServers, ...this.clients])
      machine.skipTime(ms)
  }

  /**
   * All wall clocks go so far ahead, or back, while nothing else passes: to the programs it is the same whether all machines slept or were
   * set.
   */
  jump(ms: number): void {
    const { brokerMachines, nameServers, clients } = this
    for (const machine of [...brokerMachines.flat(), ...nameServers, ...clients])
      machine.wallOffsetMs += Math.round(ms)
  }

  async startNameServer(process: SimProcess): Promise<void> {
    const entries = new Map([
      ['listenPort', String(NAME_SERVER_PORT)],
      ['kvConfigPath', '/ns/kvConfig.json']
    ])
    const home = { userHome: '/ns', rocketmqHome: '/ns', configFile: '/ns/namesrv.conf' }
    const config = NamesrvConfig.parse(entries, home)
    const server = new NameServer(config, process.platform, this.loggerOf(process))
    await server.start()
  }

  loggerOf(process: SimProcess): ReturnType<LogRecorder['of']> {
    return this.log.of(process.name, () => !process.alive)
  }
}

export function describe(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error)
}
