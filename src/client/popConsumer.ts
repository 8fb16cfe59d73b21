import { decodePopHandle, ProtocolError, RequestCode } from '../protocol/index.ts'
import { abortable, checkSignal } from './aborting.ts'
import { ClientInstance } from './cluster/instance.ts'
import { patiently, reachNameServer } from './cluster/patiently.ts'
import { subscribeGroups } from './cluster/route.ts'
import { badArgument, ClientError } from './errors.ts'
import type { ClientEvents, EventListener } from './events.ts'
import { checkReceived } from './message/received.ts'
import { checkOptions, checkTopic, resolveOptions } from './options.ts'
import {
  type PopConsumerOptions,
  type ResolvedPopOptions,
  resolvePopOptions
} from './popConsumerOptions.ts'
import { checkFilter } from './read/checkFilter.ts'
import {
  batchAckBody,
  changeInvisibleTime,
  type PoppedMessage,
  type PopTarget,
  pop,
  popNotification
} from './read/pop.ts'
import {
  accepts,
  type Subscription,
  sqlSubscription,
  tagSubscription
} from './read/subscription.ts'
import { atMost, pause } from './sleeper.ts'
import { traceReceive } from './trace/telemetry.ts'

/** Pause before a failed broker group is asked again, ms. The others are asked meanwhile. */
const FAILURE_PAUSE_MS = 200

/** Options of one `receive`. */
export interface ReceiveOptions {
  /** 1 to 32. Default: the consumer's `messagesPerReceive`. */
  readonly maxMessages?: number
  /** Default: the consumer's. */
  readonly invisibleMs?: number
  /** Default: the consumer's. 0 returns only messages that are there already. */
  readonly waitMs?: number
  /** Ends the wait. A message that was handed out meanwhile is delivered again later. */
  readonly signal?: AbortSignal
}

/** A topic on one broker group, with its pending requests. */
interface Source extends PopTarget {
  attemptId: string
  /** Pending NOTIFICATION request, one at a time. */
  notification: Promise<boolean> | null
}

/**
 * Receives single messages by POP of RocketMQ 5. Members of a group share every queue without a
 * rebalance. A received message is hidden from the others until it is acknowledged, or until its
 * time is over and it is delivered again.
 */
export class PopConsumer {
  readonly #instance: ClientInstance
  readonly #options: ResolvedPopOptions
  readonly #subscriptions = new Map<string, Subscription>()
  readonly #sources = new Map<string, Source>()
  /** Source with which the next `receive` begins, so that no topic starves. */
  #turn = 0
  #state: 'new' | 'started' | 'closed' = 'new'

  constructor(options: PopConsumerOptions) {
    this.#options = resolvePopOptions(options)
    this.#instance = new ClientInstance(resolveOptions(options), {
      producerGroups: [],
      consumer: {
        group: this.#options.group,
        consumeType: 'CONSUME_POP',
        messageModel: 'CLUSTERING',
        consumeFrom:
          this.#options.popFrom === 'first'
            ? 'CONSUME_FROM_FIRST_OFFSET'
            : 'CONSUME_FROM_LAST_OFFSET',
        subscriptions: () => [...this.#subscriptions.values()]
      }
    })
  }

  /** Client id as brokers know it: `<ip>@<instanceName>`. */
  get clientId(): string {
    return this.#instance.clientId
  }

  /**
   * Subscribes to a topic by tags: `*`, or tags joined by `||`. Replaces an earlier subscription to
   * the topic.
   */
  subscribe(topic: string, expression = '*'): void {
    checkTopic(topic)
    const full = this.#instance.namespace.full(topic)
    this.#subscribe(tagSubscription(full, expression, this.#now()))
  }

  /**
   * Subscribes by an SQL92 expression over message properties. `start` or `receive` rejects if it
   * does not compile.
   */
  subscribeSql(topic: string, expression: string): void {
    checkTopic(topic)
    const full = this.#instance.namespace.full(topic)
    this.#subscribe(sqlSubscription(full, expression, this.#now()))
  }

  /** Ends the subscription. Messages already received can still be acknowledged. */
  unsubscribe(topic: string): void {
    this.#subscriptions.delete(this.#instance.namespace.full(topic))
    if (this.#state === 'started') this.#instance.heartbeatAll()
  }

  /**
   * Connects. Resolves when a name server has answered and the brokers know the group. May be
   * repeated after a failure; `close()` in either case.
   */
  async start(): Promise<void> {
    if (this.#state === 'closed') throw new ClientError('CLOSED', 'the consumer was closed')
    if (this.#state === 'started') return
    await reachNameServer(this.#instance, this.#options.retryWithinMs)
    for (const subscription of this.#subscriptions.values()) {
      await this.#instance.routes.refresh(subscription.topic)
      if (subscription.expressionType === 'TAG') continue
      await checkFilter({ instance: this.#instance, options: this.#options }, subscription)
    }
    if (this.#isClosed) return
    this.#state = 'started'
    await this.#instance.greetAll()
  }

  /**
   * Resolves to messages of one of the subscribed topics as soon as there are some, or to none
   * after `waitMs`. Rejects if no broker group can be asked for longer than `retryWithinMs`.
   */
  async receive(options: ReceiveOptions = {}): Promise<PoppedMessage[]> {
    this.#checkStarted()
    checkOptions(options)
    checkSignal(options.signal)
    return abortable(options.signal, this.#receive(options))
  }

  /** Yields received messages one by one until `close`. Acknowledge each with `ack`. */
  async *[Symbol.asyncIterator](): AsyncGenerator<PoppedMessage, void, undefined> {
    this.#checkStarted()
    while (this.#state === 'started') yield* await this.receive({ maxMessages: 1 })
  }

  async #receive(options: ReceiveOptions): Promise<PoppedMessage[]> {
    if (this.#subscriptions.size === 0) throw badArgument('subscribe() to a topic before receive()')
    const { clock } = this.#instance.platform
    const waitMs = options.waitMs ?? this.#options.waitMs
    const startedMs = clock.monotonicMs()
    let failingSinceMs: number | null = null
    for (;;) {
      const leftMs = Math.max(0, Math.round(startedMs + waitMs - clock.monotonicMs()))
      try {
        const messages = await this.#look(options, leftMs)
        failingSinceMs = null
        const isOver = options.signal?.aborted === true || clock.monotonicMs() >= startedMs + waitMs
        if (messages.length > 0 || isOver) return messages
      } catch (error) {
        if (this.#isClosed) return []
        failingSinceMs ??= clock.monotonicMs()
        if (!isPassing(error) || clock.monotonicMs() - failingSinceMs > this.#options.retryWithinMs)
          throw error
        await pause(clock, FAILURE_PAUSE_MS)
        await Promise.all(
          [...this.#subscriptions.keys()].map(topic =>
            this.#instance.routes.refresh(topic).catch(() => null)
          )
        )
      }
    }
  }

  /**
   * Acknowledges messages, so that they are not delivered again. Has no effect on those whose time
   * was over.
   */
  async ack(messages: PoppedMessage | readonly PoppedMessage[]): Promise<void> {
    this.#checkStarted()
    const byBroker = new Map<string, PoppedMessage[]>()
    for (const message of [messages].flat() as PoppedMessage[]) {
      const { brokerName } = handleOf(message)
      const others = byBroker.get(brokerName)
      if (others === undefined) byBroker.set(brokerName, [message])
      else others.push(message)
    }
    await Promise.all([...byBroker].map(([name, each]) => this.#ackAt(name, each)))
  }

  /**
   * Delivers the message again after `invisibleMs` from now unless it is acknowledged before. Use
   * it to retry sooner, or to get more time. The returned message replaces the old one.
   */
  async changeInvisible(message: PoppedMessage, invisibleMs: number): Promise<PoppedMessage> {
    this.#checkStarted()
    if (!Number.isFinite(invisibleMs) || invisibleMs < 0)
      throw badArgument(`invisibleMs must be 0 or more, not ${invisibleMs}`)
    handleOf(message)
    const topic = this.#topicOf(message)
    const { group, retryWithinMs } = this.#options
    const handled = { topic, handle: message.handle }
    const handle = await patiently(this.#instance, topic, retryWithinMs, () =>
      changeInvisibleTime(this.#instance, group, handled, Math.round(invisibleMs))
    )
    return { ...message, handle }
  }

  /**
   * Closes the consumer. Received messages that are not acknowledged are delivered again when their
   * time is over. May be called twice.
   */
  async close(): Promise<void> {
    this.#state = 'closed'
    await this.#instance.close()
  }

  /** Closes the consumer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Registers a listener of an event. Returns a function that removes it. */
  on<Name extends keyof ClientEvents>(name: Name, listener: EventListener<Name>): () => void {
    return this.#instance.events.on(name, listener)
  }

  get #isClosed(): boolean {
    return this.#state === 'closed'
  }

  async #ackAt(brokerName: string, messages: readonly PoppedMessage[]): Promise<void> {
    const { group, retryWithinMs } = this.#options
    const handled = messages.map(message => ({
      topic: this.#topicOf(message),
      handle: message.handle
    }))
    const body = batchAckBody(group, brokerName, handled)
    const { topic } = handled[0]!
    await patiently(this.#instance, topic, retryWithinMs, async () => {
      const address = await this.#instance.leader(topic, brokerName)
      await this.#instance.caller.ask(address, RequestCode.BATCH_ACK_MESSAGE, {}, { body })
    })
  }

  /** Returns the topic's full name. */
  #topicOf(message: PoppedMessage): string {
    return this.#instance.namespace.full(message.queue.topic)
  }

  /**
   * Asks all sources once without waiting, then waits up to `waitMs` for the first one that has a
   * message.
   */
  async #look(options: ReceiveOptions, waitMs: number): Promise<PoppedMessage[]> {
    const sources = await this.#allSources()
    const [only] = sources
    if (only === undefined) {
      // The topic has no route yet; it may be created while we wait.
      await pause(this.#instance.platform.clock, Math.min(waitMs, FAILURE_PAUSE_MS))
      return []
    }
    if (sources.length === 1) return await this.#pop(only, options, waitMs)
    for (let i = 0; i < sources.length; i++) {
      const source = sources[(this.#turn + i) % sources.length]!
      const messages = await this.#pop(source, options, 0)
      if (messages.length === 0) continue
      this.#turn = (this.#turn + i + 1) % sources.length
      return messages
    }
    if (waitMs > 0) await this.#notified(sources, waitMs)
    return []
  }

  async #pop(source: Source, options: ReceiveOptions, waitMs: number): Promise<PoppedMessage[]> {
    const subscription = this.#subscriptions.get(source.topic)
    if (subscription === undefined) return []
    const { messagesPerReceive, invisibleMs } = this.#options
    const { namespace } = this.#instance
    const trace = {
      group: namespace.plain(this.#options.group),
      topic: namespace.plain(source.topic)
    }
    const messages = await traceReceive(trace, () =>
      pop(this.#instance, this.#options, source, {
        subscription,
        maxMessages: Math.max(1, Math.min(32, options.maxMessages ?? messagesPerReceive)),
        invisibleMs: Math.round(options.invisibleMs ?? invisibleMs),
        waitMs,
        // Other calls may receive from this source at the same time.
        attemptId: this.#options.orderly ? source.attemptId : ''
      })
    )
    // If an answer was lost, the attempt is repeated under its id.
    if (messages.length > 0) source.attemptId = this.#newAttempt()
    const wanted = messages.filter(message => accepts(subscription, message.tag))
    const hit = messages.filter(message => !wanted.includes(message))
    // Another tag with the same hash: the message is not for this group.
    if (hit.length > 0) await this.ack(hit)
    return wanted.map(message => ({
      ...message,
      topic: this.#instance.namespace.plain(message.topic),
      queue: this.#instance.namespace.plainQueue(message.queue)
    }))
  }

  /** Resolves when a source has a message, or the time is over. */
  async #notified(sources: readonly Source[], waitMs: number): Promise<void> {
    const asked = sources.map(source => {
      source.notification ??= popNotification(
        this.#instance,
        this.#options,
        source,
        waitMs
      ).finally(() => {
        source.notification = null
      })
      return source.notification.then(has => (has ? undefined : Promise.reject(new Error('none'))))
    })
    // Its timer must not outlive the wait, or the process could not end.
    const any = Promise.any(asked).catch(() => {})
    await atMost(this.#instance.platform.clock, waitMs, any)
  }

  async #allSources(): Promise<Source[]> {
    const found: Source[] = []
    for (const topic of this.#subscriptions.keys()) {
      const route = await this.#instance.routes.get(topic)
      for (const brokerName of route === null ? [] : subscribeGroups(route)) {
        const key = `${topic}@${brokerName}`
        const source = this.#sources.get(key) ?? {
          topic,
          brokerName,
          attemptId: this.#newAttempt(),
          notification: null
        }
        this.#sources.set(key, source)
        found.push(source)
      }
    }
    return found
  }

  #newAttempt(): string {
    return this.#instance.platform.random.bytes(12).toString('hex')
  }

  #subscribe(subscription: Subscription): void {
    this.#subscriptions.set(subscription.topic, subscription)
    if (this.#state !== 'started') return
    void this.#instance.routes
      .refresh(subscription.topic)
      .catch(() => null)
      .then(() => this.#instance.heartbeatAll())
  }

  #now(): number {
    return Math.round(this.#instance.platform.clock.wallMs())
  }

  #checkStarted(): void {
    if (this.#state === 'closed') throw new ClientError('CLOSED', 'the consumer was closed')
    if (this.#state === 'new') throw new ClientError('NOT_STARTED', 'call start() first')
  }
}

/** Whether a new leader, or some time, may cure the failure. */
function isPassing(error: unknown): boolean {
  return error instanceof ClientError && error.retryable
}

function handleOf(message: PoppedMessage): { brokerName: string } {
  checkReceived(message)
  if (typeof message.handle !== 'string') throw badArgument('the message was not received by POP')
  try {
    return decodePopHandle(message.handle)
  } catch (error) {
    if (error instanceof ProtocolError)
      throw badArgument(`the message has no handle: ${error.message}`)
    throw error
  }
}
