import { type Admin, compareQueues, compareText, isRejection } from '../../client/index.ts'
import { ResponseCode } from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { UsageError } from '../cli/errors.ts'
import { BROKER_OR_CLUSTER, booleanOr, integerOr, required, TARGET } from '../cli/options.ts'
import { atEach, fromEach } from '../cli/reach.ts'
import { format, table, textOf, timeOr } from '../text/format.ts'
import { progressValue, SOURCE, serverValue, settingsText } from '../text/values.ts'

export const brokerStatus = command({
  name: 'brokerStatus',
  description: "Show a broker's runtime statistics",
  example: '-c RaftCluster',
  options: TARGET,
  async *run(context, target) {
    yield* atEach(context, await context.members(target), async function* (brokerAddr) {
      const info = [...(await context.admin.brokers.runtimeInfo(brokerAddr))]
      info.sort(([a], [b]) => compareText(a, b))
      yield serverValue({ brokerAddr }, info)
    })
  },
  text(status, { clusterName }) {
    const address = clusterName === null ? '' : format('%-24s ', status.brokerAddr)
    return textOf(status[SOURCE], entry => address + format('%-32s: %s%n', ...entry))
  }
})

export const updateBrokerConfig = command({
  name: 'updateBrokerConfig',
  description: "Change a broker's setting",
  example: '-c RaftCluster -k fileReservedTime -v 168',
  options: {
    ...TARGET,
    key: required('k', 'name of the setting'),
    value: required('v', 'its new value'),
    updateAllBroker: booleanOr('a', 'with -c: false changes leaders only', true),
    remember: booleanOr('r', 'with -c: false leaves out brokers that are down or added later', true)
  },
  async *run(context, options) {
    const { key, value, clusterName } = options
    const all = clusterName !== null && options.updateAllBroker
    const brokers = all ? await context.members(options) : context.targets(options)
    const changed = new Set<string>()
    yield* atEach(context, brokers, async function* (brokerAddr) {
      const remark = await context.admin.brokers.updateConfig(brokerAddr, key, value)
      changed.add(brokerAddr)
      yield { brokerAddr, key, remark }
    })
    if (!all) return
    // Each group gets it, in case they cannot exchange metadata.
    const addresses = (await context.groups(clusterName)).flatMap(
      ({ addresses }) => [...addresses.values()].find(address => changed.has(address)) ?? []
    )
    const { brokers: admin } = context.admin
    const isLocal = await fromEach(context, addresses, async address => {
      try {
        await admin.updateClusterSetting(address, key, options.remember ? value : null)
      } catch (error) {
        if (isRejection(error, ResponseCode.QUERY_NOT_FOUND)) return true
        if (!isRejection(error, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)) throw error
      }
      return false
    })
    if (isLocal.includes(true))
      context.note('%s does not reach brokers that are down or added later%n', key)
  },
  text: ({ brokerAddr, remark }) =>
    `update broker config success, ${brokerAddr}\n${remark === null ? '' : `${remark}\n`}`
})

export const getBrokerConfig = command({
  name: 'getBrokerConfig',
  description: "Show a broker's settings",
  example: '-b 127.0.0.1:30911',
  options: TARGET,
  async *run(context, { brokerAddr: only, clusterName }) {
    const { brokers } = context.admin
    const read = async (brokerAddr: string) =>
      serverValue({ brokerAddr }, await brokers.config(brokerAddr))
    if (only !== null) return yield await read(only)
    const titles = new Map<string, string>()
    for (const { addresses } of await context.groups(clusterName)) {
      const leader = addresses.get(0) ?? 'NO_MASTER'
      for (const [id, address] of [...addresses].sort(
        ([a], [b]) => Number(b === 0) - Number(a === 0)
      )) {
        const title = id === 0 ? `Master: ${leader}` : `My Master: ${leader}=====Slave: ${address}`
        titles.set(address, title)
      }
    }
    yield* atEach(context, titles.keys(), async function* (address) {
      // The title comes first, so that it also names a broker that does not respond.
      context.note('============%s============%n', titles.get(address)!)
      yield await read(address)
    })
  },
  head: ({ brokerAddr }) => (brokerAddr === null ? '' : `============${brokerAddr}============\n`),
  text: config =>
    `${settingsText(config[SOURCE]) || `Broker[${config.brokerAddr}] has no config property!\n`}\n`
})

const STATS = table(
  '%-64<64s  %-64s  %-32<32s  %-4s  %-20s  %-20s  %-20s  %s%n',
  '#Topic|#Group|#Broker Name|#QID|#Broker Offset|#Consumer Offset|#Diff|#LastTime'
)

export const brokerConsumeStats = command({
  name: 'brokerConsumeStats',
  description: 'Show the progress of all consumer groups on one broker',
  example: '-b 127.0.0.1:30911',
  options: {
    brokerAddr: required('b', 'address of the broker, host:port'),
    timeoutMillis: integerOr('t', 'timeout, ms', 50_000),
    level: integerOr('l', 'only queues with at least this lag, messages', 0),
    order: booleanOr('o', 'ordered topics only, true or false', false)
  },
  async *run({ admin }, { brokerAddr, timeoutMillis, level, order }) {
    const list = await admin.brokers.consumeStats(brokerAddr, order, timeoutMillis)
    for (const [group, topics] of list.consumeStatsList.flatMap(groups => [...groups]))
      for (const { offsetTable } of topics)
        for (const [queue, offset] of offsetTable.sort(([a], [b]) => compareQueues(a, b))) {
          const row = { type: 'queue' as const, group, ...queue, ...progressValue(offset) }
          if (row.diff >= level && row.lastTimestamp !== null) yield row
        }
    yield { type: 'total' as const, diffTotal: list.totalDiff }
  },
  head: STATS.head,
  text(row) {
    if (row.type === 'total') return `\nDiff Total: ${row.diffTotal}\n`
    const offsets = [row.brokerOffset, row.consumerOffset, row.diff, timeOr(row.lastTimestamp, '')]
    return STATS.row(row.topic, row.group, row.brokerName, row.queueId, ...offsets)
  }
})

/** Declares a cleanup of one broker, one cluster, or all clusters. */
function cleanup(
  name: string,
  description: string,
  clean: (admin: Admin, address: string) => Promise<void>
) {
  return command({
    name,
    description,
    example: '-c RaftCluster',
    options: BROKER_OR_CLUSTER,
    async *run(context, target) {
      yield* atEach(context, await context.members(target), async function* (brokerAddr) {
        await clean(context.admin, brokerAddr)
        yield { brokerAddr }
      })
    },
    text: () => '',
    foot: () => 'success'
  })
}

export const cleanExpiredCQ = cleanup(
  'cleanExpiredCQ',
  'Delete expired consume queue files',
  (admin, address) => admin.brokers.cleanExpiredConsumeQueues(address)
)

export const cleanUnusedTopic = cleanup(
  'cleanUnusedTopic',
  'Delete the consume queues of deleted topics',
  (admin, address) => admin.brokers.cleanUnusedTopics(address)
)

export const deleteExpiredCommitLog = cleanup(
  'deleteExpiredCommitLog',
  'Delete expired log files',
  (admin, address) => admin.brokers.deleteExpiredCommitLog(address)
)

const CONTAINER = { brokerContainerAddr: required('c', 'address of the broker container') }

export const addBroker = command({
  name: 'addBroker',
  description: 'Start a broker in a broker container',
  example: '-c 127.0.0.1:10811 -b /etc/ledgermq/broker-b.conf',
  options: {
    ...CONTAINER,
    brokerConfigPath: required('b', "the broker's configuration file on that machine")
  },
  async *run({ admin }, { brokerContainerAddr, brokerConfigPath }) {
    await admin.brokers.addToContainer(brokerContainerAddr, brokerConfigPath)
    yield { brokerContainerAddr, brokerConfigPath }
  },
  text: ({ brokerContainerAddr }) => `add broker to ${brokerContainerAddr} success\n`
})

export const removeBroker = command({
  name: 'removeBroker',
  description: 'Stop a broker in a broker container',
  example: '-c 127.0.0.1:10811 -b DefaultCluster:broker-b:0',
  options: {
    ...CONTAINER,
    brokerIdentity: required(
      'b',
      'clusterName:brokerName:brokerId; in a group the number of n0, n1 …'
    )
  },
  async *run({ admin }, { brokerContainerAddr, brokerIdentity }) {
    const [brokerClusterName = '', brokerName = '', id = '', ...more] = brokerIdentity.split(':')
    if (brokerName === '' || !/^\d+$/.test(id) || more.length > 0)
      throw new UsageError(`-b ${brokerIdentity}: use clusterName:brokerName:brokerId`)
    const broker = { brokerClusterName, brokerName, brokerId: Number(id) }
    await admin.brokers.removeFromContainer(brokerContainerAddr, broker)
    yield { brokerContainerAddr, ...broker }
  },
  text: ({ brokerContainerAddr }) => `remove broker from ${brokerContainerAddr} success\n`
})
