/** Topics, groups and the name server's tables. */
import type { View } from '../comparison.ts'
import { ALL, anyContent } from '../contents.ts'
import type { CallOptions, Fields } from '../session.ts'
import { type Steps, topicFields, type World } from '../world.ts'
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
export async function routed(world: World, topic: string, expected: Fields): Promise<void> {
  await world.session.until(`the route of ${topic}`, async side => {
    const route = await world.session.invoke(side, 'GET_ROUTEINFO_BY_TOPIC', { topic }, NAME_SERVER)
    const queues: View = route.body?.queueDatas[0] ?? {}
    return Object.entries(expected).every(([key, value]) => queues[key] === value)
  })
}

async function readTopic(world: World, topic: string): Promise<void> {
  if (world.session.is5) await world.session.read('GET_TOPIC_CONFIG', { topic })
  if (!world.session.is5 || world.dice.chance(0.2))
    await world.session.read('GET_ALL_TOPIC_CONFIG', {}, only('topicConfigTable', topic))
}

async function changeTopic(world: World): Promise<void> {
  const { dice, session } = world
  const type = dice.pick(['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION'])
  const attributes = session.is5 ? dice.maybe(`+message.type=${type}`) : undefined
  const created = await world.newTopic(dice.int(1, 8), { attributes })
  const topic = created.name
  await send(world, anyContent(dice), { topic, queueId: 0 })
  world.wrote(created, 0, 1)
  await readTopic(world, topic)
  const queues = {
    readQueueNums: dice.int(1, 8),
    writeQueueNums: dice.int(1, 8),
    perm: dice.pick([2, 4, 6])
  }
  const more = { order: dice.chance(0.2), topicFilterType: dice.pick(['SINGLE_TAG', 'MULTI_TAG']) }
  await session.call('UPDATE_AND_CREATE_TOPIC', { ...topicFields(topic, 1), ...queues, ...more })
  await readTopic(world, topic)
  await routed(world, topic, queues)
  await session.read('GET_ROUTEINFO_BY_TOPIC', { topic }, NAME_SERVER)
  await pullFrom(world, topic, 0, 0)
  const situation = queues.perm === 4 ? 'read-only topic' : undefined
  await send(world, anyContent(dice), { topic, queueId: 0 }, { situation })
  if (queues.perm !== 4) world.wrote(created, 0, 1)
  await world.deleteTopic(topic)
  await readTopic(world, topic)
  await pullFrom(world, topic, 0, 0)
}

async function createBySending(world: World): Promise<void> {
  const topic = world.session.newName('T')
  world.created.topics.add(topic)
  const defaultTopicQueueNums = world.dice.int(1, 12)
  await send(world, anyContent(world.dice), { topic, queueId: 0, defaultTopicQueueNums })
  world.wrote({ name: topic, ends: [0] }, 0, 1)
  await readTopic(world, topic)
}

async function changeGroup(world: World): Promise<void> {
  const { dice, session } = world
  const config = {
    consumeEnable: dice.chance(0.7),
    consumeFromMinEnable: dice.maybe(dice.chance(0.5)),
    consumeBroadcastEnable: dice.maybe(dice.chance(0.5)),
    retryQueueNums: dice.maybe(dice.int(1, 3)),
    retryMaxTimes: dice.maybe(dice.int(0, 30)),
    whichBrokerWhenConsumeSlowly: dice.maybe(dice.int(0, 2)),
    notifyConsumerIdsChangedEnable: dice.maybe(dice.chance(0.5)),
    consumeMessageOrderly: session.is5 ? dice.maybe(dice.chance(0.5)) : undefined,
    consumeTimeoutMinute: session.is5 ? dice.maybe(dice.int(1, 60)) : undefined
  }
  const group = await world.newGroup(config)
  const { topic, queueId } = world.anyQueue()
  const from = pullFields(group, ALL, { topic, queueId, queueOffset: 0, maxMsgNums: 1 })
  const all = only('subscriptionGroupTable', group)
  await session.read('GET_ALL_SUBSCRIPTIONGROUP_CONFIG', {}, all)
  await world.dispatched()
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
  const cleanOffset = dice.chance(0.5)
  await session.call('DELETE_SUBSCRIPTIONGROUP', world.deletion(group, cleanOffset))
  const situation = cleanOffset ? undefined : 'offsets kept'
  await session.read('GET_ALL_SUBSCRIPTIONGROUP_CONFIG', {}, { ...all, situation })
  await session.read('QUERY_TOPIC_CONSUME_BY_WHO', { topic })
}

async function keyValues(world: World): Promise<void> {
  const { dice, session } = world
  const namespace = session.newName('space')
  for (let rest = 6; rest > 0; rest--) {
    const name = dice.pick(['PUT_KV_CONFIG', 'GET_KV_CONFIG', 'GET_KVLIST_BY_NAMESPACE'])
    const value = name === 'PUT_KV_CONFIG' ? dice.pick(['broker-a:4', '值', 'a"b']) : undefined
    await session.call(name, { namespace, key: dice.pick(['a', 'b']), value }, NAME_SERVER)
  }
  for (const key of ['a', 'b'])
    await session.call('DELETE_KV_CONFIG', { namespace, key }, NAME_SERVER)
}

async function cluster(world: World): Promise<void> {
  await world.session.read('GET_BROKER_CLUSTER_INFO', {}, NAME_SERVER)
}

export const administrationSteps: Steps<World> = [
  [1, changeTopic],
  [0.5, createBySending],
  [1, changeGroup],
  [0.5, keyValues],
  [2, cluster]
]
