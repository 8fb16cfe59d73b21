import {
  type BrokerData,
  ClientError,
  compareText,
  type RaftResponse,
  type RaftStatus
} from '../../client/index.ts'
import { LogOnce, pause, reasonOf } from '../../platform/index.ts'
import { isSlave, RaftRequestCode, SLOW_MS, TRANSIENT_REJECTIONS } from '../../protocol/index.ts'
import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  CommandError,
  type OptionSpec,
  required,
  UsageError,
  value
} from '../cli/command.ts'
import { inRounds } from '../cli/rounds.ts'
import { format } from '../text/format.ts'
import { runMigrationStep } from './migrationSteps.ts'

/**
 * Commands that show and change the members of a broker's Raft group (docs/operating/raft.md).
 * RocketMQ has no equivalent.
 */

const MEMBER_LINE = '%-6s  %-8s  %-13s  %-22s  %-22s  %12s  %10s  %-5s  %-8s%n'
/** How long a change is retried after a transient rejection, s. Slow disks prolong elections. */
const RETRY_SECONDS = 60
const CATCH_UP_SECONDS = 60

const NODE_ID = (description: string): OptionSpec => required('i', 'nodeId', description)

export const raftStatus: Command = {
  name: 'raftStatus',
  description: 'Show the members of a Raft group, its leader and their progress',
  options: [...BROKER_OR_CLUSTER, value('r', 'interval', 'repeat at this interval, seconds')],
  oneOf: ['b', 'c'],
  async run(context) {
    const seconds = context.args.integer('r', 0)
    await inRounds(context, seconds, async () => {
      await printStatus(context)
      if (seconds > 0) context.print('%n')
    })
  }
}

type Member = RaftStatus['members'][number]

async function printStatus(context: CommandContext): Promise<void> {
  const broker = context.args.get('b')
  const statuses =
    broker === null
      ? await groupStatuses(context)
      : [await context.admin.brokers.raftStatus(broker)]
  for (const [at, status] of statuses.entries()) {
    if (at > 0) context.print('%n')
    printGroup(context, status)
  }
}

/**
 * Returns the status of each group in the cluster, from its leader if possible, else from any
 * member that responds.
 */
async function groupStatuses(context: CommandContext): Promise<RaftStatus[]> {
  const cluster = context.args.required('c')
  const groups = await context.admin.nameServers.clusterBrokers(cluster)
  const found: RaftStatus[] = []
  for (const group of groups) found.push(await statusOfGroup(context, group))
  return found
}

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

function printGroup(context: CommandContext, status: RaftStatus): void {
  const { group, selfId, role, term, leaderId, configurationVersion, commitIndex, lastIndex } =
    status
  const uncommittedSuffix = status.configurationCommitted ? '' : ' (not committed yet)'
  const leader = leaderId === '' ? 'none' : leaderId
  context.print('#Group         %s%n', group)
  context.print('#Reported by   %s, %s%n', selfId, selfText(status))
  context.print('#Leader        %s, term %s%n', leader, term)
  if (status.leaderless !== '') context.print('#No leader     %s%n', status.leaderless)
  if (status.electionTimeoutMs !== undefined)
    context.print('#Timeout       %s ms until an election%n', status.electionTimeoutMs)
  context.print('#Configuration %s%s%n', configurationVersion, uncommittedSuffix)
  const { featureLevel = 0, supportedFeatureLevel = 0 } = status
  context.print('#Feature level %s, members support %s%n', featureLevel, supportedFeatureLevel)
  context.print(
    '#Log           last %s, committed %s, applied here %s%n',
    lastIndex,
    commitIndex,
    status.appliedIndex
  )
  const titles = ['#Id', '#Role', '#State', '#Raft', '#Broker', '#Match', '#Lag', '#Prio', '#Disk']
  context.print(MEMBER_LINE, ...titles)
  const members = [...status.members].sort((a, b) => compareText(a.id, b.id))
  for (const member of members) {
    const isLeader = role === 'leader'
    context.print(
      MEMBER_LINE,
      member.id,
      member.id === leaderId && member.role === 'voter' ? 'leader' : roleOf(member),
      memberState({ ...member, problem: '' }, status),
      member.raftAddr,
      member.brokerAddr,
      isLeader ? member.matchIndex : '-',
      isLeader ? member.lagEntries : '-',
      member.priority,
      member.uid.slice(0, 8)
    )
  }
  for (const member of members)
    for (const problem of memberProblems(member))
      context.print('#Trouble       %s %s%n', member.id, problem)
}

/** Clock skew below this value is not reported, ms. */
const CLOCK_SKEW_MS = 1_000

function secondsText(aheadMs: number): string {
  return `${Math.round(Math.abs(aheadMs) / 1000)} s ${aheadMs > 0 ? 'ahead of' : 'behind'}`
}

/** Returns the problems of a member that do not fit into the table. */
function memberProblems(member: Member): string[] {
  const { unlisted, problem, clockAheadMs = 0, syncMs = 0, roundTripMs = 0, backoffMs = 0 } = member
  const found = problem === '' ? [] : [`is not connected: ${problem}`]
  if (unlisted) found.push('is not listed by any name server, so clients cannot find it')
  if (Math.abs(clockAheadMs) >= CLOCK_SKEW_MS)
    found.push(`has a clock that is ${secondsText(clockAheadMs)} that of most members`)
  if (syncMs >= SLOW_MS) found.push(`has a slow disk: ${syncMs} ms for a sync`)
  if (roundTripMs >= SLOW_MS) found.push(`has a slow link: ${roundTripMs} ms for a round trip`)
  if (backoffMs > 0)
    found.push(`keeps failing as leader, and is not preferred for ${Math.ceil(backoffMs / 1000)} s`)
  return found
}

/** Returns the role; a learner that never becomes a voter is a slave. */
function roleOf(member: Member): string {
  return isSlave(member) ? 'slave' : member.role
}

/** Returns the state of a member in a few words, `up` if all is well. */
export function memberState(member: Member, { role, selfId }: RaftStatus): string {
  const isSelf = member.id === selfId
  if (!isSelf && !member.connected)
    return member.problem === '' ? 'not connected' : `not connected: ${member.problem}`
  if (!isSelf && role === 'leader' && !member.active) return 'silent'
  if (member.paused) return 'paused, disk full'
  return member.diskFull ? 'up, disk full' : 'up'
}

/** Returns whether voters are missing, and the rest are a bare majority. */
export function hasNoSpareVoter(status: RaftStatus): boolean {
  const voters = status.members.filter(({ role }) => role === 'voter')
  const up = voters.filter(voter => memberState(voter, status).startsWith('up')).length
  return up < voters.length && up === (voters.length >> 1) + 1
}

function selfText({ membership, role, trouble: problem, members, selfId }: RaftStatus): string {
  const parts = [role]
  if (membership === 'removed') parts.push('removed from the group, serves no clients')
  else if (membership === 'waiting')
    parts.push('not a member yet: add it with mqadmin raftAddMember')
  else if (members.some(member => member.id === selfId && isSlave(member))) parts.push('slave')
  else if (membership === 'learner') parts.push('learner, catching up')
  if (problem !== '') parts.push(problem)
  return parts.join(', ')
}

/**
 * Returns the node to query: the one from `-b`, or a responding member of the only group in `-c`.
 */
async function groupNode(context: CommandContext): Promise<string> {
  const broker = context.args.get('b')
  if (broker !== null) return broker
  const cluster = context.args.required('c')
  const groups = await context.admin.nameServers.clusterBrokers(cluster)
  if (groups.length > 1) {
    const names = groups.map(group => group.brokerName).join(', ')
    throw new UsageError(`${cluster} has several groups (${names}): name a broker of one with -b`)
  }
  const registered = [...(groups[0]?.addresses ?? [])].sort(([a], [b]) => a - b)
  const failures: string[] = []
  for (const [, address] of registered) {
    try {
      await context.admin.brokers.raftStatus(address)
      return address
    } catch (error) {
      failures.push(`${address} (${reasonOf(error)})`)
    }
  }
  throw new CommandError(
    failures.length === 0
      ? `no broker of the cluster ${cluster} is registered`
      : `no response from ${failures.join(', ')}`
  )
}

/**
 * Retries a request that collided with another change or an election. If the connection to the
 * leader was lost, the change may already be committed. The next leader then rejects it with
 * `alreadyDone`, which counts as success.
 */
async function retryChange(
  context: CommandContext,
  send: (node: string) => Promise<RaftResponse>,
  alreadyDone = ''
): Promise<RaftResponse> {
  const { clock } = context.platform
  const deadlineMs = clock.monotonicMs() + RETRY_SECONDS * 1000
  const progress = new LogOnce()
  let wasLost = false
  for (;;) {
    const response = await groupNode(context).then(send).catch(leaderLostResponse)
    const { refusal, text } = response
    if (refusal === '') return response
    if (wasLost && refusal === alreadyDone)
      return {
        ...response,
        refusal: '',
        text: `${text}: the change was made before the connection to the leader was lost`
      }
    wasLost ||= refusal === 'lost'
    if (!TRANSIENT_REJECTIONS.includes(refusal) || clock.monotonicMs() > deadlineMs)
      throw new CommandError(text)
    if (progress.hasChanged(text)) context.print('%s%n', `Waiting: ${text}`)
    await pause(clock, 1_000)
  }
}

/** Creates the response for a leader that crashed or is unreachable. */
function leaderLostResponse(error: unknown): RaftResponse {
  if (!(error instanceof ClientError && error.retryable)) throw error
  return { refusal: 'lost', text: `no response from the leader (${error.message})`, leaderId: '' }
}

export const raftAddMember: Command = {
  name: 'raftAddMember',
  description: 'Add a running node to a Raft group, and wait until it is a voter',
  options: [
    ...BROKER_OR_CLUSTER,
    NODE_ID('dLegerSelfId of the new node'),
    value('a', 'raftAddr', 'host:port where members reach it (default: from its configuration)'),
    value(
      'p',
      'priority',
      'the member with the highest priority above 0 leads when it can (default 0)'
    )
  ],
  oneOf: ['b', 'c'],
  async run(context) {
    const id = context.args.required('i')
    const change = { op: 'add' as const, id, ...addressAndPriority(context) }
    const send = (node: string): Promise<RaftResponse> =>
      context.admin.brokers.raftChangeMember(node, change)
    const response = await retryChange(context, send, 'isMember')
    context.print('%s%n', response.text)
    await waitUntilVoter(context, id)
  }
}

export const raftPromote: Command = {
  name: 'raftPromote',
  description:
    'Turn a running master and its slaves into a Raft group, which elects a new leader by itself; or make a group replace the RocketMQ master that it replicates',
  options: [
    ...BROKER_OR_CLUSTER,
    value(
      'i',
      'nodeId',
      'the only slave to promote, such as s1 (default: all, one after the other)'
    )
  ],
  oneOf: ['b', 'c'],
  async run(context) {
    const requestedId = context.args.get('i')
    const node = await groupNode(context)
    const status = await context.admin.brokers.raftStatus(node)
    if (status.copiedMaster !== undefined) return replaceMaster(context, node)
    const { members } = status
    const slaves = members.filter(
      member => roleOf(member) === 'slave' && (requestedId ?? member.id) === member.id
    )
    // The cutover has succeeded already, and the command is repeated.
    if (slaves.length === 0 && requestedId === null && (await hasReplacedMaster(context, node)))
      return replaceMaster(context, node)
    if (slaves.length === 0)
      throw new CommandError(
        `${requestedId === null ? 'the master has no slaves' : `${requestedId} is not a slave`}: see raftStatus`
      )
    for (const { id } of slaves) {
      const change = { op: 'update' as const, id, priority: 0 }
      await retryChange(context, node => context.admin.brokers.raftChangeMember(node, change))
      await waitUntilVoter(context, id)
    }
    const now = await context.admin.brokers.raftStatus(await groupNode(context))
    const voters = now.members.filter(({ role }) => role === 'voter').length
    context.print('%s%n', votersText(voters))
  }
}

/** Only a broker with rocketmqMaster in its file reports a migration. */
function hasReplacedMaster({ admin }: CommandContext, node: string): Promise<boolean> {
  return admin.invoke(node, RaftRequestCode.MIGRATION_STATUS).then(
    () => true,
    () => false
  )
}

/** Makes the group replace the RocketMQ master that it replicates, as `migrate cutover` does. */
function replaceMaster(context: CommandContext, member: string): Promise<void> {
  const cutover = { member, step: 'cutover', depth: 'sample' } as const
  return runMigrationStep(context, cutover, ({ status, failure }) => {
    if (failure === null) context.print('This group has replaced %s.%n', status.master)
  })
}

function votersText(voters: number): string {
  const lost = (voters - 1) >> 1
  if (lost > 0)
    return `The group has ${voters} voters: it tolerates the loss of any ${lost} of them.`
  return `The group has ${voters} voters and needs each of them. Start another SLAVE of this brokerName and promote it too: three voters tolerate the loss of any one.`
}

async function waitUntilVoter(context: CommandContext, id: string): Promise<void> {
  const { clock } = context.platform
  const deadlineMs = clock.monotonicMs() + CATCH_UP_SECONDS * 1000
  while (clock.monotonicMs() < deadlineMs) {
    // The node that was queried earlier may be down.
    const status = await groupNode(context)
      .then(node => context.admin.brokers.raftStatus(node))
      .catch(() => null)
    if (status?.members.some(member => member.id === id && member.role === 'voter') === true) {
      context.print('%s is a voter of the group.%n', id)
      return
    }
    await pause(clock, 1_000)
  }
  context.print(
    '%s%n',
    `${id} is still catching up and continues without this command: see mqadmin raftStatus`
  )
}

function addressAndPriority(context: CommandContext): { raftAddr?: string; priority?: number } {
  const raftAddr = context.args.get('a')
  return {
    ...(raftAddr === null ? {} : { raftAddr }),
    ...(context.args.has('p') ? { priority: context.args.integer('p', 0) } : {})
  }
}

export const raftUpdateMember: Command = {
  name: 'raftUpdateMember',
  description: 'Change the address or the priority of a member of a Raft group',
  options: [
    ...BROKER_OR_CLUSTER,
    NODE_ID('id of the member'),
    value('a', 'raftAddr', 'new host:port where the other members reach it'),
    value('p', 'priority', 'the member with the highest priority above 0 leads when it can')
  ],
  oneOf: ['b', 'c'],
  async run(context) {
    const { args } = context
    if (!args.has('a') && !args.has('p')) throw new UsageError('specify -a, -p or both')
    const change = { op: 'update' as const, id: args.required('i'), ...addressAndPriority(context) }
    const response = await retryChange(context, node =>
      context.admin.brokers.raftChangeMember(node, change)
    )
    context.print('%s%n', response.text)
  }
}

export const raftRemoveMember: Command = {
  name: 'raftRemoveMember',
  description: 'Remove a node from a Raft group; a leader transfers leadership first',
  options: [...BROKER_OR_CLUSTER, NODE_ID('id of the member, running or lost')],
  oneOf: ['b', 'c'],
  async run(context) {
    const id = context.args.required('i')
    const change = { op: 'remove' as const, id }
    const send = (node: string): Promise<RaftResponse> =>
      context.admin.brokers.raftChangeMember(node, change)
    const response = await retryChange(context, send, 'unknownMember')
    context.print('%s%n', response.text)
  }
}

export const raftTransferLeader: Command = {
  name: 'raftTransferLeader',
  description: 'Transfer the leadership of a Raft group to another member',
  options: [
    ...BROKER_OR_CLUSTER,
    value('i', 'nodeId', 'id of the new leader (default: the best follower)')
  ],
  oneOf: ['b', 'c'],
  async run(context) {
    const node = await groupNode(context)
    const response = await context.admin.brokers.raftTransferLeader(
      node,
      context.args.get('i') ?? ''
    )
    if (response.refusal !== '') throw new CommandError(response.text)
    context.print('%s%n', response.text)
  }
}

export const raftForceRecover: Command = {
  name: 'raftForceRecover',
  description: 'Let a Raft group recover without voters whose disks are lost; may lose messages',
  options: [
    required('b', 'brokerAddr', 'address of one remaining broker; repeat for each of them'),
    required('i', 'nodeIds', 'ids of the lost voters, separated by commas')
  ],
  async run(context) {
    const ids = context.args
      .required('i')
      .split(',')
      .map(id => id.trim())
    const broker = context.args.required('b')
    context.warn(
      format(
        'WARNING: acknowledged messages that are only on the disks of %s will be lost.',
        ids.join(', ')
      )
    )
    const response = await context.admin.brokers.raftForceRecover(broker, ids)
    if (response.refusal !== '') throw new CommandError(response.text)
    context.print('%s%n', response.text)
  }
}
