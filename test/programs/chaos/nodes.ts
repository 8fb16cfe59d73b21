import { execFile } from 'node:child_process'
import { cp, mkdir, open, readdir, readFile, rm, statfs } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { writeMemberCertificates } from '../../../src/platform/index.ts'
import { SeededRandom } from '../../helpers/seededRandom.ts'
import { FIRST_GROUP } from '../production/definition.ts'
import { IS_PRODUCTION, platform } from '../production/environment.ts'
import { LimitedLauncher, reportMemory } from '../production/servers.ts'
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
  /** It was started and nobody has ended it. */
  wanted: boolean
  lastLines: string[]
  /** The codes of the lines about damage that it has logged since its last start. */
  damageCodes?: Set<string>
  /** Number of reboots of its machine. */
  boots: number
}

/** The cluster's processes, each in a network namespace of its own. */
export class Nodes {
  readonly links = new Links()
  /** Each episode has its own, for its folder. */
  launcher!: LimitedLauncher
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
    this.launcher = new LimitedLauncher(join(this.#root, `episode-${episode}`))
    this.launcher.onOutput = (name, text) => this.#received(name, text)
    for (const node of this.#nodes.values()) node.boots = 0
    const certificates = encrypted && !IS_PRODUCTION ? this.launcher.path('certificates') : null
    if (certificates !== null)
      await writeMemberCertificates(platform.disk, certificates, BROKERS, false)
    for (const name of names) {
      const directory = this.launcher.path(name)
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
   * Ends all nodes and takes their disks away. Only their output in `logs` and `<name>.out` stays.
   * Rejects if a server has reached its memory limit.
   */
  async close(): Promise<void> {
    await this.links.heal()
    for (const node of this.#nodes.values()) node.wanted = false
    await this.launcher?.killAll()
    for (const store of this.#mounted) await exec('umount', [store])
    this.#mounted = []
    for (const { store } of this.#positions.values())
      await rm(store, { recursive: true, force: true })
    reportMemory()
  }

  /** Resolves when it accepts connections or has exited; see `ended`. */
  async start(name: string): Promise<void> {
    const node = this.#node(name)
    if (this.launcher.isRunning(name)) return
    const { program, args, env } = await this.#system.prepare(name, this.#positions)
    const position = this.#position(name)
    // `ip netns exec` would hide /sys/fs/cgroup, where Node.js finds the limit for its heap.
    const argv = ['nsenter', `--net=/run/netns/${name}`, program, ...args]
    this.launcher.launch(name, argv, { ...env, ...bootOf(node) })
    node.wanted = true
    node.damageCodes = new Set()
    const deadlineMs = this.nowMs() + this.#system.startTimeoutMs
    while (this.launcher.isRunning(name) && !(await responses(position.address, portOf(name)))) {
      if (this.nowMs() > deadlineMs) throw new Error(`${name} does not open its port`)
      await pause(POLL_MS)
    }
  }

  /** Resolves to the exit status when the process is gone; to null if it has none. */
  end(name: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<number | null> {
    this.#node(name).wanted = false
    const ended = this.launcher.stop(name, signal)
    this.signal(name, 'SIGCONT')
    return ended
  }

  /** Gives each of two stopped nodes the other's address. */
  async swapAddresses(one: string, other: string): Promise<void> {
    await this.links.swap(one, other)
    for (const name of [one, other]) this.#position(name).address = this.links.address(name)
  }

  /** To all processes of the node: a broker has a supervisor. */
  signal(name: string, signal: NodeJS.Signals): void {
    this.launcher.signalGroup(name, signal)
  }

  /** Returns the path of a file that keeps the broker from starting while it exists. */
  holdFile(name: string): string {
    return `${injectSocket(this.#position(name))}.hold`
  }

  /** Nodes that should run and do not. */
  ended(): Record<string, string> {
    const gone = [...this.#nodes.values()].filter(
      node => node.wanted && !this.launcher.isRunning(node.name)
    )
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
      this.#nodes.set(name, { name, wanted: false, lastLines: [], boots: 0 })
    }
  }

  #received(name: string, text: string): void {
    const node = this.#nodes.get(name)
    if (node === undefined) return // a proxy or gateway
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
