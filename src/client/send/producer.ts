import { UniqueKeyGenerator } from '../../protocol/index.ts'
import { abortable, checkSignal } from '../aborting.ts'
import type { ClientEvents, EventListener } from '../cluster/events.ts'
import { reachNameServer, withFailoverRetries } from '../cluster/failoverRetries.ts'
import { ClientInstance } from '../cluster/instance.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { badArgument, ClientError } from '../errors.ts'
import { type Body, encodeBody } from '../message/json.ts'
import {
  checkMessage,
  type Message,
  type PreparedMessage,
  prepareMessage,
  type SystemMetadata
} from '../message/outgoing.ts'
import { checkReceived, type ReceivedMessage } from '../message/received.ts'
import { checkOptions, checkTopic, resolveOptions } from '../options.ts'
import { getReports, type Progress, type ProgressOptions, progressOf } from '../read/reports.ts'
import { sendsAreTraced, traceSend } from '../trace/telemetry.ts'
import { batchBytes, batchParts, checkBatch } from './batch.ts'
import { Batcher } from './batcher.ts'
import { SendsInFlight } from './inFlight.ts'
import { KeyOrder, orderKeyOf } from './keyOrder.ts'
import { LatencyFaults } from './latency.ts'
import {
  type ProducerOptions,
  type ResolvedProducerOptions,
  resolveProducerOptions
} from './producerOptions.ts'
import type { ProducerParts, SendOptions } from './producerParts.ts'
import { queueOfGroup } from './queueOfGroup.ts'
import { recallMessage } from './recall.ts'
import { type RequestOptions, sendAndAwaitReply } from './requesting.ts'
import { failedReply, isExpired, Requests, replyTo } from './requests.ts'
import {
  fixedQueue,
  type QueueChoice,
  roundRobin,
  Sender,
  type SendLimits,
  type Sequenced,
  selectedQueue
} from './sender.ts'
import {
  type DuplicateLookup,
  type SendParts,
  type SendResult,
  singleParts
} from './sendRequest.ts'
import { Sequencer } from './sequencer.ts'
import { Tracer } from './tracer.ts'

/** Maximum number of topics that are batched. Messages of further topics are sent individually. */
const BATCHED_TOPICS_MAX = 1_000
const NO_OPTIONS: SendOptions = {}

/**
 * Sends messages. `send` resolves when the message is stored, and rejects with a `ClientError` when
 * its retries are exhausted. After a TIMEOUT or CONNECTION error, the message may still have been
 * stored.
 *
 * @example
 * ```ts
 * await using producer = new Producer({ producerGroup: 'shop' })
 * await producer.start()
 * await producer.send({ topic: 'Orders', tag: 'paid', body: { id: 17 } })
 * ```
 */
export class Producer {
  readonly #instance: ClientInstance
  readonly #options: ResolvedProducerOptions
  readonly #sender: Sender
  readonly #order: KeyOrder
  readonly #requestSequencer = new Sequencer()
  readonly #uniqueKeys: UniqueKeyGenerator
  readonly #batchers = new Map<string, Batcher>()
  readonly #anyQueue: QueueChoice
  readonly #requests: Requests
  readonly #tracer: Tracer | null
  readonly #inFlight: SendsInFlight
  /** Groups of this producer and its attached producers, for heartbeats. */
  readonly #groups: string[]
  /** Producers that use this one's connections. */
  readonly #attached: Producer[] = []
  readonly #isAttached: boolean
  readonly #declaredTopics: ProducerParts['declaredTopics']
  #state: 'new' | 'started' | 'closed' = 'new'

  /**
   * With a `host`, this producer shares the host's connections, client id and namespace, and is
   * closed with it.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for invalid options.
   */
  constructor(options: ProducerOptions, host?: Producer) {
    this.#options = resolveProducerOptions(options)
    this.#inFlight = new SendsInFlight(this.#options)
    const resolved = resolveOptions(options)
    this.#isAttached = host !== undefined
    this.#declaredTopics = host === undefined ? new Map() : host.#declaredTopics
    if (host === undefined) {
      this.#groups = [this.#options.group]
      const membership = { producerGroups: this.#groups, consumer: null }
      this.#instance = new ClientInstance(resolved, membership)
      this.#requests = new Requests(this.#instance)
    } else {
      this.#groups = host.#groups
      this.#instance = host.#instance
      this.#requests = host.#requests
      host.#attach(this)
    }
    const { trace, binaryHeaders } = resolved
    this.#tracer =
      trace === null
        ? null
        : new Tracer(this.#instance, options.producerGroup, trace.topic, binaryHeaders)
    const faults = this.#options.sendLatencyFaultEnable
      ? new LatencyFaults(resolved.platform.clock)
      : null
    this.#sender = new Sender(this.#instance, {
      ...this.#options,
      binaryHeaders,
      watcher: this.#tracer,
      declaredTopics: this.#declaredTopics,
      faults
    })
    this.#order = new KeyOrder(this.#instance, this.#sender, this.#options.retryWithinMs)
    const { random, network } = resolved.platform
    this.#uniqueKeys = new UniqueKeyGenerator({
      address: network.hostAddresses()[0] ?? '127.0.0.1',
      processId: random.below(0x10000),
      random: random.bytes(4)
    })
    this.#anyQueue = roundRobin(random.below(1_024), faults)
  }

  /** Client id as brokers know it: `<ip>@<instanceName>`. */
  get clientId(): string {
    return this.#instance.clientId
  }

  /** Whether `close` was called. */
  get closed(): boolean {
    return this.#state === 'closed'
  }

  /** Number of sent messages that await a response. */
  get inFlight(): number {
    return this.#inFlight.count
  }

  /**
   * Connects. Resolves when a name server has responded; earlier sends are rejected. Can be retried
   * after a failure. Call `close` in either case.
   *
   * @throws {@link ClientError} `NO_NAME_SERVER` if none responds within `retryWithinMs`;
   *   `BAD_ARGUMENT` if the address is not that of a name server; `CLOSED` after `close`.
   */
  async start(): Promise<void> {
    if (this.#state === 'closed') throw new ClientError('CLOSED', 'the producer was closed')
    await reachNameServer(this.#instance, this.#options.retryWithinMs)
    if (this.closed) throw new ClientError('CLOSED', 'the producer was closed')
    this.#state = 'started'
  }

  /**
   * Returns the topic's writable queues.
   *
   * @throws {@link ClientError} `NO_ROUTE` if the topic does not exist and sending would not create
   *   it; `NO_LEADER` if no queue is writable within `retryWithinMs`; `NO_NAME_SERVER`;
   *   `NOT_STARTED` or `CLOSED`.
   */
  async queues(topic: string): Promise<readonly MessageQueue[]> {
    this.#checkStarted()
    const { namespace } = this.#instance
    const full = namespace.full(topic)
    const { retryWithinMs } = this.#options
    const find = async (): Promise<readonly MessageQueue[]> => {
      // Applications map keys to these queues, so the fixed list of an ordered topic stays whole.
      const route = await this.#instance.routes.get(full)
      return await this.#sender.queues(full, Boolean(route?.orderConf))
    }
    const queues = await withFailoverRetries(this.#instance, full, retryWithinMs, find)
    return queues.map(queue => namespace.plainQueue(queue))
  }

  /**
   * Sends a message. Resolves when it is stored.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT`, before anything is sent, for an invalid message;
   *   `NO_ROUTE` if the topic does not exist and cannot be created; `REFUSED` if the broker rejects
   *   the message; `NO_NAME_SERVER`, `NO_LEADER`, `MOVED`, `CONNECTION` or `TIMEOUT` once retries
   *   are exhausted; `TOO_MANY_IN_FLIGHT`; `ABORTED`; `NOT_STARTED` or `CLOSED`.
   */
  send(message: Message, options: SendOptions = NO_OPTIONS): Promise<SendResult> {
    return this.sendMarked(message, options)
  }

  #send(
    message: Message,
    options: SendOptions,
    marks: SystemMetadata | null,
    findEarlier: DuplicateLookup | undefined
  ): Promise<SendResult> {
    // A body that is worth compressing is sent individually, because batches are never compressed.
    const batching =
      marks === null &&
      this.#batching(options) &&
      message.liteTopic === undefined &&
      encodeBody(message.body).length < this.#options.compressFromBytes
    const prepared = this.#prepare(message, batching, marks)
    const { topic, body, delayed } = prepared
    const fitsBatch =
      marks === null && !delayed && body.length > 0 && !message.topic.startsWith('%')
    const batcher = batching && fitsBatch ? this.#batcher(topic) : null
    const choose = this.#choice(message, options)
    // The broker recognizes a retry only if it has the same time.
    let bornMs: number | undefined
    const send = (limits: SendLimits = options, order?: Sequenced): Promise<SendResult> => {
      if (batcher !== null && !order?.predecessor && (order?.sequence ?? null) === null)
        return batcher.add(prepared)
      bornMs ??= this.#instance.platform.clock.wallMs()
      const parts = singleParts(prepared, bornMs, marks?.request, findEarlier)
      return this.#sender.send(parts, choose, limits, order)
    }
    // A job's selector only finds the broker group of its deduplication key.
    const key = orderKeyOf(message, marks?.request === undefined ? options : NO_OPTIONS)
    // Delayed and half messages enter their queue when they are due or committed.
    if (key === null || delayed || (marks?.sysFlag ?? 0) !== 0)
      return this.#track(1, body.length, options, send)
    const messages = fitsBatch ? [prepared] : null
    const isLite = message.liteTopic !== undefined
    return this.#track(1, body.length, options, () =>
      this.#order.add(key, { topic, messages, isLite, choose, options, send })
    )
  }

  /**
   * Sends messages of one topic, which are stored atomically and consecutively in one queue. Use
   * `splitBatch` for long lists.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if the batch is empty, exceeds `messageBytesMax`, or
   *   contains several topics, a delay or a retry topic; otherwise as for `send`.
   */
  async sendBatch(messages: readonly Message[], options: SendOptions = {}): Promise<SendResult> {
    this.#checkStarted()
    if (!Array.isArray(messages)) throw badArgument('a batch is a list of messages')
    messages.forEach(checkMessage)
    checkOptions(options)
    checkSignal(options.signal)
    return this.#traced(messages, traced => {
      const prepared = traced.map(message => this.#prepare(message, true))
      checkBatch(prepared, this.#options.messageBytesMax)
      const { topic } = prepared[0]!
      const key = orderKeyOf(messages[0]!, options)
      const choose = this.#choice(messages[0]!, options)
      const nowMs = this.#instance.platform.clock.wallMs()
      const send = (limits: SendLimits, order?: Sequenced): Promise<SendResult> =>
        this.#sender.send(batchParts(prepared, nowMs), choose, limits, order)
      const isLite = messages[0]!.liteTopic !== undefined
      const ordered = { topic, messages: prepared, isLite, choose, options, send }
      return this.#track(messages.length, batchBytes(prepared), options, () =>
        key === null ? send(options) : this.#order.add(key, ordered)
      )
    })
  }

  #traced<T>(
    messages: readonly Message[],
    run: (traced: readonly Message[]) => Promise<T>
  ): Promise<T> {
    if (!sendsAreTraced()) return run(messages)
    return traceSend(this.#instance.namespace.plain(this.#options.group), messages, run)
  }

  /**
   * Sends a request and resolves to a consumer's `reply`. The first request to a missing topic
   * creates it, and usually times out.
   *
   * @throws {@link ClientError} `TIMEOUT` if no reply arrives in time, or `RESPONDER_FAILED` if the
   *   consumer called `reject` (in both cases it may have processed the request); otherwise as for
   *   `send`.
   *
   * @example
   * ```ts
   * const reply = await producer.request({ topic: 'Prices', body: 'tea' }, { timeoutMs: 5_000 })
   * ```
   */
  async request(message: Message, options: RequestOptions = {}): Promise<ReceivedMessage> {
    return sendAndAwaitReply(this.parts, this.#requests, message, options, new Error())
  }

  /**
   * Resolves to the latest progress that a consumer reported for a message. Resolves to null if
   * there is none, or if the report was lost: reports expire after an hour and do not survive a
   * failover.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid topic or id; `REFUSED` on RocketMQ
   *   brokers; `NO_NAME_SERVER`, `NO_LEADER`, `CONNECTION` or `TIMEOUT` once retries are exhausted;
   *   `NOT_STARTED` or `CLOSED`.
   */
  async progress(
    topic: string,
    messageId: string,
    options: ProgressOptions = {}
  ): Promise<Progress | null> {
    this.#checkStarted()
    checkTopic(topic)
    checkOptions(options)
    if (typeof messageId !== 'string' || messageId === '')
      throw badArgument('pass the messageId that send() returned')
    const instance = this.#instance
    const full = instance.namespace.full(topic)
    const reports = await withFailoverRetries(instance, full, this.#options.retryWithinMs, () =>
      getReports(instance, full, messageId)
    )
    const all = reports.map(report => progressOf(instance, report))
    return all.find(({ group }) => group === (options.group ?? group)) ?? null
  }

  /**
   * Replies to a message that was sent by `request`.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for any other message; `REFUSED` if the requester is
   *   no longer connected; otherwise as for `send`.
   */
  async reply(request: ReceivedMessage, body: Body): Promise<SendResult> {
    return this.#reply(request, body, {})
  }

  /**
   * Whether a request has expired, so that its sender no longer waits for a reply. The clocks of
   * the broker and this machine must agree within a second. Returns false for any other message.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if `request` is not a received message.
   */
  isAbandoned(request: ReceivedMessage): boolean {
    checkReceived(request)
    const { platform, logger } = this.#instance
    const isLate = isExpired(request, platform.clock.wallMs())
    if (isLate) {
      const { topic, messageId, storeTimestamp } = request
      logger.debug('A request has expired', { topic, messageId, storeTimestamp })
    }
    return isLate
  }

  /**
   * Notifies the sender of a request that it failed. Resolves to false, without sending anything,
   * if that client would mistake the reason for a reply, as RocketMQ's clients do. Such a client
   * waits until it times out.
   *
   * @throws {@link ClientError} as for `reply`.
   */
  async reject(request: ReceivedMessage, reason: string): Promise<boolean> {
    const failed = failedReply(request, reason)
    if (failed !== null) await this.#reply(request, failed.body, failed.properties)
    return failed !== null
  }

  async #reply(
    request: ReceivedMessage,
    body: Body,
    properties: Readonly<Record<string, string>>
  ): Promise<SendResult> {
    this.#checkStarted()
    const { topic, marks } = replyTo(request)
    const message = { topic, body, properties }
    const prepared = this.#prepare(message, false, marks)
    const parts = { ...this.#single(prepared), topic, reply: true }
    const preferred = request.queue.brokerName
    return this.#track(1, prepared.body.length, {}, () =>
      this.#sender.send(parts, (queues, avoidBroker) => {
        const preferredQueues = queues.filter(queue => queue.brokerName === preferred)
        return this.#anyQueue(preferredQueues.length > 0 ? preferredQueues : queues, avoidBroker)
      })
    )
  }

  /**
   * Cancels a delayed message, using the `recallHandle` from its send result. Resolves to its
   * message id.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid handle; `REFUSED` if the broker does
   *   not allow recalls (`recallMessageEnable`) or the message is already due; `NO_LEADER`,
   *   `CONNECTION` or `TIMEOUT` once retries are exhausted; `NOT_STARTED` or `CLOSED`.
   *
   * @example
   * ```ts
   * const { recallHandle } = await producer.send({ topic: 'Reminders', body, delayMs: 60_000 })
   * if (recallHandle !== null) await producer.recall('Reminders', recallHandle)
   * ```
   */
  async recall(topic: string, recallHandle: string): Promise<string> {
    this.#checkStarted()
    checkTopic(topic)
    if (typeof recallHandle !== 'string') throw badArgument('the recall handle must be a string')
    const { namespace } = this.#instance
    const traced = { topic, messageId: recallHandle, success: false }
    try {
      const messageId = await recallMessage(this.#instance, {
        group: this.#options.group,
        topic: namespace.full(topic),
        recallHandle,
        withinMs: this.#options.retryWithinMs
      })
      this.#tracer?.recalled({ ...traced, messageId, success: true })
      return messageId
    } catch (error) {
      this.#tracer?.recalled(traced)
      throw error
    }
  }

  /**
   * Sends a message without waiting for a response. Resolves when it was written to a connection,
   * which does not guarantee that it arrived.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid message; `NO_NAME_SERVER`,
   *   `NO_ROUTE`, `NO_LEADER` or `CONNECTION` if no broker can be reached; `NOT_STARTED` or
   *   `CLOSED`.
   */
  async sendOneway(message: Message, options: SendOptions = {}): Promise<void> {
    this.#checkStarted()
    checkMessage(message)
    checkOptions(options)
    const prepared = this.#prepare(message, false)
    const choose = this.#choice(message, options)
    await this.#sender.sendOneway(this.#single(prepared), choose)
  }

  /**
   * Registers an event listener. Returns a function that removes it.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an unknown event, or if `listener` is not a
   *   function.
   */
  on<Name extends keyof ClientEvents>(name: Name, listener: EventListener<Name>): () => void {
    return this.#instance.events.on(name, listener)
  }

  /** Waits for pending sends, then unregisters and closes. Idempotent. */
  async close(): Promise<void> {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    for (const batcher of this.#batchers.values()) batcher.flush()
    await Promise.all([this.#inFlight.idle(), ...this.#attached.map(attached => attached.close())])
    await this.#tracer?.close()
    this.#sender.close()
    if (this.#isAttached) return
    this.#requests.close()
    await this.#instance.close()
  }

  /** Closes the producer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** @internal */
  get parts(): ProducerParts {
    return {
      instance: this.#instance,
      sender: this.#sender,
      requestSequencer: this.#requestSequencer,
      options: this.#options,
      declaredTopics: this.#declaredTopics,
      checkStarted: () => this.#checkStarted(),
      newId: () => this.#uniqueKeys.next(this.#instance.platform.clock.wallMs()),
      prepare: (message, marks) => this.#prepare(message, true, marks),
      sendMarked: (...args) => this.sendMarked(...args)
    }
  }

  /** For subclasses. */
  protected get instance(): ClientInstance {
    return this.#instance
  }

  /** Full name of the group. */
  protected get group(): string {
    return this.#options.group
  }

  protected get tracer(): Tracer | null {
    return this.#tracer
  }

  /**
   * Sends one message. With `marks`, the reserved properties of its producer type, it is never
   * batched. Not `async`, because the extra promise would add a tenth to the cost of a send.
   */
  protected sendMarked(
    message: Message,
    options: SendOptions,
    marks: SystemMetadata | null = null,
    findEarlier?: DuplicateLookup
  ): Promise<SendResult> {
    try {
      this.#checkStarted()
      checkMessage(message)
      checkOptions(options)
      checkSignal(options.signal)
      return sendsAreTraced()
        ? this.#traced([message], ([traced]) => this.#send(traced!, options, marks, findEarlier))
        : this.#send(message, options, marks, findEarlier)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #attach(attached: Producer): void {
    const { group } = attached.#options
    this.#attached.push(attached)
    if (!this.#groups.includes(group)) this.#groups.push(group)
    this.#instance.heartbeatAll()
  }

  #prepare(
    message: Message,
    forBatch: boolean,
    marks: SystemMetadata | null = null
  ): PreparedMessage {
    const { compressFromBytes, compressor, messageBytesMax } = this.#options
    const uniqueKey = this.#uniqueKeys.next(this.#instance.platform.clock.wallMs())
    const limits = {
      compressFromBytes: forBatch ? Number.POSITIVE_INFINITY : compressFromBytes,
      compressor,
      messageBytesMax
    }
    const topic = this.#instance.namespace.full(message.topic)
    const full = topic === message.topic ? message : { ...message, topic }
    return prepareMessage(full, uniqueKey, limits, marks)
  }

  #single(prepared: PreparedMessage): SendParts {
    return singleParts(prepared, this.#instance.platform.clock.wallMs())
  }

  #choice(message: Message, options: SendOptions): QueueChoice {
    const { namespace } = this.#instance
    if (options.queue !== undefined) return fixedQueue(namespace.fullQueue(options.queue))
    const select = options.selectQueue
    // Choose as proxies do, because all producers must send a lite topic to the same broker group.
    if (select === undefined)
      return message.liteTopic === undefined ? this.#anyQueue : queueOfGroup(message.liteTopic)
    return selectedQueue(namespace, queues => select(queues, message))
  }

  #batching(options: SendOptions): boolean {
    return (
      this.#options.batching !== null &&
      options.queue === undefined &&
      options.selectQueue === undefined &&
      options.retryWithinMs === undefined
    )
  }

  #batcher(topic: string): Batcher | null {
    const batching = this.#options.batching
    if (batching === null) return null
    let batcher = this.#batchers.get(topic) ?? null
    if (batcher === null && this.#batchers.size < BATCHED_TOPICS_MAX) {
      const { clock } = this.#instance.platform
      batcher = new Batcher(clock, batching, messages =>
        this.#sender.send(
          messages.length === 1 ? this.#single(messages[0]!) : batchParts(messages, clock.wallMs()),
          this.#anyQueue
        )
      )
      this.#batchers.set(topic, batcher)
    }
    return batcher
  }

  #track(
    count: number,
    bytes: number,
    { signal }: SendOptions,
    run: () => Promise<SendResult>
  ): Promise<SendResult> {
    const sent = this.#inFlight.run(count, bytes, signal, run)
    return signal === undefined ? sent : abortable(signal, sent)
  }

  #checkStarted(): void {
    if (this.#state === 'started') return
    throw this.#state === 'new'
      ? new ClientError('NOT_STARTED', 'start() the producer before sending')
      : new ClientError('CLOSED', 'the producer was closed')
  }
}
