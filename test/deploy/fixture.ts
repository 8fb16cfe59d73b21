import { execFile } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import process from 'node:process'
import { promisify } from 'node:util'
import { Launcher, linesOf, memberSettings } from '../helpers/launcher.ts'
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
  readonly #launcher: Launcher
  readonly #kind: Balancer

  private constructor(directory: string, kind: Balancer) {
    this.#launcher = new Launcher(directory)
    this.#kind = kind
  }

  static async open(directory: string, kind: Balancer): Promise<Fixture> {
    const fixture = new Fixture(directory, kind)
    await exec('ip', ['link', 'set', 'lo', 'up'])
    await fixture.#links.open()
    for (const member of MEMBERS) await fixture.#links.addNode(member)
    fixture.#launcher.serve('namesrv', 'mqnamesrv', '', { HOME: directory })
    for (const member of MEMBERS) fixture.start(member)
    for (const [name, argv] of balancerCommands(kind, directory, MEMBERS))
      fixture.#launcher.launch(name, argv)
    return fixture
  }

  get leaderAddress(): string {
    return leaderAddressOf(this.#kind)
  }

  /** Starts a member's broker. */
  start(member: Member): void {
    const placeOf = (id: string) => ({
      host: this.#links.address(id),
      port: PORT,
      raftPort: 40_911
    })
    const members = new Map(MEMBERS.map(id => [id, placeOf(id)]))
    const group = {
      cluster: 'RaftCluster',
      name: 'RaftNode00',
      nameServers: this.nameServer,
      members
    }
    const config = linesOf({
      ...memberSettings(group, member, this.#launcher.path(member, 'store')),
      leaderAddress: this.leaderAddress,
      mappedFileSizeCommitLog: 16_777_216,
      flushDiskType: 'ASYNC_FLUSH',
      shutdownGraceSeconds: 1
    })
    const env = { HOME: this.#launcher.directory }
    this.#launcher.serve(member, 'mqbroker', config, env, ['ip', 'netns', 'exec', member])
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
    await this.#launcher.killAll()
    for (const member of MEMBERS) {
      for (const pid of await processesOf(member)) kill(pid)
      await exec('ip', ['link', 'del', `v-${member}`])
      await exec('ip', ['netns', 'del', member])
    }
    await exec('ip', ['link', 'del', 'hub'])
    rmSync(this.#launcher.directory, { recursive: true })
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
