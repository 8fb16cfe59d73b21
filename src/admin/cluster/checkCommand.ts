import { type BrokerData, ClientError, isRefusal, type RaftStatus } from '../../client/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import { ResponseCode } from '../../protocol/index.ts'
import { type Command, type CommandContext, value } from '../cli/command.ts'
import { memberState, NoStatusError, statusOfGroup } from './raftCommands.ts'

/**
 * Disk usage in per cent. RocketMQ deletes old messages from 85 on and rejects sends from 90 on.
 */
const DISK_WARNING = 85
const DISK_CRITICAL = 90
/** Time in which a new leader has registered, ms. */
const REGISTERED_MS = 1_000

/** Exit status and first word, as monitoring plugins of Nagios and its successors have them. */
const LEVELS = ['OK', 'WARNING', 'CRITICAL', 'UNKNOWN'] as const
type Level = 0 | 1 | 2 | 3
const UNKNOWN = 3
/** From harmless to bad. */
const ORDER: readonly Level[] = [0, 1, UNKNOWN, 2]

interface Finding {
  readonly level: Level
  readonly text: string
}

export const check: Command = {
  name: 'check',
  description:
    'Check all groups in one line, for monitoring systems. Exit status: 0 fine, 1 warning, 2 critical, 3 unknown',
  options: [value('c', 'clusterName', 'only this cluster')],
  failureStatus: UNKNOWN,
  async run(context) {
    const findings = await findingsOf(context)
    findings.sort((a, b) => ORDER.indexOf(b.level) - ORDER.indexOf(a.level))
    const { level } = findings[0]!
    // Good results are left out if there is a bad one.
    const shown = findings.filter(finding => (level === 0 ? true : finding.level > 0))
    const texts = shown.map(({ text }) => text)
    context.show({ status: LEVELS[level], texts }, () => `${LEVELS[level]}: ${texts.join('; ')}\n`)
    context.status = level
  }
}

/** Broker groups by name, for the address of each name server that answers. */
type Listings = ReadonlyMap<string, ReadonlyMap<string, BrokerData>>

async function findingsOf(context: CommandContext): Promise<Finding[]> {
  const findings: Finding[] = []
  const listings = await askNameServers(context, findings)
  if (listings.size === 0) return findings
  const groups = new Map<string, BrokerData>()
  for (const listed of listings.values())
    for (const [name, group] of listed) {
      const addresses = new Map([...group.addresses, ...(groups.get(name)?.addresses ?? [])])
      groups.set(name, { ...group, addresses })
    }
  if (groups.size === 0) return [...findings, { level: 2, text: 'no broker is registered' }]
  const checks = [...groups.values()].map(group => checkGroup(context, group, listings))
  return [...findings, ...(await Promise.all(checks)).flat()]
}

/** Asks each name server, as clients may ask any. Adds those that do not answer to `findings`. */
async function askNameServers(context: CommandContext, findings: Finding[]): Promise<Listings> {
  const { nameServers } = context.admin
  const cluster = context.args.get('c')
  const listings = new Map<string, ReadonlyMap<string, BrokerData>>()
  let unknown: unknown = null
  await Promise.all(
    nameServers.addresses.map(async address => {
      try {
        const groups = await nameServers.clusterBrokers(cluster, address)
        listings.set(address, new Map(groups.map(group => [group.brokerName, group])))
      } catch (error) {
        if (error instanceof ClientError && error.retryable)
          findings.push({ level: 1, text: `the name server ${reasonOf(error)}` })
        else unknown = error
      }
    })
  )
  // A cluster that does not exist was named wrongly.
  if (listings.size === 0 && unknown !== null) throw unknown
  if (listings.size === 0) {
    const reasons = findings.splice(0).map(({ text }) => text.replace('the name server ', ''))
    findings.push({ level: 2, text: `no name server answers: ${reasons.join('; ')}` })
  }
  return listings
}

async function checkGroup(
  context: CommandContext,
  group: BrokerData,
  listings: Listings
): Promise<Finding[]> {
  const { brokerName } = group
  let status: RaftStatus
  try {
    status = await statusOfGroup(context, group)
  } catch (error) {
    if (!(error instanceof NoStatusError)) throw error
    return judgeWithoutStatus(group, error, await checkBrokers(context, group.addresses.values()))
  }
  const { leaderId, leaderless, trouble, members, selfId } = status
  const reached = members.filter(({ connected }) => connected).map(({ brokerAddr }) => brokerAddr)
  const findings = await checkBrokers(context, [...group.addresses.values(), ...reached])
  if (leaderId === '') {
    const reason = leaderless === '' ? '' : `: ${leaderless}`
    // The reason names the members that are missing.
    return [...findings, { level: 2, text: `${brokerName} has no leader${reason}` }]
  }
  if (trouble !== '') findings.push({ level: 1, text: `${brokerName}: ${selfId} ${trouble}` })
  for (const member of members) {
    const state = memberState(member, status)
    if (state !== 'up') findings.push({ level: 1, text: `${brokerName}: ${member.id} is ${state}` })
  }
  findings.push(...(await findLeader(context, status, brokerName, listings)))
  findings.push(...strangers(group, status))
  if (findings.length > 0) return findings
  const text = `${brokerName} is led by ${leaderId}, ${members.length} of ${members.length} members are up`
  return [{ level: 0, text }]
}

/** Checks whether clients find the leader, at whichever name server they ask. */
async function findLeader(
  context: CommandContext,
  { leaderId }: RaftStatus,
  brokerName: string,
  listings: Listings
): Promise<Finding[]> {
  const lacking = (all: Listings): string[] =>
    [...all].flatMap(([at, groups]) => (groups.get(brokerName)?.addresses.has(0) ? [] : [at]))
  if (lacking(listings).length === 0) return []
  // A new leader registers within moments.
  await pause(context.platform.clock, REGISTERED_MS)
  const now = await askNameServers(context, [])
  const without = lacking(now)
  if (without.length === 0) return []
  const text = `clients do not find ${leaderId}, the leader of ${brokerName}, at the name server ${without.join(', ')}`
  return [{ level: without.length === now.size ? 2 : 1, text }]
}

/** Finds brokers that use the group's name without being in it. */
function strangers({ brokerName, addresses }: BrokerData, status: RaftStatus): Finding[] {
  if (status.copiedMaster !== undefined) return []
  const own = new Set(status.members.map(({ brokerAddr }) => brokerAddr))
  const others = [...new Set(addresses.values())].filter(address => !own.has(address))
  const text = `${others.join(', ')} registers as ${brokerName} too, but has another store: give it another brokerName, or make it a member`
  return others.length === 0 ? [] : [{ level: 2, text }]
}

/** Judges a group of which no broker tells the status of its Raft group. */
function judgeWithoutStatus(
  { brokerName, addresses }: BrokerData,
  { failures, message }: NoStatusError,
  findings: readonly Finding[]
): Finding[] {
  const reasons = [...failures.values()]
  if (reasons.every(reason => isRefusal(reason, ResponseCode.NO_PERMISSION))) {
    const text = `${brokerName} rejects this account: ${reasonOf(reasons[0])}`
    return [{ level: UNKNOWN, text }]
  }
  const isRocketmq = (reason: unknown): boolean =>
    isRefusal(reason, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
  if (!reasons.some(isRocketmq)) return [{ level: 2, text: message }]
  if (!isRocketmq(failures.get(addresses.get(0) ?? '')))
    return [...findings, { level: 2, text: `${brokerName} (RocketMQ) has no master` }]
  if (findings.length > 0) return [...findings]
  const slaves = addresses.size - 1
  return [{ level: 0, text: `${brokerName} (RocketMQ) has a master and ${slaves} slaves` }]
}

/** Checks what each broker says about itself: its conditions, or of RocketMQ's, the disk. */
async function checkBrokers(
  context: CommandContext,
  addresses: Iterable<string>
): Promise<Finding[]> {
  const checks = [...new Set(addresses)].map(address => checkBroker(context, address))
  return (await Promise.all(checks)).flat()
}

async function checkBroker(context: CommandContext, address: string): Promise<Finding[]> {
  let info: ReadonlyMap<string, string>
  try {
    info = await context.admin.brokers.runtimeInfo(address)
  } catch (error) {
    const reason = reasonOf(error)
    const text = reason.includes(address)
      ? `no answer from ${reason}`
      : `${address} refuses to answer: ${reason}`
    return [{ level: 1, text }]
  }
  const findings: Finding[] = []
  for (const [key, text] of info) {
    const [severity, name] = key.split('.')
    if (name === undefined || (severity !== 'warning' && severity !== 'critical')) continue
    findings.push({ level: severity === 'critical' ? 2 : 1, text: `${address}: ${text}` })
  }
  if (info.has('ledgermqVersion')) return findings
  const percent = Math.round(Number(info.get('commitLogDiskRatio')) * 100)
  if (percent < DISK_WARNING) return findings
  const level = percent >= DISK_CRITICAL ? 2 : 1
  return [{ level, text: `the disk of ${address} is ${percent} % full` }]
}
