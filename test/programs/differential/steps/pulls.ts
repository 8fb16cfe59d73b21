/** Pulls and queries for messages. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Both, both, type View } from '../comparison.ts'
import { ALL, anyContent, anyFilter, KEYS, TAGS } from '../contents.ts'
import type { CallOptions, Fields } from '../session.ts'
import type { Steps, World } from '../world.ts'
import { Pull, pullFields, pullFrom } from './pullRequest.ts'
import { send, sendOne } from './sends.ts'

const FAR_FUTURE_MS = 4_000_000_000_000

/** Fails if LedgerMQ's next offset is beyond a message that RocketMQ's next pull would return. */
export async function checkSkipped(
  { session }: World,
  fields: Fields,
  pulled: Both<View>
): Promise<void> {
  const next = both(side => Number(pulled[side].header.nextBeginOffset))
  if (!(next.ours > next.theirs)) return
  const following = { ...fields, queueOffset: next.theirs, maxMsgNums: 1 }
  const [message] = (await session.invoke('theirs', 'PULL_MESSAGE', following)).messages
  if (message?.queueOffset < next.ours) throw new Error(`offset ${message.queueOffset} was skipped`)
}

async function pull(world: World): Promise<void> {
  const { dice, session } = world
  const { topic, queueId, end } = world.anyQueue()
  const isLite = dice.chance(0.2)
  const fields = pullFields(dice.pick(world.groups), anyFilter(dice), {
    topic,
    queueId,
    queueOffset: dice.chance(0.9) ? dice.int(Math.max(0, end - 40), end) : dice.int(0, end + 3),
    maxMsgNums: dice.chance(0.1) ? dice.pick([32, 33, 100]) : dice.int(1, 6),
    sysFlag: Pull.subscription | (isLite ? Pull.lite : 0),
    maxMsgBytes: session.is5 ? dice.maybe(dice.pick([1, 2 ** 31 - 1]), 0.2) : undefined
  })
  await world.dispatched()
  const name = isLite && session.is5 ? 'LITE_PULL_MESSAGE' : 'PULL_MESSAGE'
  await checkSkipped(world, fields, await session.read(name, fields))
}

/** The response is the same whether the pull or the message reaches the broker first. */
async function longPoll(world: World): Promise<void> {
  const topic = world.dice.pick(world.topics)
  const { queueId, end } = world.anyQueue(topic)
  const fields = pullFields(world.groups[0]!, ALL, {
    topic: topic.name,
    queueId,
    queueOffset: end,
    sysFlag: Pull.subscription | Pull.suspend,
    suspendTimeoutMillis: 100_000
  })
  await world.dispatched()
  await Promise.all([world.session.call('PULL_MESSAGE', fields), sendOne(world, topic, queueId)])
}

async function viewById(world: World): Promise<void> {
  const { topic, position } = world.dice.pick(world.stored)
  const named = world.session.is5 ? topic : undefined
  await world.session.read('VIEW_MESSAGE_BY_ID', side => ({ topic: named, offset: position[side] }))
}

/** Filters and sorts as RocketMQ's client does. The index's last update may be by any session. */
export function found(topic: string, key: string): CallOptions {
  const isExpected = ({ topic: its, properties: { KEYS = '', TAGS, UNIQ_KEY } }: View): boolean =>
    its === topic && [...KEYS.split(' '), TAGS, UNIQ_KEY].includes(key)
  return {
    select: (view, side) => {
      for (const name of ['indexLastUpdatePhyoffset', 'indexLastUpdateTimestamp'])
        if (view.header[name] > 0) view.header[name] = 'shared'
      if (side === 'theirs' && !view.messages.every(isExpected)) {
        view.hasHashCollision = true
        view.messages = view.messages.filter(isExpected)
      }
      view.messages.sort((a: View, b: View) => a.physicalOffset - b.physicalOffset)
    }
  }
}

async function query(world: World): Promise<void> {
  const { dice, session } = world
  const { topic, uniqueKey } = dice.pick(world.stored)
  const type = (indexType: string): string | undefined =>
    session.is5 ? dice.maybe(indexType) : undefined
  const by = dice.pick<Fields>([
    { key: dice.pick([...KEYS, 'unused']), _UNIQUE_KEY_QUERY: false, indexType: type('K') },
    { key: uniqueKey, _UNIQUE_KEY_QUERY: true, indexType: type('U') },
    { key: uniqueKey },
    ...(session.is5 ? [{ key: dice.pick(TAGS), indexType: 'T' }] : [])
  ])
  const span = { beginTimestamp: 0, endTimestamp: FAR_FUTURE_MS }
  await world.dispatched()
  await session.read(
    'QUERY_MESSAGE',
    { topic, maxNum: dice.pick([1, 3, 8]), ...span, ...by },
    found(topic, String(by['key']))
  )
}

async function queueBounds(world: World): Promise<void> {
  const { dice, session } = world
  const { topic, queueId } = world.anyQueue()
  await world.dispatched()
  const name = dice.pick(['GET_MAX_OFFSET', 'GET_MIN_OFFSET', 'GET_EARLIEST_MSG_STORETIME'])
  const committed =
    session.is5 && name === 'GET_MAX_OFFSET' ? dice.maybe(dice.chance(0.5)) : undefined
  await session.read(name, { topic, queueId, committed })
}

/** Searches around a message whose store time no other message of its queue shares. */
async function searchOffset(world: World): Promise<void> {
  const { dice, session } = world
  const topic = dice.pick(world.topics)
  const { queueId, end } = world.anyQueue(topic)
  await sleep(30)
  await sendOne(world, topic, queueId)
  await sleep(30)
  if (dice.chance(0.5)) await sendOne(world, topic, queueId)
  const pulled = await pullFrom(world, topic.name, queueId, end)
  const stored = both(side => pulled[side].messages[0].storeTimestamp as number)
  for (const shiftMs of [-1e10, -1, 0, 1, 1e10]) {
    const boundaryType = session.is5 ? dice.maybe(dice.pick(['LOWER', 'UPPER']), 0.8) : undefined
    const fields = { topic: topic.name, queueId, boundaryType }
    const situation = shiftMs > 0 ? 'after a message' : undefined
    await session.read(
      'SEARCH_OFFSET_BY_TIMESTAMP',
      side => ({ ...fields, timestamp: stored[side] + shiftMs }),
      { situation }
    )
  }
}

async function queryQueue(world: World): Promise<void> {
  const { topic, queueId, end } = world.anyQueue()
  const index = world.dice.int(0, Math.max(0, end - 1))
  // Sizes differ with the properties that each broker adds.
  const select = ({ body }: View): void => {
    for (const unit of body?.queueData ?? []) unit.physicSize = unit.physicSize > 0
  }
  await world.dispatched()
  const fields = { topic, queueId, index, count: world.dice.int(1, 5) }
  const situation = end === 0 ? 'empty queue' : undefined
  await world.session.read('QUERY_CONSUME_QUEUE', fields, { select, situation })
}

/** Valid requests for things that do not exist. */
async function missing(world: World): Promise<void> {
  const { dice, session } = world
  const { name, ends } = dice.pick(world.topics)
  const absent = { topic: session.newName('absent'), queueId: 0 }
  const beyond = { topic: name, queueId: ends.length + dice.int(0, 2) }
  const [group, situation] = [world.groups[0]!, 'queue out of range']
  await dice.pick([
    () => pullFrom(world, absent.topic, 0, 0),
    () => pullFrom(world, name, beyond.queueId, 0, { situation }),
    () => send(world, anyContent(dice), beyond, { situation }),
    () => send(world, anyContent(dice), { ...absent, defaultTopic: 'absent' }),
    () => session.read('GET_MAX_OFFSET', dice.pick([absent, beyond])),
    () => session.read('GET_MIN_OFFSET', dice.pick([absent, beyond])),
    () => session.read('SEARCH_OFFSET_BY_TIMESTAMP', { ...absent, timestamp: 0 }),
    () => session.read('GET_TOPIC_STATS_INFO', { topic: absent.topic }),
    () => session.read('QUERY_CONSUME_TIME_SPAN', { topic: absent.topic, group }),
    () => session.read('GET_ROUTEINFO_BY_TOPIC', { topic: absent.topic }, { to: 'nameServer' }),
    () => session.read('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: absent.topic }),
    () => session.read('GET_CONSUMER_CONNECTION_LIST', { consumerGroup: absent.topic }),
    () => session.read('GET_PRODUCER_CONNECTION_LIST', { producerGroup: absent.topic })
  ])()
}

export const pullSteps: Steps<World> = [
  [220, pull],
  [10, longPoll],
  [30, viewById],
  [50, query],
  [40, queueBounds],
  [5, searchOffset],
  [10, queryQueue],
  [20, missing]
]
