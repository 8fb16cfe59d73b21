import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import type { Test } from 'tap'
import type { Outcome } from './portProbes.ts'
import { bin, type Ended, Program, type RunOptions, runProgram } from './programs.ts'

const PROBES = fileURLToPath(new URL('./portProbes.js', import.meta.url))
const LISTENING = '0A'

export const lacksNamespaces: string | false =
  spawnSync('unshare', ['--net', 'ip', 'link', 'add', 'one', 'type', 'veth', 'peer', 'name', 'two'])
    .status !== 0 && 'no network namespaces: run as root'

/** A network namespace. */
export class Machine {
  readonly address: string
  readonly #t: Test
  readonly #pid: string
  #files = 0

  private constructor(t: Test, address: string, pid: string) {
    this.#t = t
    this.address = address
    this.#pid = pid
  }

  /** Returns two machines that reach each other, and nothing else. */
  static async pair(t: Test): Promise<[server: Machine, other: Machine]> {
    const create = async (address: string): Promise<Machine> => {
      const holder = new Program(t, 'unshare', ['--net', 'sh', '-c', 'echo $$; exec sleep 3600'])
      return new Machine(t, address, (await holder.says(/^\d+/))[0])
    }
    const pair: [Machine, Machine] = [await create('192.0.2.1'), await create('192.0.2.2')]
    pair[0].#ip(`link add eth0 type veth peer name eth0 netns ${pair[1].#pid}`)
    for (const machine of pair)
      for (const line of [
        `addr add ${machine.address}/24 dev eth0`,
        'link set eth0 up',
        'link set lo up'
      ])
        machine.#ip(line)
    return pair
  }

  /** Writes a file with these lines, and returns its path. */
  file(...lines: string[]): string {
    const path = join(this.#t.testdirName, `${this.address}-${this.#files++}.conf`)
    writeFileSync(path, lines.join('\n'))
    return path
  }

  /** Starts a server of `bin`, and resolves when it is up. */
  async start(name: string, argv: string[] = [], env: RunOptions['env'] = {}): Promise<Program> {
    const options = { env: { JAVA_OPT: undefined, ...env } }
    const program = new Program(this.#t, 'nsenter', this.#enter(bin(name), ...argv), options)
    await program.says(/boot success|startup successfully|gateway is up|dashboard is at/)
    return program
  }

  run(program: string, ...argv: string[]): Promise<Ended> {
    return runProgram(this.#t, 'nsenter', this.#enter(program, ...argv))
  }

  async mqadmin(line: string): Promise<{ status: number | null; text: string }> {
    const { status, stdout, stderr } = await this.run(bin('mqadmin'), ...line.split(' '))
    return { status, text: stdout + stderr }
  }

  /** Tries every port on which anything listens at `server`. */
  async probe(server: Machine): Promise<Record<number, Outcome>> {
    const ports = server.#ports().map(String)
    const { stdout, stderr } = await this.run(process.execPath, PROBES, server.address, ...ports)
    if (stdout === '') throw new Error(stderr)
    return JSON.parse(stdout)
  }

  #ports(): number[] {
    const rows = ['tcp', 'tcp6']
      .flatMap(table => readFileSync(`/proc/${this.#pid}/net/${table}`, 'utf8').split('\n'))
      .map(row => row.trim().split(/\s+/))
      .filter(([, , , state]) => state === LISTENING)
    return [...new Set(rows.map(([, local]) => Number.parseInt(local!.split(':')[1]!, 16)))]
  }

  #enter(...argv: string[]): string[] {
    return ['-t', this.#pid, '-n', ...argv]
  }

  #ip(line: string): void {
    execFileSync('nsenter', this.#enter('ip', ...line.split(' ')))
  }
}

/** Matches the outcome of a probe that the protected mode has rejected, with the line to add. */
export const closedBy = (protocol: string, line = 'bindAddress=0.0.0.0'): RegExp =>
  new RegExp(`^${protocol}: .*only its own machine.*add the line ${line} `)
