import { z } from 'zod'
import { groupCommands, offsetCommands } from '../../admin/index.ts'
import {
  type MessageQueue,
  type SubscriptionGroupConfig,
  subscribeQueues
} from '../../client/index.ts'
import { groupProblem, isProtecting, PROTECTED_ATTRIBUTE } from '../../protocol/index.ts'
import {
  type Action,
  action,
  type CommandLine,
  commandLine,
  countField,
  type Location,
  labelled,
  locationField,
  nameField,
  newNameField,
  type Scope,
  timeField
} from '../action.ts'
import { InputError, NotFoundError, TextError } from '../errors.ts'
import { timeOf } from '../page.ts'
import { type Named, settingsActions } from '../settings.ts'
import type { ClusterSource } from '../source.ts'
import type { Text, Translate } from '../texts/texts.ts'
import { routeOf } from '../topics/topics.ts'
import { zonedText } from '../views/html.ts'
import { connections } from './groups.ts'

/** The brokers' value for retries without end. */
const RETRIES_MAX = 2 ** 31 - 1
/** How far the clock of a viewer or script may be ahead, ms. */
const CLOCK_AHEAD_MS = 60_000
const RETRY_QUEUES_MAX = 1_000

const group = nameField('Group')
const topic = nameField('Topic')

const groupFields = z.object({
  group,
  place: locationField,
  mayConsume: labelled(z.boolean(), 'May consume').default(true),
  mayBroadcast: labelled(z.boolean(), 'May broadcast').default(true),
  inOrder: labelled(
    z.boolean(),
    'In order',
    'For 5.x clients, which follow the settings of the group'
  ).default(false),
  retries: countField('Retries', 0, RETRIES_MAX, 'After these, a message is dead-lettered').default(
    16
  ),
  retryQueues: countField('Retry queues', 0, RETRY_QUEUES_MAX).default(1),
  isProtected: labelled(
    z.boolean(),
    'Protected',
    'Full disks reject all sends instead of deleting the backlog of this group'
  ).optional()
})
type Settings = Omit<z.output<typeof groupFields>, 'group' | 'place'>

const [createGroup, changeGroup] = settingsActions<Settings, SubscriptionGroupConfig>({
  field: 'group',
  fields: groupFields,
  newName: newNameField('Group', groupProblem),
  create: { name: 'createGroup', title: 'Create group' },
  change: { name: 'changeGroup', title: 'Change group' },
  texts: { known: 'The consumer group {0} exists already', unknown: 'No consumer group {0}' },
  find: (source, group) => source.groupConfigs(group),
  settingsOf: ({ config }) => settingsOf(config),
  created: (group, place, _, translate) =>
    translate('Creates the consumer group {0} on each broker of {1}.', group, place),
  command: (at, groupName, settings, before) =>
    updateCommand(at, groupName, settings, before?.config),
  pathOf: group => groupPath({ group })
})

function settingsOf(config: SubscriptionGroupConfig): Settings {
  return {
    mayConsume: config.consumeEnable,
    mayBroadcast: config.consumeBroadcastEnable,
    inOrder: config.consumeMessageOrderly,
    retries: config.retryMaxTimes,
    retryQueues: config.retryQueueNums,
    isProtected: isProtecting(config.attributes.get(PROTECTED_ATTRIBUTE))
  }
}

function updateCommand(
  at: Location,
  groupName: string,
  settings: Named<Settings>,
  before?: SubscriptionGroupConfig
): CommandLine {
  const wasProtected = isProtecting(before?.attributes.get(PROTECTED_ATTRIBUTE))
  // A group that was never protected needs no attribute.
  const { isProtected = wasProtected } = settings
  return commandLine(groupCommands.updateSubGroup, {
    ...at,
    groupName,
    consumeEnable: settings.mayConsume,
    consumeBroadcastEnable: settings.mayBroadcast,
    consumeMessageOrderly: settings.inOrder,
    retryMaxTimes: settings.retries,
    retryQueueNums: settings.retryQueues,
    attributes: isProtected === wasProtected ? undefined : `+${PROTECTED_ATTRIBUTE}=${isProtected}`
  })
}

/** Creates the action that pauses or resumes a group, and keeps its other settings. */
function consumptionSwitch(name: string, title: Text, mayConsume: boolean): Action {
  return action({
    name,
    title,
    fields: z.object({ group }),
    isComplete: true,
    effect: async ({ group }, { source, translate }) => {
      const clusters = [...(await clustersOf(source, group))].join(', ')
      const { silent, leaderless } = await source.unhealthy()
      return [
        mayConsume
          ? translate('{0} receives messages again in {1}.', group, clusters)
          : translate(
              '{0} receives no further messages of any topic in {1}. Its members finish what they have received.',
              group,
              clusters
            ),
        ...[...silent, ...leaderless].map(broker =>
          translate('{0} is down, and cannot apply the change now.', broker)
        )
      ]
    },
    commands: async ({ group }, source) =>
      Array.from(await clustersOf(source, group), clusterName =>
        updateCommand({ clusterName }, group, { mayConsume })
      ),
    summary: () => '',
    next: groupPath
  })
}

/** Resolves to the clusters whose leaders have the group. Rejects with TextError if none has. */
async function clustersOf(source: ClusterSource, group: string): Promise<Set<string>> {
  const clusters = new Set<string>()
  const { silent, leaderless } = await source.unhealthy()
  for (const { cluster, broker, address } of await source.locations()) {
    if (clusters.has(cluster) || leaderless.includes(broker)) continue
    if ((await source.admin.topics.findGroup(address, group)) !== null) clusters.add(cluster)
  }
  if (clusters.size > 0) return clusters
  const [down] = [...silent, ...leaderless]
  if (down !== undefined) throw new TextError('{0} has no leader', [down])
  throw new NotFoundError('No consumer group {0}', [group])
}

const deleteGroup = action({
  name: 'deleteGroup',
  title: 'Delete group',
  fields: z.object({ group }),
  isComplete: true,
  isDangerous: true,
  effect: async ({ group }, { source, translate }) => {
    if ((await source.groupConfigs(group)).length === 0)
      throw new NotFoundError('No consumer group {0}', [group])
    return [
      translate(
        'Deletes the consumer group {0} with its offsets, retries and dead letters.',
        group
      ),
      await membersText(source, group, translate)
    ]
  },
  commands: async ({ group }, source) => {
    const clusters = new Set((await source.groupConfigs(group)).map(({ cluster }) => cluster))
    return [...clusters].map(clusterName =>
      commandLine(groupCommands.deleteSubGroup, {
        clusterName,
        groupName: group,
        removeOffset: true
      })
    )
  },
  next: () => '/groups'
})

const resetOffset = action({
  name: 'resetOffset',
  title: 'Reset offset',
  fields: z.object({
    group,
    topic,
    time: timeField('The group continues with the first message stored at this time or later')
  }),
  effect: async ({ group, topic, time }, scope) => {
    const [timeMs, nowMs] = [timeOf(time)!, scope.source.clock.wallMs()]
    // A time from another zone would skip the whole backlog.
    if (timeMs > nowMs + CLOCK_AHEAD_MS)
      throw new InputError(
        '{0} is in the future: it is now {1}. To skip all messages, use "Skip backlog".',
        [zonedText(timeMs), zonedText(nowMs)]
      )
    return [
      ...(await offsetChangeEffect(scope, group, topic, timeMs)),
      scope.translate('The group continues at {0}.', zonedText(timeMs))
    ]
  },
  commands: async ({ group, topic, time }) => [
    commandLine(offsetCommands.resetOffsetByTime, { group, topic, timestamp: timeOf(time)! })
  ],
  next: groupPath
})

const skipBacklog = action({
  name: 'skipBacklog',
  title: 'Skip backlog',
  fields: z.object({ group, topic }),
  isComplete: true,
  isDangerous: true,
  effect: ({ group, topic }, scope) => offsetChangeEffect(scope, group, topic, null),
  commands: async named => [commandLine(offsetCommands.skipAccumulatedMessage, named)],
  next: groupPath
})

export const GROUP_ACTIONS: readonly Action[] = [
  createGroup,
  changeGroup,
  consumptionSwitch('pauseGroup', 'Pause group', false),
  consumptionSwitch('resumeGroup', 'Resume group', true),
  deleteGroup,
  resetOffset,
  skipBacklog
]

/**
 * Describes how many messages are redelivered or skipped. A null time means the end of the queues.
 */
async function offsetChangeEffect(
  { source, translate }: Scope,
  group: string,
  topic: string,
  timeMs: number | null
): Promise<string[]> {
  const { admin } = source
  const queues = subscribeQueues(await routeOf(source, topic))
  const offsets = new Map<string, number>()
  for (const address of await admin.topicBrokers(topic)) {
    const { offsetTable } = await admin.offsets.consumeStats(address, group, topic)
    for (const [{ brokerName, queueId }, { consumerOffset }] of offsetTable)
      offsets.set(`${brokerName} ${queueId}`, consumerOffset)
  }
  const target = (queue: MessageQueue): Promise<number> =>
    timeMs === null ? admin.messages.maxOffset(queue) : admin.messages.offsetByTime(queue, timeMs)
  const moves = queues.map(async queue => {
    const before = offsets.get(`${queue.brokerName} ${queue.queueId}`)
    return (await target(queue)) - (before ?? (await admin.messages.minOffset(queue)))
  })
  let [redelivered, skipped] = [0, 0]
  for (const move of await Promise.all(moves))
    if (move < 0) redelivered -= move
    else skipped += move
  return [
    translate(
      '{0} receives {1} messages of {2} again, and skips {3}.',
      group,
      redelivered,
      topic,
      skipped
    ),
    await membersText(source, group, translate)
  ]
}

export async function membersText(
  source: ClusterSource,
  group: string,
  translate: Translate
): Promise<string> {
  const [connection] = await connections(source, group)
  return translate('Connected members: {0}.', connection?.connectionSet.length ?? 0)
}

function groupPath({ group }: { group: string }): string {
  return `/groups/${encodeURIComponent(group)}`
}
