import { anyAddress } from '../../client/index.ts'
import {
  BrokerLiteInfo,
  LiteClientInfo,
  LiteGroupInfo,
  type LiteLag,
  LiteTopicInfo,
  lightQueueOf,
  ParentTopicInfo,
  RequestCode
} from '../../protocol/index.ts'
import {
  BROKER_OR_CLUSTER,
  type Command,
  type CommandContext,
  CommandError,
  flag,
  required,
  UsageError,
  value
} from '../cli/command.ts'
import { timeWithMillis } from '../text/format.ts'

/** Commands for lite topics, in the format of RocketMQ 5.5. */

const PARENT = required('p', 'parentTopic', 'parent of the lite topics')
const GROUP = required('g', 'group', 'consumer group')
const TOP = 20

interface BrokerResponse {
  readonly brokerName: string
  readonly body: Buffer | null
}

/**
 * Sends a request to each broker group of the parent topic and calls `show` for each response.
 * Reports the brokers that failed, then throws the first error.
 */
async function requestEach(
  context: CommandContext,
  code: number,
  fields: Record<string, string | number>,
  show: (selected: BrokerResponse) => void
): Promise<void> {
  const { brokers } = await context.admin.route(context.args.required('p'))
  const reasons: unknown[] = []
  for (const broker of brokers) {
    const address = anyAddress(broker)
    if (address === null) continue
    try {
      const { body } = await context.admin.invoke(address, code, fields)
      show({ brokerName: broker.brokerName, body })
    } catch (error) {
      context.print('[%s] error.%n', broker.brokerName)
      reasons.push(error)
    }
  }
  if (reasons.length > 0) throw reasons[0]
}

const BROKER_LINE = '%-30s %-17s %-10s %-14s %-20s %-17s %-15s %-18s %-15s%n'

export const getBrokerLiteInfo: Command = {
  name: 'getBrokerLiteInfo',
  description: 'Show how many lite topics and subscriptions a broker has',
  options: [...BROKER_OR_CLUSTER, flag('d', 'showDetail', 'show parent topics and groups too')],
  oneOf: ['b', 'c'],
  async run(context) {
    context.head(
      BROKER_LINE,
      '#Broker',
      '#Store Type',
      '#Max LMQ',
      '#Current LMQ',
      '#SubscriptionCount',
      '#OrderInfoCount',
      '#CQTableSize',
      '#OffsetTableSize',
      '#eventMapSize'
    )
    for await (const address of context.targets()) {
      const { body } = await context.admin.invoke(address, RequestCode.GET_BROKER_LITE_INFO)
      const info = BrokerLiteInfo.decode(body)
      context.print(
        BROKER_LINE,
        address,
        info.storeType,
        info.maxLmqNum,
        info.currentLmqNum,
        info.liteSubscriptionCount,
        info.orderInfoCount,
        info.cqTableSize,
        info.offsetTableSize,
        info.eventMapSize
      )
      if (!context.args.has('d')) continue
      context.print('Topic Meta: %s%n', JSON.stringify(Object.fromEntries(info.topicMeta)))
      context.print('Group Meta: %s%n%n', JSON.stringify(Object.fromEntries(info.groupMeta)))
    }
  }
}

const PARENT_LINE = '%-50<40s %-8s %-14s %-14s %-100s %n'

export const getParentTopicInfo: Command = {
  name: 'getParentTopicInfo',
  description: 'Show the lite topics and groups of a parent topic',
  options: [PARENT],
  async run(context) {
    const topic = context.args.required('p')
    context.head('Parent Topic Info: [%s]%n', topic)
    context.head(PARENT_LINE, '#Broker Name', '#TTL', '#Lite Count', '#LMQ NUM', '#GROUPS')
    await requestEach(
      context,
      RequestCode.GET_PARENT_TOPIC_INFO,
      { topic },
      ({ brokerName, body }) => {
        const info = ParentTopicInfo.decode(body)
        context.print(
          PARENT_LINE,
          brokerName,
          info.ttl,
          info.liteTopicCount,
          info.lmqNum,
          listText(info.groups)
        )
      }
    )
  }
}

const TOPIC_LINE = '%-50<40s %-14s %-14s %-30s %-12s %-18s %n'

export const getLiteTopicInfo: Command = {
  name: 'getLiteTopicInfo',
  description: 'Show offsets and subscribers of a lite topic',
  options: [
    PARENT,
    required('l', 'liteTopic', 'lite topic'),
    flag('s', 'showClientId', 'show the subscribers')
  ],
  async run(context) {
    const parentTopic = context.args.required('p')
    const liteTopic = context.args.required('l')
    const queue = lightQueueOf(parentTopic, liteTopic)
    context.head('Lite Topic Info: [%s] [%s] [%s]%n', parentTopic, liteTopic, queue)
    context.head(
      TOPIC_LINE,
      '#Broker Name',
      '#MinOffset',
      '#MaxOffset',
      '#LastUpdate',
      '#Sharding',
      '#SubClientCount'
    )
    await requestEach(
      context,
      RequestCode.GET_LITE_TOPIC_INFO,
      { parentTopic, liteTopic },
      ({ brokerName, body }) => {
        const { topicOffset, shardingToBroker, subscriber } = LiteTopicInfo.decode(body)
        context.print(
          TOPIC_LINE,
          brokerName,
          topicOffset.minOffset,
          topicOffset.maxOffset,
          timeOr(topicOffset.lastUpdateTimestamp, '-'),
          shardingToBroker,
          subscriber.length
        )
        if (context.args.has('s'))
          context.print(
            '%s%n',
            listText(subscriber.map(({ clientId, group }) => `${clientId}@${group}`))
          )
      }
    )
  }
}

const CLIENT_LINE = '%-30s %-20s %-30s %-30s %n'

export const getLiteClientInfo: Command = {
  name: 'getLiteClientInfo',
  description: 'Show the lite topics to which a client subscribes',
  options: [
    PARENT,
    GROUP,
    required('c', 'clientId', 'client'),
    flag('s', 'showDetail', 'show the names of the lite topics')
  ],
  async run(context) {
    const parentTopic = context.args.required('p')
    const group = context.args.required('g')
    const clientId = context.args.required('c')
    context.head('Lite Client Info: [%s] [%s] [%s]%n', parentTopic, group, clientId)
    context.head(CLIENT_LINE, '#Broker', '#LiteTopicCount', '#LastAccessTime', '#LastConsumeTime')
    await requestEach(
      context,
      RequestCode.GET_LITE_CLIENT_INFO,
      { parentTopic, group, clientId, maxCount: 1_000 },
      ({ brokerName, body }) => {
        const info = LiteClientInfo.decode(body)
        context.print(
          CLIENT_LINE,
          brokerName,
          info.liteTopicCount > 0 ? info.liteTopicCount : 'N/A',
          timeOr(info.lastAccessTime, 'N/A'),
          timeOr(info.lastConsumeTime, 'N/A')
        )
        if (context.args.has('s')) context.print('Lite Topics: %s%n%n', listText(info.liteTopicSet))
      }
    )
  }
}

const PROGRESS_LINE = '%-50s %-16s %-16s %-16s %-30s%n'
const LAG_LINE = '%-6s %-40s %-12s %-30s%n'

export const getLiteGroupInfo: Command = {
  name: 'getLiteGroupInfo',
  description: 'Show the lag of a group in its lite topics',
  options: [
    PARENT,
    GROUP,
    value('l', 'liteTopic', 'only this lite topic'),
    value('k', 'topK', `how many of the longest lags to show, default ${TOP}`)
  ],
  async run(context) {
    const { args, platform } = context
    const group = args.required('g')
    const liteTopic = args.get('l') ?? ''
    context.head('Lite Group Info: [%s] [%s]%n', group, args.required('p'))
    if (liteTopic !== '')
      context.head(
        PROGRESS_LINE,
        '#Broker Name',
        '#BrokerOffset',
        '#ConsumeOffset',
        '#LagCount',
        '#LastUpdate'
      )
    const nowMs = platform.clock.wallMs()
    let total = 0
    let earliestMs = Math.round(nowMs)
    const byCount: LiteLag[] = []
    const byTime: LiteLag[] = []
    const fields = {
      group,
      topK: args.integer('k', TOP),
      ...(liteTopic === '' ? {} : { liteTopic })
    }
    await requestEach(context, RequestCode.GET_LITE_GROUP_INFO, fields, ({ brokerName, body }) => {
      const info = LiteGroupInfo.decode(body)
      total += Math.max(0, info.totalLagCount)
      const { earliestUnconsumedTimestamp: firstMs } = info
      if (firstMs > 0) earliestMs = Math.min(earliestMs, firstMs)
      byCount.push(...info.lagCountTopK)
      byTime.push(...info.lagTimestampTopK)
      if (liteTopic === '') return
      const progress = info.liteTopicOffsetWrapper
      const { brokerOffset = 0, consumerOffset = 0, lastTimestamp = 0 } = progress ?? {}
      const columns =
        progress === undefined
          ? ['-', '-', '-', '-']
          : [
              brokerOffset,
              consumerOffset,
              brokerOffset - consumerOffset,
              timeOr(lastTimestamp, '-')
            ]
      context.print(PROGRESS_LINE, brokerName, ...columns)
    })
    context.print('Total Lag Count: %d%n', total)
    const agoS = Math.floor((nowMs - earliestMs) / 1_000)
    context.print('Min Unconsumed Timestamp: %d (%d s ago)%n%n', earliestMs, Math.max(0, agoS))
    if (liteTopic !== '') return
    byCount.sort((a, b) => b.lagCount - a.lagCount)
    byTime.sort((a, b) => a.earliestUnconsumedTimestamp - b.earliestUnconsumedTimestamp)
    printLags(context, '------TopK by lag count-----%n', byCount)
    printLags(context, '%n------TopK by lag time------%n', byTime)
  }
}

function printLags(context: CommandContext, title: string, lags: readonly LiteLag[]): void {
  context.print(title)
  context.print(LAG_LINE, 'NO', 'Lite Topic', 'Lag Count', 'UnconsumedTimestamp')
  for (const [i, lag] of lags.entries())
    context.print(
      LAG_LINE,
      i + 1,
      lag.liteTopic,
      lag.lagCount,
      timeOr(lag.earliestUnconsumedTimestamp, '-')
    )
}

export const triggerLiteDispatch: Command = {
  name: 'triggerLiteDispatch',
  description: 'Make clients poll all their lite topics again',
  options: [
    PARENT,
    GROUP,
    value('c', 'clientId', 'only this client'),
    value('b', 'brokerName', 'only this broker group')
  ],
  async run(context) {
    const { args } = context
    const group = args.required('g')
    context.head('Group And Topic Info: [%s] [%s]%n%n', group, args.required('p'))
    const { brokers } = await context.admin.route(args.required('p'))
    const clientId = args.get('c')
    const only = args.get('b')
    const selected = brokers.filter(({ brokerName }) => only === null || only === brokerName)
    if (selected.length === 0)
      throw new CommandError(`no broker group ${only ?? ''} has this topic`)
    for (const broker of selected) {
      const address = anyAddress(broker)
      if (address === null) continue
      const fields = { group, ...(clientId === null ? {} : { clientId }) }
      await context.admin.invoke(address, RequestCode.TRIGGER_LITE_DISPATCH, fields)
      context.print('%-30s %-12s%n', broker.brokerName, 'dispatched')
    }
  }
}

const ENGINES = new Map([
  ['R', 'ROCKSDB_TIMELINE'],
  ['F', 'FILE_TIME_WHEEL']
])

export const switchTimerEngine: Command = {
  name: 'switchTimerEngine',
  description: 'Choose the storage engine for timer messages, for brokers of RocketMQ 5.5',
  options: [
    ...BROKER_OR_CLUSTER,
    required('e', 'engineType', 'R: RocksDB timeline, F: file time wheel')
  ],
  oneOf: ['b', 'c'],
  async run(context) {
    const type = context.args.required('e')
    const name = ENGINES.get(type)
    if (name === undefined) throw new UsageError('-e needs R or F')
    for await (const address of context.targets()) {
      await context.admin.invoke(address, RequestCode.SWITCH_TIMER_ENGINE, { E_T: type })
      context.print('switchTimerEngine to %s success, %s%n', name, address)
    }
  }
}

function timeOr(ms: number, none: string): string {
  return ms > 0 ? timeWithMillis(ms) : none
}

/** Formats a list as Java prints it. */
function listText(items: readonly string[]): string {
  return `[${items.join(', ')}]`
}
