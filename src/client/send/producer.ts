import { UniqueKeyGenerator } from '../../protocol/index.ts'
import { abortable, checkSignal } from '../aborting.ts'
import { ClientInstance } from '../cluster/instance.ts'
import { patiently, reachNameServer } from '../cluster/patiently.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { badArgument, ClientError } from '../errors.ts'
import type { ClientEvents, EventListener } from '../events.ts'
import { type Body, encodeBody } from '../message/json.ts'
import {
  checkMessage,
  type Message,
  type MessageMarks,
  type PreparedMessage,
  prepareMessage
} from '../message/outgoing.ts'
import { checkReceived, type ReceivedMessage } from '../message/received.ts'
import { checkOptions, checkTopic, resolveOptions } from '../options.ts'
import { getReports, type Progress, type ProgressOptions, progressOf } from '../read/reports.ts'
import { sendsAreTraced, traceSend } from '../trace/telemetry.ts'
import { Tracer } from '../trace/tracer.ts'
import { ask, type RequestOptions } from './asking.ts'
import { batchParts, checkBatch } from './batch.ts'
import { Batcher } from './batcher.ts'
import { SendsInFlight } from './inFlight.ts'
import { LatencyFaults } from './latency.ts'
import {
  type ProducerOptions,
  type ResolvedProducerOptions,
  resolveProducerOptions
} from './producerOptions.ts'
import type { ProducerParts, SendOptions } from './producerParts.ts'
import { queueOfGroup } from './queueOfGroup.ts'
import { recallMessage } from './recall.ts'
import { failedReply, isGivenUp, Requests, replyTo } from './requests.ts'
import { fixedQueue, type QueueChoice, roundRobin, Sender, selectedQueue } from './sender.ts'
import { type SendParts, type SendResult, singleParts } from './sendRequest.ts'

/** Most topics with a batch under construction; messages of further ones are sent alone. */
const BATCHED_TOPICS_MAX = 1_000

/**
 * Sends messages. `send` resolves when the message is stored, and rejects with a `ClientError` if
 * that failed for too long. After a TIMEOUT or CONNECTION error the message may be stored
 * nevertheless.
 */
export class Producer {
  readonly #instance: ClientInstance
  readonly #options: ResolvedProducerOptions
  readonly #sender: Sender
  readonly #uniqueKeys: UniqueKeyGenerator
  readonly #batchers = new Map<string, Batcher>()
  readonly #anyQueue: QueueChoice
  readonly #requests: Requests
  readonly #tracer: Tracer | null
  readonly #inFlight: SendsInFlight
  /** Groups of this producer and its guests, for heartbeats. */
  readonly #groups: string[]
  /** Producers that use this one's connections. */
  readonly #guests: Producer[] = []
  readonly #isGuest: boolean
  #state: 'new' | 'started' | 'closed' = 'new'

  /**
   * With a `host`, this producer uses that one's connections, client id and namespace, and is
   * closed with it.
   */
  constructor(options: ProducerOptions, host?: Producer) {
    this.#options = resolveProducerOptions(options)
    this.#inFlight = new SendsInFlight(this.#options)
    const resolved = resolveOptions(options)
    this.#isGuest = host !== undefined
    if (host === undefined) {
      this.#groups = [this.#options.group]
      const membership = { producerGroups: this.#groups, consumer: null }
      this.#instance = new ClientInstance(resolved, membership)
      this.#requests = new Requests(this.#instance)
    } else {
      this.#groups = host.#groups
      this.#instance = host.#instance
      this.#requests = host.#requests
      host.#welcome(this)
    }
    const { trace, binaryHeaders } = resolved
    this.#tracer =
      trace === null ? null : new Tracer(this.#instance, options.group, trace.topic, binaryHeaders)
    const faults = this.#options.sendLatencyFaultEnable
      ? new LatencyFaults(resolved.platform.clock)
      : null
    this.#sender = new Sender(this.#instance, {
      ...this.#options,
      binaryHeaders,
      watcher: this.#tracer,
      faults
    })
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

  /** Number of sent messages without an answer. */
  get inFlight(): number {
    return this.#inFlight.count
  }

  /**
   * Connects. Resolves when a name server has answered; sends are rejected before. Rejects with
   * NO_NAME_SERVER if none does within `retryWithinMs`. May be repeated after a failure; `close()`
   * in either case.
   */
  async start(): Promise<void> {
    if (this.#state === 'closed') throw new ClientError('CLOSED', 'the producer was closed')
    await reachNameServer(this.#instance, this.#options.retryWithinMs)
    if (this.closed) throw new ClientError('CLOSED', 'the producer was closed')
    this.#state = 'started'
  }

  /**
   * Returns the queues that the topic's messages may go to. Rejects with NO_ROUTE if the topic does
   * not exist and sending does not create it, with NO_LEADER if no queue is writable within
   * `retryWithinMs`.
   */
  async queues(topic: string): Promise<readonly MessageQueue[]> {
    this.#checkStarted()
    const { namespace } = this.#instance
    const full = namespace.full(topic)
    const { retryWithinMs } = this.#options
    const find = (): Promise<readonly MessageQueue[]> => this.#sender.queues(full)
    const queues = await patiently(this.#instance, full, retryWithinMs, find)
    return queues.map(queue => namespace.plainQueue(queue))
  }

  /**
   * Sends a message. Rejects with BAD_ARGUMENT, before anything is sent, if brokers would reject
   * it.
   */
  async send(message: Message, options: SendOptions = {}): Promise<SendResult> {
    this.#checkStarted()
    checkMessage(message)
    checkOptions(options)
    checkSignal(options.signal)
    return this.#traced([message], ([traced]) => this.#send(traced!, options))
  }

  #send(message: Message, options: SendOptions): Promise<SendResult> {
    // A body that is worth compressing is sent alone: batches are never compressed.
    const batching =
      this.#batching(options) &&
      message.liteTopic === undefined &&
      encodeBody(message.body).length < this.#options.compressFromBytes
    const prepared = this.#prepare(message, batching)
    if (batching && !prepared.delayed && !message.topic.startsWith('%')) {
      const batcher = this.#batcher(prepared.topic)
      if (batcher !== null) {
        return this.#track(1, prepared.body.length, options, () => batcher.add(prepared))
      }
    }
    return this.#track(1, prepared.body.length, options, () =>
      this.#deliver(this.#single(prepared), message, options)
    )
  }

  /**
   * Sends messages of one topic, which are stored consecutively in one queue, all or none. Rejects
   * with BAD_ARGUMENT if there are none, if they have several topics, a delay or a retry topic, or
   * if they are larger than `messageBytesMax` together; `splitBatch` cuts long lists.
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
      const parts = this.#batch(prepared)
      return this.#track(messages.length, parts.body.length, options, () =>
        this.#deliver(parts, messages[0]!, options)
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
   * Sends a message and resolves to the `reply` of a consumer. Rejects with TIMEOUT if none came in
   * time, with ANSWER_FAILED if the consumer called `refuse`; in both cases it may have handled the
   * message. The first request to a missing topic creates it, and usually times out.
   */
  async request(message: Message, options: RequestOptions = {}): Promise<ReceivedMessage> {
    return ask(this.parts, this.#requests, message, options, new Error())
  }

  /**
   * Resolves to what a consumer reported last about a message; null if none did, or the report is
   * gone: after an hour, or with a change of leaders. Rejects with REFUSED at RocketMQ's brokers.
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
    const reports = await patiently(instance, full, this.#options.retryWithinMs, () =>
      getReports(instance, full, messageId)
    )
    const all = reports.map(report => progressOf(instance, report))
    return all.find(({ group }) => group === (options.group ?? group)) ?? null
  }

  /**
   * Replies to a message that was sent by `request`. Rejects with BAD_ARGUMENT for any other
   * message, with REFUSED if the requester is gone.
   */
  async reply(request: ReceivedMessage, body: Body): Promise<SendResult> {
    return this.#reply(request, body, {})
  }

  /**
   * Whether the sender of a request has given up, so that nobody wants a reply. The clocks of the
   * broker and of this machine must agree within a second. Returns false for any other message.
   */
  isGivenUp(request: ReceivedMessage): boolean {
    checkReceived(request)
    const { platform, logger } = this.#instance
    const isLate = isGivenUp(request, platform.clock.wallMs())
    if (isLate) {
      const { topic, messageId, storeTimestamp } = request
      logger.debug('The sender of a request has given up', { topic, messageId, storeTimestamp })
    }
    return isLate
  }

  /**
   * Tells the sender of a request why it gets no reply. Resolves to false if that client would take
   * the reason for the reply, as RocketMQ's clients do: it waits until its time is over.
   */
  async refuse(request: ReceivedMessage, reason: string): Promise<boolean> {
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
    const wanted = request.queue.brokerName
    return this.#track(1, prepared.body.length, {}, () =>
      this.#sender.send(parts, (queues, avoidBroker) => {
        const near = queues.filter(queue => queue.brokerName === wanted)
        return this.#anyQueue(near.length > 0 ? near : queues, avoidBroker)
      })
    )
  }

  /**
   * Cancels a message that waits for its delivery time, by the `recallHandle` of its send. Resolves
   * to its message id. Rejects with REFUSED if the broker does not allow it (`recallMessageEnable`)
   * or the time is over.
   */
  async recall(topic: string, recallHandle: string): Promise<string> {
    this.#checkStarted()
    checkTopic(topic)
    if (typeof recallHandle !== 'string') throw badArgument('the recall handle must be a text')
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
   * Sends a message without an answer. Resolves when it was handed to a connection, which does not
   * prove that it arrived.
   */
  async sendOneway(message: Message, options: SendOptions = {}): Promise<void> {
    this.#checkStarted()
    checkMessage(message)
    checkOptions(options)
    const prepared = this.#prepare(message, false)
    const choose = this.#choice(message, options)
    await this.#sender.sendOneway(this.#single(prepared), choose)
  }

  /** Registers a listener of an event. Returns a function that removes it. */
  on<Name extends keyof ClientEvents>(name: Name, listener: EventListener<Name>): () => void {
    return this.#instance.events.on(name, listener)
  }

  /** Waits for pending sends, then unregisters and closes. May be called twice. */
  async close(): Promise<void> {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    for (const batcher of this.#batchers.values()) batcher.flush()
    await Promise.all([this.#inFlight.idle(), ...this.#guests.map(guest => guest.close())])
    await this.#tracer?.close()
    this.#sender.close()
    if (this.#isGuest) return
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
      options: this.#options,
      checkStarted: () => this.#checkStarted(),
      newId: () => this.#uniqueKeys.next(this.#instance.platform.clock.wallMs()),
      prepare: (message, marks) => this.#prepare(message, true, marks),
      sendMarked: (...given) => this.sendMarked(...given)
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

  /** Sends one message alone, with the marks of its kind of producer. */
  protected async sendMarked(
    message: Message,
    options: SendOptions,
    marks: MessageMarks | null = null
  ): Promise<SendResult> {
    this.#checkStarted()
    checkMessage(message)
    checkOptions(options)
    checkSignal(options.signal)
    return this.#traced([message], ([traced]) => {
      const prepared = this.#prepare(traced!, false, marks)
      const own = marks?.request === undefined ? {} : { request: marks.request }
      return this.#track(1, prepared.body.length, options, () =>
        this.#deliver({ ...this.#single(prepared), ...own }, message, options)
      )
    })
  }

  #welcome(guest: Producer): void {
    const { group } = guest.#options
    this.#guests.push(guest)
    if (!this.#groups.includes(group)) this.#groups.push(group)
    this.#instance.heartbeatAll()
  }

  #prepare(
    message: Message,
    forBatch: boolean,
    marks: MessageMarks | null = null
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

  #batch(prepared: readonly PreparedMessage[]): SendParts {
    return batchParts(prepared, this.#instance.platform.clock.wallMs())
  }

  #deliver(parts: SendParts, message: Message, options: SendOptions): Promise<SendResult> {
    return this.#sender.send(parts, this.#choice(message, options), options)
  }

  #choice(message: Message, options: SendOptions): QueueChoice {
    const { namespace } = this.#instance
    if (options.queue !== undefined) return fixedQueue(namespace.fullQueue(options.queue))
    const select = options.selectQueue
    // As proxies choose: all senders must bring a lite topic to the same broker group.
    if (select === undefined)
      return message.liteTopic === undefined ? this.#anyQueue : queueOfGroup(message.liteTopic)
    return selectedQueue(namespace, queues => select(queues, message))
  }

  #batching(options: SendOptions): boolean {
    return (
      this.#options.batching !== null &&
      options.queue === undefined &&
      options.selectQueue === undefined &&
      options.withinMs === undefined
    )
  }

  #batcher(topic: string): Batcher | null {
    const batching = this.#options.batching
    if (batching === null) return null
    let batcher = this.#batchers.get(topic) ?? null
    if (batcher === null && this.#batchers.size < BATCHED_TOPICS_MAX) {
      batcher = new Batcher(this.#instance.platform.clock, batching, messages =>
        messages.length === 1
          ? this.#sender.send(this.#single(messages[0]!), this.#anyQueue)
          : this.#sender.send(this.#batch(messages), this.#anyQueue)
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
