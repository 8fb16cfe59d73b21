/** Starts real clusters for tests and benchmarks: their settings, files and processes. */
import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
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

/** Kills what still runs when this process exits. */
const atExit = new Set<() => void>()
process.once('exit', () => {
  for (const kill of atExit) kill()
})

/** Starts, signals and ends processes by name. Each has its output in the file `<name>.out`. */
export class Launcher {
  readonly directory: string
  /** Receives what the processes print. */
  onOutput: (name: string, text: string) => void = () => {}
  readonly #checkout: string
  readonly #started = new Map<string, { child: ChildProcess; closed: Promise<unknown> }>()

  /** `checkout` is the built repository whose programs run. */
  constructor(directory: string, checkout = process.cwd()) {
    this.directory = directory
    this.#checkout = checkout
  }

  path(...names: string[]): string {
    return join(this.directory, ...names)
  }

  /** Starts any program, without waiting for it. */
  launch(name: string, [program, ...args]: readonly string[], env: Variables = {}): void {
    const child = this.spawn(name, program!, args, env)
    const kill = (): void => void this.kill(name)
    atExit.add(kill)
    child.once('exit', () => atExit.delete(kill))
    this.#started.set(name, { child, closed: new Promise(done => child.once('close', done)) })
  }

  /**
   * Launches a program of `bin`, with `config` in the file `<name>.conf` and its logs in the folder
   * of its name. `prefix` precedes the command line.
   */
  serve(name: string, program: string, config: string, env?: Variables, prefix: string[] = []) {
    const file = this.path(`${name}.conf`)
    mkdirSync(this.path(name), { recursive: true })
    writeFileSync(file, config)
    const argv = [join(this.#checkout, 'bin', program), program === 'mqproxy' ? '-pc' : '-c', file]
    this.launch(name, [...prefix, ...argv], { LEDGERMQ_LOG_DIR: this.path(name, 'logs'), ...env })
  }

  /** Resolves to true when a process that was just started prints this; false if it ends first. */
  says(name: string, text: string): Promise<boolean> {
    const { child } = this.#started.get(name)!
    return new Promise(resolve => {
      child.once('close', () => resolve(false))
      child.stdout!.on('data', (part: string) => part.includes(text) && resolve(true))
    })
  }

  /** Returns what the processes of this name have printed. */
  output(name: string): string {
    return readFileSync(this.path(`${name}.out`), 'utf8')
  }

  isRunning(name: string): boolean {
    const child = this.#started.get(name)?.child
    return child?.pid !== undefined && child.exitCode === null && child.signalCode === null
  }

  /** Returns the id of a server's process; for a broker that serves, not that of its supervisor. */
  pidOf(name: string): number {
    const started = this.startedPid(name)
    return brokerOf(started) ?? started
  }

  /** Kills a broker if it runs, but not its supervisor, which starts it again. */
  crash(name: string): void {
    const broker = this.isRunning(name) ? brokerOf(this.startedPid(name)) : null
    if (broker !== null) process.kill(broker, 'SIGKILL')
  }

  /**
   * Resolves to the exit status when the process has ended; to null if it has none, or does not
   * run. Rejects after a minute.
   */
  async signal(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<number | null> {
    if (!this.isRunning(name)) return null
    const { child } = this.#started.get(name)!
    let late: NodeJS.Timeout | undefined
    return await new Promise<number | null>((resolve, reject) => {
      late = setTimeout(reject, END_TIMEOUT_MS, new Error(`${name} has not ended after ${signal}`))
      child.once('exit', resolve).kill(signal)
    }).finally(() => clearTimeout(late))
  }

  /** Like `signal`, but kills a process that has not ended after a minute. */
  stop(name: string, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<number | null> {
    return this.signal(name, signal).catch(() => this.signal(name, 'SIGKILL'))
  }

  async stopAll(): Promise<void> {
    await Promise.all(Array.from(this.#started.keys(), name => this.stop(name)))
  }

  /** Resolves when all processes of the last start have closed their output: a broker's, too. */
  protected async closed(name: string): Promise<void> {
    await this.#started.get(name)?.closed
  }

  async kill(...names: string[]): Promise<void> {
    await Promise.all(names.map(name => this.signal(name, 'SIGKILL')))
  }

  killAll(): Promise<void> {
    return this.kill(...this.#started.keys())
  }

  protected startedPid(name: string): number {
    return this.#started.get(name)!.child.pid!
  }

  /** Starts a process and records its output. With `detached`, it leads a process group. */
  protected spawn(name: string, program: string, args: string[], env: Variables, detached = false) {
    const out = openSync(this.path(`${name}.out`), 'a')
    const child: ChildProcess = spawn(program, args, {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
      detached
    })
    for (const stream of [child.stdout!, child.stderr!])
      stream.setEncoding('utf8').on('data', (text: string) => {
        // A stream would lose the last lines when this process exits after a failure.
        writeFileSync(out, text)
        this.onOutput(name, text)
      })
    return child.once('close', () => closeSync(out))
  }
}

/** A broker group and its name servers `ns0`, `ns1`, … on this machine. Subclasses add settings. */
export class GroupLauncher extends Launcher {
  readonly nameServers: string
  readonly ids: string[]
  readonly #group: Group

  constructor(directory: string, group: Group, checkout?: string) {
    super(directory, checkout)
    this.nameServers = group.nameServers
    this.ids = [...group.members.keys()]
    this.#group = group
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

  /** Writes the file of a member or name server and starts it, without waiting for it. */
  run(name: string, env: Variables = {}): void {
    if (name.startsWith('ns')) {
      const port = Number(this.nameServers.split(';')[Number(name.slice(2))]!.split(':')[1])
      this.serve(name, 'mqnamesrv', linesOf(nameServerSettings(port, this.path(name))), env)
    } else this.serve(name, 'mqbroker', this.configOf(name), env)
  }
}
