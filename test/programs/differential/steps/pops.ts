/** POP, concurrent and ordered. A pop names its queue, because RocketMQ picks one at random. */
import { MASTER_NAME } from '../../../../bench/peers/rocketmqMaster.ts'
import { parsePopInfo, popRetryTopic } from '../../../../src/protocol/index.ts'
import { type Both, both, type View } from '../comparison.ts'
import { ALL, anyFilter, type Filter } from '../contents.ts'
import { Environment, type Steps, type Topic } from '../environment.ts'
import type { Fields, Session } from '../session.ts'
import { sendBatch, sendOne } from './sends.ts'

/** Nothing becomes visible again unless a step wants it to. */
const LONG_MS = 36_000_000

interface InFlight {
  readonly topic: string
  readonly queueId: number
  readonly offset: number
  handle: Both<string>
}

export class PopEnvironment extends Environment {
  readonly isOrdered: boolean
  readonly filter: Filter
  readonly inFlight: InFlight[] = []
  retries = 0
  /** Whether a pop may have skipped messages since the last look. */
  hasSkipped = false

  constructor(session: Session) {
    super(session)
    this.isOrdered = this.random.chance(0.4)
    this.filter = anyFilter(this.random)
  }

  get topic(): Topic {
    return this.topics[0]!
  }

  get names(): { consumerGroup: string; topic: string } {
    return { consumerGroup: this.groups[0]!, topic: this.topic.name }
  }

  async open(): Promise<void> {
    this.topics.push(await this.newTopic(this.random.int(1, 3)))
    this.groups.push(await this.newGroup())
  }

  takeInFlight(): InFlight | undefined {
    return this.inFlight.splice(this.random.int(0, this.inFlight.length - 1), 1)[0]
  }
}

/** Builds the handle of a message as the Java client does. */
function handleOf({ header }: View, message: View): string {
  const { queueId, queueOffset, properties } = message
  if (properties.POP_CK !== undefined) return `${properties.POP_CK} ${queueOffset}`
  const queue = parsePopInfo(header.startOffsetInfo, header.msgOffsetInfo).find(
    each => each.mark === '0' && each.queueId === queueId
  )!
  const { popTime, invisibleTime, reviveQid } = header
  const parts = [queue.startOffset, popTime, invisibleTime, reviveQid, 0, MASTER_NAME, queueId]
  return `${parts.join(' ')} ${queueOffset}`
}

/** RocketMQ reads the retry topic first or last, at random. */
function retriesLast({ header, messages }: View): void {
  const isRetry = (message: View): number => Number('POP_CK' in message.properties)
  messages.sort((a: View, b: View) => isRetry(a) - isRetry(b))
  for (const key of ['startOffsetInfo', 'msgOffsetInfo', 'orderCountInfo'])
    if (header[key] !== undefined) header[key] = header[key].split(';').sort().join(';')
}

function hasSubscribedTag(filter: Filter, { properties }: View): boolean {
  if (filter === ALL || filter.type !== 'TAG') return true
  return filter.expression.split('||').some(tag => tag.trim() === properties.TAGS)
}

async function pop(environment: PopEnvironment, more: Fields = {}): Promise<number> {
  const { random, session, filter } = environment
  const { queueId } = environment.anyQueue()
  const fields = {
    ...environment.names,
    queueId,
    maxMsgNums: random.chance(0.1) ? 32 : random.int(1, 5),
    invisibleTime: LONG_MS + random.int(0, 1000),
    pollTime: 0,
    // The broker rejects a pop that has waited for half a second longer than its poll time.
    bornTime: Date.now() + LONG_MS,
    initMode: 0,
    expType: filter.type,
    exp: filter === ALL ? random.maybe('*') : filter.expression,
    order: environment.isOrdered,
    attemptId: random.maybe(session.newName('attempt')),
    ...more
  }
  await environment.dispatched()
  const popped = await session.call('POP_MESSAGE', fields, { select: retriesLast })
  for (const [at, message] of popped.theirs.messages.entries()) {
    // Clients discard a message that has only the hash code of a subscribed tag. If it timed out,
    // RocketMQ would repeat it, and LedgerMQ make it a dead letter, as no member selects it.
    if (!environment.isOrdered && !hasSubscribedTag(filter, message)) continue
    const { consumerGroup, topic } = environment.names
    environment.inFlight.push({
      topic: 'POP_CK' in message.properties ? popRetryTopic(topic, consumerGroup, false) : topic,
      queueId: message.queueId,
      offset: message.queueOffset,
      handle: both(side => handleOf(popped[side], popped[side].messages[at]))
    })
  }
  if (popped.theirs.messages.length === 0 && filter !== ALL) environment.hasSkipped = true
  return popped.theirs.messages.length
}

function fieldsOf(
  environment: PopEnvironment,
  { handle, ...message }: InFlight,
  more: Fields = {}
) {
  return (side: keyof typeof handle): Fields => ({
    consumerGroup: environment.names.consumerGroup,
    ...message,
    extraInfo: handle[side],
    ...more
  })
}

async function ack(environment: PopEnvironment): Promise<void> {
  const message = environment.takeInFlight()
  if (message !== undefined)
    await environment.session.call('ACK_MESSAGE', fieldsOf(environment, message))
}

async function ackBatch(environment: PopEnvironment): Promise<void> {
  const messages = environment.inFlight.splice(0, environment.random.int(1, 8))
  if (messages.length === 0) return
  const body = (side: keyof Both<string>): object => ({
    brokerName: MASTER_NAME,
    acks: messages.map(({ handle, offset, queueId }) => {
      const [so, pt, it, rq, r] = handle[side].split(' ').map(Number) as [number, ...number[]]
      const bits = Buffer.alloc(((offset - so) >> 3) + 1)
      bits[bits.length - 1] = 1 << ((offset - so) & 7)
      const { consumerGroup: c, topic: t } = environment.names
      return { c, t, r: String(r), so, q: queueId, rq, pt, it, b: bits.toString('base64') }
    })
  })
  await environment.session.call('BATCH_ACK_MESSAGE', {}, { body })
}

async function change(environment: PopEnvironment, message: InFlight, more: Fields): Promise<void> {
  // An ordered message keeps its pop time, and gets a duration that counts from then.
  const select = ({ header }: View): void => {
    if (environment.isOrdered && header.invisibleTime >= more['invisibleTime']!)
      header.invisibleTime = LONG_MS
  }
  const fields = fieldsOf(environment, message, more)
  const changed = await environment.session.call('CHANGE_MESSAGE_INVISIBLETIME', fields, { select })
  message.handle = both(side => {
    const { popTime, invisibleTime, reviveQid } = changed[side].header
    const rest = message.handle[side].split(' ').slice(4)
    return [message.offset, popTime, invisibleTime, reviveQid, ...rest].join(' ')
  })
}

async function extend(environment: PopEnvironment): Promise<void> {
  if (environment.inFlight.length === 0) return
  const invisibleTime = LONG_MS + environment.random.int(0, 1000)
  await change(environment, environment.random.pick(environment.inFlight), { invisibleTime })
}

/** Lets a message time out while its queue is drained, so that the next pop returns only it. */
async function redeliver(environment: PopEnvironment): Promise<void> {
  const { random, session } = environment
  if (environment.isOrdered) return
  const queue = { queueId: environment.anyQueue().queueId, maxMsgNums: 32 }
  while ((await pop(environment, queue)) > 0);
  let message = environment.takeInFlight()
  for (let rest = random.int(1, 2); rest > 0 && message !== undefined; rest--) {
    await change(environment, message, {
      invisibleTime: 1000,
      suspend: random.maybe(random.chance(0.6))
    })
    const retryTopic = popRetryTopic(environment.topic.name, environment.names.consumerGroup, false)
    environment.created.topics.add(retryTopic)
    await session.filled(retryTopic, 0, ++environment.retries)
    message =
      (await pop(environment, queue)) > 0 && rest > 1 ? environment.inFlight.pop() : undefined
  }
}

async function check(environment: PopEnvironment): Promise<void> {
  const { random, session, filter } = environment
  // LedgerMQ responds to an empty pop before it has stored the new offset. A send waits for that.
  if (environment.hasSkipped) await sendOne(environment)
  environment.hasSkipped = false
  const { queueId, end } = environment.anyQueue()
  const queue = { ...environment.names, queueId }
  const poll = { pollTime: 0, bornTime: Date.now() + LONG_MS, order: environment.isOrdered }
  const filtered = random.maybe({ expType: filter.type, exp: filter.expression })
  await environment.dispatched()
  await random.pick([
    () => session.read('PEEK_MESSAGE', { ...queue, maxMsgNums: random.int(1, 5) }),
    () => session.read('NOTIFICATION', { ...queue, ...poll, ...filtered }),
    () => session.read('POLLING_INFO', queue),
    () =>
      session.read('QUERY_CONSUMER_OFFSET', queue, {
        situation: end === 0 ? 'empty queue' : undefined
      })
  ])()
}

async function rejected(environment: PopEnvironment): Promise<void> {
  const { random, session } = environment
  const absent = { topic: session.newName('absent') }
  const beyond = { queueId: environment.topic.ends.length }
  const wrong = random.pick([absent, beyond])
  const queue = { ...environment.names, queueId: 0, ...wrong }
  const extraInfo = `0 1600000000000 1000 0 0 ${MASTER_NAME} 0 0`
  await random.pick([
    () => pop(environment, random.pick([wrong, { maxMsgNums: 33 }])),
    () => session.call('PEEK_MESSAGE', { ...queue, maxMsgNums: 1 }),
    () => session.call('NOTIFICATION', { ...queue, pollTime: 0, bornTime: Date.now() }),
    () => session.call('ACK_MESSAGE', { ...queue, extraInfo, offset: 0 }),
    () =>
      session.call('CHANGE_MESSAGE_INVISIBLETIME', {
        ...queue,
        extraInfo,
        offset: 0,
        invisibleTime: 1
      })
  ])()
}

export const popSteps: Steps<PopEnvironment> = [
  [200, sendOne],
  [10, sendBatch],
  [200, pop],
  [200, ack],
  [30, ackBatch],
  [40, extend],
  [2, redeliver],
  [100, check],
  [10, rejected]
]
