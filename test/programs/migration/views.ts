/** Reads a broker as clients do. Shares no code with the verification of src/migration. */
import { crc32 } from 'node:zlib'
import {
  ConsumerOffsetSerializeWrapper,
  decodeStoredMessages,
  RequestCode,
  ResponseCode,
  type StoredMessage,
  SubscriptionGroupWrapper,
  TopicConfigSerializeWrapper
} from '../../../src/protocol/index.ts'
import type { MasterClient } from './masterClient.ts'

/** Topics and groups of a history, and their retries and dead letters. */
const OWN = /^(%RETRY%|%DLQ%)?(History|Reader|Pending)/
const BODY_FLAGS = 0x703

export interface Seen {
  readonly offset: number
  /** The parts that a consumer sees, and that a rollback keeps. */
  readonly content: string
  /** The rest: times and all properties. */
  readonly details: string
  readonly id: string
  readonly wasDelayed: boolean
  readonly bornMs: number
  readonly retryTopic: string | undefined
}

export interface View {
  /** Settings as text, by `topic Name` and `group Name`. */
  readonly settings: Map<string, string>
  /** By `topic/queueId`. */
  readonly queues: Map<string, { readonly messages: Seen[]; readonly end: number }>
  /** By `topic/queueId group`. */
  readonly offsets: Map<string, number>
}

export async function readView(masterClient: MasterClient): Promise<View> {
  const body = async (code: number) => (await masterClient.call(code)).body
  const view: View = { settings: new Map(), queues: new Map(), offsets: new Map() }
  const groups = SubscriptionGroupWrapper.decode(
    await body(RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG)
  )
  for (const [name, { retryMaxTimes, consumeEnable }] of groups.subscriptionGroupTable)
    if (OWN.test(name)) view.settings.set(`group ${name}`, `${retryMaxTimes} ${consumeEnable}`)
  const topics = TopicConfigSerializeWrapper.decode(await body(RequestCode.GET_ALL_TOPIC_CONFIG))
  for (const [topic, { readQueueNums, writeQueueNums, perm }] of topics.topicConfigTable) {
    if (!OWN.test(topic)) continue
    view.settings.set(`topic ${topic}`, `${readQueueNums} ${writeQueueNums} ${perm}`)
    for (let queueId = 0; queueId < readQueueNums && (perm & 4) !== 0; queueId++) {
      const { messages, end } = await readQueue(masterClient, topic, queueId)
      view.queues.set(`${topic}/${queueId}`, { messages: messages.map(seen), end })
    }
  }
  const offsets = ConsumerOffsetSerializeWrapper.decode(
    await body(RequestCode.GET_ALL_CONSUMER_OFFSET)
  )
  for (const [key, ofTopic] of offsets.offsetTable) {
    const [topic, group] = key.split('@')
    for (const [queueId, offset] of ofTopic)
      if (view.queues.has(`${topic}/${queueId}`) && view.settings.has(`group ${group}`))
        view.offsets.set(`${topic}/${queueId} ${group}`, offset)
  }
  return view
}

export async function readQueue(
  masterClient: MasterClient,
  topic: string,
  queueId: number
): Promise<{ messages: StoredMessage[]; end: number }> {
  const messages: StoredMessage[] = []
  // RocketMQ 5.5.1 lets only its own group read a retry topic.
  const owner = masterClient.isAtRocketMq ? /^%RETRY%(.+)/.exec(topic)?.[1] : undefined
  const consumerGroup = owner ?? 'TOOLS_CONSUMER'
  for (let queueOffset = 0; ; ) {
    const { code, body, extFields, remark } = await masterClient.attempt(RequestCode.PULL_MESSAGE, {
      ...{ consumerGroup, topic, queueId, queueOffset, maxMsgNums: 32 },
      ...{ sysFlag: 4, commitOffset: 0, suspendTimeoutMillis: 0, subVersion: 0 },
      ...{ subscription: '*', expressionType: 'TAG' }
    })
    const next = Number(extFields?.['nextBeginOffset'])
    if (Number.isNaN(next)) throw new Error(`${topic}/${queueId}: ${code} ${remark}`)
    // Once the log's first message has expired, RocketMQ 4.9.7 may respond with other bytes for it.
    if (queueOffset === 0 && code === ResponseCode.SUCCESS && !hasMessagesOf(body!, topic)) {
      queueOffset = 1
      continue
    }
    const found = code === ResponseCode.SUCCESS ? decodeStoredMessages(body!) : []
    // After an election, RocketMQ may serve a message at another offset than its own.
    messages.push(...found.map((each, at) => ({ ...each, queueOffset: next - found.length + at })))
    if (next <= queueOffset) return { messages, end: Number(extFields!['maxOffset']) }
    queueOffset = next
  }
}

function hasMessagesOf(body: Buffer, topic: string): boolean {
  try {
    return decodeStoredMessages(body)[0]?.topic === topic
  } catch {
    return false
  }
}

function seen(message: StoredMessage): Seen {
  const { properties, body, flag, sysFlag, reconsumeTimes, bornTimestamp } = message
  const id = properties.get('UNIQ_KEY') ?? ''
  const chosen = ['TAGS', 'KEYS', 'own', 'RETRY_TOPIC'].map(name => properties.get(name))
  const numbers = [body.length, crc32(body), flag, sysFlag & BODY_FLAGS, reconsumeTimes]
  return {
    id,
    offset: message.queueOffset,
    content: [id, ...chosen, ...numbers, bornTimestamp].join(' '),
    details: `${message.storeTimestamp} ${JSON.stringify([...properties])}`,
    bornMs: bornTimestamp,
    retryTopic: properties.get('RETRY_TOPIC'),
    wasDelayed: id.startsWith('D') || message.topic.startsWith('%RETRY%')
  }
}

function mapDifferences<T>(before: Map<string, T>, after: Map<string, T>): string[] {
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter(name => before.get(name) !== after.get(name))
    .map(name => `${name} is ${after.get(name)}, not ${before.get(name)}`)
}

/** Whether a queue can get messages while nobody sends to it. */
const growsByItself = (name: string): boolean => /^(Pending|%RETRY%)/.test(name)

/** Returns what differs between RocketMQ and its copy, which must have the same offsets. */
export function copyDifferences(before: View, after: View): string[] {
  const found = [
    ...mapDifferences(before.settings, after.settings),
    ...mapDifferences(before.offsets, after.offsets)
  ]
  for (const [name, { messages, end }] of before.queues) {
    const copy = after.queues.get(name)
    if (copy === undefined) continue
    // An import begins a queue that RocketMQ has no files for where its consumers are.
    const isAtConsumer = [...before.offsets].some(
      ([key, offset]) => key.startsWith(`${name} `) && offset === copy.end
    )
    if (end === 0 && copy.messages.length === 0 && isAtConsumer) continue
    if (growsByItself(name) ? copy.end < end : copy.end !== end)
      found.push(`${name} ends at ${copy.end}, not ${end}`)
    const byOffset = new Map(copy.messages.map(message => [message.offset, message]))
    const wrong = messages.find(({ offset, content, details }) => {
      const own = byOffset.get(offset)
      return own?.content !== content || own.details !== details
    })
    if (wrong !== undefined)
      found.push(
        `${name}: ${JSON.stringify(wrong)} is ${JSON.stringify(byOffset.get(wrong.offset))}`
      )
  }
  return found
}

/**
 * Returns what differs after a rollback, which may change offsets. Each queue has the group's
 * messages in their order, and each consumer group has the same ones left to read. Only delayed
 * messages may be there twice. `cutover` is RocketMQ's view before the cutover.
 */
export function rollbackDifferences(cutover: View, before: View, after: View): string[] {
  const found = mapDifferences(before.settings, after.settings)
  const contents = (messages: readonly Seen[]) => messages.map(({ content }) => content)
  for (const [name, { messages }] of before.queues) {
    const back = after.queues.get(name)?.messages ?? []
    // They may have expired in RocketMQ since they were copied.
    const first = cutover.queues.get(name)?.messages[0]?.offset ?? cutover.queues.get(name)?.end
    const isExpired = ({ offset }: Seen) =>
      offset < (first ?? 0) && offset < (back[0]?.offset ?? 1e15)
    const missing = firstMissing(
      contents(messages.filter(each => !isExpired(each))),
      contents(back)
    )
    if (missing !== undefined) found.push(`${name} lacks ${missing}, or has it out of order`)
    const ids = back.filter(({ wasDelayed }) => !wasDelayed).map(({ id }) => id)
    if (/^History/.test(name) && new Set(ids).size < ids.length)
      found.push(`${name} has duplicates`)
  }
  for (const [key, offset] of before.offsets) {
    const name = key.split(' ')[0]!
    const left = (view: View, from: number): Seen[] =>
      (view.queues.get(name)?.messages ?? []).filter(message => message.offset >= from)
    const now = after.offsets.get(key)
    if (now === undefined) {
      found.push(`${key} has no offset`)
      continue
    }
    const kept = new Set(contents(left(after, 0)))
    const expected = contents(left(before, offset)).filter(content => kept.has(content))
    const skipped = firstMissing(expected, contents(left(after, now)))
    if (skipped !== undefined) found.push(`${key} at ${now} skips ${skipped}`)
    const again = left(after, now).find(
      ({ content, wasDelayed }) =>
        !wasDelayed && !growsByItself(name) && !expected.includes(content)
    )
    if (again !== undefined) found.push(`${key} at ${now} gets ${again.content} again`)
  }
  return found
}

/** Removes the retries of deleted topics, which LedgerMQ shows to tools but to no consumer. */
export function dropDeletedRetries(view: View, deletedMs: ReadonlyMap<string, number>): void {
  const isKept = ({ retryTopic = '', bornMs }: Seen) => bornMs > (deletedMs.get(retryTopic) ?? 0)
  for (const [name, { messages, end }] of view.queues)
    if (name.startsWith('%RETRY%'))
      view.queues.set(name, { messages: messages.filter(isKept), end })
}

/** Returns a view without the messages of an earlier one, and without the offsets among them. */
export function since(earlier: View, { settings, queues, offsets }: View): View {
  const view: View = { settings, queues: new Map(), offsets: new Map() }
  for (const [name, { messages, end }] of queues) {
    const known = new Set(earlier.queues.get(name)?.messages.map(({ content }) => content))
    view.queues.set(name, { messages: messages.filter(({ content }) => !known.has(content)), end })
  }
  for (const [key, offset] of offsets) {
    const { messages, end } = view.queues.get(key.split(' ')[0]!)!
    if (offset >= (messages[0]?.offset ?? end)) view.offsets.set(key, offset)
  }
  return view
}

/** Returns the first item that keeps `part` from being a subsequence of `whole`. */
function firstMissing(part: readonly string[], whole: readonly string[]): string | undefined {
  let at = 0
  return part.find(item => {
    at = whole.indexOf(item, at) + 1
    return at === 0
  })
}
