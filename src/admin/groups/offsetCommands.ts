import { anyAddress, isRejection, type MessageQueue, queueKey } from '../../client/index.ts'
import { type OffsetWrapper, type QueueTable, ResponseCode } from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { booleanOr, flag, integer, ROUTE, required, value } from '../cli/options.ts'
import { atEach, fromEach } from '../cli/reach.ts'
import { parseTime, TIME_FORMATS, table } from '../text/format.ts'
import { javaQueueOrder } from '../text/javaOrder.ts'
import { groupBrokers } from './groupCommands.ts'

/** Timestamp that means "to the end". */
const NOW = -1

const RESET_OPTIONS = {
  group: required('g', 'consumer group'),
  topic: required('t', 'topic'),
  force: booleanOr('f', 'also move offsets forward, true or false', true)
}

const ONLINE = table('%-40s  %-40s  %-40s%n', '#brokerName|#queueId|#offset')
const OFFLINE = table(
  '%-20s  %-20s  %-20s  %-20s  %-20s  %-20s%n',
  '#brokerName|#queueId|#brokerOffset|#consumerOffset|#timestampOffset|#rollbackOffset'
)

/** The new offset of a queue. `before` is known only if no member is connected. */
interface NewOffset {
  readonly brokerName: string
  readonly queueId: number
  readonly offset: number
  readonly before: { brokerOffset: number; consumerOffset: number; timestampOffset: number } | null
}

function newOffsetText({ brokerName, queueId, offset, before }: NewOffset, index: number): string {
  const { head, row } = before === null ? ONLINE : OFFLINE
  const cells = before ? [before.brokerOffset, before.consumerOffset, before.timestampOffset] : []
  return (index === 0 ? head() : '') + row(brokerName, queueId, ...cells, offset)
}

interface Reset {
  readonly group: string
  readonly topic: string
  readonly timestamp: number
  readonly isForce: boolean
}

export const resetOffsetByTime = command({
  name: 'resetOffsetByTime',
  description: "Set a consumer group's offsets by time",
  example: '-g shipping -t Orders -s 2026-12-24T18:30:00Z',
  options: {
    ...RESET_OPTIONS,
    timestamp: required('s', `now, ${TIME_FORMATS}`),
    broker: value('b', 'only the queues of this broker, host:port'),
    queue: value('q', 'with -b: only this queue', integer),
    offset: value('o', 'with -q: to this offset, whatever the time is', integer),
    // A flag with another meaning in 4.9.
    cluster: { ...ROUTE.cluster, takesValue: 'optional' },
    cplus: flag('', 'ignored'),
    dryRun: flag('', 'only show the present and the new offsets')
  },
  routedBy: ({ topic, cluster, broker }) => (broker === null ? (cluster ?? topic) : undefined),
  async *run(context, options): AsyncGenerator<NewOffset> {
    const { admin } = context
    const { group, topic, timestamp: time, broker: address, cluster, queue: queueId } = options
    const timestamp = time === 'now' ? NOW : parseTime(time)
    if (timestamp === null)
      throw new CommandError(`"${time}" is not a time: use now, ${TIME_FORMATS}`)
    const reset = { group, topic, timestamp, isForce: options.force }
    const times = `timestamp(string)[${time}], timestamp(long)[${timestamp}]`
    if (queueId === null) {
      if (options.offset !== null) throw new UsageError('-o needs -q')
      const brokers = address === null ? await admin.topicBrokers(cluster ?? topic) : [address]
      if (options.dryRun) {
        context.note('Dry run: no offset is changed.%n')
        return yield* atEach(context, brokers, at => plannedOffsets(context, reset, at))
      }
      const headline = `[${group}], topic[${topic}], force[${reset.isForce}], ${times}`
      return yield* resetOffsets(context, reset, brokers, name =>
        context.note('rollback consumer offset by specified %s%s%n', name, headline)
      )
    }
    if (address === null) throw new UsageError('-q needs -b')
    const { brokers, logical } = await admin.messages.route(cluster ?? topic)
    if (logical) throw new CommandError(`${topic} is a static topic: reset all of its queues`)
    const { brokerName } =
      brokers.find(each => [...each.addresses.values()].includes(address)) ?? {}
    if (brokerName === undefined)
      throw new CommandError(`${address} has no queue of the topic ${topic}`)
    const headline = `group[${group}], topic[${topic}], queueId[${queueId}], broker[${address}], ${times}`
    context.note('start reset consumer offset by specified, %s%n', headline)
    const offset =
      options.offset ?? (await offsetAt(context, { topic, brokerName, queueId }, timestamp))
    if (!options.dryRun) await admin.offsets.reset(address, { ...reset, queueId, offset })
    yield { brokerName, queueId, offset, before: null }
  },
  text: (row, { queue, dryRun }, index) =>
    queue === null
      ? newOffsetText(row, index)
      : `${dryRun ? 'would ' : ''}reset consumer offset to ${row.offset}\n`
})

function offsetAt(
  { admin }: CommandContext,
  queue: MessageQueue,
  timestamp: number
): Promise<number> {
  return timestamp === NOW
    ? admin.messages.maxOffset(queue)
    : admin.messages.offsetByTime(queue, timestamp)
}

export const skipAccumulatedMessage = command({
  name: 'skipAccumulatedMessage',
  description: 'Skip the backlog of a consumer group',
  example: '-g shipping -t Orders',
  options: { ...RESET_OPTIONS, ...ROUTE },
  routedBy: ({ topic, cluster }) => cluster ?? topic,
  async *run(context, { group, topic, force: isForce, cluster }) {
    const brokers = await context.admin.topicBrokers(cluster ?? topic)
    yield* resetOffsets(context, { group, topic, timestamp: NOW, isForce }, brokers)
  },
  text: (row, _, index) => newOffsetText(row, index)
})

/**
 * Resets offsets through the brokers, which notify the members; sets them directly if no member is
 * connected. `announce` receives the word for the group in RocketMQ's headline, which tells which.
 */
async function* resetOffsets(
  context: CommandContext,
  reset: Reset,
  brokers: readonly string[],
  announce?: (name: string) => void
): AsyncGenerator<NewOffset> {
  const rows: QueueTable<number> = []
  const offline: string[] = []
  await fromEach(context, brokers, async address => {
    try {
      rows.push(...(await context.admin.offsets.reset(address, reset)))
    } catch (error) {
      if (!isRejection(error, ResponseCode.CONSUMER_NOT_ONLINE)) throw error
      offline.push(address)
    }
  })
  if (offline.length > 0) {
    announce?.('consumerGroup')
    return yield* atEach(context, brokers, address => resetOffline(context, reset, address))
  }
  announce?.('group')
  if (rows.length === 0) context.note(ONLINE.head())
  for (const [{ brokerName, queueId }, offset] of javaQueueOrder(rows, ([each]) => each))
    yield { brokerName, queueId, offset, before: null }
}

async function* resetOffline(context: CommandContext, reset: Reset, address: string) {
  const { group, topic } = reset
  for await (const planned of plannedOffsets(context, reset, address)) {
    const { brokerName, queueId, offset } = planned
    await context.admin.offsets.set(address, group, { topic, brokerName, queueId }, offset)
    yield planned
  }
}

/** Yields the offsets that a reset would set at one broker, with the present ones. */
async function* plannedOffsets(context: CommandContext, reset: Reset, address: string) {
  const { offsets } = context.admin
  const stats = await offsets.consumeStats(address, reset.group, reset.topic)
  const known = await offsetsOrDefaults(context, reset, address, stats.offsetTable)
  for (const [queue, { brokerOffset, consumerOffset }] of javaQueueOrder(known, ([each]) => each)) {
    const timestampOffset = await offsetAt(context, queue, reset.timestamp)
    const offset = reset.isForce ? timestampOffset : Math.min(timestampOffset, consumerOffset)
    const before = { brokerOffset, consumerOffset, timestampOffset }
    yield { brokerName: queue.brokerName, queueId: queue.queueId, offset, before }
  }
}

/** Returns the topic's queues with offset 0 for a group that never consumed. */
async function offsetsOrDefaults(
  context: CommandContext,
  reset: Reset,
  address: string,
  table: QueueTable<OffsetWrapper>
): Promise<QueueTable<Pick<OffsetWrapper, 'brokerOffset' | 'consumerOffset'>>> {
  if (table.length > 0) return table
  const stats = await context.admin.topics.stats(address, reset.topic)
  return stats.offsetTable.map(([queue, offset]) => [
    queue,
    { brokerOffset: offset.maxOffset, consumerOffset: offset.minOffset }
  ])
}

export const cloneGroupOffset = command({
  name: 'cloneGroupOffset',
  description: "Copy a consumer group's offsets to another group",
  example: '-s billing -d shipping -t Orders',
  options: {
    srcGroup: required('s', 'group to copy from'),
    destGroup: required('d', 'group to copy to'),
    topic: required('t', 'a topic whose route has the brokers'),
    offline: value('o', 'ignored')
  },
  routedBy: ({ topic }) => topic,
  async *run(context, { srcGroup: source, destGroup: target, topic }) {
    const { admin } = context
    const offsets = new Map<string, [MessageQueue, number]>()
    let isLite = false
    await fromEach(context, await groupBrokers(context, source), async address => {
      // Only the broker knows the offsets in lite topics.
      const settings = (await admin.topics.groups(address)).get(source)
      const parent = settings?.attributes.get('lite.bind.topic')
      if (parent) {
        await admin.offsets.clone(address, source, target, parent)
        isLite = true
        return
      }
      const { offsetTable } = await admin.offsets.consumeStats(address, source)
      for (const [queue, { consumerOffset }] of offsetTable) {
        offsets.set(queueKey(queue), [queue, consumerOffset])
      }
    })
    if (offsets.size === 0 && !isLite) throw new CommandError(`the group ${source} has no offsets`)
    const route = await admin.route(topic)
    for (const [queue, offset] of offsets.values()) {
      const address = anyAddress(route.brokers.find(data => data.brokerName === queue.brokerName))
      if (address !== null && offset >= 0) await admin.offsets.set(address, target, queue, offset)
    }
    yield { srcGroup: source, destGroup: target, topic }
  },
  text: ({ srcGroup, destGroup, topic }) =>
    `clone group offset success. srcGroup[${srcGroup}], destGroup=[${destGroup}], topic[${topic}]`
})
