/** Pulls and queries for messages. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Both, both, type View } from '../comparison.ts'
import { ALL, anyContent, anyFilter, KEYS, TAGS } from '../contents.ts'
import type { Environment, Steps } from '../environment.ts'
import type { CallOptions, Fields } from '../session.ts'
import { Pull, pullFields, pullFrom } from './pullRequest.ts'
import { send, sendOne } from './sends.ts'

const FAR_FUTURE_MS = 4_000_000_000_000

/** Fails if LedgerMQ's next offset is beyond a message that RocketMQ's next pull would return. */
export async function checkSkipped(
  { session }: Environment,
  fields: Fields,
  pulled: Both<View>
): Promise<void> {
  const next = both(side => Number(pulled[side].header.nextBeginOffset))
  if (!(next.ours > next.theirs)) return
  const following = { ...fields, queueOffset: next.theirs, maxMsgNums: 1 }
  const [message] = (await session.invoke('theirs', 'PULL_MESSAGE', following)).messages
  if (message?.queueOffset < next.ours) throw new Error(`offset ${message.queueOffset} was skipped`)
}

async function pull(environment: Environment): Promise<void> {
  const { random, session } = environment
  const { topic, queueId, end } = environment.anyQueue()
  const isLite = random.chance(0.2)
  const fields = pullFields(random.pick(environment.groups), anyFilter(random), {
    topic,
    queueId,
    queueOffset: random.chance(0.9)
      ? random.int(Math.max(0, end - 40), end)
      : random.int(0, end + 3),
    maxMsgNums: random.chance(0.1) ? random.pick([32, 33, 100]) : random.int(1, 6),
    sysFlag: Pull.subscription | (isLite ? Pull.lite : 0),
    maxMsgBytes: session.is5 ? random.maybe(random.pick([1, 2 ** 31 - 1]), 0.2) : undefined
  })
  await environment.dispatched()
  const name = isLite && session.is5 ? 'LITE_PULL_MESSAGE' : 'PULL_MESSAGE'
  await checkSkipped(environment, fields, await session.read(name, fields))
}

/** The response is the same whether the pull or the message reaches the broker first. */
async function longPoll(environment: Environment): Promise<void> {
  const topic = environment.random.pick(environment.topics)
  const { queueId, end } = environment.anyQueue(topic)
  const fields = pullFields(environment.groups[0]!, ALL, {
    topic: topic.name,
    queueId,
    queueOffset: end,
    sysFlag: Pull.subscription | Pull.suspend,
    suspendTimeoutMillis: 100_000
  })
  await environment.dispatched()
  await Promise.all([
    environment.session.call('PULL_MESSAGE', fields),
    sendOne(environment, topic, queueId)
  ])
}

async function viewById(environment: Environment): Promise<void> {
  const { topic, position } = environment.random.pick(environment.stored)
  const named = environment.session.is5 ? topic : undefined
  await environment.session.read('VIEW_MESSAGE_BY_ID', side => ({
    topic: named,
    offset: position[side]
  }))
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

async function query(environment: Environment): Promise<void> {
  const { random, session } = environment
  const { topic, uniqueKey } = random.pick(environment.stored)
  const type = (indexType: string): string | undefined =>
    session.is5 ? random.maybe(indexType) : undefined
  const by = random.pick<Fields>([
    { key: random.pick([...KEYS, 'unused']), _UNIQUE_KEY_QUERY: false, indexType: type('K') },
    { key: uniqueKey, _UNIQUE_KEY_QUERY: true, indexType: type('U') },
    { key: uniqueKey },
    ...(session.is5 ? [{ key: random.pick(TAGS), indexType: 'T' }] : [])
  ])
  const span = { beginTimestamp: 0, endTimestamp: FAR_FUTURE_MS }
  await environment.dispatched()
  await session.read(
    'QUERY_MESSAGE',
    { topic, maxNum: random.pick([1, 3, 8]), ...span, ...by },
    found(topic, String(by['key']))
  )
}

async function queueBounds(environment: Environment): Promise<void> {
  const { random, session } = environment
  const { topic, queueId } = environment.anyQueue()
  await environment.dispatched()
  const name = random.pick(['GET_MAX_OFFSET', 'GET_MIN_OFFSET', 'GET_EARLIEST_MSG_STORETIME'])
  const committed =
    session.is5 && name === 'GET_MAX_OFFSET' ? random.maybe(random.chance(0.5)) : undefined
  await session.read(name, { topic, queueId, committed })
}

/** Searches around a message whose store time no other message of its queue shares. */
async function searchOffset(environment: Environment): Promise<void> {
  const { random, session } = environment
  const topic = random.pick(environment.topics)
  const { queueId, end } = environment.anyQueue(topic)
  await sleep(30)
  await sendOne(environment, topic, queueId)
  await sleep(30)
  if (random.chance(0.5)) await sendOne(environment, topic, queueId)
  const pulled = await pullFrom(environment, topic.name, queueId, end)
  const stored = both(side => pulled[side].messages[0].storeTimestamp as number)
  for (const shiftMs of [-1e10, -1, 0, 1, 1e10]) {
    const boundaryType = session.is5
      ? random.maybe(random.pick(['LOWER', 'UPPER']), 0.8)
      : undefined
    const fields = { topic: topic.name, queueId, boundaryType }
    const situation = shiftMs > 0 ? 'after a message' : undefined
    await session.read(
      'SEARCH_OFFSET_BY_TIMESTAMP',
      side => ({ ...fields, timestamp: stored[side] + shiftMs }),
      { situation }
    )
  }
}

async function queryQueue(environment: Environment): Promise<void> {
  const { topic, queueId, end } = environment.anyQueue()
  const index = environment.random.int(0, Math.max(0, end - 1))
  // Sizes differ with the properties that each broker adds.
  const select = ({ body }: View): void => {
    for (const unit of body?.queueData ?? []) unit.physicSize = unit.physicSize > 0
  }
  await environment.dispatched()
  const fields = { topic, queueId, index, count: environment.random.int(1, 5) }
  const situation = end === 0 ? 'empty queue' : undefined
  await environment.session.read('QUERY_CONSUME_QUEUE', fields, { select, situation })
}

/** Valid requests for things that do not exist. */
async function missing(environment: Environment): Promise<void> {
  const { random, session } = environment
  const { name, ends } = random.pick(environment.topics)
  const absent = { topic: session.newName('absent'), queueId: 0 }
  const beyond = { topic: name, queueId: ends.length + random.int(0, 2) }
  const [group, situation] = [environment.groups[0]!, 'queue out of range']
  await random.pick([
    () => pullFrom(environment, absent.topic, 0, 0),
    () => pullFrom(environment, name, beyond.queueId, 0, { situation }),
    () => send(environment, anyContent(random), beyond, { situation }),
    () => send(environment, anyContent(random), { ...absent, defaultTopic: 'absent' }),
    () => session.read('GET_MAX_OFFSET', random.pick([absent, beyond])),
    () => session.read('GET_MIN_OFFSET', random.pick([absent, beyond])),
    () => session.read('SEARCH_OFFSET_BY_TIMESTAMP', { ...absent, timestamp: 0 }),
    () => session.read('GET_TOPIC_STATS_INFO', { topic: absent.topic }),
    () => session.read('QUERY_CONSUME_TIME_SPAN', { topic: absent.topic, group }),
    () => session.read('GET_ROUTEINFO_BY_TOPIC', { topic: absent.topic }, { to: 'nameServer' }),
    () => session.read('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: absent.topic }),
    () => session.read('GET_CONSUMER_CONNECTION_LIST', { consumerGroup: absent.topic }),
    () => session.read('GET_PRODUCER_CONNECTION_LIST', { producerGroup: absent.topic })
  ])()
}

export const pullSteps: Steps<Environment> = [
  [220, pull],
  [10, longPoll],
  [30, viewById],
  [50, query],
  [40, queueBounds],
  [5, searchOffset],
  [10, queryQueue],
  [20, missing]
]
