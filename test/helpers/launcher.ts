/** Starts real clusters for tests and benchmarks: their settings, files and processes. */
import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, mkdirSync, openSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { brokerOf } from '../../src/launch/processList.ts'

/** A process that waits for the disk cannot even be killed. */
const END_TIMEOUT_MS = 60_000

export type Settings = Readonly<Record<string, string | number | boolean>>
export type Variables = Record<string, string>

/** Where a member listens. */
export interface Place {
  readonly host: string
  readonly port: number
  readonly raftPort: number
}

export interface Group {
  readonly cluster: string
  readonly name: string
  /** As for `-n`. */
  readonly nameServers: string
  /** By id. */
  readonly members: ReadonlyMap<string, Place>
}

/** Returns the members n0, n1, … on the loopback address. */
export function localMembers(ports: readonly (readonly [port: number, raftPort: number])[]) {
  return new Map(
    ports.map(([port, raftPort], n) => [`n${n}`, { host: '127.0.0.1', port, raftPort }])
  )
}

/** Returns the settings that make a broker a member, of LedgerMQ or of RocketMQ with DLedger. */
export function memberSettings(group: Group, id: string, store: string): Settings {
  const { host, port } = group.members.get(id)!
  const peers = Array.from(group.members, ([peer, at]) => `${peer}-${at.host}:${at.raftPort}`)
  return {
    brokerClusterName: group.cluster,
    brokerName: group.name,
    brokerIP1: host,
    listenPort: port,
    namesrvAddr: group.nameServers,
    storePathRootDir: store,
    enableDLegerCommitLog: true,
    dLegerGroup: group.name,
    dLegerPeers: peers.join(';'),
    dLegerSelfId: id
  }
}

export function nameServerSettings(port: number, directory: string): Settings {
  return { listenPort: port, kvConfigPath: join(directory, 'kvConfig.json') }
}

export function linesOf(settings: Settings): string {
  return Object.entries(settings)
    .map(([key, value]) => `${key}=${value}\n`)
    .join('')
}

/**
 * A broker group and its name servers `ns0`, `ns1`, …, as processes of `bin` on this machine. Each
 * has a folder of its name. Subclasses add settings, and may start the processes themselves.
 */
export class Launcher {
  readonly directory: string
  readonly nameServers: string
  readonly ids: string[]
  readonly #group: Group
  readonly #checkout: string
  readonly #children = new Map<string, ChildProcess>()

  /** `checkout` is the built repository whose programs run. */
  constructor(directory: string, group: Group, checkout = process.cwd()) {
    this.directory = directory
    this.nameServers = group.nameServers
    this.ids = [...group.members.keys()]
    this.#group = group
    this.#checkout = checkout
  }

  path(...names: string[]): string {
    return join(this.directory, ...names)
  }

  address(id: string): string {
    const { host, port } = this.#group.members.get(id)!
    return `${host}:${port}`
  }

  store(id: string): string {
    return this.path(id, 'store')
  }

  /** Returns the text of a member's file. Later lines override earlier ones. */
  protected configOf(id: string): string {
    return linesOf(memberSettings(this.#group, id, this.store(id)))
  }

  /** Starts a process, with its output in the file `<name>.out`. */
  protected spawn(name: string, program: string, args: string[], env: Variables): ChildProcess {
    const out = openSync(this.path(`${name}.out`), 'a')
    const child = spawn(program, args, {
      env: { ...process.env, ...env },
      stdio: ['ignore', out, out]
    })
    closeSync(out)
    return child
  }

  /** Starts any program under a name, by which it can be ended. */
  protected launch(name: string, program: string, args: string[], env: Variables = {}): void {
    this.#children.set(name, this.spawn(name, program, args, env))
  }

  /** Writes the file of a member or name server and starts it, without waiting for it. */
  run(name: string, env: Variables = {}): void {
    const address = name.startsWith('ns')
      ? this.nameServers.split(';')[Number(name.slice(2))]!
      : null
    const [home, file] = [this.path(name), this.path(`${name}.conf`)]
    mkdirSync(home, { recursive: true })
    const port = Number(address?.split(':')[1])
    writeFileSync(
      file,
      address === null ? this.configOf(name) : linesOf(nameServerSettings(port, home))
    )
    const program = join(this.#checkout, 'bin', address === null ? 'mqbroker' : 'mqnamesrv')
    this.launch(name, program, ['-c', file], { LEDGERMQ_LOG_DIR: join(home, 'logs'), ...env })
  }

  isRunning(name: string): boolean {
    const child = this.#children.get(name)
    return child?.pid !== undefined && child.exitCode === null && child.signalCode === null
  }

  /** Returns the id of a server's process; for a broker that serves, not that of its supervisor. */
  pidOf(name: string): number {
    const started = this.#children.get(name)!.pid!
    return brokerOf(started) ?? started
  }

  /** Resolves when the process has ended; at once if it does not run. Rejects after a minute. */
  async signal(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    if (!this.isRunning(name)) return
    const child = this.#children.get(name)!
    let late: NodeJS.Timeout | undefined
    await new Promise((resolve, reject) => {
      late = setTimeout(reject, END_TIMEOUT_MS, new Error(`${name} has not ended after ${signal}`))
      child.once('exit', resolve).kill(signal)
    }).finally(() => clearTimeout(late))
  }

  async kill(...names: string[]): Promise<void> {
    await Promise.all(names.map(name => this.signal(name, 'SIGKILL')))
  }

  killAll(): Promise<void> {
    return this.kill(...this.#children.keys())
  }
}
