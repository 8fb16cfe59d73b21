import { type Admin, anyAddress } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import {
  type LiteGroupInfo,
  type LiteLag,
  lightQueueOf,
  RequestCode
} from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { flag, integer, required, TARGET, value } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'
import { format, listText, table, timeOr, timeWithMillis } from '../text/format.ts'
import { progressValue, timeOrNull } from '../text/values.ts'

/** Commands for lite topics, in the format of RocketMQ 5.5. */

const PARENT = { parentTopic: required('p', 'parent of the lite topics') }
const GROUP = { group: required('g', 'consumer group') }
const TOP = 20

/**
 * Yields what `request` returns for each broker group of the parent topic, or its failure. Then
 * throws the first error.
 */
async function* requestEach<T extends object>(
  admin: Admin,
  parentTopic: string,
  request: (address: string) => Promise<T>
): AsyncGenerator<({ type: 'broker'; brokerName: string } & T) | Failure> {
  const reasons: unknown[] = []
  for (const broker of (await admin.route(parentTopic)).brokers) {
    const { brokerName } = broker
    const address = anyAddress(broker)
    if (address === null) continue
    try {
      yield { type: 'broker', brokerName, ...(await request(address)) }
    } catch (error) {
      yield { type: 'failure', brokerName, error: reasonOf(error) }
      reasons.push(error)
    }
  }
  if (reasons.length > 0) throw reasons[0]
}

type Failure = { type: 'failure'; brokerName: string; error: string }

const failureText = ({ brokerName }: Failure): string => `[${brokerName}] error.\n`
const millisOr = (ms: number | null, none = '-'): string => timeOr(ms, none, timeWithMillis)

const BROKERS = table(
  '%-30s %-17s %-10s %-14s %-20s %-17s %-15s %-18s %-15s%n',
  '#Broker|#Store Type|#Max LMQ|#Current LMQ|#SubscriptionCount|#OrderInfoCount|#CQTableSize|#OffsetTableSize|#eventMapSize'
)

export const getBrokerLiteInfo = command({
  name: 'getBrokerLiteInfo',
  description: 'Show how many lite topics and subscriptions a broker has',
  example: '-c RaftCluster -d',
  options: { ...TARGET, showDetail: flag('d', 'show parent topics and groups too') },
  async *run(context, options) {
    yield* atEach(context, context.targets(options), async function* (brokerAddr) {
      yield {
        brokerAddr,
        ...(await context.admin.caller.query(brokerAddr, RequestCode.GET_BROKER_LITE_INFO))
      }
    })
  },
  head: BROKERS.head,
  text(info, { showDetail }) {
    const { brokerAddr, storeType, maxLmqNum, currentLmqNum, liteSubscriptionCount } = info
    const sizes = [info.orderInfoCount, info.cqTableSize, info.offsetTableSize, info.eventMapSize]
    const row = BROKERS.row(
      brokerAddr,
      storeType,
      maxLmqNum,
      currentLmqNum,
      liteSubscriptionCount,
      ...sizes
    )
    const [topics, groups] = [info.topicMeta, info.groupMeta].map(meta =>
      JSON.stringify(Object.fromEntries(meta))
    )
    return showDetail ? `${row}Topic Meta: ${topics}\nGroup Meta: ${groups}\n\n` : row
  }
})

const PARENTS = table(
  '%-50<40s %-8s %-14s %-14s %-100s %n',
  '#Broker Name|#TTL|#Lite Count|#LMQ NUM|#GROUPS'
)

export const getParentTopicInfo = command({
  name: 'getParentTopicInfo',
  description: 'Show the lite topics and groups of a parent topic',
  example: '-p Chats',
  options: PARENT,
  routedBy: ({ parentTopic }) => parentTopic,
  run: ({ admin }, { parentTopic: topic }) =>
    requestEach(admin, topic, address =>
      admin.caller.query(address, RequestCode.GET_PARENT_TOPIC_INFO, { topic })
    ),
  head: ({ parentTopic }) => `Parent Topic Info: [${parentTopic}]\n${PARENTS.head()}`,
  text: row =>
    row.type === 'failure'
      ? failureText(row)
      : PARENTS.row(row.brokerName, row.ttl, row.liteTopicCount, row.lmqNum, listText(row.groups))
})

const TOPICS = table(
  '%-50<40s %-14s %-14s %-30s %-12s %-18s %n',
  '#Broker Name|#MinOffset|#MaxOffset|#LastUpdate|#Sharding|#SubClientCount'
)

export const getLiteTopicInfo = command({
  name: 'getLiteTopicInfo',
  description: 'Show offsets and subscribers of a lite topic',
  example: '-p Chats -l chat-17 -s',
  options: {
    ...PARENT,
    liteTopic: required('l', 'lite topic'),
    showClientId: flag('s', 'show the subscribers')
  },
  routedBy: ({ parentTopic }) => parentTopic,
  run: ({ admin }, { parentTopic, liteTopic }) =>
    requestEach(admin, parentTopic, async address => {
      const fields = { parentTopic, liteTopic }
      const info = await admin.caller.query(address, RequestCode.GET_LITE_TOPIC_INFO, fields)
      const { topicOffset, shardingToBroker: sharding, subscriber: subscribers } = info
      const { minOffset, maxOffset } = topicOffset
      const lastUpdated = timeOrNull(topicOffset.lastUpdateTimestamp)
      return { minOffset, maxOffset, lastUpdated, sharding, subscribers }
    }),
  head: ({ parentTopic, liteTopic }) =>
    `Lite Topic Info: [${parentTopic}] [${liteTopic}] [${lightQueueOf(parentTopic, liteTopic)}]\n${TOPICS.head()}`,
  text(row, { showClientId }) {
    if (row.type === 'failure') return failureText(row)
    const { brokerName, minOffset, maxOffset, lastUpdated, sharding } = row
    const ids = row.subscribers.map(({ clientId, group }) => `${clientId}@${group}`)
    const text = TOPICS.row(
      brokerName,
      minOffset,
      maxOffset,
      millisOr(lastUpdated),
      sharding,
      ids.length
    )
    return showClientId ? `${text}${listText(ids)}\n` : text
  }
})

const CLIENTS = table(
  '%-30s %-20s %-30s %-30s %n',
  '#Broker|#LiteTopicCount|#LastAccessTime|#LastConsumeTime'
)

export const getLiteClientInfo = command({
  name: 'getLiteClientInfo',
  description: 'Show the lite topics to which a client subscribes',
  example: '-p Chats -g agents -c 10.0.0.21@4711 -s',
  options: {
    ...PARENT,
    ...GROUP,
    clientId: required('c', 'client'),
    showDetail: flag('s', 'show the names of the lite topics')
  },
  routedBy: ({ parentTopic }) => parentTopic,
  run: ({ admin }, { parentTopic, group, clientId }) =>
    requestEach(admin, parentTopic, async address => {
      const fields = { parentTopic, group, clientId, maxCount: 1_000 }
      const info = await admin.caller.query(address, RequestCode.GET_LITE_CLIENT_INFO, fields)
      return {
        liteTopicCount: Math.max(0, info.liteTopicCount),
        liteTopics: info.liteTopicSet,
        lastAccessTime: timeOrNull(info.lastAccessTime),
        lastConsumeTime: timeOrNull(info.lastConsumeTime)
      }
    }),
  head: ({ parentTopic, group, clientId }) =>
    `Lite Client Info: [${parentTopic}] [${group}] [${clientId}]\n${CLIENTS.head()}`,
  text(row, { showDetail }) {
    if (row.type === 'failure') return failureText(row)
    const times = [row.lastAccessTime, row.lastConsumeTime].map(ms => millisOr(ms, 'N/A'))
    const text = CLIENTS.row(row.brokerName, row.liteTopicCount || 'N/A', ...times)
    return showDetail ? `${text}Lite Topics: ${listText(row.liteTopics)}\n\n` : text
  }
})

const PROGRESS = table(
  '%-50s %-16s %-16s %-16s %-30s%n',
  '#Broker Name|#BrokerOffset|#ConsumeOffset|#LagCount|#LastUpdate'
)
const LAGS = table('%-6s %-40s %-12s %-30s%n', 'NO|Lite Topic|Lag Count|UnconsumedTimestamp')

export const getLiteGroupInfo = command({
  name: 'getLiteGroupInfo',
  description: 'Show the lag of a group in its lite topics',
  example: '-p Chats -g agents',
  options: {
    ...PARENT,
    ...GROUP,
    liteTopic: value('l', 'only this lite topic'),
    topK: value('k', `how many of the longest lags to show, default ${TOP}`, integer, TOP)
  },
  routedBy: ({ parentTopic }) => parentTopic,
  async *run({ admin, platform }, { parentTopic, group, liteTopic, topK }) {
    const nowMs = platform.clock.wallMs()
    const fields = { group, topK, ...(liteTopic ? { liteTopic } : {}) }
    const infos: ReturnType<typeof LiteGroupInfo.decode>[] = []
    yield* requestEach(admin, parentTopic, async address => {
      const info = await admin.caller.query(address, RequestCode.GET_LITE_GROUP_INFO, fields)
      infos.push(info)
      const offsets = info.liteTopicOffsetWrapper
      return { progress: offsets === undefined ? null : progressValue(offsets) }
    })
    const top = (lags: LiteLag[]) =>
      lags.map(({ earliestUnconsumedTimestamp: ms, ...lag }) => ({
        ...lag,
        oldestTimestamp: timeOrNull(ms)
      }))
    const byCount = infos.flatMap(info => info.lagCountTopK).sort((a, b) => b.lagCount - a.lagCount)
    const byTime = infos.flatMap(info => info.lagTimestampTopK)
    byTime.sort((a, b) => a.earliestUnconsumedTimestamp - b.earliestUnconsumedTimestamp)
    const times = infos.flatMap(info => timeOrNull(info.earliestUnconsumedTimestamp) ?? [])
    yield {
      type: 'total' as const,
      timestamp: Math.round(nowMs),
      lagCount: infos.reduce((total, info) => total + Math.max(0, info.totalLagCount), 0),
      oldestTimestamp: times.length === 0 ? null : Math.min(...times),
      topByCount: top(byCount),
      topByTime: top(byTime)
    }
  },
  head: ({ group, parentTopic, liteTopic }) =>
    `Lite Group Info: [${group}] [${parentTopic}]\n${liteTopic ? PROGRESS.head() : ''}`,
  text(row, { liteTopic }) {
    if (row.type === 'failure') return failureText(row)
    if (row.type === 'broker') {
      const {
        brokerOffset = '-',
        consumerOffset = '-',
        diff = '-',
        lastTimestamp = null
      } = row.progress ?? {}
      const cells = [row.brokerName, brokerOffset, consumerOffset, diff, millisOr(lastTimestamp)]
      return liteTopic ? PROGRESS.row(...cells) : ''
    }
    const oldestMs = Math.min(row.timestamp, row.oldestTimestamp ?? row.timestamp)
    const agoS = Math.floor((row.timestamp - oldestMs) / 1_000)
    const total = `Total Lag Count: ${row.lagCount}\nMin Unconsumed Timestamp: ${oldestMs} (${agoS} s ago)\n\n`
    const [byCount, byTime] = [row.topByCount, row.topByTime].map(lags =>
      LAGS.of(lags, (lag, i) => [i + 1, lag.liteTopic, lag.lagCount, millisOr(lag.oldestTimestamp)])
    )
    return liteTopic
      ? total
      : `${total}------TopK by lag count-----\n${byCount}\n------TopK by lag time------\n${byTime}`
  }
})

export const triggerLiteDispatch = command({
  name: 'triggerLiteDispatch',
  description: 'Make clients poll all their lite topics again',
  example: '-p Chats -g agents',
  options: {
    ...PARENT,
    ...GROUP,
    clientId: value('c', 'only this client'),
    brokerName: value('b', 'only this broker group')
  },
  routedBy: ({ parentTopic, brokerName }) => (brokerName === null ? parentTopic : undefined),
  async *run({ admin }, { parentTopic, group, clientId, brokerName: only }) {
    const { brokers } = await admin.route(parentTopic)
    const selected = brokers.filter(({ brokerName }) => only === null || only === brokerName)
    if (selected.length === 0)
      throw new CommandError(`no broker group ${only ?? ''} has this topic`)
    for (const broker of selected) {
      const address = anyAddress(broker)
      if (address === null) continue
      const fields = { group, clientId }
      await admin.caller.request(address, RequestCode.TRIGGER_LITE_DISPATCH, fields)
      yield { brokerName: broker.brokerName }
    }
  },
  head: ({ group, parentTopic }) => `Group And Topic Info: [${group}] [${parentTopic}]\n\n`,
  text: ({ brokerName }) => format('%-30s %-12s%n', brokerName, 'dispatched')
})

const ENGINES = new Map([
  ['R', 'ROCKSDB_TIMELINE'],
  ['F', 'FILE_TIME_WHEEL']
])

export const switchTimerEngine = command({
  name: 'switchTimerEngine',
  description: 'Choose the storage engine for timer messages, for brokers of RocketMQ 5.5',
  example: '-b 10.0.1.11:10911 -e F',
  options: { ...TARGET, engineType: required('e', 'R: RocksDB timeline, F: file time wheel') },
  async *run(context, options) {
    const engine = ENGINES.get(options.engineType)
    if (engine === undefined) throw new UsageError('-e needs R or F')
    yield* atEach(context, context.targets(options), async function* (brokerAddr) {
      await context.admin.caller.request(brokerAddr, RequestCode.SWITCH_TIMER_ENGINE, {
        E_T: options.engineType
      })
      yield { brokerAddr, engine }
    })
  },
  text: ({ brokerAddr, engine }) => `switchTimerEngine to ${engine} success, ${brokerAddr}\n`
})
