import { z } from 'zod'
import {
  sendMessage as send,
  setRetention as setReserveTime,
  topicCommands
} from '../../admin/index.ts'
import { compareText } from '../../client/index.ts'
import {
  gapsOf,
  keepsOrder,
  MESSAGE_TYPE_NAMES,
  RESERVE_TIME,
  type TopicConfig,
  TopicPerm,
  TYPE_ATTRIBUTE,
  topicProblem
} from '../../protocol/index.ts'
import {
  type Action,
  action,
  commandLine,
  countField,
  labelled,
  locationField,
  nameField,
  newNameField,
  type Scope
} from '../action.ts'
import { type Named, settingsActions } from '../settings.ts'
import { routeOf, topicPath } from './topics.ts'

const QUEUES_MAX = 4_096
const ACCESS = { 'read and write': 6, 'read only': 4, 'write only': 2, 'no access': 0 } as const
type Access = keyof typeof ACCESS
const ACCESSES = Object.keys(ACCESS) as [Access, ...Access[]]

/** Returns the field `access` for a permission of a topic. */
function accessOf(perm: number): Access {
  const bits = perm & (TopicPerm.read | TopicPerm.write)
  return ACCESSES.find(access => ACCESS[access] === bits) ?? 'no access'
}

/** Values of `message.type` for topics of users. */
const TYPES = [...MESSAGE_TYPE_NAMES, 'MIXED'] as const

const topic = nameField('Topic')

const topicFields = z.object({
  topic,
  place: locationField,
  writeQueues: countField('Write queues', 0, QUEUES_MAX).default(8),
  readQueues: countField('Read queues', 0, QUEUES_MAX, 'At least the write queues').default(8),
  access: labelled(z.enum(ACCESSES), 'Access').default('read and write'),
  type: labelled(z.enum(TYPES), 'Message type').default('NORMAL'),
  ordered: labelled(
    z.boolean(),
    'Ordered',
    'Keeps the number of queues while a broker is offline'
  ).default(false)
})
type Settings = Omit<z.output<typeof topicFields>, 'topic' | 'place'>

/** Consumers must be able to read every queue that producers write. */
function withReadQueues(named: Named<Settings>, before: Named<Settings> = {}): Named<Settings> {
  const { readQueues = before.readQueues ?? 0, writeQueues = before.writeQueues ?? 0 } = named
  return readQueues < writeQueues ? { ...named, readQueues: writeQueues } : named
}

const [createTopic, changeTopic] = settingsActions<Settings, TopicConfig>({
  field: 'topic',
  fields: topicFields,
  newName: newNameField('Topic', topicProblem),
  isPerBrokerGroup: true,
  create: { name: 'createTopic', title: 'Create topic' },
  change: { name: 'changeTopic', title: 'Change topic' },
  texts: { known: 'The topic {0} exists already', unknown: 'No topic {0}' },
  find: (source, topic) => source.topicConfigs(topic),
  settingsOf: ({ config }) => ({
    readQueues: config.readQueueNums,
    writeQueues: config.writeQueueNums,
    access: accessOf(config.perm),
    type: TYPES.find(type => type === config.attributes.get(TYPE_ATTRIBUTE)) ?? 'NORMAL',
    ordered: config.order
  }),
  created: (topic, place, { writeQueues }, translate) =>
    translate(
      'Creates the topic {0} with {1} queues on each broker of {2}.',
      topic,
      writeQueues,
      place
    ),
  withImplied: withReadQueues,
  warnings: (
    { config },
    { readQueues = config.readQueueNums, writeQueues = config.writeQueueNums },
    translate
  ) => {
    const warnings: string[] = []
    if (readQueues < config.readQueueNums)
      warnings.push(
        translate(
          'The queues from {0} on stay readable until their messages are consumed.',
          readQueues
        )
      )
    const isOrdered = keepsOrder({ ...config, attributes: Object.fromEntries(config.attributes) })
    if (isOrdered && writeQueues !== config.writeQueueNums)
      warnings.push(
        translate('Keys move to other queues, so let ordered consumers catch up first.')
      )
    return warnings
  },
  command: (at, topic, named, before) => {
    const { readQueues, writeQueues, access, type, ordered } =
      before === undefined ? withReadQueues(named) : named
    const inherit = (before?.config.perm ?? 0) & TopicPerm.inherit
    return commandLine(topicCommands.updateTopic, {
      ...at,
      topic,
      readQueueNums: readQueues,
      writeQueueNums: writeQueues,
      perm: access && ACCESS[access] | inherit,
      attributes: type && `+${TYPE_ATTRIBUTE}=${type}`,
      order: before === undefined ? ordered || undefined : ordered
    })
  },
  pathOf: topic => topicPath({ topic })
})

/** A hundred years. */
const RETENTION_HOURS_MAX = 876_000

const setRetention = action({
  name: 'setRetention',
  title: 'Set retention',
  fields: z.object({
    topic,
    hours: countField('Retention in hours', 0, RETENTION_HOURS_MAX, "0 for the brokers' retention")
  }),
  present: async (source, query) => {
    const [first] = await source.topicConfigs(query.of('topic'))
    return { hours: Math.max(0, Number(first?.config.attributes.get(RESERVE_TIME) ?? 0)) }
  },
  effect: async ({ topic, hours }, { source, translate }) => {
    await routeOf(source, topic)
    return [
      hours === 0
        ? translate(
            "The topic {0} gets the brokers' retention. Older messages stay only until they are consumed.",
            topic
          )
        : translate(
            'The topic {0} keeps its messages for {1} hours. Older ones expire, even if they are not consumed.',
            topic,
            hours
          ),
      await readersText(topic, { source, translate })
    ]
  },
  commands: async ({ topic, hours }) => [
    commandLine(setReserveTime, { topic, retention: hours || 'default' })
  ],
  next: topicPath
})

const deleteTopic = action({
  name: 'deleteTopic',
  title: 'Delete topic',
  fields: z.object({ topic }),
  isComplete: true,
  isDangerous: true,
  effect: async ({ topic }, { source, translate }) => {
    await routeOf(source, topic)
    let messages = 0
    for (const { address } of await source.topicConfigs(topic)) {
      const { offsetTable } = await source.admin.topics.stats(address, topic)
      for (const [, range] of offsetTable)
        messages += gapsOf(range).count(range.minOffset, range.maxOffset)
    }
    return [
      translate('Deletes the topic {0} with {1} messages. This cannot be undone.', topic, messages),
      await readersText(topic, { source, translate })
    ]
  },
  commands: async ({ topic }, source) => {
    const route = await routeOf(source, topic)
    const clusters = new Set(route.brokers.map(({ cluster }) => cluster))
    return [...clusters].map(clusterName =>
      commandLine(topicCommands.deleteTopic, { clusterName, topic })
    )
  },
  next: () => '/topics'
})

const BODY_MAX = 4 * 1024 * 1024

const sendMessage = action({
  name: 'sendMessage',
  title: 'Send a message',
  fields: z.object({
    topic,
    tag: labelled(z.string().trim().max(255), 'Tag').optional(),
    key: labelled(z.string().trim().max(255), 'Key').optional(),
    body: labelled(z.string().min(1).max(BODY_MAX), 'Body').meta({ input: 'textarea' }),
    trace: labelled(z.boolean(), 'Trace the message').default(false)
  }),
  effect: async ({ topic, body }, { source, translate }) => {
    await routeOf(source, topic)
    return [
      translate('Sends a message of {0} bytes to the topic {1}.', Buffer.byteLength(body), topic),
      await readersText(topic, { source, translate })
    ]
  },
  commands: async ({ topic, tag, key, body, trace }) => [
    commandLine(send, {
      topic,
      body,
      tags: tag || undefined,
      key: key || undefined,
      msgTraceEnable: trace || undefined
    })
  ],
  next: topicPath
})

export const TOPIC_ACTIONS: readonly Action[] = [
  createTopic,
  changeTopic,
  setRetention,
  deleteTopic,
  sendMessage
]

/** Names the groups that read a topic. */
async function readersText(topic: string, { source, translate }: Scope): Promise<string> {
  const groups = new Set<string>()
  for (const { address } of await source.topicConfigs(topic))
    for (const group of await source.admin.topics.consumerGroups(address, topic)) groups.add(group)
  if (groups.size === 0) return translate('No consumer group reads it.')
  const names = [...groups].sort(compareText).slice(0, 10).join(', ')
  return translate('Consumer groups that read it: {0} ({1}).', groups.size, names)
}
