/** Heartbeats and locks. Each step ends what it begins, so nothing expires on a slow machine. */
import { javaHash, retryTopic } from '../../../../src/protocol/index.ts'
import { anyContent, anyFilter, type Filter } from '../contents.ts'
import { type Environment, queueOf, type Steps } from '../environment.ts'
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

async function consume(environment: Environment): Promise<void> {
  const { random, session } = environment
  const consumerGroup = await environment.newGroup()
  environment.created.topics.add(retryTopic(consumerGroup))
  const topic = random.pick(environment.topics)
  const clientID = session.newName('client')
  const consumer = {
    groupName: consumerGroup,
    consumeType: random.pick(['CONSUME_PASSIVELY', 'CONSUME_ACTIVELY']),
    messageModel: random.pick(['CLUSTERING', 'BROADCASTING']),
    consumeFromWhere: random.pick(['CONSUME_FROM_LAST_OFFSET', 'CONSUME_FROM_FIRST_OFFSET']),
    unitMode: false
  }
  await environment.dispatched()
  for (let subVersion = 1; subVersion <= 6; subVersion++) {
    const filter = anyFilter(random)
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
    const { queueId, end } = environment.anyQueue(topic)
    const from = { topic: topic.name, queueId, queueOffset: random.int(0, end), maxMsgNums: 4 }
    const registered = { sysFlag: 0, subscription: undefined, subVersion }
    const fields = pullFields(consumerGroup, filter, { ...from, ...registered })
    await checkSkipped(environment, fields, await session.read('PULL_MESSAGE', fields))
  }
  await session.call('UNREGISTER_CLIENT', { clientID, consumerGroup })
  await session.read('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup })
}

async function produce(environment: Environment): Promise<void> {
  const { session } = environment
  const [clientID, producerGroup] = [session.newName('client'), session.newName('P')]
  const body = { clientID, consumerDataSet: [], producerDataSet: [{ groupName: producerGroup }] }
  await session.call('HEART_BEAT', {}, { body })
  await session.read('GET_PRODUCER_CONNECTION_LIST', { producerGroup })
  await reply(environment, clientID)
  await session.call('UNREGISTER_CLIENT', { clientID, producerGroup })
  await session.read('GET_PRODUCER_CONNECTION_LIST', { producerGroup })
}

/** Replies to this client, and compares the requests by which the brokers pass the reply on. */
async function reply(environment: Environment, clientID: string): Promise<void> {
  const { random, session } = environment
  const topic = random.pick(environment.topics)
  const { queueId } = environment.anyQueue(topic)
  const content = withProperties(anyContent(random), {
    MSG_TYPE: 'reply',
    CORRELATION_ID: session.newName('request'),
    REPLY_TO_CLIENT: clientID,
    TTL: '3000'
  })
  const fields = sendFields(environment, content, { topic: topic.name, queueId })
  await session.call('SEND_REPLY_MESSAGE', fields, { body: content.body })
  environment.wrote(topic, queueId, 1)
  await session.compareReceived('PUSH_REPLY_MESSAGE_TO_CLIENT')
}

async function lock(environment: Environment): Promise<void> {
  const { random, session } = environment
  const consumerGroup = random.pick(environment.groups)
  const { name, ends } = random.pick(environment.topics)
  const all = ends.map((_, queueId) => queueOf(name, queueId))
  const clients = ['first', 'second']
  for (let rest = random.int(2, 6); rest > 0; rest--) {
    const mqSet = all.filter(() => random.chance(0.6))
    const body = { consumerGroup, clientId: random.pick(clients), mqSet }
    await session.call(random.chance(0.7) ? 'LOCK_BATCH_MQ' : 'UNLOCK_BATCH_MQ', {}, { body })
  }
  for (const clientId of clients)
    await session.call('UNLOCK_BATCH_MQ', {}, { body: { consumerGroup, clientId, mqSet: all } })
}

export const clientSteps: Steps<Environment> = [
  [1.5, consume],
  [5, produce],
  [10, lock]
]
