/** Decodes responses for comparison, and says which values cannot be equal on two systems. */
import {
  decodeProperties,
  decodeStoredMessages,
  type JsonValue,
  ObjectKeyed,
  parseLenientJson,
  parseOffsetMessageId,
  type RemotingCommand,
  type StoredMessage
} from '../../../src/protocol/index.ts'
import type { Both, Equivalence, Side, View } from './comparison.ts'
import type { Addresses } from './servers.ts'

const WITH_MESSAGES = /^(PULL|LITE_PULL|POP|PEEK|QUERY)_MESSAGE$|^VIEW_MESSAGE_BY_ID$/
/** Java's sets, and lists that are filled from maps. */
const UNORDERED = new Set([
  'codeSet',
  'connectionSet',
  'consumeTimeSpanSet',
  'consumerIdList',
  'groupList',
  'lockOKMQSet',
  'messageQueueAssignments',
  'tagsSet',
  'topicList'
])

function queueName(queue: View): string {
  return `${queue.topic}@${queue.brokerName}:${queue.queueId}`
}

function sortKey(item: View): string {
  if (typeof item !== 'object') return String(item)
  return item.clientId ?? queueName(item.messageQueue ?? item)
}

function bodyView(value: JsonValue, key = ''): View {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof ObjectKeyed)
    return Object.fromEntries(value.entries.map(([queue, of]) => [queueName(queue), bodyView(of)]))
  if (!Array.isArray(value))
    return Object.fromEntries(Object.entries(value).map(([name, of]) => [name, bodyView(of, name)]))
  const items = value.map(item => bodyView(item))
  return UNORDERED.has(key) ? items.sort((a, b) => sortKey(a).localeCompare(sortKey(b))) : items
}

/** Omits the size, which follows from the other fields, and the port of the test's connection. */
function messageView({ totalSize: _, ...message }: StoredMessage): View {
  return {
    ...message,
    bornHost: message.bornHost.address,
    storeHost: `${message.storeHost.address}:${message.storeHost.port}`,
    properties: Object.fromEntries(message.properties)
  }
}

export function viewOf(request: string, response: RemotingCommand): View {
  const { code, remark, extFields, body, serializeType } = response
  const view: View = { code, remark: remark || undefined, serializeType, header: extFields ?? {} }
  const bytes = body ?? Buffer.alloc(0)
  if (WITH_MESSAGES.test(request)) view.messages = decodeStoredMessages(bytes).map(messageView)
  else if (bytes.length > 0) view.body = bodyView(parseLenientJson(bytes.toString()))
  return view
}

/** Decodes a request from a broker to a client. */
export function viewOfRequest({ code, extFields, body }: RemotingCommand): View {
  const { properties = '', bornHost, ...header } = extFields ?? {}
  return {
    code,
    header: { ...header, bornHost: bornHost?.replace(/\d+$/, 'PORT') },
    properties: Object.fromEntries(decodeProperties(Buffer.from(properties))),
    body
  }
}

/** Fields with a reading of the server's clock. Times that a request sets must be equal. */
const CLOCK_FIELDS = new Set([
  '1ST_POP_TIME',
  'ARRIVE_TIME',
  'PUSH_REPLY_TIME',
  'TIMER_DEQUEUE_MS',
  'TIMER_ENQUEUE_MS',
  'TIMER_OUT_MS',
  'consumeTimeStamp',
  'lastTimestamp',
  'lastUpdateTimestamp',
  'maxTimeStamp',
  'minTimeStamp',
  'popTime',
  'storeTimestamp',
  'timestamp'
])
const POSITION_FIELDS = new Set(['physicalOffset', 'physicOffset', 'preparedTransactionOffset'])
const ID_FIELDS = new Set(['msgId', 'ORIGIN_MESSAGE_ID'])
const HANDLE_FIELDS = new Set(['POP_CK', 'receiptHandle'])
const CLOCK_SLACK_MS = 2000

/** Knows which log positions of the two systems hold the same message. */
export class Equivalents {
  readonly #addresses: Both<Addresses>
  readonly #startMs = Date.now()
  readonly #ours = new Map<number, number>()
  readonly #taken = new Set<number>()

  constructor(addresses: Both<Addresses>) {
    this.#addresses = addresses
  }

  readonly test: Equivalence = (key, values) => {
    const { theirs, ours } = values
    if (theirs === undefined || ours === undefined) return false
    if (CLOCK_FIELDS.has(key)) return this.#isRecent(theirs) && this.#isRecent(ours)
    if (POSITION_FIELDS.has(key)) return this.#isSameMessage(theirs, ours)
    if (ID_FIELDS.has(key)) return this.#areSameIds(values)
    if (HANDLE_FIELDS.has(key)) return this.#handle(theirs) === this.#handle(ours)
    if (key === 'delayTime')
      return [theirs, ours].every(ms => ms >= 0 && this.#isRecent(Date.now() - ms))
    // RocketMQ takes turns among its revive queues; 999 marks ordered pops.
    if (key === 'reviveQid') return theirs !== '999' && ours !== '999'
    if (key === 'port') return this.#isOwn(values, ({ proxyPort }) => proxyPort)
    if (key === 'clientAddr') return [theirs, ours].every(each => /^127\.0\.0\.1:\d+$/.test(each))
    return this.#isOwn(values, ({ broker }) => broker)
  }

  #isOwn(values: Both<View>, part: (addresses: Addresses) => unknown): boolean {
    const { theirs, ours } = this.#addresses
    return values.theirs === part(theirs) && values.ours === part(ours)
  }

  #isRecent(time: string | number): boolean {
    return +time >= this.#startMs - CLOCK_SLACK_MS && +time <= Date.now() + CLOCK_SLACK_MS
  }

  /** Pairs two positions when it first sees them. From then on, each must appear with the other. */
  #isSameMessage(theirs: number, ours: number): boolean {
    const known = this.#ours.get(theirs)
    if (known !== undefined || this.#taken.has(ours)) return known === ours
    // Our log begins with a command, so 0 means "none".
    if (ours === 0) return false
    this.#ours.set(theirs, ours)
    this.#taken.add(ours)
    return true
  }

  #areSameIds(lists: Both<string>): boolean {
    const positions = (side: Side): number[] =>
      lists[side].split(',').map(id => {
        const parsed = parseOffsetMessageId(id)
        const host = `${parsed?.host.address}:${parsed?.host.port}`
        return host === this.#addresses[side].broker ? parsed!.physicalOffset : -1
      })
    const [theirs, ours] = [positions('theirs'), positions('ours')]
    return (
      theirs.length === ours.length &&
      theirs.every((each, at) => each >= 0 && ours[at]! > 0 && this.#isSameMessage(each, ours[at]!))
    )
  }

  /** Blanks the time, the revive queue and, in a proxy's handle, the log position. */
  #handle(text: string): string {
    const [start, time, invisible, revive, ...rest] = text.split(' ')
    return [start, this.#isRecent(time!), invisible, revive === '999', ...rest.slice(0, 4)].join()
  }
}
