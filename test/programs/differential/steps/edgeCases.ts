/** Requests that provoke listed differences, so that the list stays true. */
import { ALL, anyContent } from '../contents.ts'
import type { Steps, World } from '../world.ts'
import { pullFields, pullFrom } from './pullRequest.ts'
import { found } from './pulls.ts'
import { sendOne, withProperties } from './sends.ts'

/** Returns a queue of a topic that has two more messages. */
async function filledQueue(world: World): Promise<{ topic: string; queueId: number; end: number }> {
  const topic = world.dice.pick(world.topics)
  for (let count = 0; count < 2; count++) await sendOne(world, topic, 0)
  await world.dispatched()
  return { topic: topic.name, queueId: 0, end: topic.ends[0]! }
}

async function repeatedKey(world: World): Promise<void> {
  const topic = world.dice.pick(world.topics)
  const key = world.session.newName('key')
  await sendOne(world, topic, 0, withProperties(anyContent(world.dice), { KEYS: `${key} ${key}` }))
  const fields = { topic: topic.name, key, maxNum: 8, beginTimestamp: 0, endTimestamp: 4e12 }
  await world.session.read('QUERY_MESSAGE', fields, {
    ...found(topic.name, key),
    situation: 'repeated key'
  })
}

async function unknownGroup(world: World): Promise<void> {
  // Only LedgerMQ stores this offset, so later steps must not list the topic's groups.
  const [{ name: topic }, queueId] = [await world.newTopic(1), 0]
  const consumerGroup = world.session.newName('G')
  world.created.groups.add(consumerGroup)
  const fields = { consumerGroup, topic, queueId, commitOffset: 0 }
  await world.session.call('UPDATE_CONSUMER_OFFSET', fields, { situation: 'unknown group' })
}

async function resetToEdges(world: World): Promise<void> {
  const { session } = world
  if (!session.is5) return
  const { end, ...queue } = await filledQueue(world)
  const group = await world.newGroup()
  const reset = { ...queue, group, isForce: true, timestamp: 0 }
  await session.call('INVOKE_BROKER_TO_RESET_OFFSET', { ...reset, offset: 1 })
  const from = pullFields(group, ALL, { ...queue, queueOffset: 1 })
  await session.call('PULL_MESSAGE', from, { situation: 'at the offset of a reset' })
  const beyond = { ...reset, offset: end + 1 }
  await session.call('INVOKE_BROKER_TO_RESET_OFFSET', beyond, { situation: 'beyond the end' })
}

async function cloneOverOffsets(world: World): Promise<void> {
  const { session } = world
  const { topic, queueId } = await filledQueue(world)
  const [srcGroup, destGroup] = [await world.newGroup(), await world.newGroup()]
  if (world.topics.find(({ name }) => name === topic)!.ends.length < 2) return
  await session.call('UPDATE_CONSUMER_OFFSET', {
    consumerGroup: srcGroup,
    topic,
    queueId: 1,
    commitOffset: 0
  })
  const queue = { consumerGroup: destGroup, topic, queueId }
  await session.call('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: 1 })
  await session.call('CLONE_GROUP_OFFSET', { srcGroup, destGroup, topic, offline: true })
  await session.read('QUERY_CONSUMER_OFFSET', queue, { situation: 'offset of the target only' })
}

async function subscriptionOfPulls(world: World): Promise<void> {
  if (!world.session.is5) return
  const { topic, queueId } = world.anyQueue()
  await pullFrom(world, topic, queueId, 0)
  const fields = { group: world.groups[0]!, topic }
  await world.session.read('QUERY_SUBSCRIPTION_BY_CONSUMER', fields, {
    situation: 'without heartbeats'
  })
}

export const cornerSteps: Steps<World> = [
  [0.5, repeatedKey],
  [0.3, unknownGroup],
  [0.3, resetToEdges],
  [0.3, cloneOverOffsets],
  [0.5, subscriptionOfPulls]
]
