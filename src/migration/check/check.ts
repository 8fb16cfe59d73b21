/** The first step of a live migration: what stands in its way, and the new members' files. */
import { keySpec, LiveConfig } from '../../broker/index.ts'
import { type Platform, reasonOf } from '../../platform/index.ts'
import {
  type Credentials,
  timeToLiveMs,
  topicKindOf,
  writePropertiesFile
} from '../../protocol/index.ts'
import type { RemotingClient } from '../../remoting/index.ts'
import { SPACE_FACTOR } from '../files/importStore.ts'
import { USERS_FILE, usersFile } from '../files/savedUsers.ts'
import { SourceError } from '../files/sourceLog.ts'
import type { SharedSettings } from '../files/sourceSettings.ts'
import {
  hasPlainAcl,
  hasUsers,
  type PlainAcl,
  readPlainAcl,
  readUsers,
  SAMPLE_SECRET_KEY
} from '../live/accounts.ts'
import { epochProblem, hasController, readEpochs } from '../live/controller.ts'
import { LedgerMember, peersOf } from '../live/links/ledgerMember.ts'
import { popProblem } from '../live/loggedPops.ts'
import { namesText } from '../verify/findings.ts'
import {
  type ClientKind,
  findClients,
  findOldBrokers,
  isLedger,
  type OldBroker
} from './inspection.ts'
import {
  ACL_FILE,
  aclFile,
  type GroupPlan,
  inheritedSettings,
  memberFile,
  memberSettings,
  type NewMember,
  RAFT_PORT_OFFSET
} from './memberFiles.ts'

import { readNameServers } from './nameServerFiles.ts'

const MIB = 1024 * 1024
/** Rates of a copy on two shared cores (bench/README.md), MiB per second. */
const MEASURED_RATES = { dledger: 55, master: 85 } as const
/** Ports of a broker besides `listenPort`, as distances from it. */
const NEIGHBOUR_PORTS = [-2, 0, 1, 2]

export interface CheckOptions
  extends Pick<GroupPlan, 'members' | 'directory' | 'storeDirectory' | 'rateLimit'> {
  readonly platform: Platform
  readonly client: RemotingClient
  /** A RocketMQ master, or one or all brokers of a group. */
  readonly addresses: readonly string[]
  readonly credentials: Credentials | null
}

export interface CheckReport {
  readonly kind: 'master' | 'dledger' | 'controller'
  readonly clusterName: string
  readonly brokerName: string
  readonly nameServers: string
  readonly brokers: readonly {
    readonly address: string
    readonly version: string
    readonly isMaster: boolean
    /** The second port that the new members must reach. */
    readonly logAddress: string
  }[]
  /** The account that the new members use; null if RocketMQ needs none. */
  readonly account: string | null
  readonly topics: number
  readonly groups: number
  readonly clients: readonly ClientKind[]
  readonly logBytes: number
  /** Free space that each new member needs. */
  readonly neededBytes: number
  /** MiB per second, and the duration of the copy at that rate. */
  readonly expectedRate: number
  readonly expectedSeconds: number
  /** Each of these prevents the live migration. */
  readonly problems: readonly string[]
  readonly warnings: readonly string[]
}

/**
 * Resolves to the report, and to the files for the new group by their relative paths. There are no
 * files if there are no `members`, or if the report has problems.
 */
export async function checkMigration(
  options: CheckOptions
): Promise<{ report: CheckReport; files: Map<string, string> }> {
  const { client, platform, members } = options
  const brokers = await findOldBrokers(options.addresses, client, options.credentials)
  const master = brokers.find(({ isMaster }) => isMaster) ?? brokers[0]!
  const { remote, settings } = master
  const isController = hasController(settings)
  const source = isLedger(settings) ? 'dledger' : 'master'
  const problems = await brokerProblems(brokers, options)
  const shared = await remote.shared().catch((error: unknown) => {
    if (!(error instanceof SourceError)) throw error
    problems.push(error.message)
    return null
  })
  const acl = hasPlainAcl(settings) ? await readPlainAcl(remote) : null
  const isSecured = hasPlainAcl(settings) || hasUsers(settings)
  const credentials = isSecured ? options.credentials : null
  const account = acl?.accounts.find(({ accessKey }) => accessKey === credentials?.accessKey)
  if (acl !== null && account?.admin !== true)
    problems.push(
      `${credentials?.accessKey ?? 'a client without an account'} is not an admin of RocketMQ: set LEDGERMQ_ACCESS_KEY and LEDGERMQ_SECRET_KEY to an account with admin: true`
    )
  const users = !hasUsers(settings)
    ? null
    : await readUsers(remote, settings).catch((error: unknown) => {
        problems.push(`the users cannot be read: ${reasonOf(error)}`)
        return null
      })
  const clients = shared === null ? null : await findClients(remote, shared)
  const warnings = [
    ...settingWarnings(settings),
    ...accountWarnings(settings, acl),
    ...(shared === null ? [] : topicWarnings(shared, problems)),
    ...(clients === null ? [] : clientWarnings(clients))
  ]
  const nameServerFiles = await readNameServers(settings, options, warnings)
  const plan: GroupPlan = {
    ...options,
    settings,
    credentials,
    masters: brokers.map(({ remote }) => remote.address),
    raftSecret: platform.random.bytes(24).toString('hex')
  }
  try {
    for (const member of members) new LiveConfig(memberSettings(plan, member), {}, platform)
  } catch (error) {
    problems.push(`the new members cannot use RocketMQ's settings: ${reasonOf(error)}`)
  }
  const { start, end } = await remote.log()
  const early = isController ? epochProblem(await readEpochs(remote), Math.max(0, start)) : null
  if (early !== null) problems.push(`${remote.address}: ${early}`)
  const logBytes = end - Math.max(0, start)
  const expectedRate = Math.min(
    MEASURED_RATES[source],
    options.rateLimit || Number.POSITIVE_INFINITY
  )
  const report: CheckReport = {
    kind: isController ? 'controller' : source,
    clusterName: settings.get('brokerClusterName') ?? '',
    brokerName: settings.get('brokerName') ?? '',
    nameServers: settings.get('namesrvAddr') ?? '',
    brokers: brokers.map(({ remote: { address }, version, isMaster, logAddress }) => ({
      address,
      version,
      isMaster,
      logAddress
    })),
    account: credentials?.accessKey ?? null,
    topics: shared?.topics.size ?? 0,
    groups: shared?.groups.length ?? 0,
    clients: clients?.kinds ?? [],
    logBytes,
    neededBytes: Math.ceil(logBytes * SPACE_FACTOR),
    expectedRate,
    expectedSeconds: Math.ceil(logBytes / MIB / expectedRate),
    problems,
    warnings
  }
  const files = new Map<string, string>()
  if (problems.length > 0 || members.length === 0) return { report, files }
  for (const member of members) files.set(`broker-${member.id}.conf`, memberFile(plan, member))
  if (acl !== null) files.set(ACL_FILE, aclFile(acl))
  if (users !== null) files.set(USERS_FILE, usersFile(users, platform.clock.wallMs()))
  for (const [name, text] of nameServerFiles) files.set(name, text)
  // RocketMQ rewrites its file at the cutover.
  for (const { remote, settings } of brokers)
    files.set(`rocketmq/${remote.address.replaceAll(':', '-')}.conf`, writePropertiesFile(settings))
  return { report, files }
}

async function brokerProblems(
  brokers: readonly OldBroker[],
  { client, members }: CheckOptions
): Promise<string[]> {
  const { settings } = brokers[0]!
  const problems = [popProblem(settings)].filter(problem => problem !== null)
  if (hasController(settings) && brokers.some(({ version }) => /^V5_(0_\d|1_0)/.test(version)))
    problems.push(
      'controller mode before 5.1.1 has another replication protocol: upgrade RocketMQ, or import the store'
    )
  if (!brokers.some(({ isMaster }) => isMaster))
    problems.push('no broker accepts writes: name the master, or wait for an election')
  const expected = isLedger(settings) ? peersOf(settings).length : 1
  if (brokers.length !== expected && !hasController(settings))
    problems.push(
      `${brokers.length} brokers were found, not ${expected}: name one master, or start all members of the DLedger group`
    )
  const used = new Set<string>()
  for (const { remote, settings, logAddress } of brokers) {
    const port = Number(settings.get('listenPort'))
    for (const each of [port - 2, port, port + 1]) used.add(`${remote.host}:${each}`)
    used.add(logAddress)
    if (!isLedger(settings)) continue
    await new LedgerMember(remote.host, settings, client).leaderId().catch((error: unknown) => {
      problems.push(`the DLedger port ${logAddress} does not respond: ${reasonOf(error)}`)
    })
  }
  for (const member of members) {
    const taken = portsOf(member).filter(address => used.has(address))
    if (taken.length > 0)
      problems.push(
        `${member.id} needs ${taken.join(', ')}, which another broker uses: choose another port in -m`
      )
    for (const address of portsOf(member)) used.add(address)
  }
  return problems
}

function portsOf({ host, port }: NewMember): string[] {
  return [...NEIGHBOUR_PORTS, RAFT_PORT_OFFSET].map(distance => `${host}:${port + distance}`)
}

function settingWarnings(settings: ReadonlyMap<string, string>): string[] {
  const warnings: string[] = []
  for (const [key, value] of settings) {
    const spec = keySpec(key)
    if (key === 'enableControllerMode') continue
    if (spec?.effect === 'missing' && ![String(spec.default), ''].includes(value.trim()))
      warnings.push(`${key}=${value} is not supported. ${spec.doc}`)
  }
  if (settings.get('flushDiskType') === 'ASYNC_FLUSH')
    warnings.push(
      'RocketMQ has flushDiskType=ASYNC_FLUSH. The new group syncs its disks before it acknowledges a send, unless you add that line'
    )
  if (
    settings.get('brokerRole') === 'SYNC_MASTER' &&
    !isLedger(settings) &&
    !hasController(settings)
  )
    warnings.push(
      'A SYNC_MASTER counts the copy as a slave. If it has no other, sends get FLUSH_SLAVE_TIMEOUT or SLAVE_NOT_AVAILABLE while the copy is behind'
    )
  if (inheritedSettings(settings).every(([key]) => key !== 'namesrvAddr'))
    warnings.push('RocketMQ reports no namesrvAddr: add it to the new files')
  return warnings
}

function accountWarnings(settings: ReadonlyMap<string, string>, acl: PlainAcl | null): string[] {
  if (!hasPlainAcl(settings)) return []
  if (acl === null)
    return [
      `RocketMQ does not report its accounts: copy its ${ACL_FILE} and conf/acl to the same paths below the new files' directory`
    ]
  const weak = acl.accounts.filter(({ secretKey }) => secretKey === SAMPLE_SECRET_KEY)
  if (weak.length === 0) return []
  const names = namesText(weak.map(({ accessKey }) => accessKey))
  return [`These accounts of RocketMQ have the sample secret key, which everybody knows: ${names}`]
}

function topicWarnings({ topics }: SharedSettings, problems: string[]): string[] {
  const special: string[] = []
  for (const topic of topics.values()) {
    const kind = topicKindOf(topic)
    if (topic.attributes?.['queue.type'] === 'BatchCQ')
      problems.push(
        `${topic.topicName} has BatchCQ queues, which cannot be copied: consume and delete it`
      )
    else if (kind !== 'ordinary' && kind !== 'internal')
      special.push(`${topic.topicName} (${kind})`)
  }
  const warnings: string[] = []
  if (special.length > 0)
    warnings.push(
      `These topics are copied, but migrate rollback rejects them: ${namesText(special)}`
    )
  const expiring = [...topics.values()].filter(topic => timeToLiveMs(topic) > 0)
  if (expiring.length > 0)
    warnings.push(
      `After the cutover, consumers skip messages that are older than reserve.time in these topics. To prevent that, remove the attribute: ${namesText(expiring.map(({ topicName }) => topicName))}`
    )
  return warnings
}

function clientWarnings({
  kinds,
  broadcasting
}: Awaited<ReturnType<typeof findClients>>): string[] {
  const warnings: string[] = []
  const others = [...new Set(kinds.map(({ language }) => language))].filter(name => name !== 'JAVA')
  if (others.length > 0)
    warnings.push(
      `The cutover was tested with Java clients, not with ${others.join(', ')}: see docs/start/clients.md`
    )
  if (broadcasting.length > 0)
    warnings.push(
      `These groups broadcast, so a rollback cannot adjust their offsets: ${namesText(broadcasting)}`
    )
  return warnings
}
