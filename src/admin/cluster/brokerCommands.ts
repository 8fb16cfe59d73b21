import { compareText } from '../../client/index.ts'
import type { ConsumeStats } from '../../protocol/index.ts'
import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  required,
  UsageError,
  value
} from '../cli/command.ts'
import { timeText } from '../text/format.ts'
import { cleanEach } from '../topics/topicCommands.ts'

export const brokerStatus: Command = {
  name: 'brokerStatus',
  description: "Show a broker's runtime statistics",
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER],
  async run(context) {
    const { args, admin } = context
    const broker = args.get('b')
    if (broker !== null) {
      await printStatus(context, broker, false)
      return
    }
    for (const address of await admin.addresses(args.required('c'))) {
      await printStatus(context, address, true)
    }
  }
}

async function printStatus(
  context: CommandContext,
  address: string,
  withAddress: boolean
): Promise<void> {
  const info = await context.admin.brokers.runtimeInfo(address)
  for (const [name, text] of [...info].sort(([a], [b]) => compareText(a, b))) {
    if (withAddress) context.print('%-24s %-32s: %s%n', address, name, text)
    else context.print('%-32s: %s%n', name, text)
  }
}

export const updateBrokerConfig: Command = {
  name: 'updateBrokerConfig',
  description: "Change a broker's setting",
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    required('k', 'key', 'name of the setting'),
    required('v', 'value', 'its new value'),
    value('a', 'updateAllBroker', 'with -c: false changes leaders only (default true)')
  ],
  async run(context) {
    const { args, admin } = context
    const cluster = args.get('c')
    const all = cluster !== null && args.boolean('a', true)
    const addresses = all ? await admin.addresses(cluster) : context.targets()
    for await (const address of addresses) {
      const left = await admin.brokers.updateConfig(address, args.required('k'), args.required('v'))
      context.print('update broker config success, %s%n', address)
      if (left !== null) context.print('%s%n', left)
    }
  }
}

export const getBrokerConfig: Command = {
  name: 'getBrokerConfig',
  description: "Show a broker's settings",
  oneOf: ['b', 'c'],
  options: [...BROKER_OR_CLUSTER],
  async run(context) {
    const { args, admin } = context
    const broker = args.get('b')
    if (broker !== null) {
      context.head('============%s============%n', broker)
      await printConfig(context, broker)
      return
    }
    for (const group of await admin.nameServers.clusterBrokers(args.required('c'))) {
      const leader = group.addresses.get(0)
      if (leader !== undefined) {
        context.print('============Master: %s============%n', leader)
        await printConfig(context, leader)
      }
      for (const [id, address] of group.addresses) {
        if (id === 0) continue
        const master = leader ?? 'NO_MASTER'
        context.print('============My Master: %s=====Slave: %s============%n', master, address)
        await printConfig(context, address)
      }
    }
  }
}

async function printConfig(context: CommandContext, address: string): Promise<void> {
  const config = await context.admin.brokers.config(address)
  if (config.size === 0) context.print('Broker[%s] has no config property!%n', address)
  for (const [name, text] of config) context.print('%-50s=  %s%n', name, text)
  context.print('%n')
}

const STATS_LINE = '%-64<64s  %-64s  %-32<32s  %-4s  %-20s  %-20s  %-20s  %s%n'

export const brokerConsumeStats: Command = {
  name: 'brokerConsumeStats',
  description: 'Show the progress of all consumer groups on one broker',
  options: [
    required('b', 'brokerAddr', 'address of the broker, host:port'),
    value('t', 'timeoutMillis', 'timeout, ms (default 50000)'),
    value('l', 'level', 'only queues with at least this lag, messages (default 0)'),
    value('o', 'order', 'ordered topics only, true or false (default false)')
  ],
  async run(context) {
    const { args, admin } = context
    const level = args.integer('l', 0)
    const list = await admin.brokers.consumeStats(
      args.required('b'),
      args.boolean('o', false),
      args.integer('t', 50_000)
    )
    context.head(
      STATS_LINE,
      '#Topic',
      '#Group',
      '#Broker Name',
      '#QID',
      '#Broker Offset',
      '#Consumer Offset',
      '#Diff',
      '#LastTime'
    )
    for (const groups of list.consumeStatsList) {
      for (const [group, topics] of groups) {
        for (const stats of topics) printConsumeStats(context, group, stats, level)
      }
    }
    context.print('%nDiff Total: %d%n', list.totalDiff)
  }
}

function printConsumeStats(
  context: CommandContext,
  group: string,
  stats: ConsumeStats,
  level: number
): void {
  const rows = [...stats.offsetTable].sort(
    ([a], [b]) =>
      compareText(a.topic, b.topic) ||
      compareText(a.brokerName, b.brokerName) ||
      a.queueId - b.queueId
  )
  for (const [queue, offset] of rows) {
    const diff = offset.brokerOffset - offset.consumerOffset
    if (diff < level || offset.lastTimestamp <= 0) continue
    context.print(
      STATS_LINE,
      queue.topic,
      group,
      queue.brokerName,
      queue.queueId,
      offset.brokerOffset,
      offset.consumerOffset,
      diff,
      timeText(offset.lastTimestamp)
    )
  }
}

export const cleanExpiredCQ: Command = {
  name: 'cleanExpiredCQ',
  description: 'Delete expired consume queue files',
  options: [...BROKER_OR_CLUSTER],
  async run(context) {
    await cleanEach(context, address => context.admin.brokers.cleanExpiredConsumeQueues(address))
  }
}

export const deleteExpiredCommitLog: Command = {
  name: 'deleteExpiredCommitLog',
  description: 'Delete expired log files',
  options: [...BROKER_OR_CLUSTER],
  async run(context) {
    await cleanEach(context, address => context.admin.brokers.deleteExpiredCommitLog(address))
  }
}

const CONTAINER = required('c', 'brokerContainerAddr', 'address of the broker container')

export const addBroker: Command = {
  name: 'addBroker',
  description: 'Start a broker in a broker container',
  options: [
    CONTAINER,
    required('b', 'brokerConfigPath', "the broker's configuration file on that machine")
  ],
  async run(context) {
    const { args, admin } = context
    await admin.brokers.addToContainer(args.required('c'), args.required('b'))
    context.print('add broker to %s success%n', args.required('c'))
  }
}

export const removeBroker: Command = {
  name: 'removeBroker',
  description: 'Stop a broker in a broker container',
  options: [
    CONTAINER,
    required(
      'b',
      'brokerIdentity',
      'clusterName:brokerName:brokerId; in a group the number of n0, n1 …'
    )
  ],
  async run(context) {
    const { args, admin } = context
    const [brokerClusterName = '', brokerName = '', id = '', ...more] = args
      .required('b')
      .split(':')
    if (brokerName === '' || !/^\d+$/.test(id) || more.length > 0)
      throw new UsageError(`-b ${args.required('b')}: use clusterName:brokerName:brokerId`)
    const broker = { brokerClusterName, brokerName, brokerId: Number(id) }
    await admin.brokers.removeFromContainer(args.required('c'), broker)
    context.print('remove broker from %s success%n', args.required('c'))
  }
}
