import { join } from 'node:path'
import { type Disk, readText } from '../../platform/index.ts'
import { compareText, inFile, readSettings } from '../../protocol/index.ts'
import { type ConfigCopy, effectiveText } from './configCopy.ts'

/** `dLegerSelfId` of the three brokers that bootstrap the group. */
const BOOTSTRAP_IDS = ['n0', 'n1', 'n2'] as const
/** `dLegerSelfId` of brokers that can be added. */
const SPARE_IDS = ['n3', 'n4'] as const
/** Folder of `conf` with one Raft group. */
export const RAFT_CONF = 'dledger'
/** Three groups, each with a member on each of three machines. */
export const GROUPS_CONF = '3m-3g'
/** The first two of these groups. It has no folder of its own. */
const TWO_GROUPS_CONF = '3m-2g'
/** The layouts with one, two and three Raft groups. */
export const RAFT_CONFS: readonly string[] = [RAFT_CONF, TWO_GROUPS_CONF, GROUPS_CONF]
/** All layouts that can be started; the middle ones have masters and slaves. */
export const CONFS: readonly string[] = [
  RAFT_CONF,
  '2m-noslave',
  '2m-2s-async',
  '2m-2s-sync',
  GROUPS_CONF
]
/**
 * Ports of masters and slaves, whose files specify none. Each needs three: see `vipChannelEnabled`.
 */
const FIRST_PORT = 10_911
const PORT_STRIDE = 20

export const LOOPBACK = '127.0.0.1'
const NAMESRV_PORT = 9876
const PROXY_PORT = 8081
/** The proxy's port for clients of the remoting protocol. */
const PROXY_REMOTING_PORT = 8080
const DASHBOARD_PORT = 8082
const AMQP_PORT = 5_672
const MQTT_PORTS = { mqttPort: 1_883, mqttTlsPort: 8_883, mqttWebSocketPort: 8_083 } as const
/**
 * Settings that Eclipse Paho's interoperability suite expects of a server: a forbidden filter and a
 * server keep alive.
 */
const MQTT_SUITE = 'forbiddenFilters=test/nosubscribe\nkeepAliveMaxSeconds=60\ntopicAliasMaximum=32'
/** The object store uses this port and the next seven. */
const OBJECT_STORE_PORT = 8_333
const OBJECT_STORE_KEYS = { accessKey: 'fast-try', secretKey: 'fast-try-secret' }
/** Parent of the stores in the sample configuration files. */
const SAMPLE_ROOT = '/tmp/rmqstore'
const PORT_OFFSET_MAX = 65_535 - 40_915

/** A process of the local cluster. */
export interface Member {
  name: string
  /** Port for clients. */
  port: number
  /** Ports that must be free before the start. */
  ports: number[]
  /** Written before the start if missing. */
  config: ConfigCopy
  /** Program in `bin` with its arguments. */
  command: string[]
  /**
   * Part of the line that it prints when it serves. Its port alone proves nothing if it first opens
   * and closes the port to check that it is free.
   */
  startupText: string | undefined
  logDirectory: string
  outputFile: string
  pidFile: string
}

export interface Layout {
  /** Folder of `conf` with the files of the brokers. */
  conf: string
  clusterName: string
  /** Directory of all data, logs and pid files; `clean` removes it. */
  stateDirectory: string
  /** `brokerIP1`: `LOOPBACK` for a closed cluster, or empty for an address of this machine. */
  host: string
  namesrvAddress: string
  namesrv: Member
  /** The bootstrap members of the group, or all masters and slaves. */
  brokers: Member[]
  /** Spare brokers: started by name the first time, and with the others from then on. */
  spares: Member[]
  /**
   * Proxy for gRPC clients, gateways for MQTT and AMQP, and dashboard; all are started on request.
   */
  proxy: Member
  mqtt: Member
  amqp: Member
  dashboard: Member
  /** Object store for the group's tiered storage; also started on request. */
  objectStoreMember: Member
}

/**
 * Returns the ports and directories of a local cluster. An offset moves every port and is appended
 * to the state directory, so that several clusters can run side by side.
 */
export async function readLayout(
  root: string,
  portOffset: number,
  disk: Disk,
  requestedConf: string | null = null,
  enablesTieredStorage = false,
  requestedHost: string | null = null
): Promise<Layout> {
  const stateDirectory = portOffset === 0 ? SAMPLE_ROOT : `${SAMPLE_ROOT}-${portOffset}`
  // The folder of `conf` that the cluster in this directory was created from.
  const present = await saved(stateDirectory, 'cluster', disk)
  const conf = requestedConf ?? present ?? RAFT_CONF
  if (present !== null && present !== conf)
    throw new Error(
      `${stateDirectory} has a cluster of conf/${present}: remove it with "clean" first, or use another PORT_OFFSET.`
    )
  const folder = conf === TWO_GROUPS_CONF ? GROUPS_CONF : conf
  const host = requestedHost ?? (await saved(stateDirectory, 'host', disk)) ?? LOOPBACK
  const bindAddress = host === LOOPBACK ? LOOPBACK : '0.0.0.0'
  const bound = `bindAddress=${bindAddress}\n`
  const advertised = (sample: string): string =>
    `${sample.replace(/^brokerIP1=.*\n/m, '')}brokerIP1=${host}\n${bound}`
  const namesrvPort = NAMESRV_PORT + portOffset
  const namesrvAddress = `127.0.0.1:${namesrvPort}`
  const copy = (name: string, sampleText: string): ConfigCopy => ({
    file: join(stateDirectory, 'conf', name),
    sampleText
  })
  /** The first of `ports` is the one for clients. `startupText`: see `Member`. */
  const member = (
    name: string,
    ports: number[],
    config: ConfigCopy,
    command: string[],
    startupText?: string
  ): Member => ({
    name,
    port: ports[0]!,
    ports,
    config,
    command,
    startupText,
    logDirectory: join(stateDirectory, 'logs', name),
    outputFile: join(stateDirectory, 'logs', `${name}.out`),
    pidFile: join(stateDirectory, 'run', `${name}.pid`)
  })
  const brokerMember = (name: string, ports: number[], config: ConfigCopy): Member =>
    member(
      name,
      ports,
      config,
      ['mqbroker', '-c', config.file, '-n', namesrvAddress],
      'boot success'
    )
  const gateway = (name: string, ports: number[], sampleText: string): Member => {
    const config = copy(`${name}.conf`, sampleText)
    const command = [`mq${name}`, '-c', config.file, '-n', namesrvAddress]
    return member(name, ports, config, command, 'gateway is up')
  }
  const objectStoreMember = member('s3', ...objectStore(stateDirectory, portOffset))
  const hasTieredStorage =
    enablesTieredStorage || (await disk.exists(objectStoreMember.config.file))
  const broker = async (id: string): Promise<Member> => {
    const sample = join(root, 'conf', folder, `broker-${id}.conf`)
    if (!(await disk.exists(sample))) {
      throw new Error(`${sample} is missing. It describes the cluster: restore it.`)
    }
    const sampleText = await readText(disk, sample)
    const moved =
      portOffset === 0 ? sampleText : withPortOffset(sampleText, portOffset, stateDirectory)
    const config = copy(`broker-${id}.conf`, advertised(moved))
    if (hasTieredStorage) config.sampleText += tieredStorageLines(objectStoreMember.port)
    return brokerMember(id, portsOf(await effectiveText(config, disk), config.file), config)
  }
  const masterOrSlave = async (name: string, at: number): Promise<Member> => {
    const file = `${name}.properties`
    const sample = await readText(disk, join(root, 'conf', conf, file))
    const listenPort = FIRST_PORT + at * PORT_STRIDE + portOffset
    const own = `listenPort=${listenPort}\nbrokerIP2=${LOOPBACK}\nstorePathRootDir=${join(stateDirectory, name)}\n`
    const config = copy(file, advertised(sample + own))
    const entries = entriesOf(await effectiveText(config, disk), config.file)
    const port = Number(entries.get('listenPort'))
    return brokerMember(name, [port, port + 1], config)
  }
  const isRaft = conf === RAFT_CONF
  /** Returns the sorted first capture group of each file name in the folder that matches `form`. */
  const filesLike = async (form: RegExp): Promise<string[]> =>
    (await disk.list(join(root, 'conf', folder)))
      .flatMap(({ name }) => form.exec(name)?.[1] ?? [])
      .sort(compareText)
  const brokers = await Promise.all(
    isRaft
      ? BOOTSTRAP_IDS.map(broker)
      : folder === GROUPS_CONF
        ? (
            await filesLike(conf === folder ? /^broker-(.+)\.conf$/ : /^broker-([ab]-.+)\.conf$/)
          ).map(broker)
        : (await filesLike(/^(.+)\.properties$/)).map(masterOrSlave)
  )
  const spares = isRaft ? await Promise.all(SPARE_IDS.map(broker)) : []
  const namesrvConfig = copy(
    'namesrv.conf',
    `${bound}listenPort=${namesrvPort}\nkvConfigPath=${stateDirectory}/namesrv/kvConfig.json\n`
  )
  const namesrvCommand = ['mqnamesrv', '-c', namesrvConfig.file]
  const proxyPort = PROXY_PORT + portOffset
  const remotingPort = PROXY_REMOTING_PORT + portOffset
  const proxyConfig = copy(
    'rmq-proxy.json',
    `{ "bindAddress": "${bindAddress}", "grpcServerPort": ${proxyPort}, "remotingListenPort": ${remotingPort} }\n`
  )
  const proxyCommand = ['mqproxy', '-pc', proxyConfig.file, '-n', namesrvAddress]
  const mqttPorts = Object.values(MQTT_PORTS).map(port => port + portOffset)
  const mqttLines = Object.keys(MQTT_PORTS).map((key, at) => `${key}=${mqttPorts[at]}`)
  const amqpPort = AMQP_PORT + portOffset
  const dashboardPort = DASHBOARD_PORT + portOffset
  const dashboardConfig = copy(
    'dashboard.properties',
    `server.port=${dashboardPort}\nrocketmq.config.namesrvAddr=${namesrvAddress}\nrocketmq.config.dataPath=${join(stateDirectory, 'console')}\n`
  )
  const dashboardCommand = ['mqdashboard', '-c', dashboardConfig.file]
  const clusterName = isRaft ? 'RaftCluster' : 'DefaultCluster'
  return {
    conf,
    clusterName,
    stateDirectory,
    host,
    namesrvAddress,
    namesrv: member('namesrv', [namesrvPort], namesrvConfig, namesrvCommand),
    brokers,
    spares,
    // It still starts without the remoting port, but serves fewer clients.
    proxy: member('proxy', [proxyPort], proxyConfig, proxyCommand, 'startup successfully'),
    mqtt: gateway('mqtt', mqttPorts, [...mqttLines, MQTT_SUITE, bound].join('\n')),
    amqp: gateway('amqp', [amqpPort], `${bound}amqpPort=${amqpPort}\n`),
    dashboard: member('dashboard', [dashboardPort], dashboardConfig, dashboardCommand),
    objectStoreMember
  }
}

function objectStore(
  stateDirectory: string,
  portOffset: number
): [ports: number[], config: ConfigCopy, command: string[]] {
  const port = OBJECT_STORE_PORT + portOffset
  const actions = ['Admin', 'Read', 'Write', 'List']
  const identities = [{ name: 'fast-try', credentials: [OBJECT_STORE_KEYS], actions }]
  const file = join(stateDirectory, 's3', 'keys.json')
  return [
    Array.from({ length: 8 }, (_, at) => port + at),
    { file, sampleText: `${JSON.stringify({ identities })}\n` },
    ['../scripts/object-store.sh', 'seaweedfs', file, String(port)]
  ]
}

function tieredStorageLines(port: number): string {
  return `
objectStoreBucket=s3://history/mq
objectStoreEndpoint=http://127.0.0.1:${port}
objectStoreAccessKey=${OBJECT_STORE_KEYS.accessKey}
objectStoreSecretKey=${OBJECT_STORE_KEYS.secretKey}
# To see it work at once: small segments, which leave the disks as soon as the bucket has them.
mappedFileSizeCommitLog=1048576
fileReservedTime=0
tieredStoreRestorePointMinutes=1
`
}

/** Resolves to a choice that `saveChoices` has recorded; null for a new cluster. */
async function saved(stateDirectory: string, name: string, disk: Disk): Promise<string | null> {
  const file = join(stateDirectory, 'conf', name)
  return (await disk.exists(file)) ? (await readText(disk, file)).trim() : null
}

/** Records the folder of `conf` and the advertised host, for later commands. */
export async function saveChoices(layout: Layout, disk: Disk): Promise<void> {
  const directory = join(layout.stateDirectory, 'conf')
  await disk.makeDirectory(directory)
  await disk.writeFileAtomic(join(directory, 'cluster'), Buffer.from(`${layout.conf}\n`))
  await disk.writeFileAtomic(join(directory, 'host'), Buffer.from(`${layout.host}\n`))
}

/** Parses PORT_OFFSET. Throws an Error that explains an invalid value. */
export function parsePortOffset(text: string | undefined): number {
  if (text === undefined || text === '') return 0
  const offset = Number(text)
  if (!Number.isInteger(offset) || offset < 0 || offset > PORT_OFFSET_MAX) {
    throw new Error(
      `PORT_OFFSET=${text}: use a whole number from 0 to ${PORT_OFFSET_MAX}, for example 1000.`
    )
  }
  return offset
}

function withPortOffset(text: string, offset: number, stateDirectory: string): string {
  return text
    .split('\n')
    .map(line => {
      if (line.startsWith('#')) return line
      const at = line.indexOf('=')
      if (at < 0) return line
      const key = line.slice(0, at)
      const value = line.slice(at + 1)
      if (key === 'listenPort') return `${key}=${Number(value) + offset}`
      if (key === 'namesrvAddr' || key === 'dLegerPeers') {
        return `${key}=${value.replace(/:(\d+)/g, (_, port) => `:${Number(port) + offset}`)}`
      }
      return `${key}=${value.replace(SAMPLE_ROOT, stateDirectory)}`
    })
    .join('\n')
}

/** Returns the settings of a broker's file. The broker itself checks them when it starts. */
function entriesOf(text: string, file: string): Map<string, string> {
  return inFile(file, () => readSettings(text, {}))
}

function portsOf(text: string, file: string): [port: number, raftPort: number] {
  const entries = entriesOf(text, file)
  const id = entries.get('dLegerSelfId')
  const port = Number(entries.get('listenPort'))
  const own = (entries.get('dLegerPeers') ?? '').split(';').find(peer => peer.startsWith(`${id}-`))
  const raftPort = Number(own?.slice(own.lastIndexOf(':') + 1))
  if (!Number.isInteger(port) || !Number.isInteger(raftPort)) {
    throw new Error(`${file} must set listenPort, and dLegerPeers with an address for ${id}.`)
  }
  return [port, raftPort]
}
