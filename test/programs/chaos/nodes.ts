import { type ChildProcess, execFile } from 'node:child_process'
import { createWriteStream, type WriteStream } from 'node:fs'
import { cp, mkdir, open, readdir, readFile, rm, statfs } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { brokerOf } from '../../../src/launch/processList.ts'
import { writeMemberCertificates } from '../../../src/platform/index.ts'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { FIRST_GROUP } from '../production/definition.ts'
import { IS_PRODUCTION, platform } from '../production/environment.ts'
import { reportMemory, spawnServer } from '../production/servers.ts'
import { type Findings, NoiseAttacker } from '../robustness/attackers.ts'
import { FrameMaker } from '../robustness/frames.ts'
import { type Damage, damageStore } from './damage.ts'
import { sharedNowMs } from './events.ts'
import type { InjectOrder } from './inject.ts'
import { Links } from './links.ts'
import {
  BROKERS,
  injectSocket,
  NAME_SERVERS,
  nameServerList,
  type Position,
  portOf,
  RAFT_PORT,
  SECOND_BROKERS,
  type System,
  THIRD_BROKERS
} from './systems.ts'

const exec = promisify(execFile)

const POLL_MS = 25
const CONNECT_TIMEOUT_MS = 1000
/** A stopping leader hands over within its `shutdownGraceSeconds` of 35. */
const STOP_TIMEOUT_MS = 60_000
/** Size of a disk that is filled. */
const SMALL_DISK = '256m'
const FILLER = 'filler'
const FILLER_BLOCK_BYTES = 1_048_576
const LAST_WORDS_LINES = 6
const BACKUP = 'backup'
const OUTSIDERS = 4
const LEADS = /Leader is ready, term (\d+)/
const DAMAGE = /(LMQ(?:10(?:25|28|30|31|32)|20(?:13|18|20|25|26))):/

interface Node {
  name: string
  child: ChildProcess | null
  /** Resolves when all processes of its last start have closed their output. */
  closed?: Promise<unknown>
  /** It was started and nobody has ended it. */
  wanted: boolean
  output: WriteStream | null
  lastLines: string[]
  /** The codes of the lines about damage that it has logged since its last start. */
  damageCodes?: Set<string>
  /** Number of reboots of its machine. */
  boots: number
}

/** The cluster's processes, each in a network namespace of its own. */
export class Nodes {
  readonly links = new Links()
  readonly #system: System
  readonly #root: string
  readonly #nodes = new Map<string, Node>()
  #positions = new Map<string, Position>()
  #mounted: string[] = []
  #reportLeader: (node: string, term: number) => void = () => {}

  constructor(system: System, root: string) {
    this.#system = system
    this.#root = root
  }

  nowMs(): number {
    return sharedNowMs()
  }

  onLeader(report: (node: string, term: number) => void): void {
    this.#reportLeader = report
  }

  /**
   * Starts all nodes with empty disks. `smallDisks`: brokers get some that can be filled.
   * `encrypted`: TLS between the members of a plain cluster. `scales`: only the first of three
   * groups starts.
   */
  async open({
    episode,
    smallDisks,
    encrypted,
    scales
  }: {
    episode: number
    smallDisks: boolean
    encrypted: boolean
    scales?: boolean | undefined
  }): Promise<{ nameServers: string; brokers: Record<string, string> }> {
    // In this order, the first group has the addresses of the files in deploy/ha.
    const members = [...BROKERS, ...SECOND_BROKERS]
    const names = [...members, ...NAME_SERVERS, ...(scales ? THIRD_BROKERS : [])]
    if (this.#nodes.size === 0) await this.#makeNodes(names)
    this.#positions = new Map()
    for (const node of this.#nodes.values()) {
      node.output?.end()
      node.output = null
      node.boots = 0
    }
    const certificates =
      encrypted && !IS_PRODUCTION ? join(this.#root, `episode-${episode}`, 'certificates') : null
    if (certificates !== null)
      await writeMemberCertificates(platform.disk, certificates, BROKERS, false)
    for (const name of names) {
      const directory = join(this.#root, `episode-${episode}`, name)
      const store = join(directory, 'store')
      await mkdir(store, { recursive: true })
      this.#positions.set(name, {
        directory,
        store,
        address: this.links.address(name),
        certificates
      })
      if (!smallDisks || !members.includes(name)) continue
      await exec('mount', ['-t', 'tmpfs', '-o', `size=${SMALL_DISK}`, 'tmpfs', store])
      this.#mounted.push(store)
    }
    await Promise.all(NAME_SERVERS.map(name => this.start(name)))
    await Promise.all((scales ? BROKERS : members).map(name => this.start(name)))
    const brokers = BROKERS.map(name => [`${this.links.address(name)}:${portOf(name)}`, name])
    return { nameServers: nameServerList(this.#positions), brokers: Object.fromEntries(brokers) }
  }

  /**
   * Ends all nodes and takes their disks away. Only their output in `logs` and `out` stays. Rejects
   * if a server has reached its memory limit.
   */
  async close(): Promise<void> {
    await this.links.heal()
    const names = [...this.#nodes.keys()]
    // A broker that is still starting would outlive its supervisor, and write to its store.
    for (const name of names) this.signal(name, 'SIGKILL')
    await Promise.all(names.map(name => this.end(name, 'SIGKILL')))
    await Promise.all([...this.#nodes.values()].map(node => node.closed))
    for (const store of this.#mounted) await exec('umount', [store])
    this.#mounted = []
    for (const { store } of this.#positions.values())
      await rm(store, { recursive: true, force: true })
    reportMemory()
  }

  /** Resolves when it accepts connections or has exited; see `ended`. */
  async start(name: string): Promise<void> {
    const node = this.#node(name)
    if (node.child !== null) return
    const { program, args, env } = await this.#system.prepare(name, this.#positions)
    const position = this.#position(name)
    node.output ??= createWriteStream(join(position.directory, 'out'), { flags: 'a' })
    // `ip netns exec` would hide /sys/fs/cgroup, where Node.js finds the limit for its heap.
    const argv = ['nsenter', `--net=/run/netns/${name}`, program, ...args]
    const child = spawnServer(name, name.startsWith('ns') ? 'nameServers' : 'brokers', argv, {
      stdio: ['ignore', 'pipe', 'pipe'],
      // A group of its own: one with a stopped member gets SIGHUP when the shell that began it goes.
      detached: true,
      env: { ...process.env, ...env, ...bootOf(node) }
    })
    node.child = child
    node.closed = new Promise(resolve => child.once('close', resolve))
    node.wanted = true
    node.damageCodes = new Set()
    for (const stream of [child.stdout!, child.stderr!]) {
      stream.setEncoding('utf8').on('data', (text: string) => this.#received(node, text))
    }
    child.once('exit', () => {
      node.child = null
    })
    const deadlineMs = this.nowMs() + this.#system.startTimeoutMs
    while (node.child !== null && !(await responses(position.address, portOf(name)))) {
      if (this.nowMs() > deadlineMs) throw new Error(`${name} does not open its port`)
      await pause(POLL_MS)
    }
  }

  /** Resolves to the exit status when the process is gone; to null if it has none. */
  async end(name: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    const node = this.#node(name)
    node.wanted = false
    const { child } = node
    if (child !== null) {
      const gone = new Promise(resolve => child.once('exit', resolve))
      child.kill(signal)
      this.signal(name, 'SIGCONT')
      const timer = setTimeout(() => child.kill('SIGKILL'), STOP_TIMEOUT_MS)
      await gone
      clearTimeout(timer)
    }
    return child?.exitCode ?? null
  }

  /** Gives each of two stopped nodes the other's address. */
  async swapAddresses(one: string, other: string): Promise<void> {
    await this.links.swap(one, other)
    for (const name of [one, other]) this.#position(name).address = this.links.address(name)
  }

  /** To all processes of the node: a broker has a supervisor. */
  signal(name: string, signal: NodeJS.Signals): void {
    const pid = this.#node(name).child?.pid
    try {
      if (pid !== undefined) process.kill(-pid, signal)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error // it has just ended
    }
  }

  /** Kills a broker, but not its supervisor. */
  crash(name: string): void {
    const broker = brokerOf(this.#node(name).child?.pid ?? 0)
    if (broker !== null) process.kill(broker, 'SIGKILL')
  }

  /** Returns the path of a file that keeps the broker from starting while it exists. */
  holdFile(name: string): string {
    return `${injectSocket(this.#position(name))}.hold`
  }

  /** Nodes that should run and do not. */
  ended(): Record<string, string> {
    const gone = [...this.#nodes.values()].filter(node => node.wanted && node.child === null)
    return Object.fromEntries(gone.map(node => [node.name, node.lastLines.join('\n')]))
  }

  damageCodes(name: string): string[] {
    return [...(this.#node(name).damageCodes ?? [])]
  }

  async damage(name: string, damage: Damage, seed: number): Promise<string> {
    const done = await damageStore(
      damage,
      this.#position(name).store,
      this.#system.logFolders(name),
      new SeededRandom(seed)
    )
    return done.replace(`${this.#position(name).store}/`, '')
  }

  /** Throws noise at the broker's port for members, and resolves to the number of connections. */
  async strangers(name: string, seed: number, holdMs: number): Promise<number> {
    const findings: Findings = {
      requests: 0,
      answers: 0,
      codes: new Map(),
      noises: 0,
      complaints: []
    }
    const attackers = Array.from({ length: OUTSIDERS }, (_, n) => {
      const random = new SeededRandom(seed + n)
      const maker = new FrameMaker(random, [FIRST_GROUP])
      return new NoiseAttacker([RAFT_PORT], random, maker, findings, this.#position(name).address)
    })
    const working = attackers.map(attacker => attacker.run())
    await pause(holdMs)
    for (const attacker of attackers) attacker.stop()
    await Promise.all(working)
    return findings.noises
  }

  /** The next start takes its machine for one that was rebooted. */
  async reboot(name: string): Promise<void> {
    this.#node(name).boots += 1
  }

  /** Whether its process has written a checkpoint. LevelDB begins a new log at each start. */
  async hasCheckpoint(name: string): Promise<boolean> {
    const state = join(this.#position(name).store, 'state')
    const logs = (await readdir(state)).filter(file => file.endsWith('.log'))
    // A compaction may have deleted the file.
    const texts = logs.map(file => readFile(join(state, file), 'latin1').catch(() => ''))
    return (await Promise.all(texts)).some(text => text.includes('"clean":false'))
  }

  /** Copies the disk of a node that is down, and keeps the copy beside it. */
  async backup(name: string): Promise<void> {
    const { directory, store } = this.#position(name)
    await rm(join(directory, BACKUP), { recursive: true, force: true })
    await cp(store, join(directory, BACKUP), { recursive: true, preserveTimestamps: true })
  }

  async putBack(name: string): Promise<void> {
    const { directory, store } = this.#position(name)
    // The disk itself may be mounted there.
    for (const file of await readdir(store)) await rm(join(store, file), { recursive: true })
    await cp(join(directory, BACKUP), store, { recursive: true, preserveTimestamps: true })
    await rm(join(directory, BACKUP), { recursive: true })
  }

  /** Fills a small disk. */
  async fill(name: string): Promise<void> {
    const { store } = this.#position(name)
    const { bavail, bsize } = await statfs(store)
    const handle = await open(join(store, FILLER), 'w')
    const block = Buffer.alloc(FILLER_BLOCK_BYTES, 1)
    try {
      for (let bytes = 0; bytes <= bavail * bsize; bytes += block.length) await handle.write(block)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
    }
    await handle.close()
  }

  async free(name: string): Promise<void> {
    await rm(join(this.#position(name).store, FILLER), { force: true })
  }

  /** Resolves when the broker has taken the order. */
  inject(name: string, order: InjectOrder): Promise<void> {
    const path = injectSocket(this.#position(name))
    return new Promise((resolve, reject) => {
      const socket = connect(path, () => socket.end(JSON.stringify(order)))
      socket.resume()
      socket.once('error', reject)
      socket.once('close', () => resolve())
    })
  }

  async #makeNodes(names: readonly string[]): Promise<void> {
    await this.links.open()
    for (const name of names) {
      await this.links.addNode(name)
      this.#nodes.set(name, {
        name,
        child: null,
        wanted: false,
        output: null,
        lastLines: [],
        boots: 0
      })
    }
  }

  #received(node: Node, text: string): void {
    node.output?.write(text)
    const lines = text.split('\n').filter(line => line !== '')
    node.lastLines = [...node.lastLines, ...lines].slice(-LAST_WORDS_LINES)
    for (const line of lines) {
      const code = DAMAGE.exec(line)?.[1]
      if (code !== undefined) node.damageCodes?.add(code)
      const term = LEADS.exec(line)?.[1]
      if (term !== undefined && BROKERS.includes(node.name))
        this.#reportLeader(node.name, Number(term))
    }
  }

  #node(name: string): Node {
    const node = this.#nodes.get(name)
    if (node === undefined) throw new Error(`there is no node ${name}`)
    return node
  }

  #position(name: string): Position {
    const position = this.#positions.get(name)
    if (position === undefined) throw new Error(`there is no node ${name}`)
    return position
  }
}

/** Named only when it is not the machine's own. */
function bootOf({ name, boots }: Node): Record<string, string> {
  return boots === 0 ? {} : { LEDGERMQ_BOOT_ID: `${name} boot ${boots}` }
}

function responses(host: string, port: number): Promise<boolean> {
  return new Promise(resolve => {
    const socket = connect({ host, port, timeout: CONNECT_TIMEOUT_MS }, () => {
      resolve(true)
      socket.destroy()
    })
    socket.once('error', () => resolve(false))
    socket.once('timeout', () => {
      resolve(false)
      socket.destroy()
    })
  })
}

function pause(ms: number): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, ms))
}
