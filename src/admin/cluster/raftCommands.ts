import { type BrokerData, compareText, type RaftStatus } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { isSlave, SLOW_MS } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { integer, TARGET, value } from '../cli/options.ts'
import { inRounds } from '../cli/rounds.ts'
import { table } from '../text/format.ts'

/**
 * The status of the members of a broker's Raft group (docs/operating/raft.md).
 * RocketMQ has no equivalent.
 */

const MEMBERS = table(
  '%-6s  %-8s  %-13s  %-22s  %-22s  %12s  %10s  %-5s  %-8s%n',
  '#Id|#Role|#State|#Raft|#Broker|#Match|#Lag|#Prio|#Disk'
)

export const raftStatus = command({
  name: 'raftStatus',
  description: 'Show the members of a Raft group, its leader and their progress',
  example: '-c RaftCluster',
  options: { ...TARGET, interval: value('r', 'repeat at this interval, seconds', integer, 0) },
  run: (context, { brokerAddr, clusterName, interval }) =>
    inRounds(context, interval, async function* () {
      const { brokers } = context.admin
      const statuses = brokerAddr === null ? [] : [await brokers.raftStatus(brokerAddr)]
      for (const group of brokerAddr === null ? await context.groups(clusterName) : [])
        await statusOfGroup(context, group).then(
          status => statuses.push(status),
          error => context.omissions.add(group.brokerName, reasonOf(error))
        )
      if (statuses.length === 0) context.omissions.assertNone()
      yield statuses.map(groupValue)
    }),
  isEndless: ({ interval }) => interval > 0,
  text: (groups, { interval }) => groups.map(groupText).join('\n') + (interval > 0 ? '\n' : '')
})

type Member = RaftStatus['members'][number]

/** No member of a group reported its status. */
export class NoStatusError extends CommandError {
  /** Reasons by address. */
  readonly failures: ReadonlyMap<string, unknown>

  constructor(brokerName: string, failures: ReadonlyMap<string, unknown>) {
    const texts = [...failures].map(([address, error]) => `${address} (${reasonOf(error)})`)
    super(`${brokerName}: no response from ${texts.join(', ')}`)
    this.failures = failures
  }
}

/**
 * Queries the leader, then the other members. Rejects with a `NoStatusError` if none reports a
 * status.
 */
export async function statusOfGroup(
  context: CommandContext,
  { brokerName, addresses }: BrokerData
): Promise<RaftStatus> {
  const failures = new Map<string, unknown>()
  for (const [, address] of [...addresses].sort(([a], [b]) => a - b)) {
    try {
      return await context.admin.brokers.raftStatus(address)
    } catch (error) {
      failures.set(address, error)
    }
  }
  throw new NoStatusError(brokerName, failures)
}

function groupValue({ leaderId, members, ...status }: RaftStatus) {
  // Only the leader knows the progress of the members.
  const isLeader = status.role === 'leader'
  const memberValue = (member: Member) => ({
    ...member,
    role: member.id === leaderId && member.role === 'voter' ? 'leader' : roleOf(member),
    brokerAddr: member.brokerAddr || null,
    uid: member.uid || null,
    problem: member.problem || null,
    matchIndex: isLeader ? member.matchIndex : null,
    lagEntries: isLeader ? member.lagEntries : null
  })
  return {
    ...status,
    leader: leaderId || null,
    leaderAddr: status.leaderAddr || null,
    leaderless: status.leaderless || null,
    trouble: status.trouble || null,
    members: members.map(memberValue).sort((a, b) => compareText(a.id, b.id))
  }
}

type Group = ReturnType<typeof groupValue>

function groupText(status: Group): string {
  const { members, electionTimeoutMs, featureLevel = 0, supportedFeatureLevel = 0 } = status
  const upgrade = availableUpgrade(status)
  const lines = [
    `#Group         ${status.group}`,
    `#Reported by   ${status.selfId}, ${selfText(status)}`,
    `#Leader        ${status.leader ?? 'none'}, term ${status.term}`,
    ...(status.leaderless === null ? [] : [`#No leader     ${status.leaderless}`]),
    ...(electionTimeoutMs === undefined
      ? []
      : [`#Timeout       ${electionTimeoutMs} ms until an election`]),
    `#Configuration ${status.configurationVersion}${status.configurationCommitted ? '' : ' (not committed yet)'}`,
    `#Feature level ${featureLevel}, members support ${supportedFeatureLevel}`,
    ...(upgrade === null ? [] : [`#Upgrade       ${upgrade}`]),
    `#Log           last ${status.lastIndex}, committed ${status.commitIndex}, applied here ${status.appliedIndex}`
  ]
  const knowsProgress = ({ id }: { id: string }): boolean =>
    status.role === 'leader' || id === status.selfId || id === status.leader
  const rows = MEMBERS.of(members, each => {
    const state = memberState({ ...each, problem: '' }, status)
    const figures = [each.matchIndex ?? '-', each.lagEntries ?? '-', each.priority]
    return [
      each.id,
      each.role,
      // Only the leader knows whether another member could commit.
      state === 'up' && !knowsProgress(each) ? 'connected' : state,
      each.raftAddr,
      each.brokerAddr,
      ...figures,
      each.uid?.slice(0, 8) ?? ''
    ]
  })
  const problems = members.flatMap(each =>
    memberProblems(each).map(problem => `#Trouble       ${each.id} ${problem}\n`)
  )
  return `${lines.join('\n')}\n${rows}${problems.join('')}`
}

/** Describes the feature level that an operator can confirm now; null if there is none. */
export function availableUpgrade(status: Group | RaftStatus): string | null {
  const { members, featureLevel = 0, supportedFeatureLevel = 0 } = status
  if (supportedFeatureLevel <= featureLevel || members.some(each => !each.connected)) return null
  return `feature level ${supportedFeatureLevel} is available: run mqadmin upgradeFeatureLevel`
}

/** Clock skew below this value is not reported, ms. */
const CLOCK_SKEW_MS = 1_000

/** Returns the problems of a member that do not fit into the table. */
function memberProblems(member: Group['members'][number]): string[] {
  const { unlisted, problem, clockAheadMs = 0, syncMs = 0, roundTripMs = 0, backoffMs = 0 } = member
  const found = problem === null ? [] : [`is not connected: ${problem}`]
  const progress = catchUpText(member)
  if (progress !== '') found.push(`is catching up: ${progress}`)
  if (unlisted) found.push('is not listed by any name server, so clients cannot find it')
  const skewMs = Math.abs(clockAheadMs)
  const skew = `${Math.round(skewMs / 1000)} s ${clockAheadMs > 0 ? 'ahead of' : 'behind'}`
  if (skewMs >= CLOCK_SKEW_MS) found.push(`has a clock that is ${skew} that of most members`)
  if (syncMs >= SLOW_MS) found.push(`has a slow disk: ${syncMs} ms for a sync`)
  if (roundTripMs >= SLOW_MS) found.push(`has a slow link: ${roundTripMs} ms for a round trip`)
  if (backoffMs > 0)
    found.push(`keeps failing as leader, and is not preferred for ${Math.ceil(backoffMs / 1000)} s`)
  return found
}

/** Describes the progress of a member that is catching up; '' if nothing is known. */
export function catchUpText(
  member: Pick<Member, 'catchUpPercent' | 'catchUpBytes' | 'catchUpMs' | 'catchUpProblem'>
): string {
  const { catchUpPercent, catchUpBytes, catchUpMs, catchUpProblem } = member
  if (catchUpBytes === undefined) return catchUpProblem ?? ''
  const figures = `${catchUpPercent} %, ${Math.ceil(catchUpBytes / 2 ** 20)} MiB left`
  if (catchUpMs === undefined) return `${figures}, ${catchUpProblem ?? 'the lag is not shrinking'}`
  const seconds = Math.ceil(catchUpMs / 1000)
  return `${figures}, about ${seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`}`
}

/** Returns the role; a learner that never becomes a voter is a slave. */
export function roleOf(member: Member): string {
  return isSlave(member) ? 'slave' : member.role
}

/** Returns the state of a member in a few words, `up` if all is well. */
export function memberState(
  member: Pick<
    Member,
    'id' | 'connected' | 'problem' | 'active' | 'paused' | 'diskFull' | 'catchUpPercent'
  >,
  { role, selfId }: Pick<RaftStatus, 'role' | 'selfId'>
): string {
  const isSelf = member.id === selfId
  if (!isSelf && !member.connected)
    return member.problem === '' ? 'not connected' : `not connected: ${member.problem}`
  if (!isSelf && role === 'leader' && !member.active) return 'silent'
  if (member.paused) return 'paused, disk full'
  if (member.catchUpPercent !== undefined) return 'catching up'
  return member.diskFull ? 'up, disk full' : 'up'
}

/** Returns whether voters are missing, and the rest are a bare majority. */
export function hasNoSpareVoter(status: RaftStatus): boolean {
  const voters = status.members.filter(({ role }) => role === 'voter')
  const up = voters.filter(voter => memberState(voter, status).startsWith('up')).length
  return up < voters.length && up === (voters.length >> 1) + 1
}

function selfText({ membership, role, trouble: problem, members, selfId }: Group): string {
  const parts = [role]
  if (membership === 'removed') parts.push('removed from the group, serves no clients')
  else if (membership === 'waiting')
    parts.push('not a member yet: add it with mqadmin raftAddMember')
  else if (members.some(member => member.id === selfId && member.role === 'slave'))
    parts.push('slave')
  else if (membership === 'learner') parts.push('learner, catching up')
  if (problem !== null) parts.push(problem)
  return parts.join(', ')
}
