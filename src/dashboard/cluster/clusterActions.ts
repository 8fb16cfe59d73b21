import { z } from 'zod'
import { brokerCommands, type Command, memberCommands, type Target } from '../../admin/index.ts'
import type { RaftMember, RaftStatus } from '../../client/index.ts'
import {
  type Action,
  action,
  type CommandLine,
  commandLine,
  countField,
  labelled,
  nameField,
  Secret
} from '../action.ts'
import { NotFoundError, TextError } from '../errors.ts'
import type { ClusterSource } from '../source.ts'
import type { Translate } from '../texts/texts.ts'
import { memberAt, redactedValue } from './broker.ts'
import { retireServerAction } from './servers.ts'

const address = nameField('Address')

export const changeSetting = action({
  name: 'changeSetting',
  title: 'Change setting',
  fields: z.object({
    address,
    setting: nameField('Setting'),
    value: labelled(z.string().trim().min(1).max(4_096), 'Value')
  }),
  present: async (source, query) => ({
    value: await settingOf(source, query.of('address'), query.of('setting'))
  }),
  effect: async ({ address, setting, value }, { source }) => {
    const before = await settingOf(source, address, setting)
    return [`${address}: ${setting} ${before} → ${redactedValue(setting, value)}`]
  },
  commands: async ({ address, setting, value }) => {
    const word = redactedValue(setting, value) === value ? value : new Secret(value)
    return [
      commandLine(brokerCommands.updateBrokerConfig, {
        brokerAddr: address,
        key: setting,
        value: word
      })
    ]
  },
  next: ({ address }) => `/brokers/${encodeURIComponent(address)}`
})

async function settingOf(source: ClusterSource, address: string, name: string): Promise<string> {
  await memberAt(source, address)
  const value = (await source.admin.brokers.config(address)).get(name)
  if (value === undefined) throw new NotFoundError('No setting {0}', [name])
  return redactedValue(name, value)
}

const broker = nameField('Broker')
const node = nameField('Node')

export const transferLeadership = action({
  name: 'transferLeadership',
  title: 'Transfer leadership',
  fields: z.object({ broker, node }),
  isComplete: true,
  effect: async ({ broker, node }, { source, translate }) => {
    const { status } = await groupOf(source, broker)
    memberOf(status, node)
    if (status.leaderId === node) throw new TextError('{0} is already the leader', [node])
    return [
      translate(
        '{0} replaces {2} as the leader of {1}. Clients are not affected.',
        node,
        broker,
        status.leaderId
      )
    ]
  },
  commands: (input, source) => memberCommand(memberCommands.raftTransferLeader, input, source),
  next: () => '/'
})

const PRIORITY_MAX = 1_000

export const addMember = action({
  name: 'addMember',
  title: 'Add member',
  fields: z.object({
    broker,
    node: nameField('Node', 'Its dLegerSelfId. The node must already be running'),
    priority: countField(
      'Priority',
      0,
      PRIORITY_MAX,
      'The member with the highest priority above 0 is the preferred leader'
    ).default(0)
  }),
  effect: async ({ broker, node }, { source, translate }) => {
    const { status } = await groupOf(source, broker)
    if (status.members.some(({ id, role }) => id === node && role === 'voter'))
      throw new TextError('{0} is already a member', [node])
    const text = translate('{0} replicates the log, then becomes a voter.', node)
    return [text, majorityText(status, 1, translate)]
  },
  commands: (input, source) => memberCommand(memberCommands.raftAddMember, input, source),
  next: () => '/'
})

export const removeMember = action({
  name: 'removeMember',
  title: 'Remove member',
  fields: z.object({ broker, node }),
  isComplete: true,
  isDangerous: true,
  effect: async ({ broker, node }, { source, translate }) => {
    const { status } = await groupOf(source, broker)
    const { role } = memberOf(status, node)
    return [
      translate('Removes {0} from {1}. Its disk is kept.', node, broker),
      majorityText(status, role === 'voter' ? -1 : 0, translate)
    ]
  },
  commands: (input, source) => memberCommand(memberCommands.raftRemoveMember, input, source),
  next: () => '/'
})

/** Describes the group after it has gained `change` voters. */
function majorityText({ members }: RaftStatus, change: number, translate: Translate): string {
  const voters = members.filter(({ role }) => role === 'voter').length + change
  const tolerated = (voters - 1) >> 1
  return translate(
    'The group then has {0} voters and tolerates the loss of {1}.',
    voters,
    tolerated
  )
}

export const CLUSTER_ACTIONS: readonly Action[] = [
  changeSetting,
  transferLeadership,
  addMember,
  removeMember,
  retireServerAction
]

interface Group {
  readonly cluster: string
  /** `host:port` of the member that responded. */
  readonly address: string
  readonly status: RaftStatus
}

/**
 * Queries the members of a Raft group for its state until one responds, because the leader may be
 * down.
 */
async function groupOf(source: ClusterSource, broker: string): Promise<Group> {
  const data = (await source.clusters()).brokers.get(broker)
  if (data === undefined) throw new NotFoundError('No broker {0}', [broker])
  const requests = Array.from(data.addresses.values(), async address => ({
    cluster: data.cluster,
    address,
    status: await source.admin.brokers.raftStatus(address)
  }))
  return Promise.any(requests).catch(() => requests[0]!)
}

/**
 * Returns the command for a member. It selects the Raft group by its cluster, so that the command
 * survives a failover, or by a member if the cluster has other groups.
 */
async function memberCommand(
  command: Command<unknown, Target & { nodeId: unknown; priority?: unknown }>,
  { broker, node, priority }: { broker: string; node: string; priority?: number },
  source: ClusterSource
): Promise<CommandLine[]> {
  const { cluster, address } = await groupOf(source, broker)
  const groups = (await source.clusters()).clusters.get(cluster) ?? []
  const at = groups.length === 1 ? { clusterName: cluster } : { brokerAddr: address }
  return [commandLine(command, { ...at, nodeId: node, ...(priority ? { priority } : {}) })]
}

function memberOf({ members }: RaftStatus, node: string): RaftMember {
  const found = members.find(({ id }) => id === node)
  if (found === undefined) throw new NotFoundError('{0} is not a member', [node])
  return found
}
