import {
  absenceText,
  type BrokerData,
  ClientError,
  groupsIn,
  isMissing,
  isRejection,
  type RaftStatus
} from '../../client/index.ts'
import { groupBy, pause, reasonOf } from '../../platform/index.ts'
import { isReadOnly, isSlave, ResponseCode } from '../../protocol/index.ts'
import { hiddenAt } from '../../remoting/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { diagnose, isDenied } from '../cli/diagnosis.ts'
import { flag, value } from '../cli/options.ts'
import { remediesFor } from '../cli/remedies.ts'
import { pendingText } from '../drain/pending.ts'
import { differingSettings } from './differingSettings.ts'
import {
  availableUpgrade,
  catchUpText,
  hasNoSpareVoter,
  memberState,
  NoStatusError,
  statusOfGroup
} from './raftCommands.ts'
import { isAboutServers } from './serverCommands.ts'
import { siteStatus } from './siteCommands.ts'

/** Disk usage in percent. RocketMQ deletes old messages at 85 and rejects sends at 90. */
const DISK_WARNING = 85
const DISK_CRITICAL = 90
/** Time that a new leader needs to register, ms. */
const REGISTERED_MS = 1_000

/** Exit status and first word, following the Nagios plugin convention. */
const LEVELS = ['OK', 'WARNING', 'CRITICAL', 'UNKNOWN'] as const
type Level = 0 | 1 | 2 | 3
const UNKNOWN = 3
/** Levels in ascending severity. */
const ORDER: readonly Level[] = [0, 1, UNKNOWN, 2]

interface Finding {
  readonly level: Level
  readonly text: string
  /** The next step, besides `explainCode` for a code in the text. */
  readonly next?: string
  /** Set for a recent fault, which may be over and leaves the status as it is. */
  readonly recent?: 'damage' | 'other'
}

/** Log codes of lost or damaged files. The member repairs them, but its disk needs attention. */
const DAMAGE_CODE = /^LMQ(?:10(?:08|25|28|30|31|32|80)|20(?:13|18|20|25|26|31|80))$/
const START_MEMBERS =
  'start the missing members with mqbroker, or restore their network. If most disks are lost: mqadmin raftRestore'
/** For a cluster that may be new, and has no disks to restore. */
const START_BROKERS =
  'start the brokers, or read their logs. A new group waits until all its members reach each other at the ports in dLegerPeers'
/** For brokers that the name servers list, and that therefore ran moments ago. */
const REACH_MEMBERS =
  'start the broker with mqbroker, or restore its network. If it runs, set its brokerIP1 to an address that clients reach'
const START_NAME_SERVER = 'start the name server with mqnamesrv, or restore its network'

export const check = command({
  name: 'check',
  description:
    'Check all groups in one line, for monitoring systems. Exit status: 0 fine, 1 warning, 2 critical, 3 unknown',
  example: '-c RaftCluster',
  options: {
    clusterName: value('c', 'only this cluster'),
    verbose: flag('v', "also list the members' warnings of the last ten minutes")
  },
  failureStatus: UNKNOWN,
  async *run(context, { clusterName, verbose }) {
    const all = await findingsOf(context, clusterName)
    const findings = all.filter(({ recent }) => recent === undefined)
    findings.sort((a, b) => ORDER.indexOf(b.level) - ORDER.indexOf(a.level))
    const { level } = findings[0]!
    // OK results are omitted if there is any problem.
    const shown = findings.filter(finding => (level === 0 ? true : finding.level > 0))
    shown.push(
      ...all.filter(({ recent }) => recent === 'damage' || (verbose && recent === 'other'))
    )
    context.status = level
    const next = [...new Set(shown.flatMap(nextStep))]
    // A member that is being replaced is listed twice, with its old disk and its new one.
    yield { status: LEVELS[level], texts: [...new Set(shown.map(({ text }) => text))], next }
  },
  text: ({ status, texts, next }) =>
    `${status}: ${texts.join('; ')}${next.length > 0 ? `; next: ${next.join('; ')}` : ''}\n`
})

function nextStep({ text, next }: Finding): string[] {
  if (next !== undefined) return [next]
  const code = /LMQ\d{4}/.exec(text)?.[0]
  return code === undefined ? [] : [`mqadmin explainCode ${code}`]
}

/**
 * Corrects a finding about failed requests if servers are untrusted or deny the account. That says
 * nothing about their health, unless a certificate has expired, which stops all clients.
 */
async function diagnosed(context: CommandContext, finding: Finding): Promise<Finding> {
  const diagnosis = await diagnose(context.platform, finding.text)
  const { kind, text } = diagnosis
  const needs = diagnosis.needs.filter(need => need !== 'server')
  if (needs.length === 0) return finding
  const remedies = remediesFor({ ...diagnosis, needs }, context.invocation)
  if (kind === 'unreachable' && finding.next !== undefined) remedies.unshift(finding.next)
  const isUnknown = finding.level === 2 && kind !== 'unreachable' && !needs.includes('renewal')
  return { level: isUnknown ? UNKNOWN : finding.level, text, next: remedies.join('; ') }
}

/** Broker groups by name, for each name server that responds, keyed by its address. */
type Listings = ReadonlyMap<string, ReadonlyMap<string, BrokerData>>

async function findingsOf(context: CommandContext, cluster: string | null): Promise<Finding[]> {
  const findings: Finding[] = []
  const listings = await queryNameServers(context, cluster, findings)
  if (listings.size === 0) return findings
  const membership = await context.admin.nameServers.membership([...listings.keys()])
  // An unknown cluster is a usage error.
  for (const group of groupsIn(membership, cluster)) {
    const { brokerName } = group
    const state = membership.records.get(brokerName)?.state
    if (isMissing(group)) findings.push({ level: 2, text: absenceText(group), next: START_MEMBERS })
    else if (isReadOnly(state)) {
      const pending = await pendingText(context, group)
      const text = state === 'drained' ? 'is drained and can be removed' : 'is read-only'
      findings.push({ level: pending === null ? 0 : 1, text: pending ?? `${brokerName} ${text}` })
    }
  }
  const groups = new Map<string, BrokerData>()
  for (const listed of listings.values())
    for (const [name, group] of listed) {
      const addresses = new Map([...group.addresses, ...(groups.get(name)?.addresses ?? [])])
      groups.set(name, { ...group, addresses })
    }
  if (groups.size === 0)
    return [{ level: 2, text: 'no broker is registered', next: START_BROKERS }, ...findings]
  const checks = [...groups.values()].map(group => checkGroup(context, group, listings, cluster))
  const addresses = [...groups.values()].flatMap(group => [...group.addresses.values()])
  checks.push(...addresses.map(address => checkAdvertised(context, address)))
  findings.push(...(await Promise.all(checks)).flat())
  if (groups.size === 1 || findings.some(({ level }) => level > 0)) return findings
  for (const members of groupBy(groups.values(), group => group.cluster).values())
    findings.push(...(await compareSettings(context, members)))
  return findings
}

/** Reports a broker that this command reaches only at its internal address, which clients lack. */
async function checkAdvertised({ platform }: CommandContext, address: string): Promise<Finding[]> {
  const internal = await hiddenAt(platform.network, address)
  if (internal === null) return []
  const text = `the broker at ${internal} advertises ${address} (brokerIP1), which does not lead to it from here`
  const next = `if clients fail too, mqadmin updateBrokerConfig -b ${internal} -k brokerIP1 -v HOST`
  return [{ level: 1, text, next }]
}

/** Names the settings in which our leaders differ. That is no warning: it may be intended. */
async function compareSettings(
  { admin }: CommandContext,
  groups: BrokerData[]
): Promise<Finding[]> {
  const queries = groups.map(async ({ brokerName, addresses }) => {
    // An account for monitoring may lack the permission.
    const settings = await admin.brokers.config(addresses.get(0) ?? '').catch(() => null)
    return settings?.has('forwardHoldMillis') ? [[brokerName, settings] as const] : []
  })
  return differingSettings((await Promise.all(queries)).flat()).map(text => ({ level: 0, text }))
}

/**
 * Queries every name server, because clients may use any of them. Adds those that do not respond to
 * `findings`.
 */
async function queryNameServers(
  context: CommandContext,
  cluster: string | null,
  findings: Finding[]
): Promise<Listings> {
  const { nameServers } = context.admin
  const listings = new Map<string, ReadonlyMap<string, BrokerData>>()
  const reasons: string[] = []
  let unknown: unknown = null
  await Promise.all(
    nameServers.addresses.map(async address => {
      try {
        const all = await nameServers.clusterBrokers(null, address)
        const groups = all.filter(group => cluster === null || group.cluster === cluster)
        listings.set(address, new Map(groups.map(group => [group.brokerName, group])))
      } catch (error) {
        if (error instanceof ClientError && error.retryable) reasons.push(reasonOf(error))
        else unknown = error
      }
    })
  )
  if (listings.size === 0 && unknown !== null) throw unknown
  const failures: Finding[] =
    listings.size === 0
      ? [{ level: 2, text: `no name server is reachable: ${reasons.join('; ')}` }]
      : reasons.map(reason => ({ level: 1, text: `the name server ${reason}` }))
  for (const failure of failures)
    findings.push(await diagnosed(context, { ...failure, next: START_NAME_SERVER }))
  return listings
}

async function checkGroup(
  context: CommandContext,
  group: BrokerData,
  listings: Listings,
  cluster: string | null
): Promise<Finding[]> {
  const { brokerName } = group
  let status: RaftStatus
  try {
    status = await statusOfGroup(context, group)
  } catch (error) {
    if (!(error instanceof NoStatusError)) throw error
    return evaluateWithoutStatus(context, group, error)
  }
  const { leaderId, leaderless, trouble, members, selfId } = status
  const reached = members.filter(({ connected }) => connected).map(({ brokerAddr }) => brokerAddr)
  const findings = await checkBrokers(context, [...group.addresses.values(), ...reached])
  const showStatus = `mqadmin raftStatus -c ${group.cluster}`
  if (trouble !== '')
    findings.push({ level: 1, text: `${brokerName}: ${selfId} ${trouble}`, next: showStatus })
  if (leaderId === '') {
    // Only a recovering member knows that it withholds its vote.
    const all = await Promise.all(
      reached.map(address => context.admin.brokers.raftStatus(address).catch(() => null))
    )
    const recovering = all.find(each => each?.leaderless.includes('raftForceRecover'))
    const next =
      recovering || members.every(({ connected }) => connected) ? showStatus : START_MEMBERS
    const reason = leaderless === '' ? '' : `: ${recovering?.leaderless ?? leaderless}`
    const slave = members.find(
      member => isSlave(member) && (member.connected || member.id === selfId)
    )
    const failover =
      slave === undefined
        ? ''
        : `. If the voters' site is lost, fail over: mqadmin siteTakeOver -b ${slave.brokerAddr}`
    // The reason names the members that are missing.
    return [
      ...findings,
      { level: 2, text: `${brokerName} has no leader${reason}${failover}`, next }
    ]
  }
  for (const member of members) {
    const state = [memberState(member, status), catchUpText(member)].filter(Boolean).join(': ')
    if (state === 'up') continue
    const reports = (code: string): boolean =>
      findings.some(({ text }) => text.startsWith(`${member.brokerAddr}: ${code}`))
    // The leader takes each shortage of a member for a full disk.
    const cause = reports('LMQ4080') && !reports('LMQ4001') ? 'cannot write' : 'disk full'
    const next = /^(?:not connected|silent)/.test(state)
      ? `read the log of ${member.id}, then start it with mqbroker or restore its network`
      : showStatus
    const text = `${brokerName}: ${member.id} is ${state.replace('disk full', cause)}`
    findings.push({ level: 1, text, next })
  }
  if (hasNoSpareVoter(status))
    findings.push({ level: 1, text: `${brokerName} stops if one more voter is lost` })
  findings.push(...(await findLeader(context, status, brokerName, listings, cluster)))
  findings.push(...(await findNonMembers(context, group, status)))
  if (findings.some(({ level }) => level > 0)) return findings
  const text = `${brokerName} is led by ${leaderId}, ${members.length} of ${members.length} members are up`
  // This is no warning: an operator may keep the option of a downgrade for weeks.
  const upgrade = availableUpgrade(status)
  return [{ level: 0, text: upgrade === null ? text : `${text}, ${upgrade}` }, ...findings]
}

/** Checks that clients can find the leader on every name server. */
async function findLeader(
  context: CommandContext,
  { leaderId }: RaftStatus,
  brokerName: string,
  listings: Listings,
  cluster: string | null
): Promise<Finding[]> {
  const lacking = (all: Listings): string[] =>
    [...all].flatMap(([at, groups]) => (groups.get(brokerName)?.addresses.has(0) ? [] : [at]))
  if (lacking(listings).length === 0) return []
  // A new leader registers within moments.
  await pause(context.platform.clock, REGISTERED_MS)
  const now = await queryNameServers(context, cluster, [])
  const without = lacking(now)
  if (without.length === 0) return []
  const text = `clients do not find ${leaderId}, the leader of ${brokerName}, at the name server ${without.join(', ')}`
  return [{ level: without.length === now.size ? 2 : 1, text }]
}

/** Finds brokers that register under the group's name without being members. */
async function findNonMembers(
  context: CommandContext,
  { brokerName, addresses }: BrokerData,
  status: RaftStatus
): Promise<Finding[]> {
  if (status.copiedMaster !== undefined) return []
  const own = new Set(status.members.map(({ brokerAddr }) => brokerAddr))
  const others = [...new Set(addresses.values())].filter(address => !own.has(address))
  if (others.length === 0) return []
  const site = await siteStatus(context, status.leaderAddr).catch(() => null)
  const remedy =
    site !== null && site.forks.length > 0
      ? `is not a member since the failover to ${status.leaderId}. Keep its brokerName: it rejoins when it reaches this site. Then fail back: mqadmin siteFailback`
      : 'has another store: give it another brokerName, or make it a member'
  return [{ level: 2, text: `${others.join(', ')} registers as ${brokerName} too, but ${remedy}` }]
}

/** Evaluates a group in which no broker reports a Raft status. */
async function evaluateWithoutStatus(
  context: CommandContext,
  { brokerName, addresses }: BrokerData,
  { failures, message }: NoStatusError
): Promise<Finding[]> {
  const findings = await checkBrokers(context, addresses.values())
  const reasons = [...failures.values()]
  if (reasons.every(reason => isDenied(reasonOf(reason)))) {
    const text = `${brokerName} rejects this account: ${reasonOf(reasons[0])}`
    return [await diagnosed(context, { level: UNKNOWN, text })]
  }
  // The broker runs, so the advice for one that is down would mislead. Its error has the remedy.
  const exclusion = reasons.map(reasonOf).find(text => text.includes('(protected mode)'))
  if (exclusion !== undefined)
    return [{ level: UNKNOWN, text: `${brokerName} rejects this machine: ${exclusion}` }]
  const isRocketmq = (reason: unknown): boolean =>
    isRejection(reason, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
  if (!reasons.some(isRocketmq))
    return [await diagnosed(context, { level: 2, text: message, next: REACH_MEMBERS })]
  if (!isRocketmq(failures.get(addresses.get(0) ?? '')))
    return [...findings, { level: 2, text: `${brokerName} (RocketMQ) has no master` }]
  if (findings.some(({ level }) => level > 0)) return findings
  const slaves = addresses.size - 1
  return [{ level: 0, text: `${brokerName} (RocketMQ) has a master and ${slaves} slaves` }]
}

/**
 * Checks what each broker reports about itself: its conditions or, for RocketMQ brokers, its disk
 * usage.
 */
async function checkBrokers(
  context: CommandContext,
  addresses: Iterable<string>
): Promise<Finding[]> {
  const checks = [...new Set(addresses)].map(address => checkBroker(context, address))
  return (await Promise.all(checks)).flat()
}

/** Returns the next step for a finding that names proxies, gateways or consoles. */
function serverRemedy(text: string): string {
  const [, first = 'NAME'] = /: (\w+@\S+)/.exec(text) ?? []
  const steps = [
    / is (?:missing|stopped)(?:,|$)/.test(text) && 'start the server, or restore its network',
    / is denied(?:,|$)/.test(text) &&
      'put the current password of an enabled super user into the file of the denied server, and restart it',
    `if it is gone for good: mqadmin retireServer -s ${first}`
  ]
  return steps.filter(Boolean).join('; ')
}

async function checkBroker(context: CommandContext, address: string): Promise<Finding[]> {
  let info: ReadonlyMap<string, string>
  try {
    info = await context.admin.brokers.runtimeInfo(address)
  } catch (error) {
    const reason = reasonOf(error)
    const failure = reason.includes(address)
      ? { text: reason, next: REACH_MEMBERS }
      : { text: `${address} rejected the request: ${reason}` }
    return [await diagnosed(context, { level: 1, ...failure })]
  }
  const findings: Finding[] = []
  for (const [key, text] of info) {
    const [severity, name] = key.split('.')
    if (severity === 'recent') {
      const recent = DAMAGE_CODE.test(name ?? '') ? 'damage' : 'other'
      findings.push({ level: 0, text: `${address}: ${text}`, recent })
    }
    if (name === undefined || (severity !== 'warning' && severity !== 'critical')) continue
    // The name servers are more recent, and each leader would repeat the finding.
    if (name === 'groupMissing') continue
    const level = severity === 'critical' ? 2 : 1
    if (isAboutServers(name)) findings.push({ level, text, next: serverRemedy(text) })
    else findings.push({ level, text: `${address}: ${text}` })
  }
  if (info.has('ledgermqVersion')) return findings
  const percent = Math.round(Number(info.get('commitLogDiskRatio')) * 100)
  if (percent < DISK_WARNING) return findings
  const level = percent >= DISK_CRITICAL ? 2 : 1
  return [{ level, text: `the disk of ${address} is ${percent} % full` }]
}
