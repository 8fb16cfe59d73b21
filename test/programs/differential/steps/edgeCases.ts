/** Requests that provoke listed differences, so that the list stays true. */
import { ALL, anyContent } from '../contents.ts'
import type { Environment, Steps } from '../environment.ts'
import { pullFields, pullFrom } from './pullRequest.ts'
import { found } from './pulls.ts'
import { sendOne, withProperties } from './sends.ts'

/** Returns a queue of a topic that has two more messages. */
async function filledQueue(
  environment: Environment
): Promise<{ topic: string; queueId: number; end: number }> {
  const topic = environment.random.pick(environment.topics)
  for (let count = 0; count < 2; count++) await sendOne(environment, topic, 0)
  await environment.dispatched()
  return { topic: topic.name, queueId: 0, end: topic.ends[0]! }
}

async function repeatedKey(environment: Environment): Promise<void> {
  const topic = environment.random.pick(environment.topics)
  const key = environment.session.newName('key')
  await sendOne(
    environment,
    topic,
    0,
    withProperties(anyContent(environment.random), { KEYS: `${key} ${key}` })
  )
  const fields = { topic: topic.name, key, maxNum: 8, beginTimestamp: 0, endTimestamp: 4e12 }
  await environment.session.read('QUERY_MESSAGE', fields, {
    ...found(topic.name, key),
    situation: 'repeated key'
  })
}

async function unknownGroup(environment: Environment): Promise<void> {
  // Only LedgerMQ stores this offset, so later steps must not list the topic's groups.
  const [{ name: topic }, queueId] = [await environment.newTopic(1), 0]
  const consumerGroup = environment.session.newName('G')
  environment.created.groups.add(consumerGroup)
  const fields = { consumerGroup, topic, queueId, commitOffset: 0 }
  await environment.session.call('UPDATE_CONSUMER_OFFSET', fields, { situation: 'unknown group' })
}

async function resetToEdges(environment: Environment): Promise<void> {
  const { session } = environment
  if (!session.is5) return
  const { end, ...queue } = await filledQueue(environment)
  const group = await environment.newGroup()
  const reset = { ...queue, group, isForce: true, timestamp: 0 }
  await session.call('INVOKE_BROKER_TO_RESET_OFFSET', { ...reset, offset: 1 })
  const from = pullFields(group, ALL, { ...queue, queueOffset: 1 })
  await session.call('PULL_MESSAGE', from, { situation: 'at the offset of a reset' })
  const beyond = { ...reset, offset: end + 1 }
  await session.call('INVOKE_BROKER_TO_RESET_OFFSET', beyond, { situation: 'beyond the end' })
}

async function cloneOverOffsets(environment: Environment): Promise<void> {
  const { session } = environment
  const { topic, queueId } = await filledQueue(environment)
  const [srcGroup, destGroup] = [await environment.newGroup(), await environment.newGroup()]
  if (environment.topics.find(({ name }) => name === topic)!.ends.length < 2) return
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

async function subscriptionOfPulls(environment: Environment): Promise<void> {
  if (!environment.session.is5) return
  const { topic, queueId } = environment.anyQueue()
  await pullFrom(environment, topic, queueId, 0)
  const fields = { group: environment.groups[0]!, topic }
  await environment.session.read('QUERY_SUBSCRIPTION_BY_CONSUMER', fields, {
    situation: 'without heartbeats'
  })
}

export const cornerSteps: Steps<Environment> = [
  [0.5, repeatedKey],
  [0.3, unknownGroup],
  [0.3, resetToEdges],
  [0.3, cloneOverOffsets],
  [0.5, subscriptionOfPulls]
]
