import type { MemberTls, Platform } from '../../platform/index.ts'
import {
  ConfigError,
  type Credentials,
  type InitialUser,
  initialUsers,
  innerCredentials,
  isNumeric,
  namesIn,
  serverUsers
} from '../../protocol/index.ts'
import type { RetentionSettings } from '../../store/index.ts'
import { parseDelayLevels } from './delayLevels.ts'
import { followerBrokerId, type PeerAddress, parsePeers } from './peers.ts'
import type { ConfigValues } from './table.ts'
import { type BucketSettings, bucketSettings, NO_TIERED_STORAGE } from './tieredKeys.ts'

/**
 * `member` if dLegerPeers defines its group; else `master` or `slave`, according to brokerRole. A
 * master is a group of one that slaves may join.
 */
export type ConfiguredRole = 'member' | 'master' | 'slave'

/**
 * Settings in the form that the code uses: units converted, texts parsed. Replaced as a whole when
 * a key changes.
 */
export interface Settings extends Readonly<Omit<RetentionSettings, 'cleanIntervalMs'>> {
  readonly clusterName: string
  readonly brokerName: string
  /** `brokerIP1`, to which clients connect. */
  readonly publicHost: string
  /**
   * Numeric address for message ids: `publicHost`, or an address of this host until that name is
   * resolved.
   */
  readonly storeAddress: string
  /** Host at which other servers reach `listenPort` without `brokerIP1`. */
  readonly internalHost: string
  /** Host in `haServerAddr`, at which other members reach a master or slave. */
  readonly haHost: string
  /** `haMasterAddress` as host:port; null to query the name servers. */
  readonly masterAddress: string | null
  readonly listenHost: string
  readonly listenPort: number
  readonly nameServers: readonly string[]
  /** Master, or members of a DLedger group, that this group copies; none if it copies nothing. */
  readonly rocketmqMasters: readonly string[]
  /**
   * The `host:port` at which clients reach whichever member leads; null to use the leader's own
   * address.
   */
  readonly leaderAddress: string | null
  /** Port for the probes of load balancers. */
  readonly httpPort: number
  readonly permission: number
  readonly part: ConfiguredRole
  readonly raftGroup: string
  readonly selfId: string
  readonly peers: readonly PeerAddress[]
  /**
   * `raftJoin`: a member that its group does not know requests to join. If `peers` has no other
   * member, it never bootstraps a group.
   */
  readonly joins: boolean
  readonly preferredLeaderId: string | null
  /** TLS between members; null without it. */
  readonly memberTls: MemberTls | null
  /** Broker id of this node while it does not lead. */
  readonly followerBrokerId: number
  readonly rootDirectory: string
  readonly logDirectory: string
  readonly segmentBytes: number
  readonly consumeQueueFileBytes: number
  /** Distance from the log's end beyond which a message counts as old, bytes. */
  readonly hotDataBytes: number
  readonly syncFlush: boolean
  readonly flushIntervalMs: number
  /** Null if this broker has no tiered storage. */
  readonly tiered: BucketSettings | null
  /** Delays in ms, level 1 first. */
  readonly delayLevelsMs: readonly number[]
  readonly registerPeriodMs: number
  readonly registerTimeoutMs: number
  readonly idleMs: number
  readonly shutdownGraceMs: number
  readonly traceOn: string
  readonly regionId: string
  readonly initialUsers: readonly InitialUser[]
  /** The accounts of proxies, gateways and consoles. */
  readonly serverUsers: readonly InitialUser[]
  /** Signs requests to other brokers; null if `innerClientAuthenticationCredentials` is not set. */
  readonly innerCredentials: Credentials | null
}

const REGISTER_PERIOD_MIN_MS = 10_000
const REGISTER_PERIOD_MAX_MS = 60_000
/** Offset from the broker's port to its probe port. RocketMQ's slaves use the port in between. */
const HTTP_PORT_OFFSET = 2
const MS_PER_HOUR = 3_600_000
/** `BrokerController.initialize`: a shorter haMasterAddress counts as none. */
const HA_ADDRESS_CHARACTERS_MIN = 6

/** Hosts that cannot name this machine to another: loopback, link-local, or all interfaces. */
export const UNROUTABLE_HOST = /^(localhost$|127\.\d+\.\d+\.\d+$|::1?$|fe80:|0\.0\.0\.0$)/i

function localHost(platform: Platform): string {
  const addresses = platform.network.hostAddresses()
  const outside = addresses.filter(address => !UNROUTABLE_HOST.test(address))
  const v4 = outside.filter(address => !address.includes(':'))
  // As RocketMQ's `RemotingUtil.getLocalAddress`: the first IPv4 address that does not begin with
  // 192.168, else the last one, else the first IPv6 one.
  return (
    v4.find(address => !address.startsWith('192.168')) ?? v4.at(-1) ?? outside[0] ?? '127.0.0.1'
  )
}

const ALL_INTERFACES = ['', '0.0.0.0', '::']

/** Returns the host that the configuration gives this broker besides `brokerIP1`. */
function ownHost(values: ConfigValues, platform: Platform): string {
  const peers = values.enableDLegerCommitLog ? parsePeers(values.dLegerPeers) : []
  const self = typeof peers === 'string' ? null : peers.find(({ id }) => id === values.dLegerSelfId)
  const hosts = [values.bindAddress, self?.host ?? values.brokerIP2]
  return hosts.find(host => !ALL_INTERFACES.includes(host)) ?? localHost(platform)
}

/** Returns the default of `brokerIP1`. */
function advertisedHost(values: ConfigValues, platform: Platform): string {
  const host = ownHost({ ...values, brokerIP2: '' }, platform)
  // RocketMQ's samples list 127.0.0.1, and still serve clients on other machines.
  return host !== values.bindAddress && UNROUTABLE_HOST.test(host) ? localHost(platform) : host
}

function isAddress(text: string): boolean {
  const port = Number(text.slice(text.lastIndexOf(':') + 1))
  return text.lastIndexOf(':') > 0 && Number.isInteger(port) && port > 0 && port <= 65_535
}

/** Reads a list of addresses. `example`: two of them. */
function addresses(
  key: 'namesrvAddr' | 'rocketmqMaster',
  values: ConfigValues,
  example: string,
  problems: string[]
): string[] {
  const text = values[key]
  // Some guides for RocketMQ have commas; clients accept both too.
  const found = namesIn(text.replaceAll(',', ';'), ';')
  if (found.every(isAddress)) return [...new Set(found)]
  problems.push(`${key} = ${text}: use host:port separated by ";", such as ${example}`)
  return []
}

function hours(text: string, problems: string[]): number[] {
  const list = namesIn(text, ';').map(Number)
  if (list.length === 0 || list.some(hour => !Number.isInteger(hour) || hour < 0 || hour > 23)) {
    problems.push(`deleteWhen = ${text}: use hours from 00 to 23 separated by ";"`)
    return []
  }
  return list
}

// Host names contain dots. A broker whose name contains one gets no topic of its own.
const NAME_TEXT = /^[%|a-zA-Z0-9_.-]+$/

function checkName(key: string, value: string, problems: string[]): void {
  if (!NAME_TEXT.test(value) || value.length > 127)
    problems.push(`${key} = ${value}: use up to 127 of the characters a-z A-Z 0-9 _ . - % |`)
}

/**
 * Returns the default broker name, as in RocketMQ: two unnamed brokers must not replace each other
 * at the name servers.
 */
function hostName({ host }: Platform): string {
  return (
    host
      .name()
      .replace(/[^a-zA-Z0-9_.-]/g, '-')
      .slice(0, 127) || 'DEFAULT_BROKER'
  )
}

/** Returns the port for slaves, as RocketMQ 5; 0 if there is none. */
function haPort({ haListenPort, listenPort }: ConfigValues): number {
  if (haListenPort > 0) return haListenPort
  return listenPort === 0 ? 0 : listenPort + 1
}

function configuredRoleOf({ enableDLegerCommitLog, brokerRole }: ConfigValues): ConfiguredRole {
  if (enableDLegerCommitLog) return 'member'
  return brokerRole === 'SLAVE' ? 'slave' : 'master'
}

function checkSlave(values: ConfigValues, problems: string[]): void {
  if (values.brokerId <= 0 && values.enableControllerMode)
    problems.push(
      'enableControllerMode = true: brokers of one name need no controller, they form a group. Configure each of them with enableDLegerCommitLog=true, dLegerGroup=<brokerName>, dLegerPeers=n0-host:port;n1-host:port;n2-host:port and its own dLegerSelfId (docs/operating/raft.md)'
    )
  else if (values.brokerId <= 0)
    problems.push(
      `brokerId = ${values.brokerId}: a SLAVE needs a number above 0 that no other slave of its master has, such as 1`
    )
  if (values.brokerName === '')
    problems.push('brokerName is missing: a SLAVE needs the name that its master has')
  if (haPort(values) === 0)
    problems.push('haListenPort is missing: a SLAVE without listenPort needs it')
}

/** Returns `haMasterAddress`; null if it is shorter than an address, as in RocketMQ. */
function masterAddress({ haMasterAddress }: ConfigValues, problems: string[]): string | null {
  const address = haMasterAddress.trim()
  if (address.length < HA_ADDRESS_CHARACTERS_MIN) return null
  if (!/^\S+:\d{1,5}$/.test(address))
    problems.push(`haMasterAddress = ${address}: use host:port of the master's haListenPort`)
  return address
}

function members(
  values: ConfigValues,
  self: PeerAddress,
  problems: string[]
): readonly PeerAddress[] {
  if (!values.enableDLegerCommitLog) return [self]
  const peers = parsePeers(values.dLegerPeers)
  if (typeof peers === 'string') {
    problems.push(
      `dLegerPeers = ${values.dLegerPeers}: ${peers}; use n0-host:port;n1-host:port;… as enableDLegerCommitLog is true`
    )
    return []
  }
  const ids = peers.map(peer => peer.id).join(', ')
  if (!peers.some(peer => peer.id === values.dLegerSelfId))
    problems.push(
      `dLegerSelfId = ${values.dLegerSelfId}: use one of ${ids}, as dLegerPeers names them`
    )
  if (values.preferredLeaderId !== '' && !peers.some(peer => peer.id === values.preferredLeaderId))
    problems.push(
      `preferredLeaderId = ${values.preferredLeaderId}: use one of ${ids}, or leave it out`
    )
  return peers
}

function memberTls(values: ConfigValues, problems: string[]): MemberTls | null {
  const keyPath = values.raftTlsKeyPath.trim()
  const certPath = values.raftTlsCertPath.trim()
  const caPath = values.raftTlsCaPath.trim()
  const specifiedCount = [keyPath, certPath, caPath].filter(path => path !== '').length
  if (specifiedCount === 0) return null
  if (specifiedCount < 3)
    problems.push(
      'raftTlsKeyPath, raftTlsCertPath and raftTlsCaPath belong together: set all three'
    )
  return { keyPath, certPath, caPath, isRequired: values.raftTlsRequired }
}

/** Compiles the settings. Throws ConfigError with all contradictions. */
export function compileSettings(values: ConfigValues, platform: Platform): Settings {
  const problems: string[] = []
  const part = configuredRoleOf(values)
  const grouped = part === 'member'
  const raftGroup = values.dLegerGroup.trim() || values.brokerName || 'broker-a'
  if (grouped && values.dLegerGroup.trim() === '')
    problems.push(
      'dLegerGroup is missing: enableDLegerCommitLog = true needs the name of the group'
    )
  if (part === 'slave') checkSlave(values, problems)
  // All members of a group must have the same broker name; host names would differ.
  const brokerName = values.brokerName || (grouped ? raftGroup : hostName(platform))
  checkName('brokerName', brokerName, problems)
  checkName('brokerClusterName', values.brokerClusterName, problems)
  const publicHost = values.brokerIP1 !== '' ? values.brokerIP1 : advertisedHost(values, platform)
  const haHost = values.brokerIP2 !== '' ? values.brokerIP2 : publicHost
  const selfId = grouped ? values.dLegerSelfId : part === 'slave' ? `s${values.brokerId}` : 'n0'
  const peers = members(values, { id: selfId, host: haHost, port: haPort(values) }, problems)
  const delayLevelsMs = parseDelayLevels(values.messageDelayLevel)
  if (delayLevelsMs === null)
    problems.push(
      `messageDelayLevel = ${values.messageDelayLevel}: use numbers with s, m, h or d separated by spaces, such as 1s 5s 10m`
    )
  if (values.storePathRootDir.trim() === '')
    problems.push('storePathRootDir is missing: name the directory for everything that is stored')
  const leaderAddress = values.leaderAddress.trim()
  if (leaderAddress !== '' && !isAddress(leaderAddress))
    problems.push(`leaderAddress = ${leaderAddress}: use host:port, such as 192.168.0.9:10911`)
  const witness = values.siteWitness.trim()
  if (witness !== '' && (!isAddress(witness) || /[;,]/.test(witness)))
    problems.push(`siteWitness = ${witness}: use host:port of one name server`)
  const settings: Settings = {
    clusterName: values.brokerClusterName,
    brokerName,
    publicHost,
    storeAddress: isNumeric(publicHost) ? publicHost : localHost(platform),
    internalHost: ownHost(values, platform),
    haHost,
    masterAddress: masterAddress(values, problems),
    listenHost: values.bindAddress || '0.0.0.0',
    listenPort: values.listenPort,
    nameServers: addresses('namesrvAddr', values, '127.0.0.1:9876;192.168.0.1:9876', problems),
    rocketmqMasters: addresses(
      'rocketmqMaster',
      values,
      '192.168.0.8:10911;192.168.0.9:10911',
      problems
    ),
    leaderAddress: leaderAddress === '' ? null : leaderAddress,
    httpPort: values.httpPort || values.listenPort + HTTP_PORT_OFFSET,
    permission: values.brokerPermission,
    part,
    raftGroup,
    selfId,
    peers,
    joins: grouped && values.raftJoin,
    preferredLeaderId: values.preferredLeaderId === '' ? null : values.preferredLeaderId,
    memberTls: memberTls(values, problems),
    followerBrokerId: part === 'slave' ? values.brokerId : followerBrokerId(selfId),
    rootDirectory: values.storePathRootDir,
    logDirectory: values.storePathCommitLog || `${values.storePathRootDir}/commitlog`,
    segmentBytes: values.mappedFileSizeCommitLog,
    consumeQueueFileBytes: Math.ceil(values.mappedFileSizeConsumeQueue / 20) * 20,
    hotDataBytes: Math.floor(
      (platform.host.memoryBytes() * values.accessMessageInMemoryMaxRatio) / 100
    ),
    syncFlush: values.flushDiskType === 'SYNC_FLUSH',
    flushIntervalMs: values.flushIntervalCommitLog,
    deleteWhenHours: hours(values.deleteWhen, problems),
    fileReservedMs: values.fileReservedTime * MS_PER_HOUR,
    deadLetterReservedMs: values.deadLetterReservedTime * MS_PER_HOUR,
    tiered: bucketSettings(values, problems),
    tieredEnds: values.objectStoreBucket.trim() === NO_TIERED_STORAGE,
    tieredReservedMs: values.tieredStoreFileReservedTime * MS_PER_HOUR || Number.POSITIVE_INFINITY,
    diskMaxUsedPercent: Math.min(95, Math.max(10, values.diskMaxUsedSpaceRatio)),
    cleanFileForcibly:
      values.cleanFileForciblyEnable === ''
        ? null
        : /^true\s*$/i.test(values.cleanFileForciblyEnable),
    protectsAllGroups: values.protectUnconsumedMessages,
    diskForcePercent: Math.min(98, Math.max(30, values.diskSpaceCleanForciblyRatio)),
    diskFullPercent: Math.min(99, Math.max(35, values.diskSpaceWarningLevelRatio)),
    delayLevelsMs: delayLevelsMs ?? [],
    registerPeriodMs: Math.min(
      REGISTER_PERIOD_MAX_MS,
      Math.max(REGISTER_PERIOD_MIN_MS, values.registerNameServerPeriod)
    ),
    registerTimeoutMs: values.registerBrokerTimeoutMills,
    idleMs: values.serverChannelMaxIdleTimeSeconds * 1_000,
    shutdownGraceMs: values.shutdownGraceSeconds * 1_000,
    traceOn: String(values.traceOn),
    regionId: values.regionId,
    initialUsers: initialUsers(values, problems),
    serverUsers: serverUsers(values.serverCredentials, problems),
    innerCredentials: innerCredentials(values)
  }
  if (problems.length > 0) throw new ConfigError(problems)
  return settings
}
