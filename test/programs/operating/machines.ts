/** Machines for the recipes: each has a network namespace, and a directory for its own paths. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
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
function isRunning(group: number): boolean {
  return spawnSync('pgrep', ['-g', String(group), '--runstates', 'R,S,D']).status === 0
}

export class Machine {
  readonly address: string
  readonly root: string
  /** Shell lines that run before each script, as a profile does. */
  profile = ''
  readonly #directory: string
  readonly #namespace: string | null
  readonly #servers = new Map<string, number>()
  #scripts = 0

  /** `namespace` is null for the operator's workstation. */
  constructor(directory: string, address: string, namespace: string | null) {
    this.address = address
    this.root = `${directory}/${address}`
    this.#directory = directory
    this.#namespace = namespace
    for (const path of ['etc', 'var/lib'])
      mkdirSync(`${this.root}/${path}/ledgermq`, { recursive: true })
  }

  /** Replaces the machine's own paths in a text with those in its directory. */
  localize(text: string): string {
    return text
      .replace(OWN_PATHS, `${this.root}$&`)
      .replaceAll(' /backups', ` ${this.#directory}/backups`)
  }

  read(path: string): string {
    return readFileSync(this.localize(path), 'utf8').replaceAll(this.root, '')
  }

  write(path: string, text: string): void {
    writeFileSync(this.localize(path), this.localize(text))
  }

  append(path: string, text: string): void {
    appendFileSync(this.localize(path), this.localize(text))
  }

  /** Runs a script. Its background jobs keep running, as the server `jobs`. */
  async attempt(script: string): Promise<Outcome> {
    const log = `${this.root}/script-${++this.#scripts}.log`
    const isRemote = script.includes('ssh ')
    const child = this.#spawn(`${this.profile}\n${isRemote ? script : this.localize(script)}`, log)
    if (/&$/m.test(script)) this.#servers.set('jobs', child.pid!)
    const [status] = await once(child, 'exit')
    return { status, output: readFileSync(log, 'utf8') }
  }

  /** Like `attempt`, but resolves to the output, and rejects if a line fails. */
  async run(script: string): Promise<string> {
    const { status, output } = await this.attempt(script)
    if (status !== 0) throw new Error(`${script}\n${output}exit status ${status}`)
    return output
  }

  /** Starts a service as its systemd unit does, and waits until it has started. */
  async start(service: 'namesrv' | 'broker'): Promise<void> {
    const log = `${this.root}/${service}-${++this.#scripts}.log`
    const environment = this.read('/etc/ledgermq/environment').replace(
      /^(\w+)=([^"\n]*)$/gm,
      '$1="$2"'
    )
    const script = `set -a\n${environment}\nexec mq${service} -c /etc/ledgermq/${service}.conf`
    const child = this.#spawn(this.localize(script), log)
    this.#servers.set(service, child.pid!)
    await until(
      log,
      async () => child.exitCode !== null || readFileSync(log, 'utf8').includes('boot success')
    )
    if (child.exitCode !== null) throw new Error(readFileSync(log, 'utf8'))
  }

  /** Kills servers with their supervisors; all of them by default. */
  async kill(...services: string[]): Promise<void> {
    for (const service of services.length > 0 ? services : [...this.#servers.keys()])
      await this.stop(service, 'SIGKILL')
  }

  /** Signals a server, and resolves when it has exited. */
  async stop(service: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const group = this.#servers.get(service)
    this.#servers.delete(service)
    if (group === undefined || !isRunning(group)) return
    process.kill(-group, signal)
    while (isRunning(group)) await pause(50)
  }

  /** Suspends all servers for a time. */
  async suspend(ms: number): Promise<void> {
    for (const group of this.#servers.values()) process.kill(-group, 'SIGSTOP')
    await pause(ms)
    for (const group of this.#servers.values()) process.kill(-group, 'SIGCONT')
  }

  #spawn(script: string, log: string) {
    const shell = ['bash', '-e', '-o', 'pipefail', '-c', script]
    const [program, ...args] =
      this.#namespace === null ? shell : ['ip', 'netns', 'exec', this.#namespace, ...shell]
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

/** Installs stand-ins for the programs that would need real machines and users. */
export function installRemoteShell(directory: string): void {
  const programs = {
    ssh: `exec sh -c "$(printf %s "$2" | sed "s|/etc/ledgermq|${directory}/$1&|g")"`,
    sudo: 'exec "$@"',
    chown: 'true'
  }
  for (const name of ['bin', 'home']) mkdirSync(`${directory}/${name}`)
  for (const [name, line] of Object.entries(programs))
    writeFileSync(`${directory}/bin/${name}`, `#!/bin/sh\n${line}\n`, { mode: 0o755 })
}
