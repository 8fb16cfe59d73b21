/** Sends of all kinds. */
import {
  encodeBatch,
  parseOffsetMessageId,
  propertiesText
} from '../../../../src/protocol/index.ts'
import { type Both, both, type View } from '../comparison.ts'
import { anyContent, type Content } from '../contents.ts'
import type { Environment, Steps, Topic } from '../environment.ts'
import { SHORT_LEVEL_MAX } from '../servers.ts'
import type { CallOptions, Fields } from '../session.ts'
import { pullFrom } from './pullRequest.ts'

export const PRODUCERS = 'producers'
const Transaction = { prepared: 4, commit: 8, rollback: 12 } as const
/** The one-letter names of SEND_MESSAGE_V2 follow this order. */
const FIELDS = [
  ...['producerGroup', 'topic', 'defaultTopic', 'defaultTopicQueueNums', 'queueId', 'sysFlag'],
  ...['bornTimestamp', 'flag', 'properties', 'reconsumeTimes', 'unitMode', 'maxReconsumeTimes'],
  'batch'
]

export function sendFields(environment: Environment, content: Content, more: Fields): Fields {
  return {
    producerGroup: PRODUCERS,
    defaultTopic: 'TBW102',
    defaultTopicQueueNums: 4,
    sysFlag: content.sysFlag,
    bornTimestamp: 1_600_000_000_000 + environment.random.int(0, 1e9),
    flag: content.flag,
    properties: propertiesText(Object.entries(content.properties)),
    reconsumeTimes: 0,
    unitMode: false,
    batch: false,
    ...more
  }
}

function shortened(fields: Fields): Fields {
  return Object.fromEntries(FIELDS.map((name, at) => [String.fromCharCode(97 + at), fields[name]]))
}

/** Sends with either form of the header. `fields` must name the topic and the queue. */
export function send(
  environment: Environment,
  content: Content,
  fields: Fields,
  options: CallOptions = {}
): Promise<Both<View>> {
  const header = sendFields(environment, content, fields)
  const rest = { ...options, body: content.body }
  return environment.random.chance(0.2)
    ? environment.session.call('SEND_MESSAGE', header, rest)
    : environment.session.call('SEND_MESSAGE_V2', shortened(header), rest)
}

export function positionsOf(sent: Both<View>, at = 0): Both<number> {
  return both(side => parseOffsetMessageId(sent[side].header.msgId.split(',')[at])!.physicalOffset)
}

export function withProperties(content: Content, more: Record<string, string>): Content {
  return { ...content, properties: { ...content.properties, ...more } }
}

/** A waiting message gets its offset in a system topic, which all sessions share. */
export const WAITS: CallOptions = {
  select: ({ header }) => {
    if (header.queueOffset >= 0) header.queueOffset = 'shared'
  }
}

export async function sendOne(
  environment: Environment,
  topic: Topic = environment.random.pick(environment.topics),
  queueId = environment.anyQueue(topic).queueId,
  content = anyContent(environment.random)
): Promise<void> {
  const sent = await send(environment, content, { topic: topic.name, queueId })
  environment.wrote(topic, queueId, 1)
  const uniqueKey = content.properties['UNIQ_KEY']!
  environment.stored.push({ topic: topic.name, uniqueKey, position: positionsOf(sent) })
}

export async function sendBatch(environment: Environment): Promise<void> {
  const { random, session } = environment
  const topic = random.pick(environment.topics)
  const { queueId } = environment.anyQueue(topic)
  const contents = random.list(1, 6, () => anyContent(random, false))
  const body = encodeBatch(
    contents.map(({ flag, body, properties }) => ({
      flag,
      body,
      properties: Buffer.from(propertiesText(Object.entries(properties)))
    }))
  )
  // Only clients of 5.x give the batch itself a unique key.
  const properties = {
    WAIT: 'true',
    ...(session.is5 ? { UNIQ_KEY: session.newName('batch') } : {})
  }
  const envelope = { body, flag: 0, sysFlag: 0, properties }
  const fields = sendFields(environment, envelope, { topic: topic.name, queueId, batch: true })
  const sent = await session.call('SEND_BATCH_MESSAGE', shortened(fields), { body })
  environment.wrote(topic, queueId, contents.length)
  for (const [at, { properties }] of contents.entries()) {
    const uniqueKey = properties['UNIQ_KEY']!
    environment.stored.push({ topic: topic.name, uniqueKey, position: positionsOf(sent, at) })
  }
}

async function sendDelayed(environment: Environment): Promise<void> {
  const { random } = environment
  const topic = random.pick(environment.topics)
  const { queueId, end } = environment.anyQueue(topic)
  const level = random.int(1, SHORT_LEVEL_MAX + 4)
  const count = random.int(1, 3)
  for (let sent = 0; sent < count; sent++) {
    const content = withProperties(anyContent(random), { DELAY: String(level) })
    await send(environment, content, { topic: topic.name, queueId }, WAITS)
  }
  if (level <= SHORT_LEVEL_MAX) await environment.arrived(topic, queueId, count)
  await pullFrom(environment, topic.name, queueId, end)
}

/** Recall handles encode a time, which is compared when the handle is used. */
const TIMED: CallOptions = {
  select: (view, side) => {
    WAITS.select!(view, side)
    const { recallHandle } = view.header
    if (recallHandle === undefined) return
    Object.defineProperty(view, 'recallHandle', { value: recallHandle })
    view.header.recallHandle = Buffer.from(recallHandle, 'base64url')
      .toString()
      .replace(/ \d{13} /, ' TIME ')
  }
}

async function sendTimed(environment: Environment): Promise<void> {
  const { random, session } = environment
  if (!session.is5) return
  const topic = random.pick(environment.topics)
  const { queueId, end } = environment.anyQueue(topic)
  const isRecalled = random.chance(0.5)
  const seconds = isRecalled ? random.int(36_000, 72_000) : 1
  // A date must still be ahead when it reaches a busy broker, so only far ones are sent.
  const time = random.pick([
    { TIMER_DELAY_SEC: String(seconds) },
    { TIMER_DELAY_MS: String(seconds * 1000) },
    ...(isRecalled ? [{ TIMER_DELIVER_MS: String(Date.now() + seconds * 1000) }] : [])
  ] as Record<string, string>[])
  const content = withProperties(anyContent(random), time)
  const sent = await send(environment, content, { topic: topic.name, queueId }, TIMED)
  if (isRecalled) {
    const fields = { producerGroup: PRODUCERS, topic: topic.name }
    await session.call('RECALL_MESSAGE', side => ({
      ...fields,
      recallHandle: sent[side].recallHandle
    }))
  } else await environment.arrived(topic, queueId, 1)
  await pullFrom(environment, topic.name, queueId, end)
}

async function sendOverdue(environment: Environment): Promise<void> {
  if (!environment.session.is5) return
  const content = withProperties(anyContent(environment.random), {
    TIMER_DELIVER_MS: '1600000000000'
  })
  await sendOne(environment, undefined, undefined, content)
}

async function transact(environment: Environment): Promise<void> {
  const { random, session } = environment
  const topic = random.pick(environment.topics)
  const { queueId, end } = environment.anyQueue(topic)
  const plain = withProperties(anyContent(random), { TRAN_MSG: 'true', PGROUP: PRODUCERS })
  const content = { ...plain, sysFlag: plain.sysFlag | Transaction.prepared }
  const offsets = { theirs: 0, ours: 0 }
  const select: CallOptions['select'] = (view, side) => {
    offsets[side] = view.header.queueOffset
    WAITS.select!(view, side)
  }
  const position = positionsOf(
    await send(environment, content, { topic: topic.name, queueId }, { select })
  )
  if (random.chance(0.3)) await pullFrom(environment, topic.name, queueId, end)
  const commitOrRollback = random.pick([
    Transaction.commit,
    Transaction.commit,
    Transaction.rollback
  ])
  const fromTransactionCheck = random.chance(0.2)
  await session.call('END_TRANSACTION', side => ({
    topic: session.is5 ? topic.name : undefined,
    producerGroup: PRODUCERS,
    tranStateTableOffset: offsets[side],
    commitLogOffset: position[side],
    commitOrRollback,
    fromTransactionCheck,
    msgId: content.properties['UNIQ_KEY']
  }))
  if (commitOrRollback === Transaction.commit) environment.wrote(topic, queueId, 1)
  await pullFrom(environment, topic.name, queueId, end)
}

export const sendSteps: Steps<Environment> = [
  [200, sendOne],
  [30, sendBatch],
  [3, sendDelayed],
  [3, sendTimed],
  [2, sendOverdue],
  [20, transact]
]
