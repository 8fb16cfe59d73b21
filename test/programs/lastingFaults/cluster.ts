import { execFileSync } from 'node:child_process'
import { appendFile, readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Admin, ClientError } from '../../../src/client/index.ts'
import { type Balancer, balancerCommands, leaderAddressOf } from '../../deploy/leaderAddress.ts'
import { Launcher } from '../../helpers/launcher.ts'
import { sharedNowMs } from '../chaos/events.ts'
import type { Links } from '../chaos/links.ts'
import { Nodes } from '../chaos/nodes.ts'
import {
  BROKERS,
  MEMBERS_BY_GROUP,
  openSystem,
  portOf,
  RAFT_PORT,
  type System
} from '../chaos/systems.ts'
import { pause, QUEUES } from '../chaos/topics.ts'
import { firstLeader } from '../production/contents.ts'
import { CLUSTER } from '../production/definition.ts'
import { asOperator } from '../production/environment.ts'
import { checkMemory } from '../production/servers.ts'

const SEGMENT_BYTES = 16_777_216
const POLL_MS = 200
const UNTIL_TIMEOUT_MS = 120_000

export interface ClusterOptions {
  /** RocketMQ runs with DLedger, or in controller mode. */
  readonly system: 'ledgermq' | 'rocketmq' | 'controller'
  /** The account of `admin`, if the settings require one. */
  readonly operator?: { accessKey: string; secretKey: string }
  /** Folder with the output of `buildTools`, for slow disks and links. */
  readonly tools?: string
  readonly directory: string
  /** Further lines of the brokers' configuration. */
  readonly settings: readonly string[]
  /** The program that gives the first group's leader a virtual address. */
  readonly balancer?: Balancer | undefined
  /** Whether the run adds groups. Only the first one is started then. */
  readonly scales?: boolean | undefined
  /** Whether members reach each other at addresses that `Nodes.swapAddresses` does not change. */
  readonly hasFixedPeers?: boolean | undefined
  /** Returns the folder of the LedgerMQ version with which a node starts. */
  readonly versionOf?: (node: string) => string
}

/** Compiles the library that slows disks and the program that delays packets. */
export function buildTools(folder: string): void {
  const library = ['-shared', '-fPIC', '-o', join(folder, 'slowSync.so')]
  execFileSync('cc', ['-O2', ...library, 'test/helpers/slowSync.c', '-ldl'])
  execFileSync('cc', [
    '-O2',
    '-pthread',
    '-o',
    join(folder, 'delayLink'),
    'bench/scenarios/delayLink.c'
  ])
}

/** The nodes of a chaos run, with disks and links whose speed can be set. */
export class Cluster {
  readonly nodes: Nodes
  readonly admin: Admin
  readonly nameServers: string
  readonly #options: ClusterOptions

  private constructor(options: ClusterOptions, nodes: Nodes, nameServers: string) {
    this.#options = options
    this.nodes = nodes
    this.nameServers = nameServers
    this.admin = new Admin({ nameServers, ...asOperator, ...options.operator })
  }

  static async open(options: ClusterOptions): Promise<Cluster> {
    const system = await openSystem(options.system, 'SYNC_FLUSH', SEGMENT_BYTES)
    const nodes: Nodes = new Nodes(
      withOptions(system, options, () => nodes.links),
      options.directory
    )
    const { nameServers } = await nodes.open({
      episode: 1,
      smallDisks: false,
      encrypted: false,
      scales: options.scales
    })
    const { balancer, directory } = options
    const launcher = new Launcher(directory)
    for (const [name, argv] of balancer ? balancerCommands(balancer, directory, BROKERS) : [])
      launcher.launch(name, argv)
    return new Cluster(options, nodes, nameServers)
  }

  get directory(): string {
    return this.#options.directory
  }

  address(node: string): string {
    return `${this.nodes.links.address(node)}:${portOf(node)}`
  }

  /** Repeats `attempt` until it resolves to a value. A client's error counts as none. */
  async until<T>(what: string, attempt: () => Promise<T | undefined | false>): Promise<T> {
    const deadlineMs = sharedNowMs() + UNTIL_TIMEOUT_MS
    while (sharedNowMs() < deadlineMs) {
      checkMemory()
      const value = await attempt().catch(error => {
        if (!(error instanceof ClientError)) throw error
      })
      if (value !== undefined && value !== false) return value
      await pause(POLL_MS)
    }
    throw new Error(`${what}: not within ${UNTIL_TIMEOUT_MS} ms`)
  }

  /** Resolves to the first group's members, beginning with the leader that the name servers list. */
  async members(): Promise<[leader: string, follower: string, ...others: string[]]> {
    const leader = await this.until('a leader', async () => {
      const address = await firstLeader(this.admin)
      if (address !== undefined && this.#options.balancer !== undefined)
        return (await this.admin.brokers.raftStatus(address)).leaderId || undefined
      return BROKERS.find(node => this.address(node) === address)
    })
    const [follower, ...others] = BROKERS.filter(node => node !== leader)
    return [leader, follower!, ...others]
  }

  async createTopics(topics: readonly string[]): Promise<void> {
    for (const topic of topics) {
      await this.until(`the topic ${topic}`, async () => {
        await this.admin.createTopic(CLUSTER, topic, { queues: QUEUES })
        return true
      })
    }
  }

  /** Resolves to the highest term of a majority. Each election begins one, also if nobody wins. */
  term(): Promise<number> {
    return this.until('the terms of a majority', async () => {
      const results = await Promise.allSettled(BROKERS.map(node => this.#termOf(node)))
      const terms = results.flatMap(each => (each.status === 'fulfilled' ? [each.value] : []))
      return 2 * terms.length > BROKERS.length && Math.max(...terms)
    })
  }

  /** Makes each sync of the nodes take `ms` longer: those of the log, and those of the state. */
  async slowDisks(nodes: readonly string[], ms: number): Promise<void> {
    for (const node of nodes) {
      const file = syncFile(this.#options, node)
      await writeFile(`${file}.new`, String(ms))
      await rename(`${file}.new`, file)
    }
  }

  /** Delays the packets between all members by `ms` each way. */
  async delayLinks(ms: number): Promise<void> {
    const program = join(this.#options.tools!, 'delayLink')
    for (const [at, one] of BROKERS.entries())
      for (const other of BROKERS.slice(at + 1))
        await this.nodes.links.delay(one, other, ms, program)
  }

  /** Kills all processes of the node at once. */
  async kill(node: string): Promise<void> {
    const ended = this.nodes.end(node, 'SIGKILL')
    this.nodes.signal(node, 'SIGKILL')
    await ended
  }

  /** Resolves to what the node has printed. */
  output(node: string): Promise<string> {
    return readFile(this.nodes.launcher.path(`${node}.out`), 'utf8')
  }

  /** Restores disks and links. Nodes that were killed stay down. */
  async heal(): Promise<void> {
    await this.slowDisks(BROKERS, 0)
    await this.nodes.links.heal()
  }

  async #termOf(node: string): Promise<number> {
    if (this.#options.system === 'ledgermq')
      return Number((await this.admin.brokers.raftStatus(this.address(node))).term)
    const file = this.nodes.launcher.path(node, `store/dledger-${node}/currterm`)
    const text = await readFile(file, 'utf8')
    return Number(/currTerm=(\d+)/.exec(text)![1])
  }
}

function syncFile({ directory }: ClusterOptions, node: string): string {
  return join(directory, `sync-ms-${node}`)
}

function withOptions(system: System, options: ClusterOptions, links: () => Links): System {
  return {
    name: system.name,
    startTimeoutMs: system.startTimeoutMs,
    logFolders: node => system.logFolders(node),
    async prepare(node, positions) {
      const command = await system.prepare(node, positions)
      const { balancer, tools, versionOf } = options
      if (versionOf !== undefined) command.program = join(versionOf(node), command.program)
      if (node.startsWith('ns')) return command
      const lines = [...options.settings]
      if (balancer !== undefined && BROKERS.includes(node))
        lines.push(`leaderAddress=${leaderAddressOf(balancer)}`)
      if (options.hasFixedPeers) {
        await links().addFixed(node)
        const members = [...MEMBERS_BY_GROUP.values()].find(ids => ids.includes(node))!
        const peers = members.map(id => `${id}-${links().fixedAddress(id)}:${RAFT_PORT}`)
        lines.push(`dLegerPeers=${peers.join(';')}`)
      }
      await appendFile(command.args.at(-1)!, lines.map(line => `${line}\n`).join(''))
      if (tools === undefined || !BROKERS.includes(node)) return command
      const LD_PRELOAD = join(tools, 'slowSync.so')
      const SLOW_SYNC_FILE = syncFile(options, node)
      return { ...command, env: { ...command.env, LD_PRELOAD, SLOW_SYNC_FILE } }
    }
  }
}
