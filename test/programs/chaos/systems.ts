import { appendFile, mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import {
  controlledBrokerConfig,
  controllerConfig,
  JAVA_17_FLAGS,
  resolveClassPath,
  VERSION,
  writeLogging
} from '../../../bench/peers/rocketmq.ts'
import {
  linesOf,
  memberSettings,
  nameServerSettings,
  type Settings
} from '../../helpers/launcher.ts'
import { tieredKeys } from '../../helpers/objectStores.ts'
import { SMALL_CACHES } from '../production/contents.ts'
import {
  CLUSTER,
  FIRST_GROUP,
  SECOND_GROUP,
  settingsOf,
  THIRD_GROUP
} from '../production/definition.ts'
import { IS_PRODUCTION, SERVER_ENV } from '../production/environment.ts'
import { HARNESS_ADDRESS } from './links.ts'
import { HAS_BUCKET } from './topics.ts'

/** The members of the first group, on which faults act. */
export const BROKERS: readonly string[] = Array.from(
  { length: Number(process.env['LEDGERMQ_CHAOS_MEMBERS'] ?? 3) },
  (_, number) => `n${number}`
)
/** The members of the second group, which only the production cluster has. */
export const SECOND_BROKERS = IS_PRODUCTION ? [0, 1, 2].map(n => `n${BROKERS.length + n}`) : []
/** The members of a third group, which only a run that adds groups has. */
export const THIRD_BROKERS = [3, 4, 5].map(n => `n${BROKERS.length + n}`)
export const MEMBERS_BY_GROUP = new Map<string, readonly string[]>([
  [FIRST_GROUP, BROKERS],
  [SECOND_GROUP, SECOND_BROKERS],
  [THIRD_GROUP, THIRD_BROKERS]
])
export const NAME_SERVERS = ['ns0', 'ns1'] as const
const BROKER_PORT = 10_911
export const RAFT_PORT = 40_911
const NAME_SERVER_PORT = 9876
export const BUCKET_PORT = 9000
export const CONTROLLER_VERSION = '5.5.1'
/** The optimizing compiler would take more CPU time than a short run. */
export const QUICK_JVM = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC']
const HISTORY = {
  ...tieredKeys(`http://${HARNESS_ADDRESS}:${BUCKET_PORT}`),
  fileReservedTime: 0,
  tieredStoreRestorePointMinutes: 1
}

export interface Position {
  /** Everything of the node lies below it. */
  directory: string
  /** Its data; what is damaged. */
  store: string
  address: string
  /** Folder with the members' certificates; null if they use none, or those of production. */
  certificates: string | null
}

export interface Command {
  program: string
  args: readonly string[]
  env: Readonly<Record<string, string>>
}

/** A system under test: how its processes are started, and where its log is. */
export interface System {
  readonly name: string
  /** A member that cannot get its port within this has failed. */
  readonly startTimeoutMs: number
  /** Folders below a store that hold the replicated log. */
  logFolders(node: string): readonly string[]
  /** Writes the node's configuration and returns its start command. */
  prepare(node: string, positions: ReadonlyMap<string, Position>): Promise<Command>
}

/** Where a broker of ours takes the orders of `inject.ts`. */
export function injectSocket(position: Position): string {
  return join(position.directory, 'inject.sock')
}

export function portOf(node: string): number {
  return node.startsWith('ns') ? NAME_SERVER_PORT : BROKER_PORT
}

export function nameServerList(positions: ReadonlyMap<string, Position>): string {
  return NAME_SERVERS.map(name => `${positions.get(name)?.address}:${NAME_SERVER_PORT}`).join(';')
}

export async function openSystem(
  name: string,
  flush: string,
  segmentBytes: number
): Promise<System> {
  if (name === 'ledgermq') return new LedgerMq(flush, segmentBytes)
  if (name === 'controller')
    return inControllerMode(new RocketMq(await rocketMqClassPath(CONTROLLER_VERSION), flush))
  return new RocketMq(await rocketMqClassPath(VERSION), flush)
}

export async function rocketMqClassPath(version: string): Promise<string> {
  const classPath = await resolveClassPath(version)
  if ('reason' in classPath) throw new Error(`RocketMQ cannot be started: ${classPath.reason}.`)
  return classPath.text
}

function nameServerConfig(position: Position): string {
  return linesOf(nameServerSettings(NAME_SERVER_PORT, position.directory))
}

function brokerSettings(node: string, positions: ReadonlyMap<string, Position>): Settings {
  const { store } = positions.get(node)!
  const [name, ids] = [...MEMBERS_BY_GROUP].find(([, ids]) => ids.includes(node))!
  const placeOf = (id: string) => ({
    host: `${positions.get(id)?.address}`,
    port: BROKER_PORT,
    raftPort: RAFT_PORT
  })
  const members = new Map(ids.map(id => [id, placeOf(id)]))
  const group = { cluster: CLUSTER, name, nameServers: nameServerList(positions), members }
  return { ...memberSettings(group, node, store), storePathCommitLog: join(store, 'commitlog') }
}

function tlsOf(node: string, certificates: string): Record<string, string> {
  return {
    raftTlsKeyPath: join(certificates, `${node}.key`),
    raftTlsCertPath: join(certificates, `${node}.pem`),
    raftTlsCaPath: join(certificates, 'ca.pem')
  }
}

class LedgerMq implements System {
  readonly name = 'LedgerMQ'
  readonly startTimeoutMs = 90_000
  readonly #flush: string
  readonly #segmentBytes: number

  constructor(flush: string, segmentBytes: number) {
    this.#flush = flush
    this.#segmentBytes = segmentBytes
  }

  logFolders(): readonly string[] {
    return ['raft/data']
  }

  async prepare(node: string, positions: ReadonlyMap<string, Position>): Promise<Command> {
    const position = positions.get(node)!
    const root = process.cwd()
    const logs = join(position.directory, 'logs')
    await mkdir(logs, { recursive: true })
    const file = join(position.directory, 'conf')
    const inject = pathToFileURL(join(root, 'build/test/programs/chaos/inject.js')).href
    const env = { ROCKETMQ_HOME: root, LEDGERMQ_LOG_DIR: logs, ...SERVER_ENV }
    if (node.startsWith('ns')) {
      await writeFile(file, linesOf(settingsOf('n0', 'namesrv.conf')) + nameServerConfig(position))
      return { program: 'bin/mqnamesrv', args: ['-c', file], env }
    }
    const more = {
      mappedFileSizeCommitLog: this.#segmentBytes,
      flushDiskType: this.#flush,
      // A full disk must reject sends, not free space by deleting messages that the checkers need.
      cleanFileForciblyEnable: 'false',
      // Checks must roll back a half message before its application retries.
      transactionTimeOut: 1000,
      transactionCheckInterval: 2000,
      transactionCheckMax: 1000,
      ...(IS_PRODUCTION ? SMALL_CACHES : {}),
      ...(HAS_BUCKET ? HISTORY : {}),
      ...(position.certificates === null ? {} : tlsOf(node, position.certificates))
    }
    const own = brokerSettings(node, positions)
    await writeFile(file, linesOf({ ...settingsOf(node, 'broker.conf'), ...own, ...more }))
    return {
      program: 'bin/mqbroker',
      args: ['-c', file],
      env: {
        ...env,
        LEDGERMQ_NODE_OPTIONS: `--import=${inject}`,
        LEDGERMQ_CHAOS_SOCKET: injectSocket(position)
      }
    }
  }
}

/** The original with DLedger, as its samples configure it. */
class RocketMq implements System {
  readonly name = `RocketMQ ${VERSION} DLedger`
  readonly startTimeoutMs = 120_000
  readonly #classPath: string
  readonly #flush: string

  constructor(classPath: string, flush: string) {
    this.#classPath = classPath
    this.#flush = flush
  }

  logFolders(node: string): readonly string[] {
    return [`dledger-${node}/data`]
  }

  async prepare(node: string, positions: ReadonlyMap<string, Position>): Promise<Command> {
    const position = positions.get(node)!
    await mkdir(position.directory, { recursive: true })
    await writeLogging(position.directory)
    const file = join(position.directory, 'conf.properties')
    const isNameServer = node.startsWith('ns')
    const more = { sendMessageThreadPoolNums: 16, flushDiskType: this.#flush }
    await writeFile(
      file,
      isNameServer
        ? nameServerConfig(position)
        : linesOf({ ...brokerSettings(node, positions), ...more })
    )
    const heap = isNameServer ? '256m' : '1g'
    const main = isNameServer ? 'namesrv.NamesrvStartup' : 'broker.BrokerStartup'
    return {
      program: 'java',
      args: [
        ...[`-Xms${heap}`, `-Xmx${heap}`, ...JAVA_17_FLAGS, `-Duser.home=${position.directory}`],
        ...['-cp', this.#classPath, `org.apache.rocketmq.${main}`, '-c', file]
      ],
      env: { ROCKETMQ_HOME: position.directory }
    }
  }
}

/** Overrides the settings for DLedger. The first name server hosts the controller. */
function inControllerMode(dledger: RocketMq): System {
  return {
    name: `RocketMQ ${CONTROLLER_VERSION} controller`,
    startTimeoutMs: dledger.startTimeoutMs,
    logFolders: () => ['commitlog'],
    async prepare(node, positions) {
      const command = await dledger.prepare(node, positions)
      const file = command.args.at(-1)!
      const { directory, address } = positions.get(node)!
      const controller = `${positions.get(NAME_SERVERS[0])!.address}:${RAFT_PORT}`
      const more = { enableDLegerCommitLog: 'false', brokerIP2: address }
      if (node === NAME_SERVERS[0]) await appendFile(file, controllerConfig(controller, directory))
      if (BROKERS.includes(node))
        await appendFile(file, controlledBrokerConfig(controller, BROKER_PORT) + linesOf(more))
      return { ...command, args: [...QUICK_JVM, ...command.args] }
    }
  }
}
