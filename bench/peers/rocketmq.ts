import { type ChildProcess, execFile } from 'node:child_process'
import { copyFile, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { delimiter, join } from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { Admin } from '../../src/client/index.ts'
import { createRealPlatform } from '../../src/platform/index.ts'
import { LOADS, type Load, type Timing, type ZoneDelays } from '../harness/options.ts'
import {
  ACCOUNTS,
  createUser,
  OPERATOR,
  SECURITY_NAMES,
  type Security,
  USER
} from '../harness/security.ts'
import {
  Children,
  freePorts,
  loadArgs,
  makeDirectory,
  pidArgs,
  runLoad,
  type System,
  type Target,
  until
} from '../harness/system.ts'
import { JVM_WARM_UP_SECONDS } from '../harness/warmUp.ts'
import { Zones } from '../harness/zones.ts'
import type { Report } from '../loads/window.ts'

const exec = promisify(execFile)
export const VERSION = '4.9.7'
/** Version of the Java producer; its class path holds the client only. */
export const CLIENT_VERSION = '4.9.8'
/** RocketMQ's default, as a line for `more`. */
export const NO_FSYNC = 'flushDiskType=ASYNC_FLUSH'
const NODES = 3
/** A broker also listens on its configured port minus 2 and plus 1. */
const PORTS_PER_BROKER = 4
const START_TIMEOUT_MS = 180_000
const CALL_TIMEOUT_MS = 2000
export const LEDGER_CLUSTER = 'RaftCluster'
export const LEDGER_NAME = 'RaftNode00'
const QUEUES = 4
const LEADER_BROKER_ID = 0
/** Access control of 5.x. Its brokers accept TLS by default, with a certificate of their own. */
const USERS = [
  ...ACCOUNTS,
  `innerClientAuthenticationCredentials=${JSON.stringify(OPERATOR)}`,
  'authenticationMetadataProvider=org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider',
  'authorizationMetadataProvider=org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider'
]
const PLAIN_ACL = `accounts:
  - accessKey: ${USER.accessKey}
    secretKey: ${USER.secretKey}
    defaultTopicPerm: PUB|SUB
    defaultGroupPerm: SUB
`

/** The system's own start scripts open these to its mapped files, which Java 17 keeps closed otherwise. */
export const JAVA_17_FLAGS = [
  '--add-opens=java.base/jdk.internal.ref=ALL-UNNAMED',
  '--add-opens=java.base/sun.nio.ch=ALL-UNNAMED',
  '--add-opens=java.base/java.nio=ALL-UNNAMED',
  '--add-exports=java.base/jdk.internal.ref=ALL-UNNAMED'
]

/**
 * RocketMQ: three brokers and a name server, from the artifacts in Maven Central.
 *
 * - `dledger`: the samples in its `conf/dledger`, which acknowledge when a majority has the message in memory, before any fsync.
 * - `controller` (5.0 and later): the name server hosts the controller. The master acknowledges after its own fsync,
 *   when one slave has the message too.
 */
export class RocketMq implements System {
  readonly space = 'fresh'
  readonly warmUpSecondsMin = JVM_WARM_UP_SECONDS
  readonly name: string
  readonly security: Security
  readonly #version: string
  readonly #mode: 'dledger' | 'controller'
  readonly #children = new Children()
  readonly #zones: Zones
  #directory: string
  readonly #isKept: boolean
  #namesrvAddress = ''
  #admin: Admin | null = null
  readonly #heap: string
  readonly #more: readonly string[]
  /** Processes of the brokers by port. */
  readonly #brokers = new Map<number, ChildProcess>()

  /**
   * `heap`: of each broker. `more`: lines for their configuration. `directory`: for the stores, which
   * are then kept.
   */
  constructor({
    version = VERSION,
    mode = 'dledger' as 'dledger' | 'controller',
    heap = '1g',
    more = [] as readonly string[],
    security = 'open' as Security,
    directory = '',
    zones = null as ZoneDelays | null
  } = {}) {
    this.#zones = new Zones(zones)
    this.#directory = directory
    this.#isKept = directory !== ''
    this.security = security
    this.#mode = mode
    const flush = mode === 'dledger' || more.includes(NO_FSYNC) ? 'no fsync' : 'fsync'
    const kind = `${mode === 'dledger' ? 'DLedger' : 'controller'}, ${flush}`
    this.name = `RocketMQ ${version} ${kind}${SECURITY_NAMES[security]}`
    this.#version = version
    this.#heap = heap
    const access = version < '5' ? ['aclEnable=true'] : USERS
    this.#more = security === 'open' ? more : [...access, ...more]
  }

  async start(): Promise<string | null> {
    const classPath = await resolveClassPath(this.#version)
    if ('reason' in classPath) return classPath.reason
    this.#directory ||= await makeDirectory('rocketmq')
    await writeLogging(this.#directory)
    if (this.security !== 'open')
      await writeFile(join(this.#directory, 'conf/plain_acl.yml'), PLAIN_ACL)
    const firstPort = await freePorts(NODES * PORTS_PER_BROKER + NODES + 1)
    const raftPort = firstPort + NODES * PORTS_PER_BROKER
    const namesrvPort = raftPort + NODES
    this.#namesrvAddress = `127.0.0.1:${namesrvPort}`

    const peers = Array.from({ length: NODES }, (_, i) => `n${i}-127.0.0.1:${raftPort + i}`)
    const controller = controllerConfig(`127.0.0.1:${raftPort}`, this.#directory)
    const namesrvFile = join(this.#directory, 'namesrv.conf')
    await writeFile(
      namesrvFile,
      `listenPort=${namesrvPort}\nkvConfigPath=${this.#directory}/kvConfig.json\n${this.#mode === 'controller' ? controller : ''}`
    )
    this.#java(classPath.text, '512m', 'org.apache.rocketmq.namesrv.NamesrvStartup', namesrvFile)

    const ports = Array.from({ length: NODES }, (_, i) => firstPort + i * PORTS_PER_BROKER + 2)
    const variables = await this.#zones.start(
      ports.map((port, i) => (this.#mode === 'dledger' ? raftPort + i : haPortOf(port)))
    )
    for (const [i, port] of ports.entries()) {
      const file = join(this.#directory, `broker-n${i}.conf`)
      await writeFile(file, this.#config(i, port, this.#namesrvAddress, peers))
      const main = 'org.apache.rocketmq.broker.BrokerStartup'
      this.#brokers.set(port, this.#java(classPath.text, this.#heap, main, file, variables))
    }
    const hasUsers = this.security !== 'open' && this.#version >= '5'
    this.#admin = new Admin({
      ...(hasUsers ? OPERATOR : {}),
      nameServers: this.#namesrvAddress,
      platform: createRealPlatform(),
      callTimeoutMs: hasUsers ? START_TIMEOUT_MS : CALL_TIMEOUT_MS
    })
    const { address } = await this.target()
    if (hasUsers) await createUser(this.#admin, address)
    if (this.#mode === 'controller') {
      // The master rejects sends until the slaves have joined its in-sync set.
      const probe = { seconds: 1, warmupSeconds: 0, rate: null }
      await until(START_TIMEOUT_MS, () => this.measure(LOADS[0]!, probe))
    }
    return null
  }

  async measure(load: Load, timing: Timing): Promise<Report> {
    const { address, leaderPid, followerPids } = await this.target()
    return runLoad('loads/sendLoad.js', [
      ...['--address', address, '--topic', load.topic],
      ...['--batch', String(load.batch), '--queues', String(QUEUES), '--security', this.security],
      ...(load.rotate ? ['--rotate'] : []),
      ...loadArgs(load, timing),
      ...pidArgs(leaderPid, followerPids)
    ])
  }

  async target(): Promise<Target> {
    const leader = await until(START_TIMEOUT_MS, () => this.#leaderPort())
    return {
      nameServer: this.#namesrvAddress,
      address: `127.0.0.1:${leader}`,
      leaderPid: this.#brokers.get(leader)!.pid!,
      followerPids: [...this.#brokers]
        .filter(([port]) => port !== leader)
        .map(([, child]) => child.pid!)
    }
  }

  /** Contains the stores of all brokers. */
  get directory(): string {
    return this.#directory
  }

  /** listenPorts of all brokers. */
  get addresses(): string[] {
    return [...this.#brokers.keys()].map(port => `127.0.0.1:${port}`)
  }

  /** Kills one broker with SIGKILL. */
  killBroker(address: string): Promise<void> {
    return ended(this.#brokers.get(Number(address.split(':').at(-1)))!, 'SIGKILL')
  }

  async stop(): Promise<void> {
    await this.#admin?.close()
    await this.#children.stop()
    await this.#zones.stop()
    if (this.#directory !== '' && !this.#isKept)
      await rm(this.#directory, { recursive: true, force: true })
  }

  #java(
    classPath: string,
    heap: string,
    main: string,
    config: string,
    variables: Record<string, string> = {}
  ): ChildProcess {
    const args = [
      ...[`-Xms${heap}`, `-Xmx${heap}`, ...JAVA_17_FLAGS],
      ...[`-Duser.home=${this.#directory}`, '-cp', classPath, main, '-c', config]
    ]
    const env = { ROCKETMQ_HOME: this.#directory, ...variables }
    return this.#children.spawn('java', args, `${config}.out`, env)
  }

  #config(i: number, port: number, namesrv: string, peers: readonly string[]): string {
    const store = join(this.#directory, `n${i}`)
    const dledger = `enableDLegerCommitLog=true
dLegerGroup=${LEDGER_NAME}
dLegerPeers=${peers.join(';')}
dLegerSelfId=n${i}
sendMessageThreadPoolNums=16`
    const controller = controlledBrokerConfig(peers[0]!.replace('n0-', ''), port)
    return `brokerClusterName=${LEDGER_CLUSTER}
brokerName=${LEDGER_NAME}
brokerIP1=127.0.0.1
brokerIP2=127.0.0.1
listenPort=${port}
namesrvAddr=${namesrv}
storePathRootDir=${store}
storePathCommitLog=${store}/commitlog
${this.#mode === 'dledger' ? dledger : controller}
${this.#more.join('\n')}
`
  }

  async #leaderPort(): Promise<number | null> {
    const groups = await this.#admin!.nameServers.clusterBrokers(LEDGER_CLUSTER)
    for (const { addresses } of groups) {
      const port = Number(addresses.get(LEADER_BROKER_ID)?.split(':').at(-1))
      if (this.#brokers.has(port)) return port
    }
    return null
  }
}

/** Returns the settings of a name server that hosts the only controller, at `address`. */
export function controllerConfig(address: string, directory: string): string {
  return `enableControllerInNamesrv=true
controllerDLegerGroup=controller
controllerDLegerPeers=n0-${address}
controllerDLegerSelfId=n0
controllerStorePath=${directory}/controller
`
}

function haPortOf(listenPort: number): number {
  return listenPort + 1
}

/** Returns the settings of a broker in controller mode whose `listenPort` is `port`. */
export function controlledBrokerConfig(controller: string, port: number): string {
  return `enableControllerMode=true
controllerAddr=${controller}
brokerId=-1
brokerRole=SLAVE
haListenPort=${haPortOf(port)}
flushDiskType=SYNC_FLUSH
totalReplicas=${NODES}
inSyncReplicas=2
minInSyncReplicas=2
`
}

/** Resolves when the process has ended. */
export async function ended(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exit = new Promise(resolve => child.once('exit', resolve))
  child.kill(signal)
  await exit
}

/** Directory that keeps whatever was downloaded or compiled. */
export function mavenCache(version = VERSION, peer = 'rocketmq'): string {
  return join(
    process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'),
    `ledgermq-bench/${peer}-${version}`
  )
}

/** A class path, or why there is none. */
type ClassPath = { text: string } | { reason: string }

export function resolveClassPath(version = VERSION): Promise<ClassPath> {
  const parts = version === CLIENT_VERSION ? 'client' : version < '5' ? 'servers' : 'servers,proxy'
  return mavenClassPath('rocketmq', version, [`-P${parts}`])
}

/** Resolves `bench/peers/<peer>.pom.xml`, from a file in the cache or by Maven. */
export async function mavenClassPath(
  peer: string,
  version: string,
  profiles: readonly string[] = []
): Promise<ClassPath> {
  try {
    await exec('java', ['-version'])
  } catch {
    return { reason: 'no java on the PATH' }
  }
  const cache = mavenCache(version, peer)
  const file = join(cache, 'classpath')
  const known = await readFile(file, 'utf8').catch(() => '')
  if (known !== '' && (await allReadable(known))) return { text: known }
  await mkdir(cache, { recursive: true })
  const pom = join(cache, 'pom.xml')
  await copyFile(join(process.cwd(), `bench/peers/${peer}.pom.xml`), pom)
  try {
    await exec('mvn', [
      ...['-q', '-B', '-f', pom, `-D${peer}.version=${version}`, ...profiles],
      'org.apache.maven.plugins:maven-dependency-plugin:3.6.1:build-classpath',
      `-Dmdep.outputFile=${file}`
    ])
  } catch (error) {
    const { stdout, code } = error as { stdout?: string; code?: number | string }
    if (code === 'ENOENT') return { reason: 'no mvn on the PATH, which fetches its artifacts' }
    return { reason: `Maven does not get its artifacts: ${stdout?.split('\n')[0] ?? error}` }
  }
  return { text: await readFile(file, 'utf8') }
}

/** Maven's repository may have been emptied meanwhile. */
async function allReadable(classPath: string): Promise<boolean> {
  const { disk } = createRealPlatform()
  const found = await Promise.all(classPath.split(delimiter).map(jar => disk.exists(jar)))
  return !found.includes(false)
}

/** Without these two files its processes do not start. */
export async function writeLogging(home: string): Promise<void> {
  await mkdir(join(home, 'conf'), { recursive: true })
  const text = `<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%d %p %m%n</pattern></encoder>
  </appender>
  <root level="WARN"><appender-ref ref="out"/></root>
</configuration>
`
  for (const name of ['logback_broker.xml', 'logback_namesrv.xml']) {
    await writeFile(join(home, 'conf', name), text)
  }
}
