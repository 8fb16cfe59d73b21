import { type Broker, LiveConfig, openBroker } from '../../../../src/broker/index.ts'
import { DISK_BYTES } from '../availability/host.ts'
import { BROKER_PORT, CLUSTER, type SimCluster } from '../cluster.ts'
import type { Machine } from '../machine.ts'
import { Waits } from '../waits.ts'

const RAFT_PORT = 40911

export function addressOf({ ip }: Machine): string {
  return `${ip}:${BROKER_PORT}`
}

/**
 * A group of three members, or a single broker that is named after its host. Apart from small files,
 * it has the default settings. Each method declares what it does to the availability checker.
 */
export class BrokerGroup {
  name: string
  /** A single broker takes it as its name if its store has none. */
  hostName: string
  members: readonly Machine[]
  readonly running = new Map<Machine, Broker>()
  /** Its three machines. A single broker may move between them. */
  readonly machines: readonly Machine[]
  readonly #cluster: SimCluster
  /** The functions that end the declared downtime of a machine. */
  readonly #downtimes = new Map<Machine, () => void>()
  #endOutage: (() => void) | null = null

  constructor(cluster: SimCluster, index: number, size: number) {
    this.#cluster = cluster
    this.name = size === 1 ? `host-${index}` : `broker-${index}`
    this.hostName = this.name
    this.machines = cluster.brokerMachines[index]!
    this.members = this.machines.slice(0, size)
    for (const { disk } of this.machines) disk.shownBytes = DISK_BYTES
  }

  get leader(): Machine | undefined {
    return this.members.find(member => this.running.get(member)?.term.isActive)
  }

  /** Starts the members that are down, and resolves when they listen. */
  async start(): Promise<void> {
    const down = this.members.filter(member => !this.running.has(member))
    await Promise.all(down.map(member => this.#start(member)))
    this.#endOutage?.()
    this.#endOutage = null
  }

  /** Resolves when all members vote and have the log. Rejects if that takes too long. */
  async untilWhole(): Promise<void> {
    const wait = new Waits(this.#cluster.scheduler, this.name)
    const statusOf = (member: Machine) => this.running.get(member)!.store.raft.status()
    let committed = 0
    await wait.until('a leader', () => {
      const { leader } = this
      committed = leader === undefined ? 0 : statusOf(leader).commitIndex
      return committed > 0
    })
    await wait.until('each member votes and has the log', () =>
      this.members.map(statusOf).every(({ membership, trouble, appliedIndex }) => {
        return membership === 'voter' && trouble === null && appliedIndex >= committed
      })
    )
  }

  async stop(member: Machine, how: 'stop' | 'kill'): Promise<void> {
    const { availability, log } = this.#cluster
    const broker = this.running.get(member)!
    const isLeader = member === this.leader
    log.add('FAULT', member.name, how)
    this.running.delete(member)
    const losesMajority = this.#endOutage === null && this.running.size <= this.members.length / 2
    if (losesMajority) this.#endOutage = availability.begin('outage', this.name)
    const { leader } = this
    if (losesMajority && leader) availability.happened('deposed', addressOf(leader))
    if (isLeader || losesMajority) availability.happened('failover', this.name)
    this.#downtimes.set(member, availability.begin('memberDown', addressOf(member)))
    if (how === 'stop') await broker.stop()
    member.kill()
  }

  /** Empties the store of a member that is down. */
  wipe(member: Machine): void {
    member.disk.wipe()
    member.state.wipe()
    const { availability } = this.#cluster
    if (this.members.length === 1) {
      availability.happened('storeLost')
      availability.forget(this.name)
      return
    }
    const ends = [
      this.#downtimes.get(member)!,
      availability.begin('memberWiped', addressOf(member))
    ]
    this.#downtimes.set(member, () => {
      for (const end of ends) end()
    })
  }

  /** Names a single broker without a store after its host. The former name never returns. */
  rename(machine: Machine): void {
    this.#cluster.availability.forget(this.name)
    this.name = this.hostName
    this.members = [machine]
    this.#endOutage = this.#cluster.availability.begin('outage', this.name)
  }

  async #start(machine: Machine): Promise<void> {
    const cluster = this.#cluster
    const { name, hostName, members } = this
    const process = machine.spawn(owner => cluster.network.of(owner))
    const platform = {
      ...process.platform,
      host: { ...process.platform.host, name: () => hostName }
    }
    const grouped = {
      enableDLegerCommitLog: 'true',
      dLegerGroup: name,
      dLegerPeers: members.map(each => `${each.name}-${each.ip}:${RAFT_PORT}`).join(';'),
      dLegerSelfId: machine.name
    }
    const entries = Object.entries({
      ...(members.length > 1 ? grouped : {}),
      brokerClusterName: CLUSTER,
      brokerIP1: machine.ip,
      namesrvAddr: cluster.nameServerAddresses,
      storePathRootDir: '/store',
      mappedFileSizeCommitLog: String(cluster.plan.segmentBytes),
      mappedFileSizeConsumeQueue: String(cluster.plan.queueFileBytes)
    })
    const config = new LiveConfig(entries, {}, platform)
    const broker = await openBroker(config, platform, cluster.loggerOf(process), {
      raftTimings: cluster.plan.raftTimings ?? {},
      onFatal: reason => cluster.violation(`${process.name} ended by itself: ${reason}`),
      adapters: { openState: directory => machine.state.open(directory) }
    })
    await broker.start()
    this.running.set(machine, broker)
    this.#downtimes.get(machine)?.()
  }
}
