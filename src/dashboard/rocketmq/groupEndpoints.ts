import { NotFoundError } from '../errors.ts'
import {
  changeGroup,
  createGroup,
  deleteGroup,
  resetOffset,
  skipBacklog
} from '../groups/groupActions.ts'
import {
  connections,
  type GroupRow,
  groupConfigs,
  loadGroup,
  membersOf,
  progressOf
} from '../groups/groups.ts'
import type { OutstandingCounts } from '../groups/open.ts'
import { runningInfo } from '../groups/owners.ts'
import {
  type ChangeCall,
  type Changes,
  locationsOf,
  plain,
  type ReadCall,
  type Reads
} from './endpoint.ts'

/** Number of groups whose members are queried concurrently. */
const CONCURRENCY = 50

interface TopicProgress {
  readonly topic: string
  readonly diffTotal: number
  readonly lastTimestamp: number
  readonly queueStatInfoList: readonly object[]
}

/** Returns the progress of a group by topic. */
export async function topicProgress(
  { source }: Pick<ReadCall, 'source'>,
  group: string
): Promise<TopicProgress[]> {
  const { queues } = await loadGroup(source, { of: name => (name === 'group' ? group : '') })
  return [...new Set(queues.map(({ topic }) => topic))].map(topic => {
    const own = queues.filter(queue => queue.topic === topic)
    return {
      topic,
      diffTotal: own.reduce((sum, { lag }) => sum + lag, 0),
      lastTimestamp: Math.max(...own.map(({ lastMs }) => lastMs)),
      queueStatInfoList: own.map(({ broker, queueId, client, lastMs, ...offsets }) => ({
        brokerName: broker,
        queueId,
        brokerOffset: offsets.brokerOffset,
        consumerOffset: offsets.consumerOffset,
        clientInfo: client || null,
        lastTimestamp: lastMs
      }))
    }
  })
}

function rowOf(
  { source }: ReadCall,
  row: Omit<GroupRow, 'lastMs' | keyof OutstandingCounts>
): object {
  return {
    group: row.kind === 'system' ? `%SYS%${row.name}` : row.name,
    version: row.version,
    count: row.members,
    consumeType: row.type,
    messageModel: row.model,
    consumeTps: Math.round(row.getTps),
    diffTotal: row.lag,
    subGroupType: row.kind.toUpperCase(),
    updateTime: source.clock.wallMs()
  }
}

async function rowsOf(call: ReadCall): Promise<object[]> {
  const name = call.of('consumerGroup')
  const kind = call.of('skipSysGroup') === 'true' ? '' : 'all'
  const query = { of: (field: string) => (field === 'kind' ? kind : field === 'q' ? name : '') }
  const found = (await progressOf(call.source, query)).filter(
    row => name === '' || row.name === name
  )
  const rows: object[] = []
  for (let at = 0; at < found.length; at += CONCURRENCY) {
    const part = found.slice(at, at + CONCURRENCY).map(async row => {
      const members = await membersOf(call.source, row.name)
      return rowOf(call, { ...row, ...members })
    })
    rows.push(...(await Promise.all(part)))
  }
  return rows
}

export const GROUP_READS: Reads = {
  'consumer/groupList.query': rowsOf,
  'consumer/group.query': async call => {
    const [row] = await rowsOf(call)
    if (row === undefined)
      throw new NotFoundError('No consumer group {0}', [call.of('consumerGroup')])
    return row
  },
  'consumer/examineSubscriptionGroupConfig.query': async ({ source, of }) =>
    (await groupConfigs(source, of('consumerGroup'))).map(({ cluster, broker, config }) => ({
      clusterNameList: [cluster],
      brokerNameList: [broker],
      subscriptionGroupConfig: plain(config)
    })),
  'consumer/fetchBrokerNameList.query': async ({ source, of }) =>
    (await groupConfigs(source, of('consumerGroup'))).map(({ broker }) => broker),
  'consumer/queryTopicByConsumer.query': call => topicProgress(call, call.of('consumerGroup')),
  'consumer/consumerConnection.query': async ({ source, of }) => {
    const [connection] = await connections(source, await source.brokers(), of('consumerGroup'))
    return plain(connection ?? null)
  },
  'consumer/consumerRunningInfo.query': async ({ source, of }) =>
    plain(
      await runningInfo(source, await source.brokers(), {
        group: of('consumerGroup'),
        clientId: of('clientId'),
        hasThreads: of('jstack') === 'true'
      })
    ),
  'producer/producerConnection.query': async ({ source, of }) => {
    const found = new Map<string, unknown>()
    for (const address of await source.brokers())
      for (const connection of await source.admin.topics
        .producerConnections(address, of('producerGroup'))
        .catch(() => []))
        found.set(connection.clientId, connection)
    return { connectionSet: [...found.values()] }
  }
}

export const GROUP_CHANGES: Changes = {
  'consumer/resetOffset.do': call =>
    forEachGroup(call, group => {
      const time = call.of('resetTime')
      const fields = { group, topic: call.of('topic') }
      // In RocketMQ's dashboard, -1 skips the backlog.
      return time === '-1'
        ? call.run(skipBacklog, fields)
        : call.run(resetOffset, { ...fields, time })
    }),
  'consumer/skipAccumulate.do': call =>
    forEachGroup(call, group => call.run(skipBacklog, { group, topic: call.of('topic') })),
  'consumer/deleteSubGroup.do': async ({ of, run }) => {
    await run(deleteGroup, { group: of('groupName') })
    return true
  },
  'consumer/createOrUpdate.do': async ({ source, list, object, run }) => {
    const input = object('subscriptionGroupConfig')
    const group = String(input['groupName'])
    const known = new Set((await groupConfigs(source, group)).map(({ broker }) => broker))
    for (const place of await locationsOf({ source, list })) {
      const isKnown = [...known].some(broker => place.endsWith(`/${broker}`))
      await run(isKnown ? changeGroup : createGroup, {
        group,
        place,
        mayConsume: input['consumeEnable'] ?? true,
        mayBroadcast: input['consumeBroadcastEnable'] ?? true,
        inOrder: input['consumeMessageOrderly'] ?? false,
        retries: input['retryMaxTimes'] ?? 16,
        retryQueues: input['retryQueueNums'] ?? 1
      })
    }
    return true
  }
}

async function forEachGroup(
  { list }: ChangeCall,
  change: (group: string) => Promise<unknown>
): Promise<Record<string, object>> {
  const results: Record<string, object> = {}
  for (const group of list('consumerGroupList')) {
    await change(group)
    results[group] = { status: true, errMsg: null, rollbackStatsList: [] }
  }
  return results
}
