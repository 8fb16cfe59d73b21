import { settlesWithin, type Timer } from '../../platform/index.ts'
import { RETRY_PREFIX, retryTopic } from '../../protocol/index.ts'
import {
  type AssignmentListener,
  difference,
  notifyAssignment,
  Rebalancer
} from '../assignment/rebalancer.ts'
import type { ClientEvents, EventListener } from '../cluster/events.ts'
import { reachNameServer } from '../cluster/failoverRetries.ts'
import { ClientInstance } from '../cluster/instance.ts'
import { type MessageQueue, queueKey } from '../cluster/queue.ts'
import { leaderAddress, subscribeQueues, type TopicRoute } from '../cluster/route.ts'
import { nullIfNotReady } from '../cluster/routeCache.ts'
import { asError, badArgument, ClientError } from '../errors.ts'
import { type Subscription, sqlSubscription, tagSubscription } from '../message/subscription.ts'
import { checkOptions, checkTopic, resolveOptions } from '../options.ts'
import { checkFilter } from '../read/checkFilter.ts'
import { LocalOffsetStore, RemoteOffsetStore } from '../read/offsets.ts'
import { Sender } from '../send/sender.ts'
import { Tracer } from '../send/tracer.ts'
import { serveBrokerRequests } from './callbacks.ts'
import { ConcurrentService } from './concurrentService.ts'
import {
  consumeFromName,
  type PushConsumerOptions,
  resolveConsumerOptions
} from './consumerOptions.ts'
import type { ConsumerGroup, ConsumeService } from './group.ts'
import { KeyService } from './keyed/keyService.ts'
import { type LiteFrom, LiteSubscriptions } from './keyed/liteSubscriptions.ts'
import { LeaseService } from './leases/leaseService.ts'
import { ListenerFrame } from './listenerFrame.ts'
import { OrderlyService } from './orderlyService.ts'
import { PoppedTopics } from './poppedTopics.ts'
import { ProcessQueue } from './processQueue.ts'
import { PullLoop } from './pullLoop.ts'
import { HANDOVER_WITHIN_MS, QueueLocks } from './queueLocks.ts'
import { RateLimit } from './rateLimit.ts'
import { Reporter } from './reporter.ts'
import { RunningCalls } from './runningCalls.ts'
import { Slots } from './slots.ts'

/** How long `close` retries the last commit, ms. Must exceed ELECTION_TIMEOUT_MS. */
const CLOSE_COMMIT_WITHIN_MS = 3_000
/** How long `start` waits for the start positions of its queues, ms. */
const POSITIONED_WITHIN_MS = 5_000

/**
 * Delivers the messages of subscribed topics to a listener. The constructor throws `BAD_ARGUMENT`
 * for invalid options.
 *
 * @example
 * ```ts
 * const consumer = new PushConsumer({
 *   group: 'billing',
 *   listener: async messages => {
 *     for (const message of messages) await bill(message.json())
 *   }
 * })
 * consumer.subscribe('Orders')
 * await consumer.start()
 * ```
 */
export class PushConsumer {
  readonly #group: ConsumerGroup
  readonly #service: ConsumeService
  readonly #keyService: KeyService
  readonly #leaseService: LeaseService
  readonly #popped: PoppedTopics
  /** null for an ordinary consumer, and before the start. */
  #lite: LiteSubscriptions | null = null
  /** Topics for which this member has no queue and has already logged a warning. */
  readonly #idleTopics = new Set<string>()
  readonly #sender: Sender
  readonly #locks: QueueLocks
  readonly #loops = new Map<string, PullLoop>()
  /**
   * Released queues whose listeners are still running. They are not reassigned until those finish.
   */
  readonly #releasing = new Map<string, Promise<void>>()
  #persistTimer: Timer | null = null
  /** Number of notifications that are being handled. The other members have received them too. */
  #notifications = 0
  #rebalancer: Rebalancer | null = null
  readonly #assignmentListeners: AssignmentListener[] = []
  #paused: boolean = false
  #closing: Promise<void> | null = null
  #state: 'new' | 'started' | 'closed' = 'new'

  constructor(options: PushConsumerOptions) {
    const consumer = resolveConsumerOptions(options)
    const common = resolveOptions(
      // A broadcasting client needs the same id again to find its offsets.
      consumer.clustering ? options : { instanceName: 'DEFAULT', ...options }
    )
    const subscriptions = new Map<string, Subscription>()
    const instance = new ClientInstance(common, {
      producerGroups: ['CLIENT_INNER_PRODUCER'],
      consumer: {
        group: consumer.group,
        consumeType: 'CONSUME_PASSIVELY',
        messageModel: consumer.clustering ? 'CLUSTERING' : 'BROADCASTING',
        consumeFrom: consumeFromName(consumer.consumeFrom),
        subscriptions: () => [...subscriptions.values()]
      }
    })
    const offsets = consumer.clustering
      ? new RemoteOffsetStore(instance, consumer.group)
      : new LocalOffsetStore(instance, consumer.group, consumer.offsetDirectory!)
    this.#group = {
      instance,
      options: consumer,
      offsets,
      subscriptions,
      queues: new Map(),
      stats: new Map(),
      tracer:
        common.trace === null
          ? null
          : new Tracer(instance, options.group, common.trace.topic, common.binaryHeaders),
      listener: new ListenerFrame(consumer.listener),
      reporter: new Reporter(instance, consumer.group),
      calls: new RunningCalls(instance.platform.clock, consumer),
      hasRepeatableSendBack: false,
      rateLimit:
        (consumer.ratePerSecond ?? consumer.rateByKey ?? consumer.globalConcurrency) === null
          ? null
          : new RateLimit(instance, consumer, () => subscriptions.keys())
    }
    this.#sender = new Sender(instance, {
      group: 'CLIENT_INNER_PRODUCER',
      sendTimeoutMs: 3_000,
      retryWithinMs: consumer.retryWithinMs,
      retries: 2,
      newTopicQueues: 4,
      binaryHeaders: common.binaryHeaders
    })
    const slots = new Slots(consumer.concurrency)
    this.#keyService = new KeyService(this.#group, slots)
    this.#leaseService = new LeaseService(this.#group, slots)
    const services = { keys: this.#keyService, leases: this.#leaseService }
    this.#popped = new PoppedTopics(this.#group, services, () => this.rebalance())
    this.#service = consumer.orderly
      ? new OrderlyService(this.#group, this.#sender, slots)
      : new ConcurrentService(this.#group, this.#sender, slots)
    this.#locks = new QueueLocks(this.#group, process => {
      process.drop()
      this.#release(process)
    })
    serveBrokerRequests(this.#group, {
      rebalance: () => void this.#groupChanged(),
      isPaused: () => this.#paused,
      keyBatches: () => this.#keyService.keyBatches,
      resetOffsets: offsetsByQueue => this.#resetOffsets(offsetsByQueue)
    })
    instance.routes.onChange((route, before) => this.#routeChanged(route, before))
  }

  /** Client id as brokers know it: `<ip>@<instanceName>`. */
  get clientId(): string {
    return this.#group.instance.clientId
  }

  /** Whether `close` was called. */
  get closed(): boolean {
    return this.#state === 'closed'
  }

  /**
   * The queues assigned to this client. Excludes topics whose messages it leases, or consumes by
   * key, lite topic or priority.
   */
  get assignment(): readonly MessageQueue[] {
    const { instance, queues } = this.#group
    return [...queues.values()].map(({ queue }) => instance.namespace.plainQueue(queue))
  }

  /**
   * Subscribes to a topic by tags: `*`, or tags joined by `||`. Can be called before or after
   * `start`. Replaces an earlier subscription to the topic.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid topic or expression; `CLOSED` after
   *   `close`.
   *
   * @example
   * ```ts
   * consumer.subscribe('Orders', 'paid || refunded')
   * ```
   */
  subscribe(topic: string, expression = '*'): void {
    checkTopic(topic)
    this.#subscribe(tagSubscription(this.#full(topic), expression, this.#now()))
  }

  /**
   * Subscribes with an SQL92 expression over message properties, if the broker allows it.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid topic or an empty expression;
   *   `CLOSED` after `close`.
   *
   * @example
   * ```ts
   * consumer.subscribeSql('Orders', "region = 'eu' AND amount > 100")
   * ```
   */
  subscribeSql(topic: string, expression: string): void {
    checkTopic(topic)
    this.#subscribe(sqlSubscription(this.#full(topic), expression, this.#now()))
  }

  /** Ends the subscription and releases the topic's queues. */
  unsubscribe(topic: string): void {
    const full = this.#full(topic)
    this.#group.subscriptions.delete(full)
    this.#popped.remove(full)
    this.#idleTopics.delete(full)
    for (const process of [...this.#group.queues.values()]) {
      if (process.queue.topic === full) this.#release(process)
    }
    if (this.#state === 'started') this.#group.instance.heartbeatAll()
  }

  /** Lite topics that this consumer subscribes to. */
  get liteTopics(): readonly string[] {
    return [...(this.#lite?.names ?? [])]
  }

  /**
   * Subscribes to a lite topic. Resolves when the brokers have stored the subscription. Without
   * `from`, the group resumes at its offset, or starts at the first message.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid name or `from`, or unless the
   *   consumer was started with `liteTopics`; `NO_ROUTE` if the parent topic does not exist;
   *   `CLOSED`; `NO_NAME_SERVER` or `NO_LEADER` if no broker can be found; `REFUSED` if the broker
   *   rejects the request; `CONNECTION` or `TIMEOUT` if it does not respond.
   *
   * @example
   * ```ts
   * await consumer.subscribeLite('session-42', { from: { lastMessages: 10 } })
   * ```
   */
  async subscribeLite(liteTopic: string, options: { from?: LiteFrom } = {}): Promise<void> {
    checkOptions(options)
    await this.#liteSubscriptions().add([liteTopic], options.from)
  }

  /**
   * Unsubscribes from a lite topic. A running listener call continues.
   *
   * @throws {@link ClientError} as for `subscribeLite`.
   */
  async unsubscribeLite(liteTopic: string): Promise<void> {
    await this.#liteSubscriptions().remove(liteTopic)
  }

  /**
   * Joins the group. Resolves after the first rebalance; topics that do not exist yet are picked up
   * later. Call `close` even if this fails.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if there is no subscription; `NO_NAME_SERVER` if
   *   none responds within `retryWithinMs`; `REFUSED` if a broker rejects the SQL92 expression, the
   *   lite topics or the rate limits; `NO_LEADER`, `CONNECTION` or `TIMEOUT` if it cannot check the
   *   first two; `NO_ROUTE` if the parent of the lite topics does not exist; `CLOSED` after
   *   `close`.
   */
  async start(): Promise<void> {
    const { instance, options, subscriptions, offsets } = this.#group
    if (this.#state === 'closed') throw new ClientError('CLOSED', 'the consumer was closed')
    if (this.#state === 'started') return
    if (subscriptions.size === 0) throw badArgument('subscribe to a topic before start()')
    await reachNameServer(instance, options.retryWithinMs)
    const topics = [...subscriptions.keys()]
    await Promise.all(topics.map(topic => instance.routes.refresh(topic).catch(nullIfNotReady)))
    await this.#group.rateLimit?.check()
    await this.#startLite()
    await this.#checkFilters()
    if (options.clustering) {
      this.#subscribe(tagSubscription(retryTopic(options.group), '*', this.#now()))
    }
    this.#state = 'started'
    await instance.registerAll()
    if (this.closed) return
    const { clock } = instance.platform
    this.#persistTimer = clock.every(
      options.persistIntervalMs,
      () => void this.#group.offsets.persist()
    )
    if (options.clustering) this.#locks.start()
    this.#rebalancer = new Rebalancer(this.#group, options.rebalanceIntervalMs, {
      topics: () => [...subscriptions.keys()],
      assigned: (topic, queues) => this.#assigned(topic, queues),
      // For clustering groups, the brokers record this.
      missing: async topic => {
        this.#popped.missing(topic)
        if (offsets instanceof LocalOffsetStore) await offsets.awaitTopic(topic)
      }
    })
    await this.#rebalancer.run()
    // A new group starts at the end of a queue. That position must be fixed before the caller's
    // next send.
    const positioned = [...this.#loops.values()]
      .map(loop => loop.positioned)
      .concat(this.#popped.positioned)
    await settlesWithin(clock, POSITIONED_WITHIN_MS, Promise.all(positioned))
  }

  /**
   * Registers a listener for changes of `assignment`, retry topics included. Its exceptions are
   * logged.
   */
  onAssignment(listener: AssignmentListener): void {
    this.#assignmentListeners.push(listener)
  }

  /** Stops deliveries until `resume`. Running listener calls continue. */
  pause(): void {
    this.#paused = true
    this.#service.pause()
    this.#keyService.pause()
    this.#leaseService.pause()
  }

  /** Ends a `pause`. */
  resume(): void {
    this.#paused = false
    this.#service.resume()
    this.#keyService.resume()
    this.#leaseService.resume()
    for (const loop of this.#loops.values()) loop.retry()
  }

  /**
   * Registers an event listener. Returns a function that removes it.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an unknown event, or if `listener` is not a
   *   function.
   */
  on<Name extends keyof ClientEvents>(name: Name, listener: EventListener<Name>): () => void {
    return this.#group.instance.events.on(name, listener)
  }

  /** Requests a rebalance. Membership and route changes trigger one automatically. */
  rebalance(): void {
    if (this.#state === 'started') void this.#rebalancer?.run()
  }

  /** Commits the offsets of consumed messages. This also happens every 5 s and at `close`. */
  async commit(): Promise<void> {
    await Promise.all([this.#group.offsets.persist(), this.#leaseService.flush()])
  }

  /**
   * Whether a running listener call is awaiting the caller. If so, the caller must not wait for
   * that call, or it would deadlock.
   */
  get awaitsCaller(): boolean {
    return this.#group.listener.awaitsCaller
  }

  /**
   * Stops pulling, waits for running listeners, commits offsets and leaves the group. Idempotent.
   * If a listener awaits it, it resolves immediately and the consumer closes after that call
   * returns.
   */
  close(): Promise<void> {
    if (this.#closing === null) {
      this.#closing = this.#close()
      this.#group.instance.events.emit('closing', {})
    }
    return this.awaitsCaller ? Promise.resolve() : this.#closing
  }

  async #close(): Promise<void> {
    this.#state = 'closed'
    this.#persistTimer?.cancel()
    this.#locks.stop()
    this.#rebalancer?.stop()
    this.#service.stop()
    const popsEnded = this.#popped.end()
    const popsClosed = Promise.all([
      this.#lite?.close(),
      this.#keyService.close(popsEnded),
      this.#leaseService.close(popsEnded)
    ])
    const { options, queues, offsets, instance, rateLimit, reporter } = this.#group
    rateLimit?.interrupt()
    for (const loop of this.#loops.values()) loop.end()
    const idle = [...queues.values()].map(process => this.#service.idle(process))
    await settlesWithin(
      instance.platform.clock,
      options.closeTimeoutMs,
      Promise.all([...idle, ...this.#releasing.values()])
    )
    for (const loop of this.#loops.values()) loop.stop()
    await offsets.persist(CLOSE_COMMIT_WITHIN_MS)
    await this.#locks.unlock([...queues.values()], 0)
    await popsClosed
    this.#group.calls.close()
    await rateLimit?.close()
    await reporter.close()
    await this.#group.tracer?.close()
    this.#sender.close()
    await instance.close()
  }

  /** Closes the consumer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #subscribe(subscription: Subscription): void {
    if (this.#state === 'closed') throw new ClientError('CLOSED', 'the consumer was closed')
    if (this.#group.options.liteTopics !== null) this.#checkLite(subscription)
    this.#group.subscriptions.set(subscription.topic, subscription)
    this.#group.instance.routes.watch(subscription.topic)
    if (this.#state !== 'started') return
    this.#group.instance.heartbeatAll()
    this.rebalance()
  }

  /**
   * CHECK_CLIENT_CONFIG (46): rejects an SQL92 expression that does not compile, which would never
   * deliver anything.
   */
  async #checkFilters(): Promise<void> {
    for (const subscription of this.#group.subscriptions.values()) {
      if (subscription.expressionType !== 'TAG') await checkFilter(this.#group, subscription)
    }
  }

  #checkLite({ topic, expressionType }: Subscription): void {
    const [parent = topic] = this.#group.subscriptions.keys()
    if (topic.startsWith(RETRY_PREFIX) || (topic === parent && expressionType === 'TAG')) return
    throw badArgument('a consumer with liteTopics has one topic, and filters by tags only')
  }

  async #startLite(): Promise<void> {
    const { liteTopics } = this.#group.options
    if (liteTopics === null || this.closed) return
    const [parent] = this.#group.subscriptions.keys()
    this.#lite ??= new LiteSubscriptions(this.#group, this.#keyService, parent!)
    await this.#lite.start(liteTopics)
  }

  #liteSubscriptions(): LiteSubscriptions {
    if (this.#lite !== null) return this.#lite
    throw badArgument('start the consumer with the option liteTopics, which may be empty')
  }

  /** Resolves to false if it is not known yet whether the topic is popped. */
  async #assigned(topic: string, queues: readonly MessageQueue[]): Promise<boolean> {
    const { orderly, clustering, byPriority } = this.#group.options
    const isRetry = topic.startsWith(RETRY_PREFIX)
    const isShared = clustering && !isRetry
    const mayBePopped = (orderly && isShared) || (byPriority && !isRetry)
    const isLeasedRetry =
      topic === retryTopic(this.#group.options.group) && this.#popped.leasesRetries
    const isPopped = mayBePopped ? await this.#popped.popIfSupported(topic) : isLeasedRetry
    if (isPopped === null || this.closed) return false
    const isPulled = ({ brokerName }: MessageQueue): boolean =>
      !isPopped || (isRetry && !this.#popped.leasesRetriesIn(brokerName))
    this.#applyAssignment(topic, queues.filter(isPulled))
    if (isShared && !isPopped && queues.length === 0) this.#warnIfIdle(topic)
    else this.#idleTopics.delete(topic)
    return true
  }

  #warnIfIdle(topic: string): void {
    const { instance, options } = this.#group
    const route = instance.routes.known(topic)
    const queues = route === null ? 0 : subscribeQueues(route).length
    if (queues === 0 || this.#idleTopics.has(topic)) return
    this.#idleTopics.add(topic)
    const remedy = options.orderly ? 'set its attribute +order.by=KEY' : 'add queues'
    instance.logger.warn(
      `LMQ5012: This consumer receives no messages: other members are assigned all queues of the topic; ${remedy}`,
      { group: options.group, topic, queues }
    )
  }

  #applyAssignment(topic: string, assigned: readonly MessageQueue[]): void {
    const held = [...this.#group.queues.values()].filter(({ queue }) => queue.topic === topic)
    const { added, removed } = difference(
      held.map(process => process.queue),
      // The topic may have been unsubscribed during the rebalance.
      this.#group.subscriptions.has(topic) ? assigned : []
    )
    for (const queue of removed) this.#release(this.#group.queues.get(queueKey(queue))!)
    const taken = added.filter(queue => !this.#releasing.has(queueKey(queue)))
    for (const queue of taken) this.#startPulling(queue, null)
    if (taken.length > 0 || removed.length > 0) {
      notifyAssignment(this.#group, this.#assignmentListeners, taken, removed)
    }
  }

  #startPulling(queue: MessageQueue, startOffset: number | null, lockedAtMs?: number): void {
    const process = new ProcessQueue(queue)
    // Without its lock, an orderly queue would continue at the broker's offset instead.
    if (lockedAtMs !== undefined) process.lockedAtMs = lockedAtMs
    process.nextPullOffset = startOffset
    const key = queueKey(queue)
    this.#group.queues.set(key, process)
    const loop = new PullLoop(this.#group, process, this.#service, {
      mayPull: queueToPull => this.#locks.mayPull(queueToPull),
      paused: () => this.#paused,
      moved: (old, offset) => this.#restart(old, offset)
    })
    this.#loops.set(key, loop)
    loop.run().catch((error: unknown) => {
      this.#group.instance.logger.error('LMQ5013: A pull loop ended unexpectedly', {
        ...queue,
        error: asError(error).stack
      })
      if (this.#group.queues.get(key) === process) this.#release(process)
    })
  }

  /**
   * Hands a queue over to another member: waits for running listeners, commits the offset, then
   * releases the lock that the other member is waiting for.
   */
  #release(process: ProcessQueue): void {
    const key = queueKey(process.queue)
    if (this.#group.queues.get(key) !== process) return
    this.#group.queues.delete(key)
    this.#loops.get(key)?.end()
    this.#loops.delete(key)
    process.leaving = true
    this.#group.rateLimit?.interrupt()
    const { options, offsets, instance } = this.#group
    const leaving = (async () => {
      // Commit early, so that members that do not wait for the lock start near the right offset.
      await offsets.persist()
      await settlesWithin(
        instance.platform.clock,
        options.closeTimeoutMs,
        this.#service.idle(process)
      )
      process.drop()
      await offsets.persist(HANDOVER_WITHIN_MS)
      offsets.remove(process.queue)
      await this.#locks.unlock([process], HANDOVER_WITHIN_MS)
    })().finally(() => {
      this.#releasing.delete(key)
      // The queue may have been assigned to us again meanwhile.
      this.rebalance()
    })
    this.#releasing.set(key, leaving)
  }

  /** Continues at another offset and discards the messages in memory. */
  #restart(process: ProcessQueue, offset: number): void {
    const key = queueKey(process.queue)
    if (this.#group.queues.get(key) !== process) return
    this.#loops.get(key)?.stop()
    // Pulls commit offsets too, so the broker's may differ from the one that was last persisted.
    this.#group.offsets.remove(process.queue)
    this.#group.offsets.update(process.queue, offset)
    void this.#group.offsets.persist()
    this.#startPulling(process.queue, offset, process.lockedAtMs)
  }

  #resetOffsets(offsetsByQueue: ReadonlyMap<string, number>): void {
    for (const process of [...this.#group.queues.values()]) {
      const offset = offsetsByQueue.get(queueKey(process.queue))
      if (offset !== undefined) this.#restart(process, offset)
    }
  }

  #routeChanged(route: TopicRoute, before: TopicRoute | null): void {
    const { routes } = this.#group.instance
    const leaders = new Map(before?.brokers.map(b => [b.brokerName, leaderAddress(b)]) ?? [])
    for (const broker of route.brokers) {
      if (leaders.get(broker.brokerName) === leaderAddress(broker)) continue
      for (const [key, process] of this.#group.queues) {
        if (routes.groupOf(process.queue) === broker.brokerName) this.#loops.get(key)?.retry()
      }
    }
    if (route.brokers.length > leaders.size && before !== null) this.#lite?.resync()
    if (!this.#group.subscriptions.has(route.topic)) return
    this.rebalance()
    // Members that divide different lists of queues leave some of them unread.
    if (before === null || this.#notifications > 0 || this.#state !== 'started') return
    const { added, removed } = difference(subscribeQueues(before), subscribeQueues(route))
    if (added.length + removed.length > 0) this.#group.instance.announceQueues()
  }

  /** Rebalances, and again if the routes have changed: another member may have newer ones. */
  async #groupChanged(): Promise<void> {
    const { instance, subscriptions } = this.#group
    this.rebalance()
    this.#notifications += 1
    await Promise.allSettled([...subscriptions.keys()].map(topic => instance.routes.refresh(topic)))
    this.#notifications -= 1
  }

  /** Returns the full name of a topic. */
  #full(topic: string): string {
    return this.#group.instance.namespace.full(topic)
  }

  #now(): number {
    return Math.round(this.#group.instance.platform.clock.wallMs())
  }
}
