import type { Timer } from '../platform/index.ts'
import { RequestCode } from '../protocol/index.ts'
import { checkSignal } from './aborting.ts'
import {
  type AssignmentListener,
  Division,
  difference,
  tellAssignment
} from './assignment/division.ts'
import { ClientInstance } from './cluster/instance.ts'
import { patiently, reachNameServer } from './cluster/patiently.ts'
import { checkQueues, compareQueues, type MessageQueue } from './cluster/queue.ts'
import { subscribeQueues, type TopicRoute } from './cluster/route.ts'
import { asError, badArgument, ClientError } from './errors.ts'
import type { ClientEvents, EventListener } from './events.ts'
import type { ReceivedMessage } from './message/received.ts'
import { checkTopic, resolveOptions } from './options.ts'
import { servePullConsumer } from './pullCallbacks.ts'
import {
  type PullConsumerOptions,
  type ResolvedPullOptions,
  resolvePullOptions
} from './pullConsumerOptions.ts'
import { PullQueues } from './pullQueues.ts'
import { checkFilter } from './read/checkFilter.ts'
import {
  checkOffset,
  commitOffset,
  LocalOffsetStore,
  offsetByTime,
  queryOffset,
  queueEdge
} from './read/offsets.ts'
import { type PullOptions, type PullResult, pull } from './read/pull.ts'
import { startOffset } from './read/startOffset.ts'
import {
  accepts,
  type Subscription,
  sqlSubscription,
  tagSubscription
} from './read/subscription.ts'

const POLL_TIMEOUT_MS = 5_000

/** Options of one `fetch`. */
export interface PullRequest {
  /** At least 1. Default: the consumer's `messagesPerPull`. */
  readonly maxMessages?: number
  /** Time that the broker waits for a message, ms. Default 0. */
  readonly waitMs?: number
  /** Tags joined by `||`. Default: all. */
  readonly expression?: string
  /** SQL92 expression instead of tags. */
  readonly sql?: string
}

/**
 * Reads messages on demand. `fetch` reads any queue at any offset. `poll` reads the queues passed
 * to `assign`, or this member's share of the topics passed to `subscribe`; with broadcasting all of
 * their queues.
 */
export class PullConsumer {
  readonly #instance: ClientInstance
  readonly #options: ResolvedPullOptions
  readonly #subscriptions = new Map<string, Subscription>()
  readonly #queues: PullQueues
  /** Offsets of a broadcasting member; null if the brokers store them. */
  readonly #local: LocalOffsetStore | null
  readonly #timers: Timer[] = []
  readonly #assignmentListeners: AssignmentListener[] = []
  readonly #queueListeners = new Map<string, ((queues: readonly MessageQueue[]) => void)[]>()
  #division: Division | null = null
  /** `assign` and `subscribe` exclude each other. */
  #mode: 'none' | 'assigned' | 'subscribed' = 'none'
  #state: 'new' | 'started' | 'closed' = 'new'

  constructor(options: PullConsumerOptions) {
    this.#options = resolvePullOptions(options)
    const { clustering, offsetDirectory, group } = this.#options
    // A broadcasting client needs the same id again to find its offsets.
    const common = clustering ? options : { instanceName: 'DEFAULT', ...options }
    this.#instance = new ClientInstance(resolveOptions(common), {
      producerGroups: [],
      consumer: {
        group,
        consumeType: 'CONSUME_ACTIVELY',
        messageModel: clustering ? 'CLUSTERING' : 'BROADCASTING',
        consumeFrom: 'CONSUME_FROM_LAST_OFFSET',
        subscriptions: () => [...this.#subscriptions.values()]
      }
    })
    this.#local = clustering ? null : new LocalOffsetStore(this.#instance, group, offsetDirectory!)
    this.#queues = new PullQueues(this.#instance.platform.clock, {
      startOffset: queue => this.#startOffset(queue),
      pull: (queue, offset, brokerId) => this.#pullNext(queue, offset, brokerId),
      failed: queue => this.#instance.routes.refreshSoon(queue.topic)
    })
    servePullConsumer(this.#instance, this.#options, {
      rebalance: () => this.rebalance(),
      seek: (queue, offset) => {
        if (this.#queues.has(queue)) this.#queues.seek(queue, offset)
      },
      queues: () => this.#queues.queues,
      position: queue => this.#queues.position(queue),
      subscriptions: () => [...this.#subscriptions.values()]
    })
    this.#instance.routes.onChange((route, before) => this.#routeChanged(route, before))
  }

  /** Client id as brokers know it: `<ip>@<instanceName>`. */
  get clientId(): string {
    return this.#instance.clientId
  }

  /** Queues that `poll` reads now. */
  get assignment(): readonly MessageQueue[] {
    return this.#queues.queues.map(queue => this.#plain(queue)).sort(compareQueues)
  }

  /**
   * Connects. Resolves when a name server has answered and the subscribed topics were divided. May
   * be repeated after a failure; `close()` in either case.
   */
  async start(): Promise<void> {
    if (this.#state === 'closed') throw new ClientError('CLOSED', 'the consumer was closed')
    if (this.#state === 'started') return
    await reachNameServer(this.#instance, this.#options.retryWithinMs)
    await Promise.all(
      [...this.#subscriptions.keys()].map(topic => this.#instance.routes.refresh(topic))
    )
    for (const subscription of this.#subscriptions.values()) await this.#checkFilter(subscription)
    this.#state = 'started'
    if (this.#options.autoCommit) {
      const { clock } = this.#instance.platform
      const commit = (): void => void this.#commitQuietly(this.#queues.queues)
      this.#timers.push(clock.every(this.#options.autoCommitIntervalMs, commit))
    }
    if (this.#mode === 'subscribed') await this.#join()
  }

  /**
   * Subscribes to a topic by tags: `*`, or tags joined by `||`. Possible before and after the
   * start. Replaces an earlier subscription to the topic. Throws BAD_ARGUMENT after `assign`.
   */
  subscribe(topic: string, expression = '*'): void {
    checkTopic(topic)
    this.#subscribe(tagSubscription(this.#full(topic), expression, this.#now()))
  }

  /**
   * Subscribes by an SQL92 expression over message properties, if the broker allows it. `start`
   * rejects if it does not compile.
   */
  subscribeSql(topic: string, expression: string): void {
    checkTopic(topic)
    this.#subscribe(sqlSubscription(this.#full(topic), expression, this.#now()))
  }

  /** Ends the subscription and releases the topic's queues. */
  unsubscribe(topic: string): void {
    const full = this.#full(topic)
    this.#subscriptions.delete(full)
    this.#adopt(full, [])
    if (this.#state === 'started') this.#instance.heartbeatAll()
  }

  /** Registers a listener of an event. Returns a function that removes it. */
  on<Name extends keyof ClientEvents>(name: Name, listener: EventListener<Name>): () => void {
    return this.#instance.events.on(name, listener)
  }

  /** Requests a rebalance. Changes of members or routes cause one by themselves. */
  rebalance(): void {
    void this.#division?.run()
  }

  /** Registers a listener for changes of `assignment`. Its exceptions are logged. */
  onAssignment(listener: AssignmentListener): void {
    this.#assignmentListeners.push(listener)
  }

  /**
   * Registers a listener for changes of a topic's queues, whether or not the topic is assigned or
   * subscribed.
   */
  onQueues(topic: string, listener: (queues: readonly MessageQueue[]) => void): void {
    const full = this.#full(topic)
    this.#instance.routes.watch(full)
    this.#queueListeners.set(full, [...(this.#queueListeners.get(full) ?? []), listener])
  }

  /**
   * Returns the topic's readable queues, sorted. Rejects with NO_ROUTE if there is no such topic.
   */
  async queues(topic: string): Promise<readonly MessageQueue[]> {
    this.#checkStarted()
    const full = this.#full(topic)
    this.#instance.routes.watch(full)
    const route = await this.#instance.routes.refresh(full)
    if (route === null) {
      throw new ClientError('NO_ROUTE', `no name server knows the topic ${topic}`)
    }
    return this.#readable(route)
  }

  /**
   * Pulls once from an offset, at least 0. If it does not exist, the status tells so and
   * `nextOffset` the next valid one.
   */
  async fetch(queue: MessageQueue, offset: number, request: PullRequest = {}): Promise<PullResult> {
    this.#checkStarted()
    const full = this.#fullQueue(queue)
    const { sql, expression = '*', waitMs = 0 } = request
    const subscription =
      sql === undefined
        ? tagSubscription(full.topic, expression, this.#now())
        : sqlSubscription(full.topic, sql, this.#now())
    const result = await this.#patiently(full, () =>
      this.#pull(full, offset, {
        subscription,
        maxMessages: request.maxMessages ?? this.#options.messagesPerPull,
        suspendMs: waitMs
      })
    )
    return { ...result, messages: this.#instance.namespace.plainMessages(result.messages) }
  }

  /**
   * Makes `poll` read these queues, each from the group's committed offset, or as `consumeFrom`
   * says. Throws BAD_ARGUMENT after `subscribe`.
   */
  assign(queues: readonly MessageQueue[], expression = '*'): void {
    this.#checkStarted()
    checkQueues(queues)
    this.#setMode('assigned')
    const wanted = queues.map(queue => this.#fullQueue(queue))
    this.#subscriptions.clear()
    for (const { topic } of wanted) {
      this.#instance.routes.watch(topic)
      this.#subscriptions.set(topic, tagSubscription(topic, expression, this.#now()))
    }
    this.#change(difference(this.#queues.queues, wanted))
    this.#instance.heartbeatAll()
  }

  /**
   * Resolves to up to `maxMessages` messages as soon as there is one, or to none after `timeoutMs`.
   * Returned messages count as read; `commit` stores that. `signal` ends the wait.
   */
  async poll(
    timeoutMs = POLL_TIMEOUT_MS,
    maxMessages = this.#options.messagesPerPull,
    signal?: AbortSignal
  ): Promise<ReceivedMessage[]> {
    this.#checkStarted()
    checkSignal(signal)
    if (this.#mode === 'none') throw badArgument('assign() queues or subscribe() before poll()')
    const isOpen = (): boolean => this.#state === 'started' && signal?.aborted !== true
    const wake = (): void => this.#queues.wake()
    signal?.addEventListener('abort', wake)
    const messages = await this.#queues
      .take(maxMessages, timeoutMs, isOpen)
      .finally(() => signal?.removeEventListener('abort', wake))
    // Messages that came at the same moment would be lost by an error.
    if (messages.length === 0) checkSignal(signal)
    return [...this.#instance.namespace.plainMessages(messages)]
  }

  /** Yields messages one by one, as `poll` returns them, until `close`. */
  async *[Symbol.asyncIterator](): AsyncGenerator<ReceivedMessage, void, undefined> {
    this.#checkStarted()
    while (this.#state === 'started') yield* await this.poll(POLL_TIMEOUT_MS, 1)
  }

  /**
   * Makes `poll` continue at an offset. Throws BAD_ARGUMENT for a queue that it does not read, and
   * for an offset that is no whole number from 0.
   */
  seek(queue: MessageQueue, offset: number): void {
    this.#queues.seek(this.#fullQueue(queue), offset)
  }

  /** Makes `poll` continue at the queue's oldest message. */
  async seekToBegin(queue: MessageQueue): Promise<void> {
    this.seek(queue, await this.minOffset(queue))
  }

  /** Makes `poll` continue behind the queue's newest message. */
  async seekToEnd(queue: MessageQueue): Promise<void> {
    this.seek(queue, await this.maxOffset(queue))
  }

  /**
   * Makes `poll` skip these queues until `resume`. Throws BAD_ARGUMENT for queues that it does not
   * read.
   */
  pause(queues: readonly MessageQueue[]): void {
    checkQueues(queues)
    for (const queue of queues) this.#queues.setPaused(this.#fullQueue(queue), true)
  }

  /** Makes `poll` read these queues again. */
  resume(queues: readonly MessageQueue[]): void {
    checkQueues(queues)
    for (const queue of queues) this.#queues.setPaused(this.#fullQueue(queue), false)
  }

  /**
   * Returns the offset of the next message of `poll`; null if it is not known yet. Throws
   * BAD_ARGUMENT for a queue that it does not read.
   */
  position(queue: MessageQueue): number | null {
    return this.#queues.position(this.#fullQueue(queue))
  }

  /**
   * Commits the positions of all queues, or of one. With broadcasting they are stored in this
   * member's file.
   */
  async commit(queue?: MessageQueue): Promise<void> {
    this.#checkStarted()
    const queues = queue === undefined ? this.#queues.queues : [this.#fullQueue(queue)]
    await Promise.all(queues.map(each => this.#commit(each)))
  }

  /** Commits any offset for any queue. */
  commitOffset(queue: MessageQueue, offset: number): Promise<void> {
    this.#checkStarted()
    return this.#store(this.#fullQueue(queue), offset)
  }

  /**
   * Returns the committed offset of the group, or of this broadcasting member; null if there is
   * none.
   */
  committed(queue: MessageQueue): Promise<number | null> {
    return this.#ask(queue, full => this.#stored(full))
  }

  /** Returns the offset of the oldest message. */
  minOffset(queue: MessageQueue): Promise<number> {
    return this.#ask(queue, full => queueEdge(this.#instance, RequestCode.GET_MIN_OFFSET, full))
  }

  /** Returns the offset behind the newest message. */
  maxOffset(queue: MessageQueue): Promise<number> {
    return this.#ask(queue, full => queueEdge(this.#instance, RequestCode.GET_MAX_OFFSET, full))
  }

  /** Returns the offset of the first message stored at this time (ms since 1970) or later. */
  offsetByTime(queue: MessageQueue, timestampMs: number): Promise<number> {
    return this.#ask(queue, full => offsetByTime(this.#instance, full, timestampMs))
  }

  /** Leaves the group. Commits only with `autoCommit`. May be called twice. */
  async close(): Promise<void> {
    if (this.#state === 'closed') return
    const wasStarted = this.#state === 'started'
    this.#state = 'closed'
    this.#division?.stop()
    for (const timer of this.#timers) timer.cancel()
    if (wasStarted && this.#options.autoCommit) await this.#commitQuietly(this.#queues.queues)
    this.#queues.clear()
    await this.#instance.close()
  }

  /** Closes the consumer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #subscribe(subscription: Subscription): void {
    if (this.#state === 'closed') throw new ClientError('CLOSED', 'the consumer was closed')
    this.#setMode('subscribed')
    this.#subscriptions.set(subscription.topic, subscription)
    this.#instance.routes.watch(subscription.topic)
    if (this.#state !== 'started') return
    if (this.#division === null) void this.#join()
    else {
      this.#instance.heartbeatAll()
      this.rebalance()
    }
  }

  #setMode(mode: 'assigned' | 'subscribed'): void {
    if (this.#mode !== 'none' && this.#mode !== mode) {
      throw badArgument('a pull consumer either assigns queues or subscribes to topics')
    }
    this.#mode = mode
  }

  async #join(): Promise<void> {
    const { rebalanceIntervalMs } = this.#options
    this.#division ??= new Division(
      { instance: this.#instance, options: this.#options },
      rebalanceIntervalMs,
      {
        topics: () => [...this.#subscriptions.keys()],
        divided: (topic, queues) => this.#adopt(topic, queues)
      }
    )
    await this.#instance.greetAll()
    await this.#division.run()
  }

  async #checkFilter(subscription: Subscription): Promise<void> {
    if (subscription.expressionType === 'TAG') return
    await checkFilter({ instance: this.#instance, options: this.#options }, subscription)
  }

  #adopt(topic: string, queues: readonly MessageQueue[]): void {
    const before = this.#queues.queues.filter(queue => queue.topic === topic)
    this.#change(difference(before, this.#subscriptions.has(topic) ? queues : []))
  }

  #change({ added, removed }: { added: MessageQueue[]; removed: MessageQueue[] }): void {
    if (added.length === 0 && removed.length === 0) return
    if (this.#options.autoCommit) void this.#commitQuietly(removed)
    for (const queue of removed) this.#queues.remove(queue)
    for (const queue of added) this.#queues.add(queue)
    tellAssignment(
      { instance: this.#instance, options: this.#options },
      this.#assignmentListeners,
      added,
      removed
    )
  }

  #routeChanged(route: TopicRoute, before: TopicRoute | null): void {
    if (this.#subscriptions.has(route.topic)) this.rebalance()
    const listeners = this.#queueListeners.get(route.topic)
    if (listeners === undefined || before === null) return
    const { added, removed } = difference(subscribeQueues(before), subscribeQueues(route))
    if (added.length === 0 && removed.length === 0) return
    for (const listener of listeners) this.#tell(() => listener(this.#readable(route)))
  }

  /** Calls the user's function and logs what it throws. */
  #tell(call: () => void): void {
    try {
      call()
    } catch (error) {
      this.#instance.logger.error('A listener of the pull consumer failed', {
        group: this.#options.group,
        error: asError(error).stack
      })
    }
  }

  async #startOffset(queue: MessageQueue): Promise<number> {
    const stored = await this.#stored(queue)
    return stored ?? startOffset(this.#instance, queue, this.#options.consumeFrom)
  }

  async #commit(queue: MessageQueue): Promise<void> {
    const position = this.#queues.position(queue)
    if (position !== null) await this.#store(queue, position)
  }

  #stored(queue: MessageQueue): Promise<number | null> {
    return this.#local?.read(queue) ?? queryOffset(this.#instance, this.#options.group, queue)
  }

  async #store(queue: MessageQueue, offset: number): Promise<void> {
    checkOffset(offset)
    const { group } = this.#options
    await (this.#local?.store(queue, offset) ??
      this.#patiently(queue, () => commitOffset(this.#instance, group, queue, offset)))
  }

  /** Commits and logs failures; missing offsets are stored next time. */
  async #commitQuietly(queues: readonly MessageQueue[]): Promise<void> {
    const results = await Promise.allSettled(queues.map(queue => this.#commit(queue)))
    for (const result of results) {
      if (result.status === 'fulfilled') continue
      this.#instance.logger.warn('An offset could not be stored', {
        group: this.#options.group,
        error: asError(result.reason).message
      })
    }
  }

  async #pullNext(
    queue: MessageQueue,
    offset: number,
    brokerId: number
  ): Promise<PullResult | null> {
    const subscription = this.#subscriptions.get(queue.topic)
    if (subscription === undefined) return null
    return this.#pull(queue, offset, {
      subscription,
      maxMessages: this.#options.messagesPerPull,
      suspendMs: this.#options.pullSuspendMs,
      brokerId
    })
  }

  async #pull(
    queue: MessageQueue,
    offset: number,
    how: Omit<PullOptions, 'group' | 'queue' | 'offset'>
  ): Promise<PullResult> {
    const { group } = this.#options
    const result = await pull(this.#instance, { group, queue, offset, ...how })
    const messages = result.messages.filter(message => accepts(how.subscription, message.tag))
    return { ...result, messages }
  }

  #ask<T>(queue: MessageQueue, run: (full: MessageQueue) => Promise<T>): Promise<T> {
    this.#checkStarted()
    const full = this.#fullQueue(queue)
    return this.#patiently(full, () => run(full))
  }

  #patiently<T>(queue: MessageQueue, run: () => Promise<T>): Promise<T> {
    return patiently(this.#instance, queue.topic, this.#options.retryWithinMs, run)
  }

  #readable(route: TopicRoute): MessageQueue[] {
    return subscribeQueues(route)
      .map(queue => this.#plain(queue))
      .sort(compareQueues)
  }

  #full(topic: string): string {
    return this.#instance.namespace.full(topic)
  }

  #fullQueue(queue: MessageQueue): MessageQueue {
    return this.#instance.namespace.fullQueue(queue)
  }

  #plain(queue: MessageQueue): MessageQueue {
    return this.#instance.namespace.plainQueue(queue)
  }

  #checkStarted(): void {
    if (this.#state === 'started') return
    throw this.#state === 'new'
      ? new ClientError('NOT_STARTED', 'start() the consumer first')
      : new ClientError('CLOSED', 'the consumer was closed')
  }

  #now(): number {
    return Math.round(this.#instance.platform.clock.wallMs())
  }
}
