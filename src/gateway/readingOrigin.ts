import { isRejection, type MessageQueue, queueKey, type ReceivedMessage } from '../client/index.ts'
import {
  type Backend,
  ITSELF,
  LEADER_ID,
  pullAs,
  type Requester,
  readCompressed,
  type Subscription,
  tagSubscription
} from '../client/parts.ts'
import { pushTo } from '../platform/index.ts'
import { GATEWAY_GROUP, isDrainCopy, ResponseCode, SystemTopic } from '../protocol/index.ts'
import type { Origin, OriginPart } from './origin.ts'
import type { FollowedTopic, Routes } from './routes.ts'
import { startOffsetOf, Tail } from './tail.ts'

/** Tag of readers that receive all messages. */
const ALL = ''

/** A subscriber's position in one queue. */
interface Reader {
  readonly queue: MessageQueue
  readonly subscription: Subscription
  /** The one tag of the subscription. */
  readonly tag: string
  /** Offset of the next message. */
  offset: number
}

interface Waiting {
  readonly tail: Tail<ReceivedMessage>
  readonly byTag: Map<string, Map<Reader, (messages: readonly ReceivedMessage[]) => void>>
}

interface ReadingParts {
  readonly backend: Backend
  readonly routes: Routes
  readonly tails: Tails
}

/** All messages of a topic, or of one of its tags, from now on. Brokers keep no position for it. */
export class ReadingOrigin implements Origin {
  readonly #parts: ReadingParts
  readonly #subscription: Subscription
  readonly #readers = new Set<Reader>()
  #followed: FollowedTopic | null = null

  constructor(parts: ReadingParts, subscription: Subscription) {
    this.#parts = parts
    this.#subscription = subscription
  }

  open(add: (part: OriginPart) => void): Promise<void> {
    const { backend, routes, tails } = this.#parts
    const subscription = this.#subscription
    const tag = [...subscription.tags][0] ?? ALL
    this.#followed = routes.follow(subscription.topic, async ({ queues, sinceMs }) => {
      const offsets = await Promise.all(queues.map(queue => startOffsetOf(backend, queue, sinceMs)))
      for (const [at, queue] of queues.entries()) {
        const reader = { queue, subscription, tag, offset: offsets[at]! }
        this.#readers.add(reader)
        add({
          read: ({ waits, reserve }) =>
            this.#readers.has(reader) ? tails.read(reader, waits, reserve) : Promise.resolve(null)
        })
      }
    })
    this.#followed.onRemoved = brokerName => {
      for (const reader of this.#readers)
        if (reader.queue.brokerName === brokerName && this.#readers.delete(reader))
          tails.leave(reader)
    }
    return this.#followed.opened
  }

  reread(message: ReceivedMessage): Promise<ReceivedMessage | null> {
    return pullAgain(this.#parts.backend.actingFor(ITSELF), message)
  }

  close(): void {
    this.#followed?.close()
    for (const reader of this.#readers) this.#parts.tails.leave(reader)
  }
}

function isOriginal({ topic, bornTimestamp, properties }: ReceivedMessage): boolean {
  return !isDrainCopy(topic, bornTimestamp, properties)
}

/** Implements `Origin.reread`. */
export async function pullAgain(
  requester: Requester,
  { queue, queueOffset: offset }: ReceivedMessage
): Promise<ReceivedMessage | null> {
  const subscription = tagSubscription(queue.topic, '*', 0)
  const options = { group: GATEWAY_GROUP, queue, offset, maxMessages: 1, subscription }
  const { routes } = requester
  const leaderOf = (): string | undefined =>
    routes.broker(routes.groupOf(queue))?.addresses.get(LEADER_ID)
  const leader = leaderOf()
  try {
    const single = { ...options, once: true }
    const { messages, nextOffset } = await pullAs(requester, single, readCompressed)
    if (nextOffset === offset) throw new Error(`the member does not have offset ${offset} yet`)
    const found = messages.find(({ queueOffset }) => queueOffset === offset)
    if (found !== undefined) return found
  } catch (error) {
    routes.refreshSoon(queue.topic)
    if (!isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) throw error
  }
  // A follower may lack the message, or its whole topic, that the next leader has.
  await routes.refresh(SystemTopic.SELF_TEST)
  if (leader !== undefined && leader === leaderOf()) return null
  throw new Error(`no leader has confirmed that offset ${offset} is gone`)
}

/** The tails at which readers wait. Each exists only while it has a waiting reader. */
export class Tails {
  readonly #backend: Backend
  readonly #byQueue = new Map<string, Waiting>()

  constructor(backend: Backend) {
    this.#backend = backend
  }

  /**
   * Resolves to the reader's next messages, or to none. Calls `waits` if the reader is at the
   * queue's end. Rejects if older messages cannot be read now.
   */
  async read(
    reader: Reader,
    waits?: () => void,
    reserve?: () => number
  ): Promise<readonly ReceivedMessage[]> {
    const { queue, offset, tag } = reader
    const known = this.#byQueue.get(queueKey(queue))
    if (known !== undefined && offset < known.tail.position) {
      const result = await known.tail.readOld(offset, reader.subscription, reserve?.())
      if (result === null) throw new Error(`no messages of ${queue.topic} at offset ${offset}`)
      reader.offset = result.nextOffset
      return result.messages.filter(isOriginal)
    }
    waits?.()
    const waiting = known ?? {
      tail: new Tail(this.#backend, queue, offset, readCompressed),
      byTag: new Map()
    }
    return new Promise(resolve => {
      waiting.byTag.set(tag, (waiting.byTag.get(tag) ?? new Map()).set(reader, resolve))
      if (known === undefined) void this.#follow(waiting)
      else if (known.tail.isDistant(offset)) void this.#validate(reader, known.tail)
    })
  }

  /** Moves a reader back that was busy when a fork moved the tail back (R-F3). */
  async #validate(reader: Reader, tail: Tail<ReceivedMessage>): Promise<void> {
    const { offset } = reader
    const resolved = await tail.resolveOffset(offset)
    if (resolved === offset) return
    reader.offset = resolved
    this.leave(reader)
  }

  /** Ends the reader's wait with these messages, if it waits. */
  leave(reader: Reader, messages: readonly ReceivedMessage[] = []): void {
    const byTag = this.#byQueue.get(queueKey(reader.queue))?.byTag
    const others = byTag?.get(reader.tag)
    others?.get(reader)?.(messages)
    if (others?.delete(reader) === true && others.size === 0) byTag!.delete(reader.tag)
  }

  async #follow(waiting: Waiting): Promise<void> {
    const { tail, byTag } = waiting
    this.#byQueue.set(queueKey(tail.queue), waiting)
    while (byTag.size > 0 && !tail.isClosed)
      // A variable of this loop would retain the messages during the next long poll.
      await tail.readNew().then(result => {
        if (result !== null) this.#arrived(waiting, result.messages, result.nextOffset)
      })
    this.#byQueue.delete(queueKey(tail.queue))
    tail.close()
  }

  #arrived({ tail, byTag }: Waiting, messages: readonly ReceivedMessage[], next: number): void {
    // The topic was deleted and recreated.
    if (next < tail.position)
      for (const readers of byTag.values())
        for (const reader of readers.keys()) reader.offset = next
    tail.position = next
    const matching = new Map<Reader, ReceivedMessage[]>()
    const offer = (message: ReceivedMessage, tag: string): void => {
      for (const reader of byTag.get(tag)?.keys() ?? [])
        if (message.queueOffset >= reader.offset) pushTo(matching, reader, message)
    }
    for (const message of messages) {
      if (!isOriginal(message)) continue
      offer(message, ALL)
      if (message.tag !== null && message.tag !== ALL) offer(message, message.tag)
    }
    for (const [reader, found] of matching) {
      reader.offset = Math.max(reader.offset, next)
      this.leave(reader, found)
    }
  }
}
