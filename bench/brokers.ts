import { type ChildProcess, spawn } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { Admin } from '../src/client/index.ts'
import { GroupLauncher, linesOf, localMembers, type Variables } from '../test/helpers/launcher.ts'
import { makeDirectory, until } from './harness/system.ts'

export const CLUSTER = 'C'
const PORT_OFFSET_DEFAULT = '5000'
const NAMESRV_PORT = 9_876
const BROKER_PORT = 10_911
const RAFT_PORT = 12_911
/** A broker also listens two ports below its own. */
const PORTS_APART = 4
const LEADER_TIMEOUT_MS = 60_000
const INTERRUPTED = 130
const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..')

const running = new Set<Brokers>()

function interrupted(): void {
  const ended = Promise.all([...running].map(brokers => brokers.end()))
  ended.finally(() => process.exit(INTERRUPTED)).catch(() => {})
}

export interface BrokersPlan {
  name: string
  members: 1 | 3
  /** Settings of the brokers, besides names, ports and paths. */
  settings: Readonly<Record<string, string>>
  /** Offset of the ports, in addition to PORT_OFFSET, for a second cluster beside the first. */
  offset?: number
  /** An existing directory for data and logs, which is kept. Default: a temporary one. */
  directory?: string
  /** Another built checkout, whose programs run instead. */
  checkout?: string | undefined
  /** Starts the first member instead of `bin/mqbroker`, with these arguments and variables. */
  startFirst?: (args: string[], env: NodeJS.ProcessEnv) => ChildProcess
}

/**
 * A name server and a group of one or three brokers, each a process of its own as `bin` starts them, with their data and logs in a
 * directory that is removed at the end, also after Ctrl-C. Ports are the usual ones and PORT_OFFSET (default 5000) more.
 */
export class Brokers extends GroupLauncher {
  readonly namesrv = this.nameServers
  /** Addresses of the members, in their order. */
  readonly addresses: readonly string[] = this.ids.map(id => this.address(id))
  readonly #plan: BrokersPlan

  private constructor(directory: string, plan: BrokersPlan) {
    const offset = Number(process.env['PORT_OFFSET'] ?? PORT_OFFSET_DEFAULT) + (plan.offset ?? 0)
    const offsets = Array.from({ length: plan.members }, (_, i) => offset + i * PORTS_APART)
    const members = localMembers(offsets.map(own => [BROKER_PORT + own, RAFT_PORT + own]))
    const nameServers = `127.0.0.1:${NAMESRV_PORT + offset}`
    super(
      directory,
      { cluster: CLUSTER, name: 'bench', nameServers, members },
      plan.checkout ?? root
    )
    this.#plan = plan
  }

  /** Starts all of them. */
  static async start(plan: BrokersPlan): Promise<Brokers> {
    const brokers = new Brokers(plan.directory ?? (await makeDirectory(plan.name)), plan)
    if (running.size === 0) process.once('SIGINT', interrupted).once('SIGTERM', interrupted)
    running.add(brokers)
    try {
      for (const name of ['ns0', ...brokers.ids]) brokers.run(name)
    } catch (error) {
      await brokers.end()
      throw error
    }
    return brokers
  }

  override store(id: string): string {
    return this.path(id)
  }

  protected override configOf(id: string): string {
    const { members, settings } = this.#plan
    const group = super.configOf(id)
    const own = members === 1 ? group.replace(/^(enableDLeger|dLeger).*\n/gm, '') : group
    return own + linesOf({ shutdownGraceSeconds: 0, ...settings })
  }

  /** Shows errors on the terminal, and spares the measuring process the other output. */
  protected override spawn(name: string, program: string, args: string[], own: Variables) {
    const env = { ...process.env, ...own, LEDGERMQ_LOG_DIR: this.path(`logs-${name}`) }
    const first = name === 'n0' ? this.#plan.startFirst?.(args, env) : undefined
    return first ?? spawn(program, args, { stdio: ['ignore', 'ignore', 'inherit'], env })
  }

  startMember(member: number): void {
    this.run(`n${member}`)
  }

  async endMember(member: number, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await this.signal(`n${member}`, signal)
  }

  /** Returns the process id of the broker, not of its supervisor. The broker must serve already. */
  pid(member: number): string {
    return String(this.pidOf(`n${member}`))
  }

  get namesrvPid(): string {
    return String(this.pidOf('ns0'))
  }

  /** The member that the name server has as leader now; null: none. */
  async findLeader(): Promise<number | null> {
    const admin = new Admin({ nameServers: this.namesrv })
    try {
      const [address] = await admin.leaders(CLUSTER)
      const member = address === undefined ? -1 : this.addresses.indexOf(address)
      return member < 0 ? null : member
    } finally {
      await admin.close()
    }
  }

  /** Resolves when there is a leader. */
  leader(): Promise<number> {
    return until(LEADER_TIMEOUT_MS, () => this.findLeader())
  }

  async createTopic(topic: string, queues: number): Promise<void> {
    await this.leader()
    const admin = new Admin({ nameServers: this.namesrv })
    try {
      await admin.createTopic(CLUSTER, topic, { queues })
    } finally {
      await admin.close()
    }
  }

  /** Ends all and removes their data, unless the plan named its directory. */
  async end(): Promise<void> {
    await this.killAll()
    if (this.#plan.directory === undefined)
      await rm(this.directory, { recursive: true, force: true })
    running.delete(this)
  }
}
