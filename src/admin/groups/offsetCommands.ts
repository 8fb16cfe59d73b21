import { anyAddress, isRejection, type MessageQueue, queueKey } from '../../client/index.ts'
import { type OffsetWrapper, type QueueTable, ResponseCode } from '../../protocol/index.ts'
import {
  type Command,
  type CommandContext,
  CommandError,
  flag,
  ROUTE,
  required,
  UsageError,
  value
} from '../cli/command.ts'
import { parseTime, TIME_FORMATS } from '../text/format.ts'
import { javaQueueOrder } from '../text/javaOrder.ts'
import { groupBrokers } from './groupCommands.ts'

/** Timestamp that means "to the end". */
const NOW = -1

const group = required('g', 'group', 'consumer group')
const topic = required('t', 'topic', 'topic')
const force = value('f', 'force', 'also move offsets forward, true or false (default true)')

interface Reset {
  readonly group: string
  readonly topic: string
  readonly timestamp: number
  readonly isForce: boolean
}

export const resetOffsetByTime: Command = {
  name: 'resetOffsetByTime',
  description: "Set a consumer group's offsets by time",
  options: [
    group,
    topic,
    required('s', 'timestamp', `now, ${TIME_FORMATS}`),
    force,
    value('b', 'broker', 'only the queues of this broker, host:port'),
    value('q', 'queue', 'with -b: only this queue'),
    value('o', 'offset', 'with -q: to this offset, whatever the time is'),
    // A flag with another meaning in 4.9.
    { ...ROUTE, takesValue: 'optional' },
    flag('', 'cplus', 'ignored')
  ],
  async run(context) {
    const { args } = context
    const text = args.required('s')
    const timestamp = text === 'now' ? NOW : parseTime(text)
    if (timestamp === null) {
      throw new CommandError(`"${text}" is not a time: use now, ${TIME_FORMATS}`)
    }
    const reset = resetOf(context, timestamp)
    if (args.has('o') && !args.has('q')) throw new UsageError('-o needs -q')
    if (args.has('q')) await resetQueue(context, reset, text)
    else await resetOffsets(context, reset, text)
  }
}

/** Resets a group in one queue, to an offset or by time. */
async function resetQueue(context: CommandContext, reset: Reset, timeText: string): Promise<void> {
  const { args, admin } = context
  const { group, topic, timestamp } = reset
  const address = args.get('b')
  if (address === null) throw new UsageError('-q needs -b')
  const { brokers, logical } = await admin.messages.route(args.get('c') ?? topic)
  if (logical) throw new CommandError(`${topic} is a static topic: reset all of its queues`)
  const broker = brokers.find(({ addresses }) => [...addresses.values()].includes(address))
  if (broker === undefined) throw new CommandError(`${address} has no queue of the topic ${topic}`)
  const queue = { topic, brokerName: broker.brokerName, queueId: args.integer('q', 0) }
  context.print(
    'start reset consumer offset by specified, group[%s], topic[%s], queueId[%s], broker[%s], timestamp(string)[%s], timestamp(long)[%s]%n',
    group,
    topic,
    queue.queueId,
    address,
    timeText,
    timestamp
  )
  const offset = args.has('o') ? args.integer('o', 0) : await offsetAt(context, queue, timestamp)
  await admin.offsets.reset(address, { ...reset, queueId: queue.queueId, offset })
  context.print('reset consumer offset to %d%n', offset)
}

function offsetAt(
  { admin }: CommandContext,
  queue: MessageQueue,
  timestamp: number
): Promise<number> {
  return timestamp === NOW
    ? admin.messages.maxOffset(queue)
    : admin.messages.offsetByTime(queue, timestamp)
}

export const skipAccumulatedMessage: Command = {
  name: 'skipAccumulatedMessage',
  description: 'Skip the backlog of a consumer group',
  options: [group, topic, force, ROUTE],
  async run(context) {
    await resetOffsets(context, resetOf(context, NOW), null)
  }
}

function resetOf(context: CommandContext, timestamp: number): Reset {
  const { args } = context
  return {
    group: args.required('g'),
    topic: args.required('t'),
    timestamp,
    isForce: args.boolean('f', true)
  }
}

/**
 * Resets offsets through the brokers, which notify the members; sets them directly if no member is
 * connected. A null `timeText` omits the headline.
 */
async function resetOffsets(
  context: CommandContext,
  reset: Reset,
  timeText: string | null
): Promise<void> {
  const headline = (name: string): void => {
    if (timeText === null) return
    context.print(
      `rollback consumer offset by specified ${name}[%s], topic[%s], force[%s], timestamp(string)[%s], timestamp(long)[%s]%n`,
      reset.group,
      reset.topic,
      reset.isForce,
      timeText,
      reset.timestamp
    )
  }
  const { args, admin } = context
  const only = args.get('b')
  const brokers = only === null ? await admin.topicBrokers(args.get('c') ?? reset.topic) : [only]
  const table: QueueTable<number> = []
  try {
    for (const address of brokers) {
      table.push(...(await admin.offsets.reset(address, reset)))
    }
  } catch (error) {
    if (!isRejection(error, ResponseCode.CONSUMER_NOT_ONLINE)) throw error
    headline('consumerGroup')
    await resetOffline(context, reset, brokers)
    return
  }
  headline('group')
  const line = '%-40s  %-40s  %-40s%n'
  context.print(line, '#brokerName', '#queueId', '#offset')
  for (const [queue, offset] of javaQueueOrder(table, ([each]) => each)) {
    context.print(line, queue.brokerName, queue.queueId, offset)
  }
}

async function resetOffline(
  context: CommandContext,
  reset: Reset,
  brokers: readonly string[]
): Promise<void> {
  const { admin } = context
  const line = '%-20s  %-20s  %-20s  %-20s  %-20s  %-20s%n'
  context.head(
    line,
    '#brokerName',
    '#queueId',
    '#brokerOffset',
    '#consumerOffset',
    '#timestampOffset',
    '#rollbackOffset'
  )
  for (const address of brokers) {
    const stats = await admin.offsets.consumeStats(address, reset.group, reset.topic)
    const known = await offsetsOrDefaults(context, reset, address, stats.offsetTable)
    for (const [queue, offset] of javaQueueOrder(known, ([each]) => each)) {
      const target = await offsetAt(context, queue, reset.timestamp)
      const rollback =
        reset.isForce || target <= offset.consumerOffset ? target : offset.consumerOffset
      await admin.offsets.set(address, reset.group, queue, rollback)
      context.print(
        line,
        queue.brokerName,
        queue.queueId,
        offset.brokerOffset,
        offset.consumerOffset,
        target,
        rollback
      )
    }
  }
}

/** Returns the topic's queues with offset 0 for a group that never consumed. */
async function offsetsOrDefaults(
  context: CommandContext,
  reset: Reset,
  address: string,
  table: QueueTable<OffsetWrapper>
): Promise<QueueTable<OffsetWrapper>> {
  if (table.length > 0) return table
  const stats = await context.admin.topics.stats(address, reset.topic)
  return stats.offsetTable.map(([queue, offset]) => [
    queue,
    {
      brokerOffset: offset.maxOffset,
      consumerOffset: offset.minOffset,
      lastTimestamp: 0,
      pullOffset: 0
    }
  ])
}

export const cloneGroupOffset: Command = {
  name: 'cloneGroupOffset',
  description: "Copy a consumer group's offsets to another group",
  options: [
    required('s', 'srcGroup', 'group to copy from'),
    required('d', 'destGroup', 'group to copy to'),
    required('t', 'topic', 'a topic whose route has the brokers'),
    value('o', 'offline', 'ignored')
  ],
  async run(context) {
    const { args, admin } = context
    const source = args.required('s')
    const target = args.required('d')
    const offsets = new Map<string, [MessageQueue, number]>()
    let isLite = false
    for (const address of await groupBrokers(context, source)) {
      // Only the broker knows the offsets in lite topics.
      const settings = (await admin.topics.groups(address)).get(source)
      const parent = settings?.attributes.get('lite.bind.topic')
      if (parent) {
        await admin.offsets.clone(address, source, target, parent)
        isLite = true
        continue
      }
      const { offsetTable } = await admin.offsets.consumeStats(address, source)
      for (const [queue, { consumerOffset }] of offsetTable) {
        offsets.set(queueKey(queue), [queue, consumerOffset])
      }
    }
    if (offsets.size === 0 && !isLite) throw new CommandError(`the group ${source} has no offsets`)
    const route = await admin.route(args.required('t'))
    for (const [queue, offset] of offsets.values()) {
      const address = anyAddress(route.brokers.find(data => data.brokerName === queue.brokerName))
      if (address !== null && offset >= 0) await admin.offsets.set(address, target, queue, offset)
    }
    context.print(
      'clone group offset success. srcGroup[%s], destGroup=[%s], topic[%s]',
      source,
      target,
      args.required('t')
    )
  }
}
