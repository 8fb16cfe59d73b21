import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { HARNESS_ADDRESS, Links } from '../programs/chaos/links.ts'
import { type Balancer, balancerCommands, leaderAddressOf } from './leaderAddress.ts'

const exec = promisify(execFile)

const MEMBERS = ['n0', 'n1', 'n2'] as const
export type Member = (typeof MEMBERS)[number]

const PORT = 10_911
const HTTP_PORT = 10_913
const POLL_MS = 50
const PROBE_TIMEOUT_MS = 2_000

/**
 * Three machines with a member each, as network namespaces, and what leads clients to the leader,
 * with its file of deploy/ha. The clients are where the name server is. Runs inside the namespaces of
 * `namespaces.ts`.
 */
export class Fixture {
  readonly nameServer = `${HARNESS_ADDRESS}:9876`
  readonly #links = new Links()
  readonly #children: ChildProcess[] = []
  readonly #directory: string
  readonly #kind: Balancer

  private constructor(directory: string, kind: Balancer) {
    this.#directory = directory
    this.#kind = kind
  }

  static async open(directory: string, kind: Balancer): Promise<Fixture> {
    const fixture = new Fixture(directory, kind)
    await exec('ip', ['link', 'set', 'lo', 'up'])
    await fixture.#links.open()
    for (const member of MEMBERS) await fixture.#links.addNode(member)
    fixture.#run('namesrv', ['bin/mqnamesrv'])
    for (const member of MEMBERS) fixture.start(member)
    for (const [name, argv] of balancerCommands(kind, directory, MEMBERS)) fixture.#run(name, argv)
    return fixture
  }

  get leaderAddress(): string {
    return leaderAddressOf(this.#kind)
  }

  /** Starts a member's broker. */
  start(member: Member): void {
    const peers = MEMBERS.map(id => `${id}-${this.#links.address(id)}:40911`).join(';')
    const file = join(this.#directory, `${member}.conf`)
    const settings = {
      brokerClusterName: 'RaftCluster',
      brokerName: 'RaftNode00',
      brokerIP1: this.#links.address(member),
      listenPort: PORT,
      namesrvAddr: this.nameServer,
      leaderAddress: this.leaderAddress,
      storePathRootDir: join(this.#directory, member),
      mappedFileSizeCommitLog: 16_777_216,
      enableDLegerCommitLog: true,
      dLegerGroup: 'RaftNode00',
      dLegerPeers: peers,
      dLegerSelfId: member,
      flushDiskType: 'ASYNC_FLUSH',
      shutdownGraceSeconds: 1
    }
    const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}`)
    writeFileSync(file, `${lines.join('\n')}\n`)
    this.#run(member, ['ip', 'netns', 'exec', member, 'bin/mqbroker', '-c', file])
  }

  /** Resolves to the leader when all members are ready. */
  async leader(): Promise<Member> {
    for (;;) {
      const ready = await Promise.all(MEMBERS.map(member => this.#passes(member, '/ready')))
      for (const member of ready.includes(false) ? [] : MEMBERS)
        if (await this.#passes(member, '/leader')) return member
      await new Promise(resolve => setTimeout(resolve, POLL_MS))
    }
  }

  async #passes(member: Member, path: string): Promise<boolean> {
    const url = `http://${this.#links.address(member)}:${HTTP_PORT}${path}`
    try {
      return (await fetch(url, { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) })).ok
    } catch {
      return false
    }
  }

  /** Ends all processes of a machine at once. */
  async kill(member: Member): Promise<void> {
    for (const pid of await processesOf(member)) if (!this.#isWatcher(pid)) kill(pid)
  }

  /** Whether the process belongs to keepalived, which outlives a broker. */
  #isWatcher(pid: number): boolean {
    try {
      return /keepalived|curl/.test(readFileSync(`/proc/${pid}/cmdline`, 'utf8'))
    } catch {
      return true
    }
  }

  /** Loses everything that the machine sends and is sent. */
  async cut(member: Member): Promise<void> {
    await exec('ip', ['link', 'set', `v-${member}`, 'nomaster'])
  }

  async heal(member: Member): Promise<void> {
    await exec('ip', ['link', 'set', `v-${member}`, 'master', 'hub'])
  }

  async close(): Promise<void> {
    for (const child of this.#children) child.kill('SIGKILL')
    for (const member of MEMBERS) {
      for (const pid of await processesOf(member)) kill(pid)
      await exec('ip', ['link', 'del', `v-${member}`])
      await exec('ip', ['netns', 'del', member])
    }
    await exec('ip', ['link', 'del', 'hub'])
    rmSync(this.#directory, { recursive: true })
  }

  #run(name: string, [program, ...argv]: string[]): void {
    const out = join(this.#directory, `${name}.out`)
    const command = `exec "$0" "$@" >> ${out} 2>&1`
    this.#children.push(
      spawn('sh', ['-c', command, program!, ...argv], {
        stdio: 'ignore',
        env: {
          ...process.env,
          HOME: this.#directory,
          LEDGERMQ_LOG_DIR: join(this.#directory, `logs-${name}`)
        }
      })
    )
  }
}

async function processesOf(member: Member): Promise<number[]> {
  const { stdout } = await exec('ip', ['netns', 'pids', member])
  return stdout
    .split('\n')
    .filter(line => line !== '')
    .map(Number)
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // It ended with its supervisor.
  }
}
