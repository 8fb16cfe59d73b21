/** Heartbeats and locks. Each step ends what it begins, so nothing expires on a slow machine. */
import { javaHash, retryTopic } from '../../../../src/protocol/index.ts'
import { anyContent, anyFilter, type Filter } from '../contents.ts'
import { queueOf, type Steps, type World } from '../world.ts'
import { pullFields } from './pullRequest.ts'
import { checkSkipped } from './pulls.ts'
import { sendFields, withProperties } from './sends.ts'

function subscription(topic: string, { type, expression }: Filter, subVersion: number): object {
  const hasTags = type === 'TAG' && expression !== '*'
  const tagsSet = hasTags ? [...new Set(expression.split('||').map(tag => tag.trim()))] : []
  return {
    classFilterMode: false,
    topic,
    subString: expression,
    tagsSet,
    codeSet: [...new Set(tagsSet.map(tag => javaHash(tag)))],
    subVersion,
    expressionType: type
  }
}

async function consume(world: World): Promise<void> {
  const { dice, session } = world
  const consumerGroup = await world.newGroup()
  world.created.topics.add(retryTopic(consumerGroup))
  const topic = dice.pick(world.topics)
  const clientID = session.newName('client')
  const consumer = {
    groupName: consumerGroup,
    consumeType: dice.pick(['CONSUME_PASSIVELY', 'CONSUME_ACTIVELY']),
    messageModel: dice.pick(['CLUSTERING', 'BROADCASTING']),
    consumeFromWhere: dice.pick(['CONSUME_FROM_LAST_OFFSET', 'CONSUME_FROM_FIRST_OFFSET']),
    unitMode: false
  }
  await world.dispatched()
  for (let subVersion = 1; subVersion <= 6; subVersion++) {
    const filter = anyFilter(dice)
    const subscriptionData = subscription(topic.name, filter, subVersion)
    const check = { clientId: clientID, group: consumerGroup, subscriptionData }
    await session.call('CHECK_CLIENT_CONFIG', {}, { body: check })
    const consumerDataSet = [{ ...consumer, subscriptionDataSet: [subscriptionData] }]
    await session.call(
      'HEART_BEAT',
      {},
      { body: { clientID, consumerDataSet, producerDataSet: [] } }
    )
    await session.read('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup })
    await session.read('GET_CONSUMER_CONNECTION_LIST', { consumerGroup })
    if (session.is5)
      await session.read('QUERY_SUBSCRIPTION_BY_CONSUMER', {
        group: consumerGroup,
        topic: topic.name
      })
    const { queueId, end } = world.anyQueue(topic)
    const from = { topic: topic.name, queueId, queueOffset: dice.int(0, end), maxMsgNums: 4 }
    const registered = { sysFlag: 0, subscription: undefined, subVersion }
    const fields = pullFields(consumerGroup, filter, { ...from, ...registered })
    await checkSkipped(world, fields, await session.read('PULL_MESSAGE', fields))
  }
  await session.call('UNREGISTER_CLIENT', { clientID, consumerGroup })
  await session.read('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup })
}

async function produce(world: World): Promise<void> {
  const { session } = world
  const [clientID, producerGroup] = [session.newName('client'), session.newName('P')]
  const body = { clientID, consumerDataSet: [], producerDataSet: [{ groupName: producerGroup }] }
  await session.call('HEART_BEAT', {}, { body })
  await session.read('GET_PRODUCER_CONNECTION_LIST', { producerGroup })
  await reply(world, clientID)
  await session.call('UNREGISTER_CLIENT', { clientID, producerGroup })
  await session.read('GET_PRODUCER_CONNECTION_LIST', { producerGroup })
}

/** Replies to this client, and compares the requests by which the brokers pass the reply on. */
async function reply(world: World, clientID: string): Promise<void> {
  const { dice, session } = world
  const topic = dice.pick(world.topics)
  const { queueId } = world.anyQueue(topic)
  const content = withProperties(anyContent(dice), {
    MSG_TYPE: 'reply',
    CORRELATION_ID: session.newName('request'),
    REPLY_TO_CLIENT: clientID,
    TTL: '3000'
  })
  const fields = sendFields(world, content, { topic: topic.name, queueId })
  await session.call('SEND_REPLY_MESSAGE', fields, { body: content.body })
  world.wrote(topic, queueId, 1)
  await session.compareReceived('PUSH_REPLY_MESSAGE_TO_CLIENT')
}

async function lock(world: World): Promise<void> {
  const { dice, session } = world
  const consumerGroup = dice.pick(world.groups)
  const { name, ends } = dice.pick(world.topics)
  const all = ends.map((_, queueId) => queueOf(name, queueId))
  const clients = ['first', 'second']
  for (let rest = dice.int(2, 6); rest > 0; rest--) {
    const mqSet = all.filter(() => dice.chance(0.6))
    const body = { consumerGroup, clientId: dice.pick(clients), mqSet }
    await session.call(dice.chance(0.7) ? 'LOCK_BATCH_MQ' : 'UNLOCK_BATCH_MQ', {}, { body })
  }
  for (const clientId of clients)
    await session.call('UNLOCK_BATCH_MQ', {}, { body: { consumerGroup, clientId, mqSet: all } })
}

export const clientSteps: Steps<World> = [
  [1.5, consume],
  [5, produce],
  [10, lock]
]
