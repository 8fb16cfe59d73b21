/** Commands that export a cluster's metadata, settings and metrics as JSON files. */

import type { BrokerData } from '../../client/index.ts'
import {
  isGroupTopic,
  isSystemGroup,
  languageName,
  RequestCode,
  SubscriptionGroupConfig,
  SystemTopic,
  TopicConfig,
  versionName
} from '../../protocol/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { flag, required, TARGET, type Values, value } from '../cli/options.ts'
import { fromEach } from '../cli/reach.ts'
import { connectionOf } from '../groups/groupCommands.ts'
import { longestWindowSum } from './statisticsCommands.ts'
import { trafficOf } from './traffic.ts'

const FILE_PATH = { filePath: value('f', 'directory for the file (default /tmp/rocketmq/export)') }
const CONFIG_KEYS = [
  'brokerClusterName',
  'brokerId',
  'brokerName',
  'brokerRole',
  'fileReservedTime',
  'filterServerNums',
  'flushDiskType',
  'maxMessageSize',
  'messageDelayLevel',
  'msgTraceTopicName',
  'slaveReadEnable',
  'traceOn',
  'traceTopicEnable',
  'useTLS',
  'autoCreateTopicEnable',
  'autoCreateSubscriptionGroup'
] as const

export const exportMetadata = command({
  name: 'exportMetadata',
  description: 'Export the topics and consumer groups of a cluster, or of one broker, to a file',
  example: '-c RaftCluster -f ./export',
  options: {
    ...TARGET,
    ...FILE_PATH,
    topic: flag('t', 'only topics'),
    subscriptionGroup: flag('g', 'only consumer groups'),
    specialTopic: flag('s', 'retry and dead letter topics too')
  },
  async *run(context, options) {
    const withTopics = options.topic || !options.subscriptionGroup
    const withGroups = !options.topic
    const topics = new Map<string, TopicConfig>()
    const groups = new Map<string, SubscriptionGroupConfig>()
    await fromEach(context, context.targets(options), async address => {
      // A topic's queue count is the sum over all broker groups.
      for (const topic of withTopics
        ? await userTopics(context, address, options.specialTopic)
        : []) {
        const { readQueueNums = 0, writeQueueNums = 0 } = topics.get(topic.topicName) ?? {}
        topic.readQueueNums += readQueueNums
        topic.writeQueueNums += writeQueueNums
        topics.set(topic.topicName, topic)
      }
      for (const group of withGroups ? await userGroups(context, address) : []) {
        group.retryQueueNums += groups.get(group.groupName)?.retryQueueNums ?? 0
        groups.set(group.groupName, group)
      }
    })
    const topicConfigTable = plain(topics, config => TopicConfig.write(config))
    const subscriptionGroupTable = plain(groups, config => SubscriptionGroupConfig.write(config))
    const name = !withGroups ? 'topic' : !withTopics ? 'subscriptionGroup' : 'metadata'
    yield await write(context, options, `${name}.json`, {
      ...(withTopics ? { topicConfigTable } : {}),
      ...(withGroups ? { subscriptionGroupTable } : {}),
      exportTime: Math.round(context.platform.clock.wallMs())
    })
  },
  text: exportText
})

export const exportConfigs = command({
  name: 'exportConfigs',
  description: "Export the most important settings of a cluster's brokers to a file",
  example: '-c RaftCluster -f ./export',
  options: { clusterName: required('c', 'name of the cluster'), ...FILE_PATH },
  async *run(context, options) {
    const { admin } = context
    const groups = await context.groups(options.clusterName)
    const brokerConfigs: Record<string, Record<string, string>> = {}
    const leaders = leadersOf(context, groups)
    await fromEach(context, leaders.keys(), async leader => {
      const config = await admin.brokers.config(leader)
      brokerConfigs[leaders.get(leader)!] = Object.fromEntries(
        CONFIG_KEYS.map(key => [key, config.get(key) ?? ''])
      )
    })
    const ids = groups.flatMap(({ addresses }) => [...addresses.keys()])
    const clusterScale = {
      namesrvSize: context.nameServers.length,
      masterBrokerSize: ids.filter(id => id === 0).length,
      slaveBrokerSize: ids.filter(id => id !== 0).length
    }
    yield await write(context, options, 'configs.json', { brokerConfigs, clusterScale })
  },
  text: exportText
})

export const exportMetrics = command({
  name: 'exportMetrics',
  description: 'Export the traffic, disk usage and client versions of a cluster to a file',
  example: '-c RaftCluster -f ./export',
  options: { clusterName: required('c', 'name of the cluster'), ...FILE_PATH },
  async *run(context, options) {
    const { admin } = context
    const evaluateReport: Record<string, unknown> = {}
    const totalTps = { normalInTps: 0, normalOutTps: 0, transInTps: 0, scheduleInTps: 0 }
    const totalOneDayNum = {
      normalOneDayInNum: 0,
      normalOneDayOutNum: 0,
      transOneDayInNum: 0,
      scheduleOneDayInNum: 0
    }
    const leaders = leadersOf(context, await context.groups(options.clusterName))
    await fromEach(context, leaders.keys(), async address => {
      const info = await admin.brokers.runtimeInfo(address)
      const groups = await userGroups(context, address)
      const { tps, oneDayNum } = await traffic(context, address, info)
      addTo(totalTps, tps)
      addTo(totalOneDayNum, oneDayNum)
      const config = await admin.brokers.config(address)
      evaluateReport[leaders.get(address)!] = {
        runtimeEnv: {
          cpuNum: config.get('clientCallbackExecutorThreads'),
          totalMemKBytes: info.get('totalMemKBytes')
        },
        runtimeQuota: {
          diskRatio: {
            commitLogDiskRatio: info.get('commitLogDiskRatio'),
            consumeQueueDiskRatio: info.get('consumeQueueDiskRatio')
          },
          tps,
          oneDayNum,
          messageAverageSize: info.get('putMessageAverageSize'),
          topicSize: (await userTopics(context, address, false)).length,
          groupSize: groups.length
        },
        runtimeVersion: {
          rocketmqVersion: info.get('brokerVersionDesc'),
          clientInfo: await clientVersions(context, groups)
        }
      }
    })
    const { normalInTps, normalOutTps, transInTps, scheduleInTps } = totalTps
    yield await write(context, options, 'metrics.json', {
      evaluateReport,
      totalData: {
        totalTps: {
          totalNormalInTps: normalInTps,
          totalNormalOutTps: normalOutTps,
          totalTransInTps: transInTps,
          totalScheduleInTps: scheduleInTps
        },
        totalOneDayNum
      }
    })
  },
  text: exportText
})

/** Returns the broker names by the address of their leader. Other groups become omissions. */
function leadersOf({ omissions }: CommandContext, groups: BrokerData[]): Map<string, string> {
  const leaders = new Map<string, string>()
  for (const { brokerName, addresses } of groups) {
    const leader = addresses.get(0)
    if (leader !== undefined) leaders.set(leader, brokerName)
    else omissions.add(brokerName, `${brokerName} has no leader at present, and is left out`)
  }
  return leaders
}

async function traffic(
  { admin }: CommandContext,
  address: string,
  info: ReadonlyMap<string, string>
) {
  const { putTps, getTps, putYesterday, getYesterday } = trafficOf(info)
  const puts = (topic: string) => admin.brokers.stats(address, 'TOPIC_PUT_NUMS', topic)
  const half = await puts(SystemTopic.TRANS_HALF)
  const delayed = await puts(SystemTopic.SCHEDULE)
  return {
    tps: {
      normalInTps: putTps ?? 0,
      normalOutTps: getTps ?? 0,
      transInTps: half?.statsMinute.tps ?? 0,
      scheduleInTps: delayed?.statsMinute.tps ?? 0
    },
    oneDayNum: {
      normalOneDayInNum: putYesterday ?? 0,
      normalOneDayOutNum: getYesterday ?? 0,
      transOneDayInNum: half === null ? 0 : longestWindowSum(half),
      scheduleOneDayInNum: delayed === null ? 0 : longestWindowSum(delayed)
    }
  }
}

function addTo<K extends string>(
  total: Record<K, number>,
  more: Readonly<Record<K, number>>
): void {
  for (const key of Object.keys(total) as K[]) total[key] += more[key]
}

/** Returns each client version once, such as `JAVA%V4_9_8`. */
async function clientVersions(
  context: CommandContext,
  groups: readonly SubscriptionGroupConfig[]
): Promise<string[]> {
  const found = new Set<string>()
  for (const { groupName } of groups) {
    // Most groups have no connected consumer, in which case the broker responds with an error.
    const connection = await connectionOf(context, groupName, null).catch(() => null)
    for (const { language, version } of connection?.connectionSet ?? [])
      found.add(`${languageName(language)}%${versionName(version)}`)
  }
  return [...found]
}

/** Returns a broker's non-system topics. `withSpecial` includes retry and dead-letter topics. */
export async function userTopics(
  { admin }: CommandContext,
  address: string,
  withSpecial: boolean
): Promise<TopicConfig[]> {
  const code = RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_BROKER
  const system = new Set((await admin.caller.query(address, code)).topicList)
  return [...(await admin.topics.all(address)).values()].filter(
    ({ topicName }) => !system.has(topicName) && (withSpecial || !isGroupTopic(topicName))
  )
}

/** Returns a broker's non-system consumer groups. */
async function userGroups(
  { admin }: CommandContext,
  address: string
): Promise<SubscriptionGroupConfig[]> {
  const groups = await admin.topics.groups(address)
  return [...groups.values()].filter(({ groupName }) => !isSystemGroup(groupName))
}

/** Converts values to the form of RocketMQ's JSON. */
function plain<T>(
  table: ReadonlyMap<string, T>,
  text: (config: T) => string | undefined
): Record<string, unknown> {
  return Object.fromEntries(
    [...table].map(([name, config]) => [name, JSON.parse(text(config) ?? 'null') as unknown])
  )
}

async function write(
  context: CommandContext,
  { filePath }: Values<typeof FILE_PATH>,
  name: string,
  content: unknown
): Promise<{ path: string }> {
  const bytes = Buffer.from(JSON.stringify(content, null, '\t'))
  return { path: await context.save(filePath ?? '/tmp/rocketmq/export', name, bytes) }
}

function exportText({ path }: { path: string }): string {
  return `export ${path} success\n`
}
