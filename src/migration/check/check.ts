/** The first step of a live migration: what stands in its way, and the new members' files. */
import { LiveConfig } from '../../broker/index.ts'
import { type Platform, reasonOf } from '../../platform/index.ts'
import { type Credentials, writePropertiesFile } from '../../protocol/index.ts'
import { probeTls, type RemotingClient } from '../../remoting/index.ts'
import { profileText, tlsOptions } from '../access/tlsTexts.ts'
import { SPACE_FACTOR } from '../files/importStore.ts'
import { USERS_FILE, usersFile } from '../files/savedUsers.ts'
import { SourceError } from '../files/sourceLog.ts'
import { layoutProblems, liveProblems, type Method } from '../layouts.ts'
import { hasPlainAcl, hasUsers, readPlainAcl, readUsers } from '../live/accounts.ts'
import { epochProblem, hasController, readEpochs } from '../live/controller.ts'
import { LedgerMember, peersOf } from '../live/links/ledgerMember.ts'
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
  directoryProblem,
  type GroupPlan,
  memberFile,
  memberSettings,
  type NewMember,
  RAFT_PORT_OFFSET
} from './memberFiles.ts'
import { readNameServers } from './nameServerFiles.ts'
import {
  accountWarnings,
  clientWarnings,
  rollbackProblems,
  settingWarnings,
  topicWarnings
} from './warnings.ts'

const TLS_PAGE = 'docs/start/migration.md#tls'
const MIB = 1024 * 1024
/** Rates of a copy on two shared cores (bench/scenarios/migration.ts), MiB per second. */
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
  /** Describes the TLS of each broker and name server that responds, by address. */
  readonly tls: Readonly<Record<string, string>>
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
  /** The reasons why each other method would not work; none if it would. */
  readonly methods: Readonly<Record<Exclude<Method, 'live'>, readonly string[]>>
}

/**
 * Resolves to the report, and to the files for the new group by their relative paths. There are no
 * files if there are no `members`, or if the report has problems, unless these only call for an
 * import.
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
  const topicProblems: string[] = []
  const shared = await remote.shared().catch((error: unknown) => {
    if (!(error instanceof SourceError)) throw error
    topicProblems.push(error.message)
    return null
  })
  for (const { topicName, attributes } of shared?.topics.values() ?? [])
    if (attributes?.['queue.type'] === 'BatchCQ')
      topicProblems.push(
        `${topicName} has BatchCQ queues, which cannot be copied: consume and delete it`
      )
  problems.push(...topicProblems)
  // Any of them may be elected.
  const ofAll = (find: typeof liveProblems): string[] => [
    ...new Set(brokers.flatMap(each => find(each.settings, each.version)))
  ]
  const against = (method: Method) => ofAll((...broker) => layoutProblems(method, ...broker))
  const acl = hasPlainAcl(settings) ? await readPlainAcl(remote) : null
  const isSecured = hasPlainAcl(settings) || hasUsers(settings)
  const credentials = isSecured ? options.credentials : null
  const account = acl?.accounts.find(({ accessKey }) => accessKey === credentials?.accessKey)
  if (acl !== null && account?.admin !== true)
    problems.push(
      `${credentials?.accessKey ?? 'a client without an account'} is not an admin of RocketMQ: set LEDGERMQ_ACCESS_KEY and LEDGERMQ_SECRET_KEY to an account with admin: true`
    )
  const hasWhitelist =
    acl?.globalWhiteRemoteAddresses.length || acl?.accounts.some(each => each.whiteRemoteAddress)
  if (hasWhitelist && account?.admin && (account.topicPerms?.length || account.groupPerms?.length))
    problems.push(
      `the permissions of ${account.accessKey} would restrict whitelisted clients during the cutover: use an admin without topicPerms and groupPerms`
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
    ...(shared === null ? [] : topicWarnings(shared)),
    ...(clients === null ? [] : clientWarnings(clients))
  ]
  const tls = await describeTls(platform, brokers, warnings)
  const orderedTopics = new Set<string>()
  const nameServerFiles = await readNameServers(settings, options, warnings, orderedTopics)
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
  const conflict = await directoryProblem(platform.disk, plan)
  if (conflict !== null) problems.push(conflict)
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
    tls,
    account: credentials?.accessKey ?? null,
    topics: shared?.topics.size ?? 0,
    groups: shared?.groups.length ?? 0,
    clients: clients?.kinds ?? [],
    logBytes,
    neededBytes: Math.ceil(logBytes * SPACE_FACTOR),
    expectedRate,
    expectedSeconds: Math.ceil(logBytes / MIB / expectedRate),
    problems: [...ofAll(liveProblems), ...problems],
    warnings,
    methods: {
      rollback: [...against('rollback'), ...rollbackProblems(settings, shared, orderedTopics)],
      import: [...against('import'), ...topicProblems],
      export: against('export')
    }
  }
  const files = new Map<string, string>()
  const hasNoMethod = report.problems.length > 0 && report.methods.import.length > 0
  if (problems.length > 0 || hasNoMethod || members.length === 0) return { report, files }
  for (const member of members) files.set(`broker-${member.id}.conf`, memberFile(plan, member))
  if (acl !== null) files.set(ACL_FILE, aclFile(acl))
  if (users !== null) files.set(USERS_FILE, usersFile(users, platform.clock.wallMs()))
  for (const [name, text] of nameServerFiles) files.set(name, text)
  // RocketMQ rewrites its file at the cutover.
  for (const { remote, settings } of brokers)
    files.set(`rocketmq/${remote.address.replaceAll(':', '-')}.conf`, writePropertiesFile(settings))
  return { report, files }
}

/** Probes the brokers and their name servers. Warns of each whose replacement needs options. */
async function describeTls(
  platform: Platform,
  brokers: readonly OldBroker[],
  warnings: string[]
): Promise<CheckReport['tls']> {
  const texts: Record<string, string> = {}
  const nameServers: string[] = brokers[0]!.settings.get('namesrvAddr')?.match(/[^;\s]+/g) ?? []
  for (const address of [...brokers.map(({ remote }) => remote.address), ...nameServers])
    try {
      const profile = await probeTls(platform, address)
      texts[address] = profileText(profile)
      const options = tlsOptions(profile)
      const successor = nameServers.includes(address) ? 'its new name server' : 'the new members'
      if (options.length > 0)
        warnings.push(
          `Clients rely on the TLS of ${address}, which is not in the new files. Start ${successor} with its ${options.join(', ')} (${TLS_PAGE})`
        )
    } catch (error) {
      warnings.push(`The TLS of ${address} is unknown: ${reasonOf(error)}`)
    }
  return texts
}

async function brokerProblems(
  brokers: readonly OldBroker[],
  { client, members }: CheckOptions
): Promise<string[]> {
  const { settings } = brokers[0]!
  const problems: string[] = []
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
