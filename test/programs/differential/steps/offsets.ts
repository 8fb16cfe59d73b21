/** Consumer offsets, and the statistics that follow from them. */
import { ALL } from '../contents.ts'
import type { Environment, Steps } from '../environment.ts'
import { Pull, pullFields } from './pullRequest.ts'

async function commit(environment: Environment): Promise<void> {
  const { topic, queueId, end } = environment.anyQueue()
  const consumerGroup = environment.random.pick(environment.groups)
  const commitOffset = environment.random.int(0, end)
  await environment.session.call('UPDATE_CONSUMER_OFFSET', {
    consumerGroup,
    topic,
    queueId,
    commitOffset
  })
}

async function commitByPull(environment: Environment): Promise<void> {
  const { topic, queueId, end } = environment.anyQueue()
  const consumerGroup = environment.random.pick(environment.groups)
  const sysFlag = Pull.subscription | Pull.commit
  const fields = { topic, queueId, queueOffset: end, commitOffset: end, sysFlag }
  await environment.dispatched()
  await environment.session.call('PULL_MESSAGE', pullFields(consumerGroup, ALL, fields))
  // Neither broker stores this offset before it responds.
  await environment.session.until('the offset of a pull', async side => {
    const queue = { consumerGroup, topic, queueId }
    return (
      (await environment.session.invoke(side, 'QUERY_CONSUMER_OFFSET', queue)).header.offset ===
      `${end}`
    )
  })
}

async function queryOffset(environment: Environment): Promise<void> {
  const { random, session } = environment
  const { topic, queueId, end } = environment.anyQueue()
  const setZeroIfNotFound = session.is5 ? random.maybe(random.chance(0.5)) : undefined
  const fields = {
    consumerGroup: random.pick(environment.groups),
    topic,
    queueId,
    setZeroIfNotFound
  }
  await environment.dispatched()
  await session.read('QUERY_CONSUMER_OFFSET', fields, {
    situation: end === 0 ? 'empty queue' : undefined
  })
}

/** Rates depend on when each broker samples its counters. */
export function withoutRates({ body }: { body?: Record<string, unknown> }): void {
  for (const key of ['consumeTps', 'topicPutTps'])
    if (typeof body?.[key] === 'number') body[key] = 0
}

async function statistics(environment: Environment): Promise<void> {
  const { random, session } = environment
  const topic = random.pick(environment.topics).name
  const group = random.pick(environment.groups)
  const topicList = session.is5 ? environment.topics.map(({ name }) => name).join(';') : undefined
  const scope = random.pick([{}, { topic }, { topicList }])
  const options = { select: withoutRates }
  await environment.dispatched()
  await random.pick([
    () => session.read('GET_CONSUME_STATS', { consumerGroup: group, ...scope }, options),
    () => session.read('GET_TOPIC_STATS_INFO', { topic }, options),
    () => session.read('QUERY_TOPIC_CONSUME_BY_WHO', { topic }),
    () => session.read('QUERY_CONSUME_TIME_SPAN', { topic, group }),
    async () => session.is5 && session.read('QUERY_TOPICS_BY_CONSUMER', { group })
  ])()
}

/** Uses new groups: see the listed difference for a target that has offsets. */
async function clone(environment: Environment): Promise<void> {
  const { topic, queueId, end } = environment.anyQueue()
  const [srcGroup, destGroup] = [
    environment.random.pick(environment.groups),
    await environment.newGroup()
  ]
  await environment.session.call('CLONE_GROUP_OFFSET', {
    srcGroup,
    destGroup,
    topic,
    offline: true
  })
  const fields = { consumerGroup: destGroup, topic, queueId }
  await environment.dispatched()
  await environment.session.read('QUERY_CONSUMER_OFFSET', fields, {
    situation: end === 0 ? 'empty queue' : undefined
  })
}

/** Resets a group without members. 4.9 rejects that; in 5.x the next pull reports it. */
async function reset(environment: Environment): Promise<void> {
  const { random, session } = environment
  const { topic, queueId, end } = environment.anyQueue()
  if (end < 2) return
  const group = await environment.newGroup()
  const queue = { consumerGroup: group, topic, queueId }
  await session.call('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: 1 })
  const target = random.pick([
    { timestamp: 0 },
    { timestamp: -1 },
    ...(session.is5
      ? [{ timestamp: 0, queueId, offset: random.pick([0, random.int(2, end)]) }]
      : [])
  ])
  await environment.dispatched()
  await session.call('INVOKE_BROKER_TO_RESET_OFFSET', { topic, group, isForce: true, ...target })
  await session.read('QUERY_CONSUMER_OFFSET', queue)
  const from = (queueOffset: number) => pullFields(group, ALL, { ...queue, queueOffset })
  const pulled = await session.call('PULL_MESSAGE', from(1))
  await session.call('PULL_MESSAGE', from(pulled.theirs.header.nextBeginOffset))
}

export const offsetSteps: Steps<Environment> = [
  [60, commit],
  [5, commitByPull],
  [60, queryOffset],
  [40, statistics],
  [1, clone],
  [1, reset]
]
