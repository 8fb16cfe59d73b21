/** Topics, groups and the name server's tables. */
import type { View } from '../comparison.ts'
import { ALL, anyContent } from '../contents.ts'
import { type Environment, type Steps, topicFields } from '../environment.ts'
import type { CallOptions, Fields } from '../session.ts'
import { pullFields, pullFrom } from './pullRequest.ts'
import { send } from './sends.ts'

const NAME_SERVER = { to: 'nameServer' } as const

/** Keeps one entry of a table that all sessions share, and drops its version. */
function only(table: string, name: string): CallOptions {
  return {
    select: view => {
      view.body = { entry: view.body[table][name] }
    }
  }
}

/** Brokers register in the background. */
export async function routed(
  environment: Environment,
  topic: string,
  expected: Fields
): Promise<void> {
  await environment.session.until(`the route of ${topic}`, async side => {
    const route = await environment.session.invoke(
      side,
      'GET_ROUTEINFO_BY_TOPIC',
      { topic },
      NAME_SERVER
    )
    const queues: View = route.body?.queueDatas[0] ?? {}
    return Object.entries(expected).every(([key, value]) => queues[key] === value)
  })
}

async function readTopic(environment: Environment, topic: string): Promise<void> {
  if (environment.session.is5) await environment.session.read('GET_TOPIC_CONFIG', { topic })
  if (!environment.session.is5 || environment.random.chance(0.2))
    await environment.session.read('GET_ALL_TOPIC_CONFIG', {}, only('topicConfigTable', topic))
}

async function changeTopic(environment: Environment): Promise<void> {
  const { random, session } = environment
  const type = random.pick(['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION'])
  const attributes = session.is5 ? random.maybe(`+message.type=${type}`) : undefined
  const created = await environment.newTopic(random.int(1, 8), { attributes })
  const topic = created.name
  await send(environment, anyContent(random), { topic, queueId: 0 })
  environment.wrote(created, 0, 1)
  await readTopic(environment, topic)
  const queues = {
    readQueueNums: random.int(1, 8),
    writeQueueNums: random.int(1, 8),
    perm: random.pick([2, 4, 6])
  }
  const more = {
    order: random.chance(0.2),
    topicFilterType: random.pick(['SINGLE_TAG', 'MULTI_TAG'])
  }
  await session.call('UPDATE_AND_CREATE_TOPIC', { ...topicFields(topic, 1), ...queues, ...more })
  await readTopic(environment, topic)
  await routed(environment, topic, queues)
  await session.read('GET_ROUTEINFO_BY_TOPIC', { topic }, NAME_SERVER)
  await pullFrom(environment, topic, 0, 0)
  const situation = queues.perm === 4 ? 'read-only topic' : undefined
  await send(environment, anyContent(random), { topic, queueId: 0 }, { situation })
  if (queues.perm !== 4) environment.wrote(created, 0, 1)
  await environment.deleteTopic(topic)
  await readTopic(environment, topic)
  await pullFrom(environment, topic, 0, 0)
}

async function createBySending(environment: Environment): Promise<void> {
  const topic = environment.session.newName('T')
  environment.created.topics.add(topic)
  const defaultTopicQueueNums = environment.random.int(1, 12)
  await send(environment, anyContent(environment.random), {
    topic,
    queueId: 0,
    defaultTopicQueueNums
  })
  environment.wrote({ name: topic, ends: [0] }, 0, 1)
  await readTopic(environment, topic)
}

async function changeGroup(environment: Environment): Promise<void> {
  const { random, session } = environment
  const config = {
    consumeEnable: random.chance(0.7),
    consumeFromMinEnable: random.maybe(random.chance(0.5)),
    consumeBroadcastEnable: random.maybe(random.chance(0.5)),
    retryQueueNums: random.maybe(random.int(1, 3)),
    retryMaxTimes: random.maybe(random.int(0, 30)),
    whichBrokerWhenConsumeSlowly: random.maybe(random.int(0, 2)),
    notifyConsumerIdsChangedEnable: random.maybe(random.chance(0.5)),
    consumeMessageOrderly: session.is5 ? random.maybe(random.chance(0.5)) : undefined,
    consumeTimeoutMinute: session.is5 ? random.maybe(random.int(1, 60)) : undefined
  }
  const group = await environment.newGroup(config)
  const { topic, queueId } = environment.anyQueue()
  const from = pullFields(group, ALL, { topic, queueId, queueOffset: 0, maxMsgNums: 1 })
  const all = only('subscriptionGroupTable', group)
  await session.read('GET_ALL_SUBSCRIPTIONGROUP_CONFIG', {}, all)
  await environment.dispatched()
  await session.read('PULL_MESSAGE', from)
  if (session.is5) {
    await session.read('GET_SUBSCRIPTIONGROUP_CONFIG', { group })
    for (const readable of [false, undefined, true]) {
      await session.call('UPDATE_AND_GET_GROUP_FORBIDDEN', { group, topic, readable })
      await session.read('PULL_MESSAGE', from)
    }
  }
  const queue = { consumerGroup: group, topic, queueId }
  await session.call('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: 0 })
  const cleanOffset = random.chance(0.5)
  await session.call('DELETE_SUBSCRIPTIONGROUP', environment.deletion(group, cleanOffset))
  const situation = cleanOffset ? undefined : 'offsets kept'
  await session.read('GET_ALL_SUBSCRIPTIONGROUP_CONFIG', {}, { ...all, situation })
  await session.read('QUERY_TOPIC_CONSUME_BY_WHO', { topic })
}

async function keyValues(environment: Environment): Promise<void> {
  const { random, session } = environment
  const namespace = session.newName('space')
  for (let rest = 6; rest > 0; rest--) {
    const name = random.pick(['PUT_KV_CONFIG', 'GET_KV_CONFIG', 'GET_KVLIST_BY_NAMESPACE'])
    const value = name === 'PUT_KV_CONFIG' ? random.pick(['broker-a:4', '值', 'a"b']) : undefined
    await session.call(name, { namespace, key: random.pick(['a', 'b']), value }, NAME_SERVER)
  }
  for (const key of ['a', 'b'])
    await session.call('DELETE_KV_CONFIG', { namespace, key }, NAME_SERVER)
}

async function cluster(environment: Environment): Promise<void> {
  await environment.session.read('GET_BROKER_CLUSTER_INFO', {}, NAME_SERVER)
}

export const administrationSteps: Steps<Environment> = [
  [1, changeTopic],
  [0.5, createBySending],
  [1, changeGroup],
  [0.5, keyValues],
  [2, cluster]
]
