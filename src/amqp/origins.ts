import type { ReceivedMessage, TopicRoute } from '../client/index.ts'
import {
  type ClientInstance,
  type PoppedMessage,
  patiently,
  type Subscription,
  subscribeQueues,
  subscriptionStart
} from '../client/parts.ts'
import { GatewayMessages, type GatewayPops, TailReader, type Tails } from '../gateway/index.ts'
import { reasonOf, type Timer } from '../platform/index.ts'
import { decodePopHandle, RetryMark } from '../protocol/index.ts'
import type { Item, Origin, OriginPart } from './feed.ts'

/** Time for finding a place in a queue, ms. */
export const PLACE_WITHIN_MS = 10_000
/** Interval at which a topic that does not exist yet is looked for, ms. */
const LOOK_MS = 500
/** Time until another gateway gets a message that nobody took here, ms. */
const AGAIN_MS = 1
/** Messages that came back and are read together, to be put into their old order. */
const RETURNED_MAX = 10_000
const RETURNED_BYTES_MAX = 64 * 1024 * 1024
/** Pops at a time while a selector searches: each waits for a commit. */
const SEARCHING_POPS = 8
/** Invisible time of their messages, ms. Most of them stay for long, and renewals cost an entry. */
const SEARCHED_INVISIBLE_MS = 600_000

export function isPopped(message: ReceivedMessage): message is PoppedMessage {
  return 'handle' in message
}

/**
 * Takes a route. `sinceMs`: null for the first one; later, the wall-clock time from which on messages in
 * new queues are for subscribers. A broker group that was away has old ones, too.
 */
type Found = (route: TopicRoute, sinceMs: number | null) => Promise<void>

/** Follows the route of a topic that may not exist yet. */
class Places {
  readonly #sinceMs: number
  readonly #backend: ClientInstance
  readonly #topic: string
  readonly #found: Found
  #looking: Timer | null = null
  #forget: () => void = () => {}
  #isClosed: boolean = false

  constructor(backend: ClientInstance, topic: string, found: Found) {
    this.#backend = backend
    this.#topic = topic
    this.#found = found
    this.#sinceMs = backend.platform.clock.wallMs()
  }

  async open(): Promise<void> {
    const { routes, platform } = this.#backend
    const route = await routes.refresh(this.#topic)
    if (route !== null) await this.#found(route, null)
    routes.watch(this.#topic)
    if (this.#isClosed) return
    this.#forget = routes.onChange(changed => {
      if (changed.topic === this.#topic) this.#changed(changed)
    })
    // It may have changed meanwhile.
    const present = routes.known(this.#topic)
    if (present !== null && present !== route) this.#changed(present)
    if (route !== null) return
    this.#looking = platform.clock.every(LOOK_MS, () => {
      if (routes.known(this.#topic) === null) routes.refresh(this.#topic).catch(() => {})
      else this.#looking?.cancel()
    })
  }

  #changed(route: TopicRoute): void {
    this.#found(route, this.#sinceMs).catch((error: unknown) => {
      const reason = reasonOf(error)
      this.#backend.logger.warn('New queues are not read', { topic: this.#topic, reason })
    })
  }

  close(): void {
    this.#isClosed = true
    this.#forget()
    this.#looking?.cancel()
  }
}

/** Begin of a subscription: wall-clock time, ms; `now` for one that gets what is sent from now on. */
export type Subscribed = number | 'now'

type Target = Parameters<GatewayPops['pop']>[1]

/** Messages that a consumer group shares. Each has to be acknowledged. */
export class GroupOrigin implements Origin {
  readonly ends = false
  readonly #pops: GatewayPops
  readonly #messages: GatewayMessages
  readonly #group: string
  readonly #topic: string
  readonly #subscribed: Subscribed | null
  readonly #places: Places
  readonly #brokers = new Set<string>()
  #isClosed: boolean = false
  #add: (part: OriginPart) => void = () => {}

  /** `subscribed`: null for the consumers of a queue, who get everything. */
  constructor(
    backend: ClientInstance,
    pops: GatewayPops,
    { group, topic, subscribed }: { group: string; topic: string; subscribed: Subscribed | null }
  ) {
    this.#pops = pops
    this.#messages = new GatewayMessages(pops, group)
    this.#group = group
    this.#topic = topic
    this.#subscribed = subscribed
    this.#places = new Places(backend, topic, (route, sinceMs) => this.#found(route, sinceMs))
  }

  async open(add: (part: OriginPart) => void): Promise<void> {
    this.#add = add
    await this.#places.open()
  }

  close(): void {
    this.#isClosed = true
    this.#places.close()
    this.#messages.close()
  }

  async #found(route: TopicRoute, sinceMs: number | null): Promise<void> {
    const subscribed = this.#subscribed
    if (subscribed !== null) {
      const beginMs = subscribed === 'now' ? sinceMs : subscribed
      await Promise.all(
        subscribeQueues(route).map(queue => this.#pops.place(this.#group, queue, beginMs))
      )
    }
    for (const { brokerName } of route.queues) {
      if (this.#brokers.has(brokerName)) continue
      this.#brokers.add(brokerName)
      const targets = Array.from({ length: SEARCHING_POPS }, () => ({
        topic: this.#topic,
        brokerName
      }))
      this.#add({ read: isSearching => this.#read(targets, isSearching === true) })
    }
  }

  /** Messages that came back are popped first, in any order: they are returned together. */
  async #read(
    targets: readonly Target[],
    isSearching: boolean
  ): Promise<readonly ReceivedMessage[]> {
    const all: PoppedMessage[] = []
    const invisibleMs = isSearching ? SEARCHED_INVISIBLE_MS : undefined
    let bytes = 0
    for (
      let hasReturned = true;
      hasReturned && all.length < RETURNED_MAX && bytes < RETURNED_BYTES_MAX;
    ) {
      const results = await Promise.allSettled(
        targets
          .slice(0, isSearching ? undefined : 1)
          .map(target => this.#pops.pop(this.#group, target, undefined, invisibleMs))
      )
      hasReturned = false
      for (const result of results) {
        if (result.status === 'rejected') continue
        const [first] = result.value
        hasReturned ||= first !== undefined && decodePopHandle(first.handle).mark !== RetryMark.none
        for (const message of result.value) {
          this.#messages.take(message, invisibleMs)
          bytes += message.storeSizeBytes
          all.push(message)
        }
      }
      if (all.length === 0 && results[0]?.status === 'rejected') throw results[0].reason
      if (this.#isClosed) return all
    }
    if (all.length === 0) await this.#pops.notified(this.#group, targets[0]!)
    return all
  }

  accepted({ message }: Item): void {
    if (isPopped(message)) this.#messages.accept(message)
  }

  passedOn({ message }: Item): void {
    if (isPopped(message)) this.#messages.release(message)
  }

  taken(messages: readonly ReceivedMessage[]): void {
    for (const message of messages) {
      if (!isPopped(message)) continue
      this.#messages.take(message)
      // Else it would come again as soon as the other gateway ends.
      this.#pops.renew(this.#group, message)
    }
  }

  givenBack({ message, failures }: Item): void {
    if (isPopped(message))
      this.#messages.giveBack(message, AGAIN_MS, failures - message.reconsumeTimes)
  }

  dead({ message }: Item): void {
    if (isPopped(message)) this.#messages.bury(message)
  }
}

/** All messages of a topic from a moment on. */
export class ReadingOrigin implements Origin {
  readonly ends = false
  readonly #tails: Tails
  readonly #backend: ClientInstance
  readonly #readers: TailReader[] = []
  #isClosed: boolean = false
  readonly #subscription: Subscription
  readonly #places: Places
  readonly #known = new Set<string>()
  #add: (part: OriginPart) => void = () => {}

  constructor(tails: Tails, subscription: Subscription) {
    const { backend } = tails
    this.#tails = tails
    this.#backend = backend
    this.#subscription = subscription
    this.#places = new Places(backend, subscription.topic, (route, sinceMs) =>
      this.#found(route, sinceMs)
    )
  }

  async open(add: (part: OriginPart) => void): Promise<void> {
    this.#add = add
    await this.#places.open()
  }

  close(): void {
    this.#isClosed = true
    this.#places.close()
    for (const reader of this.#readers) reader.close()
  }

  async #found(route: TopicRoute, sinceMs: number | null): Promise<void> {
    await Promise.all(
      subscribeQueues(route).map(async queue => {
        const key = `${queue.brokerName} ${queue.queueId}`
        if (this.#known.has(key)) return
        this.#known.add(key)
        const begin = await patiently(this.#backend, queue.topic, PLACE_WITHIN_MS, () =>
          subscriptionStart(this.#backend, queue, sinceMs)
        )
        const reader = new TailReader(this.#tails, queue, begin, this.#subscription)
        if (this.#isClosed) return
        this.#readers.push(reader)
        this.#add(reader)
      })
    )
  }

  accepted(): void {}
  givenBack(): void {}
  dead(): void {}
  passedOn(): void {}
  taken(): void {}
}
