import { cp, mkdir, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { basename, join, resolve } from 'node:path'
import process from 'node:process'
import { Admin } from '../../src/client/index.ts'
import { readCluster } from '../../src/launch/fastTry/cluster.ts'
import { run } from '../../src/launch/fastTry/commands.ts'
import { parsePortOffset, readLayout } from '../../src/launch/fastTry/layout.ts'
import { Processes } from '../../src/launch/fastTry/processes.ts'
import type { FastTrySession } from '../../src/launch/fastTry/session.ts'
import { MEMORY_VARIABLE } from '../../src/launch/startup/memory.ts'
import { createRealPlatform, writeMemberCertificates } from '../../src/platform/index.ts'
import { LOADS, type Load, type Space, type Timing, type ZoneDelays } from '../harness/options.ts'
import { rested } from '../harness/processes.ts'
import {
  ACCOUNTS,
  createUser,
  OPERATOR,
  SECURITY_NAMES,
  type Security
} from '../harness/security.ts'
import { mountSmallDisks } from '../harness/smallDisks.ts'
import {
  loadArgs,
  makeDirectory,
  pidArgs,
  runLoad,
  type System,
  type Target
} from '../harness/system.ts'
import { Zones } from '../harness/zones.ts'
import type { Report } from '../loads/window.ts'

export const QUEUES = 4
/**
 * Puts brokers on odd ports from 51911 up. Linux assigns even ports to connections, and odd ones
 * below 46884 to listeners on port 0.
 */
const PORT_OFFSET_DEFAULT = '21000'
const CLUSTER = 'RaftCluster'
/** `mappedFileSizeCommitLog`, as the sample configuration leaves it. */
const SEGMENT_BYTES = 1024 ** 3

/** Our clusters run side by side, each in its own slot. */
const OFFSET_BETWEEN = 100
export const POSITIONS = {
  warm: 0,
  fresh: 1,
  empty: 2,
  full: 3,
  start: 4,
  accounts: 5,
  tls: 6,
  others: 7
} as const
const WARM_POLL_MS = 200
const WARM_TIMEOUT_MS = 120_000

/** `rootWith` fills in the folder and the member's id. */
const MEMBER_TLS = [
  'raftTlsKeyPath=%ROOT%/%ID%.key',
  'raftTlsCertPath=%ROOT%/%ID%.pem',
  'raftTlsCaPath=%ROOT%/ca.pem'
]
const SECURITY_SETTINGS = { open: [], accounts: ACCOUNTS, tls: [...ACCOUNTS, ...MEMBER_TLS] }

/** Differences from this build without access control. */
export interface Variant {
  readonly security?: Security
  /** Another built checkout. */
  readonly checkout?: string
  /** The memory budget of each server. Default: the machine's memory. */
  readonly memoryMib?: number
  readonly zones?: ZoneDelays | null
  /** Size of a disk for each broker, which needs root. Default: they share the machine's. */
  readonly diskMib?: number
}

/**
 * Our own cluster, as fast-try starts it from the sample configuration: SYNC_FLUSH, nothing turned off. In warm space it
 * has `warmMapedFileEnable=true` besides, and no measurement begins before what it will write to is filled with zeros.
 */
export class LedgerMq implements System {
  readonly name: string
  readonly space: Space
  readonly security: Security
  readonly #checkout: string
  readonly #memoryMib: number | undefined
  readonly #diskMib: number | undefined
  #unmount: (() => void) | null = null
  #root: string
  readonly #position: number
  /** Lines that the brokers' configuration has besides. */
  readonly #settings: readonly string[]
  readonly #zones: Zones
  /** Variables that the servers get besides those of this process. */
  #variables: Record<string, string> = {}
  #session: FastTrySession | null = null

  /** `settings`: `key=value` each, for the configuration of all three brokers. */
  constructor(
    space: Space,
    position: keyof typeof POSITIONS | number = space,
    settings: readonly string[] = [],
    { security = 'open', checkout, memoryMib, diskMib, zones = null }: Variant = {}
  ) {
    this.security = security
    this.#root = this.#checkout = resolve(checkout ?? '.')
    this.#memoryMib = memoryMib
    this.#diskMib = diskMib
    this.#zones = new Zones(zones)
    this.space = space
    this.#position = typeof position === 'number' ? position : POSITIONS[position]
    this.#settings = [
      ...(space === 'warm' ? ['warmMapedFileEnable=true'] : []),
      ...SECURITY_SETTINGS[security],
      ...settings
    ]
    const build = checkout === undefined ? '' : ` of ${basename(this.#checkout)}`
    this.name = `LedgerMQ${build}, ${space}${SECURITY_NAMES[security]}`
  }

  async start(): Promise<null> {
    const platform = createRealPlatform()
    if (this.#settings.length > 0) this.#root = await rootWith(this.#settings, this.#root)
    const first = parsePortOffset(process.env['PORT_OFFSET'] ?? PORT_OFFSET_DEFAULT)
    const offset = first + this.#position * OFFSET_BETWEEN
    const layout = await readLayout(this.#root, offset, platform.disk)
    this.#session = {
      platform,
      layout,
      processes: new Processes(this.#root, platform),
      credentials: this.security === 'open' ? {} : OPERATOR,
      print: () => {},
      mqadmin: async () => 0
    }
    await run(this.#session, 'clean', null)
    if (this.#diskMib !== undefined) this.#unmount = mountSmallDisks(this.stores, this.#diskMib)
    const raftPorts = layout.brokers.flatMap(({ port, ports }) => ports.filter(p => p !== port))
    this.#variables = await this.#zones.start(raftPorts)
    if (this.#memoryMib !== undefined) this.#variables[MEMORY_VARIABLE] = String(this.#memoryMib)
    if (this.security === 'tls') {
      await writeMemberCertificates(platform.disk, this.#root, ['n0', 'n1', 'n2'], false)
      this.#variables['JAVA_OPT_EXT'] =
        `${process.env['JAVA_OPT_EXT'] ?? ''} -Dtls.enable=true -Dtls.client.authServer=false`
    }
    await this.#withVariables(() => run(this.#session!, 'start', null))
    if (this.security !== 'open') await this.#createUser()
    await this.createTopics(LOADS.map(({ topic }) => topic))
    return null
  }

  /** Runs `launch` with the servers' variables, which they inherit from this process. */
  async #withVariables(launch: () => Promise<unknown>): Promise<void> {
    const { env } = process
    process.env = { ...env, ...this.#variables }
    await launch().finally(() => {
      process.env = env
    })
  }

  /** @throws when one of them is not known to the name server in time. */
  async createTopics(names: readonly string[], queues = QUEUES): Promise<void> {
    const admin = this.#admin()
    for (const name of names) await admin.createTopic(CLUSTER, name, { queues })
    await admin.close()
  }

  async #createUser(): Promise<void> {
    const admin = this.#admin()
    const { address } = await this.target()
    await createUser(admin, address)
    await admin.close()
  }

  #admin(): Admin {
    const { platform, layout, credentials } = this.#session!
    return new Admin({ nameServers: layout.namesrvAddress, platform, ...credentials })
  }

  async measure(load: Load, timing: Timing): Promise<Report> {
    return runLoad('loads/sendLoad.js', [
      ...(await this.#address()),
      ...topicArgs(load),
      ...loadArgs(load, timing)
    ])
  }

  /** Sends at least so many messages, in whole requests. */
  async fill(load: Load, messages: number): Promise<void> {
    const whole = Math.ceil(messages / load.batch) * load.batch
    await runLoad('loads/sendLoad.js', [
      ...(await this.#address()),
      ...topicArgs(load),
      ...loadArgs(load, { seconds: 0, warmupSeconds: 0, rate: null }),
      ...['--messages', String(whole)]
    ])
  }

  /** Reads everything that was sent under a load, or with other arguments of pullLoad.ts. */
  async consume(load: Load, args: readonly string[] = []): Promise<Report> {
    const topic = ['--topic', load.topic, '--queues', String(load.queues ?? QUEUES)]
    return runLoad('loads/pullLoad.js', [...(await this.#address()), ...topic, ...args])
  }

  async stop(): Promise<void> {
    if (this.#unmount !== null) await run(this.#session!, 'stop', null).then(this.#unmount)
    this.#unmount = null
    if (this.#session !== null) await run(this.#session, 'clean', null)
    await this.#zones.stop()
    if (this.#root !== this.#checkout) await rm(this.#root, { recursive: true, force: true })
  }

  /** In warm space: the segment in use and the spare are zeros, or messages, to their end. */
  async rest(): Promise<void> {
    if (this.space !== 'warm') return
    const endMs = performance.now() + WARM_TIMEOUT_MS
    for (const store of this.stores) {
      const data = join(store, 'raft', 'data')
      while (!(await isWarm(data))) {
        if (performance.now() > endMs) throw new Error(`${data} is not warm in time`)
        await new Promise(resolve => setTimeout(resolve, WARM_POLL_MS))
      }
    }
  }

  /** Resolves when all brokers have finished their earlier work. */
  async idle(): Promise<void> {
    const { leaderPid, followerPids } = await this.target()
    await Promise.all([leaderPid, ...followerPids].map(pid => rested(String(pid))))
    await this.rest()
  }

  /** Which broker leads may change between two rounds. */
  async target(): Promise<Target> {
    const { layout, processes } = this.#session!
    const { leader } = await readCluster(this.#session!)
    if (leader === null) throw new Error('the cluster has no leader')
    const followers = layout.brokers.filter(member => member !== leader)
    const pids = await Promise.all(
      [leader, ...followers].map(
        // Older builds have no supervisor.
        async member => (await processes.brokerPid(member)) ?? processes.pid(member)
      )
    )
    if (pids.includes(null)) throw new Error('a broker has ended')
    const [leaderPid = 0, ...followerPids] = pids as number[]
    return {
      nameServer: layout.namesrvAddress,
      address: addressOf(leader),
      leaderPid,
      followerPids
    }
  }

  /** Holds logs and all other data of all three. */
  get directory(): string {
    return this.#session!.layout.stateDirectory
  }

  /** The brokers' directories, in the order of their names. */
  get stores(): string[] {
    return ['node00', 'node01', 'node02'].map(node => join(this.directory, node))
  }

  /** Returns the brokers' addresses, in the order of their names. */
  get addresses(): string[] {
    return this.#session!.layout.brokers.map(addressOf)
  }

  /** `name=pid` words of the brokers in the order of their names. */
  async pidWords(): Promise<string[]> {
    const { layout, processes } = this.#session!
    const pids = await Promise.all(layout.brokers.map(member => processes.brokerPid(member)))
    return layout.brokers.map((member, i) => `${member.name}=${pids[i]}`)
  }

  /** Ends the brokers with SIGTERM, the leader last. */
  async stopBrokers(): Promise<void> {
    const { layout, processes } = this.#session!
    const { leader } = await readCluster(this.#session!)
    const followers = layout.brokers.filter(member => member !== leader)
    await Promise.all(followers.map(member => processes.stop(member)))
    if (leader !== null) await processes.stop(leader)
  }

  /** Kills one broker and its supervisor with SIGKILL. */
  async killBroker(address: string): Promise<void> {
    const { layout, processes } = this.#session!
    const member = layout.brokers.find(each => addressOf(each) === address)!
    for (const pid of await Promise.all([processes.pid(member), processes.brokerPid(member)]))
      process.kill(pid!, 'SIGKILL')
  }

  /** kill -9 of all three at once. */
  async killBrokers(): Promise<void> {
    const { layout, processes } = this.#session!
    await Promise.all(layout.brokers.map(member => processes.kill(member)))
  }

  /** Starts all three at once; resolves when each has opened its port. */
  async startBrokers(): Promise<void> {
    const { layout, processes } = this.#session!
    await this.#withVariables(() =>
      Promise.all(layout.brokers.map(member => processes.start(member)))
    )
  }

  async #address(): Promise<string[]> {
    const { address, leaderPid, followerPids } = await this.target()
    return ['--address', address, '--security', this.security, ...pidArgs(leaderPid, followerPids)]
  }
}

function topicArgs({ topic, batch, queues = QUEUES, topics = 1, rotate = false }: Load): string[] {
  const counts = ['--batch', String(batch), '--queues', String(queues), '--topics', String(topics)]
  return ['--topic', topic, ...counts, ...(rotate ? ['--rotate'] : [])]
}

function addressOf({ port }: { port: number }): string {
  return `127.0.0.1:${port}`
}

async function isWarm(data: string): Promise<boolean> {
  const names = (await readdir(data)).sort()
  const newest = names.findLast(name => /^\d+$/.test(name))
  if (newest === undefined || !names.includes('spare')) return false
  const sizes = await Promise.all([newest, 'spare'].map(name => stat(join(data, name))))
  return sizes.every(({ size }) => size === SEGMENT_BYTES)
}

/** A directory that fast-try treats as this repository, with additional configuration. */
async function rootWith(settings: readonly string[], repository: string): Promise<string> {
  const root = await makeDirectory('settings')
  for (const name of ['bin', 'build']) await symlink(join(repository, name), join(root, name))
  const samples = join(root, 'conf', 'dledger')
  await mkdir(samples, { recursive: true })
  await cp(join(repository, 'conf', 'dledger'), samples, { recursive: true })
  for (const name of await readdir(samples)) {
    const text = await readFile(join(samples, name), 'latin1')
    const id = basename(name, '.conf').replace('broker-', '')
    const more = settings.join('\n').replaceAll('%ROOT%', root).replaceAll('%ID%', id)
    await writeFile(join(samples, name), `${text}\n${more}\n`)
  }
  return root
}
