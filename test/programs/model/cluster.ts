import { type Broker, LiveConfig, openBroker } from '../../../src/broker/index.ts'
import { NameServer, NamesrvConfig } from '../../../src/namesrv/index.ts'
import type { Platform } from '../../../src/platform/index.ts'
import { openRaft } from '../../../src/raft/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { Availability } from '../sim/availability/checker.ts'
import { DISK_BYTES, type Host } from '../sim/availability/host.ts'
import { Machine, moveCounts, type SimProcess } from '../sim/machine.ts'
import { duringNextMove, movedPaths } from '../sim/movedFiles.ts'
import { hostNameOf, SimNetwork } from '../sim/network.ts'
import { Scheduler } from '../sim/scheduler.ts'
import { LogRecorder } from '../sim/simLogger.ts'
import { Waits } from '../sim/waits.ts'
import { checkCharges } from './charges.ts'

export const CLUSTER = 'C'
export const NAME_SERVER = '10.0.0.20:9876'
export const SEGMENT_BYTES = 65_536
/** How long a killed broker stays down, ms. Its group elects another leader meanwhile. */
const DOWN_MS = 2_500
const POLL_MS = 50
const MOVE_MS = 10_000
export const SENDS_PER_SECOND = 10

/** The only account of a cluster with access control. */
export const ACCOUNT = { accessKey: 'admin', secretKey: 'password-of-admin' }

/** Small files and short timeouts. Retention and all guards have their defaults. */
const SMALL_SETTINGS = {
  mappedFileSizeCommitLog: String(SEGMENT_BYTES),
  mappedFileSizeConsumeQueue: '2000',
  autoCreateTopicEnable: 'false',
  enablePropertyFilter: 'true',
  transactionTimeOut: '1000',
  transactionCheckInterval: '2000',
  transactionCheckMax: '1000',
  transactionGraceMillis: '3000',
  shutdownGraceSeconds: '1'
}

const MODEL_SETTINGS = {
  ...SMALL_SETTINGS,
  cancelReservedTime: '0',
  // The checks expect retention to pass lagging groups.
  cleanFileForciblyEnable: 'true',
  // Every sealed segment has expired, but only an operator's command deletes any.
  deleteWhen: '20'
}

export type Restart = 'stop' | 'kill' | 'recreate' | 'powerLoss' | 'damage'

export interface Layout {
  /** Members of the first broker group. */
  readonly members: number
  /** Whether there is a second broker group, of one member. */
  readonly hasTwoGroups?: boolean
  /** Whether all clients share an account with a quota for sends. */
  readonly hasQuota?: boolean
  /** Whether the brokers know each other, and clients know them, by host names. */
  readonly hasHostNames?: boolean
  /** Whether retention has its defaults, and deletes only because the disks are small. */
  readonly hasDefaults?: boolean
  /** Whether the workload of sim/backlogs wraps the disks. It needs `hasDefaults` and one group. */
  readonly hasBacklogs?: boolean
  /** Settings of the brokers, instead of the model's small files and short timeouts. */
  readonly settings?: Readonly<Record<string, string>>
}

/** A name server, broker groups and clients, on the simulation's time, disks and network. */
export class ModelCluster implements Host {
  readonly scheduler = new Scheduler()
  readonly log = new LogRecorder(() => this.scheduler.nowMs)
  readonly availability = new Availability(this.scheduler, text => this.fail(text))
  readonly nameServers = [NAME_SERVER]
  readonly fail: (error: unknown) => void
  /** The platform of producers and operators. */
  readonly platform: Platform
  readonly layout: Layout
  readonly random: SeededRandom
  /** Options of all clients. */
  readonly credentials: Partial<typeof ACCOUNT>
  readonly #network: SimNetwork
  readonly #machines: Machine[] = []
  readonly #nameServer: Machine
  readonly #members: Machine[]
  readonly #second: Machine[]
  readonly #workers: Machine
  readonly #running = new Map<Machine, Broker>()
  /** Adds a machine with the last byte of its address. */
  readonly addMachine: (name: string, host: number) => Machine

  constructor(layout: Layout, random: SeededRandom, fail: (error: unknown) => void) {
    const { members, hasTwoGroups, hasQuota } = layout
    this.layout = layout
    this.random = random
    this.credentials = hasQuota ? ACCOUNT : {}
    this.fail = fail
    this.#network = new SimNetwork(this.scheduler, random.fork('network'), {
      latencyMs: random.skewed(0.1, 3),
      windowBytes: 262_144,
      violation: fail
    })
    const settings = { clockRate: 1, diskMs: 0.1, syncMs: random.skewed(0.2, 5) }
    const machine = (name: string, host: number): Machine => {
      const made = new Machine(name, `10.0.0.${host}`, this.scheduler, random.fork(name), settings)
      this.#network.add(made)
      this.#machines.push(made)
      return made
    }
    this.#members = Array.from({ length: members }, (_, at) => machine(`n${at}`, 10 + at))
    this.#second = hasTwoGroups ? [machine('second', 15)] : []
    if (layout.hasDefaults) for (const { disk } of this.#machines) disk.shownBytes = DISK_BYTES
    this.addMachine = machine
    // A power loss must not damage a file of moved messages.
    this.log.listeners.push((name, line) => {
      if (line.startsWith('LMQ2085') && !this.availability.counts.has('moved files damaged'))
        fail(`${name}, whose disk was not damaged: ${line}`)
    })
    this.#nameServer = machine('ns', 20)
    this.#workers = machine('workers', 31)
    this.platform = this.#spawn(machine('client', 30)).platform
  }

  /** Wall-clock time of all machines, ms. */
  get nowMs(): number {
    return this.platform.clock.wallMs()
  }

  /** Bytes that the first group has read from its files. */
  get readBytes(): number {
    return this.#members.reduce((sum, { disk }) => sum + disk.readBytes, 0)
  }

  get moveCounts(): ReadonlyMap<string, number> {
    return moveCounts(this.#machines)
  }

  get network(): SimNetwork {
    return this.#network
  }

  brokerNames(): string[] {
    return this.layout.hasTwoGroups ? ['b', 'c'] : ['b']
  }

  brokerNameAt(address: string): string {
    return this.#second.some(({ ip }) => address.startsWith(`${ip}:`)) ? 'c' : 'b'
  }

  running(): ReadonlyMap<Machine, Broker> {
    return this.#running
  }

  spawn(name: string): Platform {
    const known = this.#machines.find(machine => machine.name === name)
    return this.respawn(known ?? this.addMachine(name, 100 + this.#machines.length))
  }

  /** Starts a name server, or restarts it. */
  async startNameServer(machine = this.#nameServer): Promise<void> {
    if (machine.process !== null) machine.kill()
    const process = this.#spawn(machine)
    const config = NamesrvConfig.parse(new Map(), { userHome: '/ns', rocketmqHome: '/ns' })
    await new NameServer(config, process.platform, this.#logger(process)).start()
  }

  /** Resolves when each group has a leader. */
  async start(): Promise<void> {
    await this.startNameServer()
    await Promise.all([...this.#members, ...this.#second].map(each => this.#startBroker(each)))
    for (const group of this.#second.length > 0 ? [this.#members, this.#second] : [this.#members]) {
      const [, leader] = await this.#elected(group)
      if (!this.layout.hasQuota) continue
      await this.scheduler.delay(POLL_MS)
      await leader.quotas.change(ACCOUNT.accessKey, () => ({
        sendMessagesPerSecond: SENDS_PER_SECOND,
        // A super user owns its topics and groups only if it has quotas for them.
        topics: 1_000,
        groups: 1_000
      }))
    }
  }

  /**
   * Ends the process of the first group's leader. Unless it is the only member, `recreate` also
   * empties its store, and `damage` changes a file of moved messages. Resolves when it is back and
   * the group has a leader.
   */
  async restartLeader(how: Restart, downMs = DOWN_MS): Promise<void> {
    const [machine, broker] = await this.#elected()
    const isWiped = how === 'recreate' && this.#members.length > 1
    const end = this.availability.begin(this.#members.length > 1 ? 'failover' : 'outage', 'b')
    this.log.add('FAULT', machine.name, how)
    this.#running.delete(machine)
    if (how === 'stop') await broker.stop()
    if (how === 'powerLoss') {
      this.#network.powerLost(machine)
      machine.powerLoss()
    } else machine.kill()
    if (how === 'damage' && this.#members.length > 1) this.#damageMovedFile(machine)
    if (isWiped) {
      this.availability.happened('memberWiped')
      machine.disk.wipe()
      machine.state.wipe()
    }
    await this.scheduler.delay(downMs)
    if (!machine.powered) {
      machine.powerOn()
      this.#network.retransmit()
    }
    await this.#startBroker(machine)
    await this.#elected()
    end()
    // The next restart needs its vote.
    if (isWiped)
      await new Waits(this.scheduler).until('the recreated member votes', () => {
        const { membership, trouble } = this.#running.get(machine)!.store.raft.status()
        return membership === 'voter' && trouble === null
      })
  }

  /** Resolves during the next move of the first group's leader, or after `MOVE_MS`. */
  async untilLeaderMoves(): Promise<void> {
    const [machine] = await this.#elected()
    const moving = new Promise<void>(resolve => duringNextMove(machine, this.random, resolve))
    await Promise.race([moving, this.scheduler.delay(MOVE_MS)])
  }

  /** Cuts the power of the first group's leader. Resolves when another member leads. */
  async powerOffLeader(): Promise<void> {
    const [machine] = await this.#elected()
    this.#running.delete(machine)
    this.#network.powerLost(machine)
    machine.powerLoss()
    await this.#elected()
  }

  /** Resolves to the first group's leader. */
  async leader(): Promise<Broker> {
    return (await this.#elected())[1]
  }

  /** Kills the consumers' process if there is one, and returns the platform of a new one. */
  respawnWorkers(): Platform {
    return this.respawn(this.#workers)
  }

  /** Like `respawnWorkers`, for an added machine. */
  respawn(machine: Machine): Platform {
    machine.kill()
    return this.#spawn(machine).platform
  }

  /** Makes the brokers' disks hang for a time. */
  stallDisks(ms: number): void {
    for (const machine of this.#members) machine.hangSyncs()
    void this.scheduler.delay(ms).then(() => {
      for (const machine of this.#members) machine.resumeSyncs()
    })
  }

  /** Advances the wall clocks and the log time at once, as `advance` of a test cluster does. */
  jump(ms: number): void {
    // The log's clock adds the jump to a running write or sync, which makes that disk slow.
    if (this.#machines.some(({ diskBusyUntilMs }) => diskBusyUntilMs >= this.scheduler.nowMs))
      this.availability.happened('timeSkip')
    for (const machine of this.#machines) machine.skipTime(ms)
  }

  #damageMovedFile({ disk }: Machine): void {
    const paths = movedPaths(disk)
    if (paths.length === 0) return
    const path = this.random.pick(paths)
    this.availability.begin('damage')
    this.availability.count('moved files damaged')
    if (this.random.chance(0.3)) disk.delete(path)
    else disk.corrupt(path, this.random.below(disk.contents(path).length))
  }

  async #elected(group = this.#members): Promise<[Machine, Broker]> {
    for (;;) {
      const found = [...this.#running].find(([at, { term }]) => group.includes(at) && term.isActive)
      if (found !== undefined) return found
      await this.scheduler.delay(POLL_MS)
    }
  }

  async #startBroker(machine: Machine): Promise<void> {
    const process = this.#spawn(machine)
    const group = this.#second.includes(machine) ? this.#second : this.#members
    const user = JSON.stringify({ username: ACCOUNT.accessKey, password: ACCOUNT.secretKey })
    const accounts = {
      authenticationEnabled: 'true',
      authorizationEnabled: 'true',
      initAuthenticationUser: user
    }
    const hostOf = (each: Machine): string =>
      this.layout.hasHostNames ? hostNameOf(each) : each.ip
    const entries = Object.entries({
      ...(this.layout.hasQuota ? accounts : {}),
      brokerClusterName: CLUSTER,
      brokerName: group === this.#members ? 'b' : 'c',
      brokerIP1: hostOf(machine),
      listenPort: '10911',
      namesrvAddr: NAME_SERVER,
      enableDLegerCommitLog: 'true',
      dLegerGroup: 'g',
      dLegerPeers: group.map(each => `${each.name}-${hostOf(each)}:40911`).join(';'),
      dLegerSelfId: machine.name,
      storePathRootDir: '/store',
      ...(this.layout.settings ?? (this.layout.hasDefaults ? SMALL_SETTINGS : MODEL_SETTINGS))
    })
    const { platform } = process
    const config = new LiveConfig(entries, {}, platform)
    const broker = await openBroker(config, platform, this.#logger(process), {
      ...(this.layout.hasDefaults ? {} : { fileReservedMs: 1 }),
      onFatal: reason => this.fail(`${process.name} ended: ${reason}`),
      adapters: {
        openState: directory => machine.state.open(directory),
        openNode: (options, source, state) => {
          if (this.layout.hasQuota) checkCharges(state, () => this.#running.get(machine), this.fail)
          return openRaft({ ...options, platform: machine.logPlatform(platform) }, source, state)
        }
      }
    })
    await broker.start()
    this.#running.set(machine, broker)
  }

  #spawn(machine: Machine): SimProcess {
    return machine.spawn(process => this.#network.of(process))
  }

  #logger(process: SimProcess): ReturnType<LogRecorder['of']> {
    return this.log.of(process.name, () => !process.alive)
  }
}
