/** Machines for the recipes: each has a network namespace, and a directory for its own paths. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import process from 'node:process'
import { setTimeout as pause } from 'node:timers/promises'

/** Paths that differ between machines. */
const OWN_PATHS = /(?<![\w.-])\/(?:etc|var\/lib)\/ledgermq/g
const TIMEOUT_MS = 120_000
const [POLL_STEP_MS, POLL_MS_MAX] = [25, 500]

export interface Outcome {
  readonly status: number
  readonly output: string
}

/** Resolves to the first truthy result; a rejection counts as not yet. */
export async function until<T>(what: string, check: () => Promise<T>): Promise<NonNullable<T>> {
  const endMs = performance.now() + TIMEOUT_MS
  let cause: unknown
  for (let attempt = 1; performance.now() < endMs; attempt++) {
    const result = await check().catch(error => {
      cause = error
    })
    if (result) return result
    await pause(Math.min(attempt * POLL_STEP_MS, POLL_MS_MAX))
  }
  throw new Error(`timed out: ${what}`, { cause })
}

/** Whether a process group has a live process. Orphans stay zombies here: no init reaps them. */
export function isRunning(group: number): boolean {
  return spawnSync('pgrep', ['-g', String(group), '--runstates', 'R,S,D']).status === 0
}

export class Machine {
  readonly address: string
  readonly root: string
  /** Shell lines that run before each script, as a profile does. */
  profile = ''
  readonly #directory: string
  readonly #namespace: string | null
  /** Process group of the last script with background jobs. */
  #jobs: number | undefined
  #scripts = 0

  /** `namespace` is null for the operator's workstation. */
  constructor(directory: string, address: string, namespace: string | null) {
    this.address = address
    this.root = `${directory}/${address}`
    this.#directory = directory
    this.#namespace = namespace
    mkdirSync(`${directory}/home`, { recursive: true })
    for (const path of ['etc', 'var/lib'])
      mkdirSync(`${this.root}/${path}/ledgermq`, { recursive: true })
  }

  /** Replaces the machine's own paths in a text with those in its directory. */
  localize(text: string): string {
    return text.replace(OWN_PATHS, `${this.root}$&`)
  }

  read(path: string): string {
    return readFileSync(this.localize(path), 'utf8').replaceAll(this.root, '')
  }

  write(path: string, text: string): void {
    writeFileSync(this.localize(path), this.localize(text))
  }

  /** Runs a script. Its background jobs keep running, as the server `jobs`. */
  async attempt(script: string): Promise<Outcome> {
    const log = `${this.root}/script-${++this.#scripts}.log`
    const child = this.#spawn(`${this.profile}\n${this.localize(script)}`, log)
    if (/&$/m.test(script)) this.#jobs = child.pid!
    const [status] = await once(child, 'exit')
    return { status, output: readFileSync(log, 'utf8') }
  }

  /** Like `attempt`, but resolves to the output, and rejects if a line fails. */
  async run(script: string): Promise<string> {
    const { status, output } = await this.attempt(script)
    if (status !== 0) throw new Error(`${script}\n${output}exit status ${status}`)
    return output
  }

  /** Kills servers with their supervisors; all of them by default. */
  async kill(...services: string[]): Promise<void> {
    for (const service of services.length > 0 ? services : [...this.servers().keys()])
      await this.stop(service, 'SIGKILL')
  }

  /** Signals a server, and resolves when it has exited. */
  async stop(service: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const group = this.servers().get(service)
    if (group === undefined || !isRunning(group)) return
    process.kill(-group, signal)
    while (isRunning(group)) await pause(50)
  }

  /** Suspends all servers for a time. */
  async suspend(ms: number): Promise<void> {
    const running = [...this.servers().values()].filter(isRunning)
    for (const group of running) process.kill(-group, 'SIGSTOP')
    await pause(ms)
    for (const group of running) process.kill(-group, 'SIGCONT')
  }

  /** Returns the process groups of the servers that were started, by name. */
  protected servers(): Map<string, number> {
    return new Map(this.#jobs === undefined ? [] : [['jobs', this.#jobs]])
  }

  /** Returns the words that run a program on this machine. */
  protected prefix(): string[] {
    return this.#namespace === null ? [] : ['ip', 'netns', 'exec', this.#namespace]
  }

  #spawn(script: string, log: string) {
    const [program, ...args] = [...this.prefix(), 'bash', '-e', '-o', 'pipefail', '-c', script]
    const out = openSync(log, 'a')
    const PATH = `${this.#directory}/bin:${resolve('bin')}:${process.env['PATH']}`
    // The operator's home directory, with its contexts, is the same on all machines.
    const env = { PATH, HOME: `${this.#directory}/home` }
    return spawn(program!, args, {
      cwd: this.root,
      env,
      detached: true,
      stdio: ['ignore', out, out]
    })
  }
}
