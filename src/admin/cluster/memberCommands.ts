/** Commands that change the members of a broker's Raft group (docs/operating/raft.md). */
import { type Admin, ClientError, groupsIn, type RaftResponse } from '../../client/index.ts'
import { LogOnce, pause, reasonOf } from '../../platform/index.ts'
import { RequestCode, TRANSIENT_REJECTIONS } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { commaList, flag, integer, required, TARGET, type Target, value } from '../cli/options.ts'
import { runMigrationStep } from './migrationSteps.ts'
import { roleOf } from './raftCommands.ts'

/** How long a change is retried after a transient rejection, s. Slow disks prolong elections. */
const RETRY_SECONDS = 60
const CATCH_UP_SECONDS = 60
/** Every member reads the damaged segments, and the leader rewrites them. */
const WRITE_OFF_TIMEOUT_MS = 900_000

type Step =
  | { type: 'waiting'; reason: string }
  | { type: 'changed'; leader: string | null; remark: string }
  | { type: 'voter' | 'catchingUp'; nodeId: string }
  | { type: 'promoted'; voters: number }
  | { type: 'replaced'; master: string }

function stepText(step: Step): string {
  switch (step.type) {
    case 'waiting':
      return `Waiting: ${step.reason}\n`
    case 'changed':
      return `${step.remark}\n`
    case 'voter':
      return `${step.nodeId} is a voter of the group.\n`
    case 'catchingUp':
      return `${step.nodeId} is still catching up and continues without this command: see mqadmin raftStatus\n`
    case 'promoted':
      return `${votersText(step.voters)}\n`
    case 'replaced':
      return `This group has replaced ${step.master}.\n`
  }
}

/** Throws if the response is a rejection. */
function changed({ refusal, text, leaderId }: RaftResponse) {
  if (refusal !== '') throw new CommandError(text)
  return { type: 'changed' as const, leader: leaderId || null, remark: text }
}

/**
 * Returns the node to query: the one from `-b`, or a responding member of the only group in `-c`.
 */
export async function groupNode(
  context: CommandContext,
  { brokerAddr, clusterName: cluster }: Target
): Promise<string> {
  if (brokerAddr !== null) return brokerAddr
  // A missing group counts, or a change that is meant for it would hit the other one.
  const groups = groupsIn(await context.admin.nameServers.membership(), cluster)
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
async function* retryChange(
  context: CommandContext,
  target: Target,
  change: Parameters<Admin['brokers']['raftChangeMember']>[1],
  alreadyDone = ''
) {
  const { clock } = context.platform
  const deadlineMs = clock.monotonicMs() + RETRY_SECONDS * 1000
  const progress = new LogOnce()
  const send = (node: string) => context.admin.brokers.raftChangeMember(node, change)
  let wasLost = false
  for (;;) {
    const response = await groupNode(context, target).then(send).catch(leaderLostResponse)
    const { refusal, text } = response
    if (refusal === '') return changed(response)
    if (wasLost && refusal === alreadyDone) {
      const remark = `${text}: the change was made before the connection to the leader was lost`
      return changed({ ...response, refusal: '', text: remark })
    }
    wasLost ||= refusal === 'lost'
    if (!TRANSIENT_REJECTIONS.includes(refusal) || clock.monotonicMs() > deadlineMs)
      throw new CommandError(text)
    if (progress.hasChanged(text)) yield { type: 'waiting' as const, reason: text }
    await pause(clock, 1_000)
  }
}

/** Creates the response for a leader that crashed or is unreachable. */
function leaderLostResponse(error: unknown): RaftResponse {
  if (!(error instanceof ClientError && error.retryable)) throw error
  return { refusal: 'lost', text: `no response from the leader (${error.message})`, leaderId: '' }
}

export const raftAddMember = command({
  name: 'raftAddMember',
  description: 'Add a running node to a Raft group, and wait until it is a voter',
  example: '-c RaftCluster -i n3',
  options: {
    ...TARGET,
    nodeId: required('i', 'dLegerSelfId of the new node'),
    raftAddr: value('a', 'host:port where members reach it (default: from its configuration)'),
    priority: value(
      'p',
      'the member with the highest priority above 0 leads when it can (default 0)',
      integer
    )
  },
  async *run(context, options) {
    const change = { op: 'add' as const, ...memberOf(options) }
    yield yield* retryChange(context, options, change, 'isMember')
    yield await waitUntilVoter(context, options, change.id)
  },
  text: stepText
})

export const raftPromote = command({
  name: 'raftPromote',
  description:
    'Turn a running master and its slaves into a Raft group, which elects a new leader by itself; or make a group replace the RocketMQ master that it replicates',
  example: '-c RaftCluster',
  options: {
    ...TARGET,
    nodeId: value('i', 'the only slave to promote, such as s1 (default: all, one after the other)')
  },
  async *run(context, { nodeId: requestedId, ...target }) {
    const node = await groupNode(context, target)
    const status = await context.admin.brokers.raftStatus(node)
    if (status.copiedMaster !== undefined) return yield* replaceMaster(context, node)
    const { members } = status
    const slaves = members.filter(
      member => roleOf(member) === 'slave' && (requestedId ?? member.id) === member.id
    )
    // The cutover has succeeded already, and the command is repeated.
    if (slaves.length === 0 && requestedId === null && (await hasReplacedMaster(context, node)))
      return yield* replaceMaster(context, node)
    if (slaves.length === 0)
      throw new CommandError(
        `${requestedId === null ? 'the master has no slaves' : `${requestedId} is not a slave`}: see raftStatus`
      )
    for (const { id } of slaves) {
      yield* retryChange(context, target, { op: 'update', id, priority: 0 })
      yield await waitUntilVoter(context, target, id)
    }
    const now = await context.admin.brokers.raftStatus(await groupNode(context, target))
    const voters = now.members.filter(({ role }) => role === 'voter').length
    yield { type: 'promoted' as const, voters }
  },
  text: stepText
})

/** Only a broker with rocketmqMaster in its file reports a migration. */
function hasReplacedMaster({ admin }: CommandContext, node: string): Promise<boolean> {
  return admin.caller.request(node, RequestCode.MIGRATION_STATUS).then(
    () => true,
    () => false
  )
}

/** Makes the group replace the RocketMQ master that it replicates, as `migrate cutover` does. */
async function* replaceMaster(context: CommandContext, member: string) {
  const cutover = { member, step: 'cutover', depth: 'sample', force: false } as const
  for await (const { status, failure } of runMigrationStep(context, cutover))
    if (failure === null) yield { type: 'replaced' as const, master: status.master }
}

function votersText(voters: number): string {
  const lost = (voters - 1) >> 1
  if (lost > 0)
    return `The group has ${voters} voters: it tolerates the loss of any ${lost} of them.`
  return `The group has ${voters} voters and needs each of them. Start another SLAVE of this brokerName and promote it too: three voters tolerate the loss of any one.`
}

async function waitUntilVoter(context: CommandContext, target: Target, nodeId: string) {
  const { clock } = context.platform
  const deadlineMs = clock.monotonicMs() + CATCH_UP_SECONDS * 1000
  while (clock.monotonicMs() < deadlineMs) {
    // The node that was queried earlier may be down.
    const status = await groupNode(context, target)
      .then(node => context.admin.brokers.raftStatus(node))
      .catch(() => null)
    if (status?.members.some(({ id, role }) => id === nodeId && role === 'voter'))
      return { type: 'voter' as const, nodeId }
    await pause(clock, 1_000)
  }
  return { type: 'catchingUp' as const, nodeId }
}

function memberOf(options: { nodeId: string; raftAddr: string | null; priority: number | null }) {
  const { nodeId: id, raftAddr, priority } = options
  return {
    id,
    ...(raftAddr === null ? {} : { raftAddr }),
    ...(priority === null ? {} : { priority })
  }
}

export const raftUpdateMember = command({
  name: 'raftUpdateMember',
  description: 'Change the address or the priority of a member of a Raft group',
  example: '-c RaftCluster -i n0 -p 1',
  options: {
    ...TARGET,
    nodeId: required('i', 'id of the member'),
    raftAddr: value('a', 'new host:port where the other members reach it'),
    priority: value('p', 'the member with the highest priority above 0 leads when it can', integer)
  },
  async *run(context, options) {
    if (options.raftAddr === null && options.priority === null)
      throw new UsageError('specify -a, -p or both')
    yield yield* retryChange(context, options, { op: 'update', ...memberOf(options) })
  },
  text: stepText
})

export const raftRemoveMember = command({
  name: 'raftRemoveMember',
  description: 'Remove a node from a Raft group; a leader transfers leadership first',
  example: '-c RaftCluster -i n3',
  options: { ...TARGET, nodeId: required('i', 'id of the member, running or lost') },
  async *run(context, { nodeId: id, ...target }) {
    yield yield* retryChange(context, target, { op: 'remove', id }, 'unknownMember')
  },
  text: stepText
})

export const raftTransferLeader = command({
  name: 'raftTransferLeader',
  description: 'Transfer the leadership of a Raft group to another member',
  example: '-c RaftCluster -i n1',
  options: { ...TARGET, nodeId: value('i', 'id of the new leader (default: the best follower)') },
  async *run(context, { nodeId, ...target }) {
    const node = await groupNode(context, target)
    yield changed(await context.admin.brokers.raftTransferLeader(node, nodeId ?? ''))
  },
  text: stepText
})

export const raftWriteOff = command({
  name: 'raftWriteOff',
  description: 'Give up entries and moved messages that no member can read, and list the losses',
  example: '-c RaftCluster -d',
  options: { ...TARGET, dryRun: flag('d', 'only list what would be written off') },
  async *run(context, options) {
    const { caller } = context.admin
    const address = await groupNode(context, options)
    // A follower would not wait long enough for its leader.
    const { leaderAddr } = await caller.query(address, RequestCode.RAFT_STATUS)
    const { dryRun } = options
    yield changed(
      await caller.query(
        leaderAddr || address,
        RequestCode.RAFT_WRITE_OFF,
        { dryRun },
        { timeoutMs: WRITE_OFF_TIMEOUT_MS }
      )
    )
  },
  text: stepText
})

export const raftForceRecover = command({
  name: 'raftForceRecover',
  description: 'Let a Raft group recover without voters whose disks are lost; may lose messages',
  example: '-b 127.0.0.1:30921 -i n0',
  options: {
    brokerAddr: required('b', 'address of one remaining broker; repeat for each of them'),
    nodeIds: required('i', 'ids of the lost voters, separated by commas', commaList)
  },
  async *run(context, { brokerAddr, nodeIds }) {
    context.warn(
      `WARNING: acknowledged messages that are only on the disks of ${nodeIds.join(', ')} will be lost.`
    )
    yield changed(await context.admin.brokers.raftForceRecover(brokerAddr, nodeIds))
  },
  text: stepText
})
