/** Consumer offsets, and the statistics that follow from them. */
import { ALL } from '../contents.ts'
import type { Steps, World } from '../world.ts'
import { Pull, pullFields } from './pullRequest.ts'

async function commit(world: World): Promise<void> {
  const { topic, queueId, end } = world.anyQueue()
  const consumerGroup = world.dice.pick(world.groups)
  const commitOffset = world.dice.int(0, end)
  await world.session.call('UPDATE_CONSUMER_OFFSET', {
    consumerGroup,
    topic,
    queueId,
    commitOffset
  })
}

async function commitByPull(world: World): Promise<void> {
  const { topic, queueId, end } = world.anyQueue()
  const consumerGroup = world.dice.pick(world.groups)
  const sysFlag = Pull.subscription | Pull.commit
  const fields = { topic, queueId, queueOffset: end, commitOffset: end, sysFlag }
  await world.dispatched()
  await world.session.call('PULL_MESSAGE', pullFields(consumerGroup, ALL, fields))
  // Neither broker stores this offset before it responds.
  await world.session.until('the offset of a pull', async side => {
    const queue = { consumerGroup, topic, queueId }
    return (
      (await world.session.invoke(side, 'QUERY_CONSUMER_OFFSET', queue)).header.offset === `${end}`
    )
  })
}

async function queryOffset(world: World): Promise<void> {
  const { dice, session } = world
  const { topic, queueId, end } = world.anyQueue()
  const setZeroIfNotFound = session.is5 ? dice.maybe(dice.chance(0.5)) : undefined
  const fields = { consumerGroup: dice.pick(world.groups), topic, queueId, setZeroIfNotFound }
  await world.dispatched()
  await session.read('QUERY_CONSUMER_OFFSET', fields, {
    situation: end === 0 ? 'empty queue' : undefined
  })
}

/** Rates depend on when each broker samples its counters. */
export function withoutRates({ body }: { body?: Record<string, unknown> }): void {
  for (const key of ['consumeTps', 'topicPutTps'])
    if (typeof body?.[key] === 'number') body[key] = 0
}

async function statistics(world: World): Promise<void> {
  const { dice, session } = world
  const topic = dice.pick(world.topics).name
  const group = dice.pick(world.groups)
  const topicList = session.is5 ? world.topics.map(({ name }) => name).join(';') : undefined
  const scope = dice.pick([{}, { topic }, { topicList }])
  const options = { select: withoutRates }
  await world.dispatched()
  await dice.pick([
    () => session.read('GET_CONSUME_STATS', { consumerGroup: group, ...scope }, options),
    () => session.read('GET_TOPIC_STATS_INFO', { topic }, options),
    () => session.read('QUERY_TOPIC_CONSUME_BY_WHO', { topic }),
    () => session.read('QUERY_CONSUME_TIME_SPAN', { topic, group }),
    async () => session.is5 && session.read('QUERY_TOPICS_BY_CONSUMER', { group })
  ])()
}

/** Uses new groups: see the listed difference for a target that has offsets. */
async function clone(world: World): Promise<void> {
  const { topic, queueId, end } = world.anyQueue()
  const [srcGroup, destGroup] = [world.dice.pick(world.groups), await world.newGroup()]
  await world.session.call('CLONE_GROUP_OFFSET', { srcGroup, destGroup, topic, offline: true })
  const fields = { consumerGroup: destGroup, topic, queueId }
  await world.dispatched()
  await world.session.read('QUERY_CONSUMER_OFFSET', fields, {
    situation: end === 0 ? 'empty queue' : undefined
  })
}

/** Resets a group without members. 4.9 rejects that; in 5.x the next pull reports it. */
async function reset(world: World): Promise<void> {
  const { dice, session } = world
  const { topic, queueId, end } = world.anyQueue()
  if (end < 2) return
  const group = await world.newGroup()
  const queue = { consumerGroup: group, topic, queueId }
  await session.call('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: 1 })
  const target = dice.pick([
    { timestamp: 0 },
    { timestamp: -1 },
    ...(session.is5 ? [{ timestamp: 0, queueId, offset: dice.pick([0, dice.int(2, end)]) }] : [])
  ])
  await world.dispatched()
  await session.call('INVOKE_BROKER_TO_RESET_OFFSET', { topic, group, isForce: true, ...target })
  await session.read('QUERY_CONSUMER_OFFSET', queue)
  const from = (queueOffset: number) => pullFields(group, ALL, { ...queue, queueOffset })
  const pulled = await session.call('PULL_MESSAGE', from(1))
  await session.call('PULL_MESSAGE', from(pulled.theirs.header.nextBeginOffset))
}

export const offsetSteps: Steps<World> = [
  [60, commit],
  [5, commitByPull],
  [60, queryOffset],
  [40, statistics],
  [1, clone],
  [1, reset]
]
