import { decodeStoredMessages, MessageProperty, type StoredMessage } from '../../protocol/index.ts'
import { type QueueRef, REPAIR_TIMEOUT_MS, type Store } from '../../store/index.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import type { CutoverRecord } from '../live/state.ts'
import { ORIGIN, type Resender } from './resend.ts'

const READ_MESSAGES = 32
/** Properties that consumers rely on. */
const COMPARED = [MessageProperty.UNIQ_KEY, MessageProperty.TAGS, MessageProperty.KEYS]

/** The part of a queue that the group has stored since the cutover. */
export interface NewMessages extends QueueRef {
  readonly first: number
  readonly end: number
  /** Whether the group has the message before `first`, so that RocketMQ's queue ended there. */
  readonly isContinued: boolean
}

export interface ReturnContext {
  readonly store: Store
  readonly master: RemoteBroker
  readonly resender: Resender
  readonly cutover: CutoverRecord
  /** Whether RocketMQ has delivered a delayed message which the group has not. */
  isPendingHere(delivered: StoredMessage): boolean
  /** Called after each message that was sent or compared. May throw. */
  step(): void
}

export interface ReturnedQueue {
  readonly messages: number
  readonly isRenumbered: boolean
  /** RocketMQ's offsets by the group's. */
  readonly offsets: ReadonlyMap<number, number>
}

/** Returns the messages of a queue from `first` to before `end`, without cancelled ones. */
export async function* storedMessages(
  { reader }: Store,
  { topic, queueId }: QueueRef,
  first: number,
  end: number
): AsyncGenerator<StoredMessage, undefined> {
  for (let offset = first; offset < end; ) {
    const pull = reader.pull({
      topic,
      queueId,
      offset,
      maxMessages: READ_MESSAGES,
      tagHashes: null,
      repairTimeoutMs: REPAIR_TIMEOUT_MS
    })
    const { chunks, nextBeginOffset, status } = pull instanceof Promise ? await pull : pull
    for (const message of decodeStoredMessages(Buffer.concat(chunks)))
      if (message.queueOffset < end) yield message
    if (nextBeginOffset <= offset) {
      if (status === 'OFFSET_OVERFLOW_ONE') return
      throw new Error(`${topic}/${queueId} cannot be read at offset ${offset}: ${status}`)
    }
    offset = nextBeginOffset
  }
}

/**
 * Sends RocketMQ the new messages of a queue that it lacks, in order, and then reads all of them
 * back. Each carries its offset in the group, so an interrupted rollback resumes without
 * duplicates. `consumed` are offsets from `first` on, which are translated.
 */
export async function returnQueue(
  queue: NewMessages,
  consumed: readonly number[],
  context: ReturnContext
): Promise<ReturnedQueue> {
  const { store, master, resender, cutover } = context
  const { topic, queueId, first, end, isContinued } = queue
  const range = await master.range(topic, queueId)
  if (range === null || (isContinued && range.end < first))
    throw new Error(
      `${topic}/${queueId} ended at offset ${first} at the cutover, but ends at ${range?.end} in ${master.address}`
    )
  const start = isContinued ? Math.max(first, range.first) : range.first
  const prefix = `${cutover.verification.timeMs}:`
  const originOf = ({ properties }: StoredMessage): number | null => {
    const text = properties.get(ORIGIN)
    return text?.startsWith(prefix) ? Number(text.slice(prefix.length)) : null
  }
  async function* tail(): AsyncGenerator<StoredMessage> {
    for await (const bytes of master.messages(topic, queueId, start))
      for (const message of decodeStoredMessages(bytes))
        if (message.physicalOffset >= cutover.masterPosition) yield message
  }

  let next = first
  if (range.end > start)
    for await (const message of tail()) next = Math.max(next, (originOf(message) ?? -1) + 1)
  for await (const message of storedMessages(store, queue, next, end)) {
    await resender.send(message, { [ORIGIN]: `${prefix}${message.queueOffset}` })
    context.step()
  }
  if (next < end) await master.awaitDispatched(null, resender.clock)

  const own = storedMessages(store, queue, first, end)
  let expected = (await own.next()).value
  const waiting = [...new Set(consumed)].sort((a, b) => b - a)
  const offsets = new Map<number, number>()
  let [messages, isRenumbered, masterEnd] = [0, false, range.end]
  for await (const message of tail()) {
    const { queueOffset } = message
    const origin = originOf(message)
    masterEnd = Math.max(masterEnd, queueOffset + 1)
    // RocketMQ delivers its own copies of the messages that were pending at the cutover. Consumers
    // may skip those that the group has delivered too, but nothing else.
    const isRepeated =
      message.properties.has(MessageProperty.REAL_TOPIC) && !context.isPendingHere(message)
    const reached = origin ?? (isRepeated ? -1 : Number.POSITIVE_INFINITY)
    while (waiting.length > 0 && waiting.at(-1)! <= reached)
      offsets.set(waiting.pop()!, queueOffset)
    if (origin === null || origin !== expected?.queueOffset) continue
    if (!isSame(message, expected))
      throw new Error(`${topic}/${queueId}: RocketMQ has changed the message of offset ${origin}`)
    messages += 1
    isRenumbered ||= origin !== queueOffset
    expected = (await own.next()).value
    context.step()
  }
  if (expected !== undefined)
    throw new Error(
      `${topic}/${queueId}: RocketMQ does not return the message of offset ${expected.queueOffset}`
    )
  for (const offset of waiting) offsets.set(offset, masterEnd)
  return { messages, isRenumbered, offsets }
}

function isSame(a: StoredMessage, b: StoredMessage): boolean {
  return (
    a.body.equals(b.body) &&
    a.flag === b.flag &&
    a.reconsumeTimes === b.reconsumeTimes &&
    COMPARED.every(name => a.properties.get(name) === b.properties.get(name))
  )
}
