import { type Broker, LiveConfig, openBroker, openCoreBroker } from '../../../src/broker/index.ts'
import type { BrokerOptions } from '../../../src/broker/open.ts'
import { type Admin, ClientError } from '../../../src/client/index.ts'
import { openRaft } from '../../../src/raft/index.ts'
import type { OpenedStore } from '../../../src/store/openedStore.ts'
import { createTieredStoreOpener } from '../../../src/tiered/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { Archive } from './archive.ts'
import { SimBucket } from './bucket.ts'
import { BROKER_PORT, CLUSTER, describe, FOUNDERS, type SimCluster } from './cluster.ts'
import { Checker } from './invariants.ts'
import type { Machine, SimProcess } from './machine.ts'
import type { SimNetwork } from './network.ts'
import { firstPositionOf, isForcible, mayTrim, type Plan } from './plan.ts'
import type { Scheduler } from './scheduler.ts'
import type { LogRecorder } from './simLogger.ts'

const RAFT_PORT = 40911
const STORE = '/store'
/** A process that exited is restarted after this time, unless a fault overrides it. */
const SUPERVISOR_MS = 500

/** One broker group of a simulated cluster: its members, and the checker of its log. */
export class SimGroup {
  readonly cluster: SimCluster
  /** Its `brokerName`. */
  readonly name: string
  /** Distinguishes its names and random streams from those of other groups. Empty for the first. */
  readonly suffix: string
  readonly plan: Plan
  readonly scheduler: Scheduler
  readonly network: SimNetwork
  readonly checker: Checker
  /** null: nothing goes from the log. */
  readonly archive: Archive | null
  /** null if the group has no tiered storage. */
  readonly bucket: SimBucket | null
  readonly log: LogRecorder
  /** All that were ever started as members of the group. */
  readonly brokers: Machine[]
  /** Not in the group yet. */
  readonly spares: Machine[]
  readonly nameServerAddresses: string
  /** Machines whose disk was damaged. No other process may end by itself. */
  readonly mayEnd = new Set<Machine>()
  readonly running = new Map<Machine, Broker>()
  /** Machines that are to stay off for now. */
  readonly heldOff = new Set<Machine>()
  readonly #random: SeededRandom

  constructor(cluster: SimCluster, index: number, random: SeededRandom) {
    const { plan, scheduler } = cluster
    this.cluster = cluster
    this.suffix = index === 0 ? '' : `-${index}`
    this.name = `b${this.suffix}`
    this.plan = plan
    this.scheduler = scheduler
    this.network = cluster.network
    this.log = cluster.log
    this.nameServerAddresses = cluster.nameServerAddresses
    this.#random = random
    this.brokers = cluster.brokerMachines[index]!.slice(0, FOUNDERS)
    this.spares = cluster.brokerMachines[index]!.slice(FOUNDERS)
    this.archive = mayTrim(plan) ? new Archive() : null
    this.bucket =
      plan.history === null ? null : new SimBucket(scheduler, random.fork(`bucket${this.suffix}`))
    this.checker = new Checker({
      archive: this.archive,
      syncFlush: plan.syncFlush,
      membersChange: plan.faults.has('members'),
      segmentBytes: plan.segmentBytes,
      logDirectory: `${STORE}/raft/data`,
      nowMs: () => scheduler.nowMs,
      violation: text => this.violation(text)
    })
    for (const broker of this.brokers) this.checker.add(broker)
    // No simulated fault changes a record, and the repair would hide the difference.
    this.log.listeners.push((name, line) => {
      if (index === 0 && /^LMQ208[03]/.test(line)) this.violation(`${name}: ${line}`)
      // A power loss must not damage a file of moved messages.
      const machine = this.brokers.find(({ process }) => process?.name === name)
      if (machine !== undefined && !this.mayEnd.has(machine) && line.startsWith('LMQ2085'))
        this.violation(`${name}, whose disk was not damaged: ${line}`)
    })
  }

  violation(text: string): void {
    this.cluster.violation(this.plan.groups === 1 ? text : `${text} (group ${this.name})`)
  }

  spawnClient(at: number): SimProcess {
    return this.cluster.spawnClient(at)
  }

  /** Creates a topic in this group alone. Throws a `ClientError` until the topic has a route. */
  async createTopic(
    admin: Admin,
    topicName: string,
    settings: { queues: number; attributes?: Record<string, string> }
  ): Promise<void> {
    if (this.plan.groups === 1) return await admin.createTopic(CLUSTER, topicName, settings)
    const leader = this.leader()
    if (leader === null) throw new ClientError('NO_LEADER', `${this.name} has no leader`)
    await admin.topics.put(`${leader.ip}:${BROKER_PORT}`, {
      topicName,
      readQueueNums: settings.queues,
      writeQueueNums: settings.queues,
      attributes: new Map(Object.entries(settings.attributes ?? {}))
    })
    if ((await admin.nameServers.route(topicName)) === null)
      throw new ClientError('NO_ROUTE', `${topicName} has no route yet`)
  }

  /** Returns whether `address`, with a port, belongs to one of its brokers. */
  hasAddress(address: string): boolean {
    return this.brokers.some(({ ip }) => address.startsWith(`${ip}:`))
  }

  /** Starts a broker or a name server, unless it runs. */
  start(machine: Machine): void {
    if (machine.process !== null) return
    this.heldOff.delete(machine)
    if (!machine.powered) {
      machine.powerOn()
      this.network.retransmit()
    }
    const process = machine.spawn(owner => this.network.of(owner))
    const started = this.cluster.nameServers.includes(machine)
      ? this.cluster.startNameServer(process)
      : this.#startBroker(process)
    started.catch((error: unknown) => this.#ended(process, `did not start: ${describe(error)}`))
  }

  /** A machine that asks to become a member. */
  join(spare: Machine): void {
    this.spares.splice(this.spares.indexOf(spare), 1)
    this.brokers.push(spare)
    this.checker.add(spare)
    this.start(spare)
  }

  /** Starts the name servers and its brokers. */
  startAll(): void {
    for (const machine of [...this.cluster.nameServers, ...this.brokers]) this.start(machine)
  }

  /** Kill -9. */
  kill(machine: Machine): void {
    if (this.brokers.includes(machine)) this.checker.closing(machine)
    machine.kill()
    this.#gone(machine)
  }

  powerLoss(machine: Machine): void {
    if (this.brokers.includes(machine)) this.checker.closing(machine, !this.plan.syncFlush)
    this.network.powerLost(machine)
    machine.powerLoss()
    this.#gone(machine)
  }

  /** Orderly; the process is gone when it resolves. */
  async stopInOrder(machine: Machine): Promise<void> {
    const { process } = machine
    const broker = this.running.get(machine)
    if (process === null || broker === undefined) return
    this.running.delete(machine)
    try {
      await broker.stop()
    } catch (error) {
      if (process.alive)
        this.violation(`${process.name} does not stop in order: ${describe(error)}`)
    }
    if (process.alive) this.kill(machine)
  }

  /** Returns its role at this moment, for the record of faults. */
  roleOf(machine: Machine): string {
    if (!this.brokers.includes(machine)) return machine.process === null ? 'down' : 'up'
    if (machine.process === null) return 'down'
    const status = this.running.get(machine)?.store.raft.status()
    if (status === undefined) return 'starting'
    return status.trouble ?? status.role
  }

  leader(): Machine | null {
    let found: Machine | null = null
    let term = -1
    for (const [machine, broker] of this.running) {
      const status = broker.store.raft.status()
      if (status.ready && status.term > term) {
        found = machine
        term = status.term
      }
    }
    return found
  }

  #gone(machine: Machine): void {
    this.running.delete(machine)
    if (this.brokers.includes(machine)) this.checker.closed(machine)
  }

  async #startBroker(process: SimProcess): Promise<void> {
    const { machine, platform } = process
    const { plan } = this
    const isBootstrapMember = this.brokers.indexOf(machine) < FOUNDERS
    const known = isBootstrapMember ? this.brokers.slice(0, FOUNDERS) : this.brokers
    const peers = known
      .map(peer => `${peer.name}-${this.cluster.hostOf(peer)}:${RAFT_PORT}`)
      .join(';')
    const entries = Object.entries({
      brokerClusterName: CLUSTER,
      brokerName: this.name,
      brokerIP1: machine.ip,
      listenPort: String(BROKER_PORT),
      namesrvAddr: this.nameServerAddresses,
      enableDLegerCommitLog: 'true',
      dLegerGroup: `g${this.suffix}`,
      dLegerPeers: peers,
      dLegerSelfId: machine.name,
      storePathRootDir: STORE,
      mappedFileSizeCommitLog: String(plan.segmentBytes),
      mappedFileSizeConsumeQueue: String(plan.queueFileBytes),
      flushDiskType: plan.syncFlush ? 'SYNC_FLUSH' : 'ASYNC_FLUSH',
      flushIntervalCommitLog: String(plan.flushIntervalMs),
      transactionTimeOut: '1000',
      transactionCheckInterval: '2000',
      transactionCheckMax: '1000',
      transactionGraceMillis: '3000',
      shutdownGraceSeconds: '2',
      cleanFileForciblyEnable: isForcible(plan) ? 'true' : '',
      recallMessageEnable: 'true',
      ...(plan.createsTopics ? {} : { autoCreateTopicEnable: 'false' }),
      // Half a day from the start of a run, so that only a fault triggers a log trim.
      deleteWhen: '20'
    })
    // With small caches, the members also have small budgets that differ.
    if (plan.caches !== null) machine.memoryBytes = 2 ** 27 * (1 + this.brokers.indexOf(machine))
    const config = new LiveConfig(entries, {}, platform)
    // Such a run uses no service of a feature.
    const open = plan.isCoreOnly ? (openCoreBroker as typeof openBroker) : openBroker
    const broker = await open(config, platform, this.cluster.loggerOf(process), {
      ...(plan.raftTimings === null ? {} : { raftTimings: plan.raftTimings }),
      ...(plan.reservedMs === null ? {} : { fileReservedMs: plan.reservedMs }),
      ...this.#history(process),
      onFatal: reason => this.#ended(process, reason),
      adapters: {
        openState: directory => machine.state.open(directory),
        openNode: async (options, source, store) => {
          // Less than may be configured: what is applied is soon read from the disk, and its memory used again.
          const small = { ...options, tailCacheBytes: plan.segmentBytes / 8, ...plan.caches }
          const firstPosition = firstPositionOf(plan)
          // The store takes the log's start from its own trims, and tiered storage begins there.
          const { tables } = store as OpenedStore
          if (tables.trim.position < firstPosition) {
            tables.trim = { ...tables.trim, position: firstPosition }
            tables.notify('trimmed')
          }
          const node = await openRaft(
            { ...small, firstPosition, platform: machine.logPlatform(platform) },
            source,
            this.checker.watched(machine, store)
          )
          if (process.alive) this.checker.opened(machine, node)
          return node
        }
      }
    })
    await broker.start()
    if (process.alive) this.running.set(machine, broker)
  }

  #history(process: SimProcess): BrokerOptions {
    const { history } = this.plan
    if (history === null) return {}
    return {
      tieredReservedMs: history.reservedMs ?? Number.POSITIVE_INFINITY,
      openTieredStore: createTieredStoreOpener({
        group: `g${this.suffix}`,
        description: CLUSTER,
        cacheBytes: 2 * this.plan.segmentBytes,
        pointIntervalMs: () => history.pointMs,
        openBucket: () => this.bucket!.open(process)
      })
    }
  }

  /** As a supervisor does: the process is gone, and started again. */
  #ended(process: SimProcess, reason: string): void {
    if (!process.alive) return
    const { machine } = process
    this.cluster.fatals.push(`${process.name}: ${reason}`)
    this.log.add('ENDED', process.name, reason)
    if (!this.mayEnd.has(machine)) this.violation(`${process.name} ended by itself: ${reason}`)
    this.scheduler.after(0, null, 'sim', () => {
      if (!process.alive) return
      this.kill(machine)
      this.scheduler.after(SUPERVISOR_MS + this.#random.below(500), null, 'sim', () => {
        if (!this.heldOff.has(machine)) this.start(machine)
      })
    })
  }
}
