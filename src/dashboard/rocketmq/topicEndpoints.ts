import { sendMessage as sendCommand } from '../../admin/index.ts'
import { RequestCode, TopicRouteData, TYPE_ATTRIBUTE } from '../../protocol/index.ts'
import { NotFoundError } from '../errors.ts'
import { kindOf, ownTopics, type TopicKind } from '../topics/kinds.ts'
import {
  accessOf,
  changeTopic,
  createTopic,
  deleteTopic,
  sendMessage,
  TYPES
} from '../topics/topicActions.ts'
import { topicConfigs } from '../topics/topics.ts'
import { type Changes, locationsOf, plain, type ReadCall, type Reads } from './endpoint.ts'
import { topicProgress } from './groupEndpoints.ts'

/** Returns the name that RocketMQ's dashboard has for a kind. */
const nameOf = (kind: TopicKind): string => (kind === 'dead letters' ? 'DLQ' : kind.toUpperCase())

export const TOPIC_READS: Reads = {
  'topic/list.query': async call => {
    const topics = await kinds(call)
    const [withoutSystem, withoutGroups] = ['skipSysProcess', 'skipRetryAndDlq'].map(
      name => call.of(name) === 'true'
    )
    const topicList = [...topics]
      .filter(([, kind]) => !(withoutGroups && (kind === 'retry' || kind === 'dead letters')))
      .map(([name, kind]) => (kind === 'system' && !withoutSystem ? `%SYS%${name}` : name))
    return { topicList, brokerAddr: null }
  },
  'topic/list.queryTopicType': async call => {
    const topics = await kinds(call)
    return {
      topicNameList: [...topics.keys()],
      messageTypeList: [...topics.values()].map(nameOf)
    }
  },
  'topic/stats.query': async ({ source, of }) => {
    const located = await topicConfigs(source, of('topic'))
    if (located.length === 0) throw new NotFoundError('No topic {0}', [of('topic')])
    const stats = located.map(({ address }) => source.admin.topics.stats(address, of('topic')))
    const offsets = (await Promise.all(stats)).flatMap(({ offsetTable }) => offsetTable)
    return { offsetTable: plain(offsets) }
  },
  'topic/route.query': async ({ source, of }) => {
    const { body } = await source.admin.caller.request(
      source.admin.nameServers.addresses[0]!,
      RequestCode.GET_ROUTEINFO_BY_TOPIC,
      { topic: of('topic'), acceptStandardJsonOnly: true }
    )
    return plain(TopicRouteData.decode(body))
  },
  'topic/queryConsumerByTopic.query': async call => {
    const progress: Record<string, unknown> = {}
    for (const group of await groupsOf(call))
      progress[group] = (await topicProgress(call, group)).find(
        ({ topic }) => topic === call.of('topic')
      )
    return progress
  },
  'topic/queryTopicConsumerInfo.query': async call => ({ groupList: await groupsOf(call) }),
  'topic/examineTopicConfig.query': async ({ source, of }) => {
    const located = await topicConfigs(source, of('topic'))
    return located
      .filter(({ broker }) => of('brokerName') === '' || of('brokerName') === broker)
      .map(({ cluster, broker, config }) => ({
        clusterNameList: [cluster],
        brokerNameList: [broker],
        topicName: config.topicName,
        writeQueueNums: config.writeQueueNums,
        readQueueNums: config.readQueueNums,
        perm: config.perm,
        order: config.order,
        messageType: config.attributes.get(TYPE_ATTRIBUTE) ?? 'NORMAL'
      }))
  }
}

export const TOPIC_CHANGES: Changes = {
  'topic/createOrUpdate.do': async ({ source, of, list, run }) => {
    const topic = of('topicName')
    const known = new Set((await topicConfigs(source, topic)).map(({ broker }) => broker))
    for (const place of await locationsOf({ source, list })) {
      const isKnown = [...known].some(broker => place.endsWith(`/${broker}`))
      await run(isKnown ? changeTopic : createTopic, {
        topic,
        place,
        writeQueues: Number(of('writeQueueNums') || 16),
        readQueues: Number(of('readQueueNums') || 16),
        access: accessOf(Number(of('perm') || 6)),
        type: TYPES.find(type => type === of('messageType')) ?? 'NORMAL',
        ordered: of('order') === 'true'
      })
    }
    return true
  },
  'topic/deleteTopic.do': async ({ of, run }) => {
    await run(deleteTopic, { topic: of('topic') })
    return true
  },
  'topic/sendTopicMessage.do': async ({ of, run }) => {
    const resultOf = await run(sendMessage, {
      topic: of('topic'),
      ...(of('tag') === '' ? {} : { tag: of('tag') }),
      ...(of('key') === '' ? {} : { key: of('key') }),
      body: of('messageBody'),
      trace: of('traceEnabled') === 'true'
    })
    const sent = resultOf(sendCommand)
    if (sent.type !== 'message') throw new Error('several messages were sent')
    const { status: sendStatus, messageId: msgId, brokerName, queueId } = sent
    return { sendStatus, msgId, messageQueue: { topic: of('topic'), brokerName, queueId } }
  }
}

async function kinds({ source }: ReadCall): Promise<Map<string, TopicKind>> {
  const own = ownTopics(await source.clusters())
  const found = new Map<string, TopicKind>()
  for (const address of await source.brokers())
    for (const [name, config] of await source.topics(address)) found.set(name, kindOf(config, own))
  return found
}

async function groupsOf({ source, of }: ReadCall): Promise<string[]> {
  const groups = new Set<string>()
  for (const { address } of await topicConfigs(source, of('topic')))
    for (const group of await source.admin.topics.consumerGroups(address, of('topic')))
      groups.add(group)
  return [...groups]
}
