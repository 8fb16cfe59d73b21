import { extended, type Logger } from '../../platform/index.ts'
import type {
  AbortOptions,
  CancelResult,
  MessageSelector,
  RepeatingJob
} from '../admin/adminJobs.ts'
import type { JobCounts, MessageState, PendingOptions } from '../admin/jobStates.ts'
import type { QueuedOptions } from '../admin/queuedJobs.ts'
import { type ClientEvents, EVENT_NAMES, type EventListener, Events } from '../cluster/events.ts'
import { resolveGroup } from '../cluster/namespace.ts'
import { queueOfKey } from '../cluster/queue.ts'
import type { MessageListener } from '../consume/listener.ts'
import type { PushConsumer } from '../consume/pushConsumer.ts'
import { badArgument, ClientError } from '../errors.ts'
import { checkGroup, checkOptions, resolveOptions } from '../options.ts'
import type { Progress, ProgressOptions } from '../read/reports.ts'
import { sequencerKeyOf } from '../send/keyOrder.ts'
import type { Producer } from '../send/producer.ts'
import type { ProducerOptions } from '../send/producerOptions.ts'
import type { SendOptions } from '../send/producerParts.ts'
import type { SendResult } from '../send/sendRequest.ts'
import { Sequencer } from '../send/sequencer.ts'
import { type RetryPolicy, retryPolicyOf } from './backoff.ts'
import type {
  EveryOptions,
  Interval,
  JobOptions,
  RequestValueOptions,
  ValueOptions
} from './clientOptions.ts'
import { Completer } from './completing.ts'
import {
  type ConsumeOptions,
  type Delivery,
  type Handler,
  listenerOf,
  type Running,
  startConsumer
} from './consuming.ts'
import {
  type DeadLetterMessage,
  type DeadLetterOptions,
  DeadLetters,
  type DeadLetterValue,
  valuesOf
} from './deadLetters.ts'
import { DeclaredTopics } from './declaredTopics.ts'
import { deliveriesOf } from './iterating.ts'
import { isJob, Jobs } from './jobs.ts'
import { checkNames } from './optionNames.ts'
import { type PendingValue, type QueuedValue, withValues } from './pending.ts'
import { type Responder, type ResponseOptions, replyingListener } from './replying.ts'
import type { StandardSchema } from './standardSchema.ts'
import {
  type AnyTopic,
  checkSchema,
  decodeReply,
  encodeFor,
  type InputOf,
  nameOf,
  type OutputOf,
  withCompactionKey
} from './topic.ts'
import {
  type TransactionalOptions,
  type TransactionalSend,
  TransactionalSender,
  type TransactionCheck
} from './transacting.ts'

/** A producer or consumer that the client owns and closes. */
type OwnedClient = Pick<Producer, 'on' | 'close'>

const NO_OPTIONS: JobOptions = {}
const NO_GROUP =
  "transactional() needs a group, such as { producerGroup: 'shop-orders' }: after a crash, brokers check with its members whether the work was done"

/**
 * A connection to a cluster, created by `connect`. It sends and receives values as JSON. Closing it
 * closes everything that it started.
 */
export class Client {
  readonly #options: ProducerOptions
  readonly #producer: Producer
  readonly #jobs: Jobs
  readonly #topics: DeclaredTopics
  readonly #sequencer = new Sequencer()
  readonly #logger: Logger
  readonly #events: Events
  /** Running consumers, with their topics. */
  readonly #consumers = new Map<PushConsumer, { readonly group: string; readonly topic: string }>()
  readonly #transactionGroups = new Set<string>()
  #deadLetters: DeadLetters | null = null
  #closing: Promise<void> | null = null

  /**
   * Takes ownership of a started producer.
   *
   * @internal
   */
  constructor(options: ProducerOptions, producer: Producer) {
    this.#options = options
    this.#producer = producer
    this.#jobs = new Jobs(producer)
    this.#topics = new DeclaredTopics(producer.parts)
    this.#logger = resolveOptions(options).logger
    this.#events = new Events(this.#logger)
    this.#forwardEvents(producer)
  }

  /**
   * Sends a value. Resolves when the message is stored.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for invalid options, or if the value is too large or
   *   does not match the topic's schema; `NO_ROUTE` if the topic does not exist and cannot be
   *   created; `REFUSED` if the broker rejects the message; `NO_NAME_SERVER`, `NO_LEADER`, `MOVED`,
   *   `CONNECTION` or `TIMEOUT` once retries are exhausted; `TOO_MANY_IN_FLIGHT` with `whenFull:
   *   'reject'`; `ABORTED`; `CLOSED`.
   *
   * @example
   * ```ts
   * await mq.send('Orders', { id: 17 }, { shardingKey: 'customer-4' })
   * await mq.send('Reminders', { id: 17 }, { delayMs: 60_000 })
   * ```
   */
  send<T extends AnyTopic>(
    topic: T,
    value: InputOf<T>,
    options: JobOptions = NO_OPTIONS
  ): Promise<SendResult> {
    // Not `async`, because the extra promise would add a tenth to the cost of a send.
    try {
      if (options !== NO_OPTIONS) {
        checkNames('send', options)
      }
      const name = nameOf(topic)
      options = withCompactionKey(topic, options)
      const sender = isJob(options) ? this.#jobs : this.#producer
      const send = (body: Buffer): Promise<SendResult> =>
        options === NO_OPTIONS
          ? this.#producer.send({ topic: name, body })
          : sender.send(extended(options, { topic: name, body }), withQueueSelector(options))
      const encoded = encodeFor(topic, value)
      return options.debounceMs === undefined
        ? this.#sendDeclared(topic, options, encoded, send)
        : this.#jobs.debounce(name, options, encoded, () =>
            this.#sendDeclared(topic, options, encoded, send)
          )
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /** Keeps a key's calls in order while a schema or the topic's declaration is awaited. */
  #sendDeclared<Result>(
    topic: AnyTopic,
    options: JobOptions | RequestValueOptions,
    encoded: Buffer | Promise<Buffer>,
    send: (body: Buffer) => Promise<Result>
  ): Promise<Result> {
    const declared = this.#topics.declare(topic)
    const ready =
      declared === null ? encoded : Promise.all([encoded, declared]).then(([body]) => body)
    if (this.#sequencer.isIdle && !(ready instanceof Promise)) return send(ready)
    return this.#sequencer.run<Buffer, Result>(
      sequencerKeyOf(nameOf(topic), options, options),
      ready,
      send
    )
  }

  /**
   * Creates a recurring job: the brokers send a value on a cron schedule or at an interval, once
   * per tick, even while no application is running. An optional sixth field at the front specifies
   * seconds. Calling it again with the same name updates the job, and is idempotent.
   *
   * @throws {@link ClientError} `REFUSED` for an invalid cron expression or time zone, or a value
   *   above 64 KiB; otherwise as for `send`.
   *
   * @example
   * ```ts
   * await mq.every('0 7 * * 1-5', 'Reports', { kind: 'daily' }, {
   *   name: 'daily',
   *   timeZone: 'Europe/Berlin'
   * })
   * ```
   */
  async every<T extends AnyTopic>(
    schedule: string | Interval,
    topic: T,
    value: InputOf<T>,
    options: EveryOptions = {}
  ): Promise<RepeatingJob> {
    checkNames('every', options)
    const body = await encodeFor(topic, value)
    await this.#topics.declare(topic, true)
    const keyed = withCompactionKey(topic, options)
    return this.#jobs.every(schedule, { ...keyed, topic: nameOf(topic), body }, keyed)
  }

  /**
   * Returns the recurring jobs of a topic. Without a topic, returns all jobs, which requires the
   * `List` permission.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid topic; `CLOSED`; `NO_NAME_SERVER` or
   *   `NO_LEADER` if no broker can be found; `REFUSED` if the broker rejects the request;
   *   `CONNECTION` or `TIMEOUT` if it does not respond.
   */
  async repeatingJobs(topic?: AnyTopic): Promise<RepeatingJob[]> {
    return this.#jobs.admin.repeating(topic === undefined ? undefined : nameOf(topic))
  }

  /**
   * Removes a recurring job. Resolves to false if the topic had none with this name.
   *
   * @throws {@link ClientError} as for `repeatingJobs`.
   */
  async removeRepeatingJob(topic: AnyTopic, name: string): Promise<boolean> {
    return this.#jobs.admin.removeRepeating(nameOf(topic), name)
  }

  /**
   * Cancels messages that are delayed, waiting for a retry, or have not begun. The result reports
   * whether they were cancelled in time.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an invalid selector; otherwise as for
   *   `repeatingJobs`.
   *
   * @example
   * ```ts
   * const { messageId } = await mq.send('Reminders', { id: 17 }, { delayMs: 60_000 })
   * const { inTime } = await mq.cancel('Reminders', { messageId })
   * ```
   */
  async cancel(topic: AnyTopic, selector: MessageSelector): Promise<CancelResult> {
    return this.#jobs.admin.cancel(nameOf(topic), selector)
  }

  /**
   * Delivers delayed messages and pending retries now. Resolves to false if none was pending.
   *
   * @throws {@link ClientError} `REFUSED` if more than 1000 messages have the key; otherwise as
   *   for `cancel`.
   */
  async deliverNow(topic: AnyTopic, selector: MessageSelector): Promise<boolean> {
    return this.#jobs.admin.deliverNow(nameOf(topic), selector)
  }

  /**
   * Resolves to the state of a message, or to null if the brokers have no copy of it.
   *
   * @throws {@link ClientError} as for `repeatingJobs`.
   *
   * @example
   * ```ts
   * const { messageId } = await mq.send('Reminders', { id: 17 }, { delayMs: 60_000 })
   * const found = await mq.state('Reminders', messageId) // { state: 'delayed', dueAtMs, … }
   * ```
   */
  async state(
    topic: AnyTopic,
    messageId: string,
    options: ProgressOptions = {}
  ): Promise<MessageState | null> {
    checkNames('state', options)
    return this.#jobs.admin.state(nameOf(topic), messageId, options.group)
  }

  /**
   * Counts a topic's waiting, delayed, running, retrying and dead messages for a group.
   *
   * @throws {@link ClientError} as for `repeatingJobs`.
   */
  async counts(topic: AnyTopic, group: string): Promise<JobCounts> {
    return this.#jobs.admin.counts(nameOf(topic), group)
  }

  /**
   * Lists a topic's delayed messages, earliest due first.
   *
   * @throws {@link ClientError} as for `repeatingJobs`.
   */
  async delayed<T extends AnyTopic>(
    topic: T,
    options: PendingOptions = {}
  ): Promise<PendingValue<OutputOf<T>>[]> {
    checkNames('delayed', options)
    return withValues(topic, await this.#jobs.admin.delayed(nameOf(topic), options))
  }

  /**
   * Lists the messages that wait for a retry in a group, earliest due first.
   *
   * @throws {@link ClientError} as for `repeatingJobs`.
   */
  async retrying<T extends AnyTopic>(
    topic: T,
    group: string,
    options: PendingOptions = {}
  ): Promise<PendingValue<OutputOf<T>>[]> {
    checkNames('retrying', options)
    return withValues(topic, await this.#jobs.admin.retrying(nameOf(topic), group, options))
  }

  /**
   * Lists the messages that wait for a handler of a group: by broker group, oldest first.
   *
   * @throws {@link ClientError} `REFUSED` for a broadcasting group or a static topic; otherwise as
   *   for `repeatingJobs`.
   */
  async waiting<T extends AnyTopic>(
    topic: T,
    group: string,
    options: QueuedOptions = {}
  ): Promise<QueuedValue<OutputOf<T>>[]> {
    checkNames('waiting', options)
    const listed = await this.#jobs.admin.queued(nameOf(topic), group, 'waiting', options)
    return withValues(topic, listed)
  }

  /**
   * Lists the messages that a group's handlers run, with their workers and progress.
   *
   * @throws {@link ClientError} `REFUSED` for a broadcasting group or a static topic; otherwise as
   *   for `repeatingJobs`.
   */
  async running<T extends AnyTopic>(
    topic: T,
    group: string,
    options: QueuedOptions = {}
  ): Promise<QueuedValue<OutputOf<T>>[]> {
    checkNames('running', options)
    const listed = await this.#jobs.admin.queued(nameOf(topic), group, 'running', options)
    return withValues(topic, listed)
  }

  /**
   * Aborts a running job: its handler's `signal` fires, and the message becomes a dead letter.
   * Resolves to false if no handler of the group runs it.
   *
   * @throws {@link ClientError} `TIMEOUT` if its worker does not confirm, and may still finish it;
   *   `REFUSED` if the worker is one of RocketMQ's clients; otherwise as for `repeatingJobs`.
   *
   * @example
   * ```ts
   * await mq.abort('Exports', 'exporter', messageId, { reason: 'the user closed the page' })
   * ```
   */
  async abort(
    topic: AnyTopic,
    group: string,
    messageId: string,
    options: AbortOptions = {}
  ): Promise<boolean> {
    checkNames('abort', options)
    return this.#jobs.admin.abort(nameOf(topic), group, messageId, options)
  }

  /**
   * Starts a consumer. `handler` is called once per value, up to `concurrency` calls at a time. The
   * members of a group share the messages, and must consume the same topic. A message that does not
   * match the topic's schema is dead-lettered immediately.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for invalid options, or if this client uses the
   *   group for another topic; `ABORTED` if the signal has already fired; otherwise as for
   *   `PushConsumer.start`.
   *
   * @example
   * ```ts
   * await mq.consume('Orders', { group: 'billing' }, async (order, { attempt }) => {
   *   await bill(order, attempt)
   * })
   * ```
   */
  async consume<T extends AnyTopic>(
    topic: T,
    options: ConsumeOptions,
    handler: Handler<OutputOf<T>>
  ): Promise<PushConsumer> {
    const running = { count: 0 }
    checkOptions(options)
    const { random } = this.#producer.parts.instance.platform
    const { backoff } = options
    const policy =
      backoff === undefined ? undefined : retryPolicyOf(backoff, () => random.below(1_000) / 1_000)
    const listener = listenerOf(topic, handler, running, this.#completerOf(options), policy)
    return this.#consume(topic, options, listener, running, policy)
  }

  /**
   * Yields the values of a topic, as an alternative to `consume`. A message is acknowledged when
   * the loop requests the next one. The message on which the loop exits is redelivered.
   *
   * @throws {@link ClientError} as for `consume`, from the first iteration.
   *
   * @example
   * ```ts
   * for await (const { value } of mq.messages('Orders', { group: 'billing' }))
   *   await bill(value)
   * ```
   */
  messages<T extends AnyTopic>(
    topic: T,
    options: ConsumeOptions
  ): AsyncGenerator<Delivery<OutputOf<T>>, void, undefined> {
    const provided = { concurrency: 1, ...options }
    return deliveriesOf<OutputOf<T>>(handler => this.consume(topic, provided, handler))
  }

  /**
   * Sends a request and resolves to its reply, validated by `schema` if there is one.
   *
   * @throws {@link ClientError} `TIMEOUT` if no reply arrives in time; `RESPONDER_FAILED` if the
   *   handler threw; `MALFORMED_ANSWER` if the reply is not JSON or does not match `schema`;
   *   otherwise as for `send`.
   *
   * @example
   * ```ts
   * const price = await mq.request('Prices', { item: 'tea' }, z.number(), { timeoutMs: 5_000 })
   * ```
   */
  request<T extends AnyTopic, Reply = unknown>(
    topic: T,
    payload: InputOf<T>,
    schema?: StandardSchema<unknown, Reply> | null,
    options?: RequestValueOptions
  ): Promise<Reply>
  /**
   * Sends a request and resolves to its reply, without validating it.
   *
   * @throws {@link ClientError} as for the overload with a schema.
   */
  request<T extends AnyTopic>(
    topic: T,
    payload: InputOf<T>,
    options: RequestValueOptions
  ): Promise<unknown>
  async request(
    topic: AnyTopic,
    payload: unknown,
    provided?: StandardSchema | RequestValueOptions | null,
    last?: RequestValueOptions
  ): Promise<unknown> {
    const isSchema = typeof provided === 'function' || (provided && '~standard' in provided)
    const schema = isSchema || last !== undefined ? (provided as StandardSchema | null) : null
    const options = last ?? (isSchema ? {} : ((provided ?? {}) as RequestValueOptions))
    if (schema) checkSchema(schema)
    checkNames('request', options)
    const reply = await this.#sendDeclared(topic, options, encodeFor(topic, payload), body =>
      this.#producer.request({ ...options, topic: nameOf(topic), body }, withQueueSelector(options))
    )
    return decodeReply(schema ?? null, reply)
  }

  /**
   * Resolves to the latest progress that a handler in any process reported for a message. Resolves
   * to null if no handler called `progress`, or if the report was lost: reports expire after an
   * hour and do not survive a failover.
   *
   * @throws {@link ClientError} as for `Producer.progress`.
   */
  async progress(
    topic: AnyTopic,
    messageId: string,
    options: ProgressOptions = {}
  ): Promise<Progress | null> {
    checkNames('progress', options)
    return this.#producer.progress(nameOf(topic), messageId, options)
  }

  /**
   * Starts a consumer that replies to the requests on a topic. The requester receives the return
   * value of `handler`, or the reason why it threw.
   *
   * @throws {@link ClientError} as for `consume`.
   *
   * @example
   * ```ts
   * await mq.respond('Prices', { group: 'pricing' }, request => priceOf(request))
   * ```
   */
  async respond<T extends AnyTopic, Reply>(
    topic: T,
    options: ResponseOptions<Reply>,
    handler: Responder<OutputOf<T>, Reply>
  ): Promise<PushConsumer> {
    checkNames('respond', options)
    const { replySchema, ...others } = options
    if (replySchema !== undefined) checkSchema(replySchema)
    const running = { count: 0 }
    const listener = replyingListener(
      this.#producer,
      topic,
      replySchema,
      handler,
      running,
      this.#completerOf(others)
    )
    return this.#consume(topic, others, listener, running)
  }

  /**
   * Returns a function that sends a value atomically with local work: the message is delivered only
   * if the work is done. After a crash between the two, or if the work threw, the broker calls
   * `check` to find out whether it was done. Call this once at startup, not for each message.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if `producerGroup` is missing, or if this client
   *   already has a check for it; `CLOSED`.
   *
   * @example
   * ```ts
   * const place = mq.transactional(Orders, order => db.hasOrder(order.id), {
   *   producerGroup: 'shop-orders'
   * })
   * await place(order, () => db.insertOrder(order))
   * ```
   */
  transactional<T extends AnyTopic>(
    topic: T,
    check: TransactionCheck<OutputOf<T>>,
    options: TransactionalOptions
  ): TransactionalSend<InputOf<T>> {
    this.#checkOpen()
    const group = options?.producerGroup
    if (!group) throw badArgument(NO_GROUP)
    checkNames('transactional', options)
    if (this.#transactionGroups.has(group))
      throw badArgument(
        `the group ${group} already has a check: call transactional() once for each topic when the program starts, with a group for each`
      )
    const sender = new TransactionalSender(this.#producer, this.#options, topic, check, group)
    this.#transactionGroups.add(group)
    return async (value, work, provided = {}) => {
      checkNames('a transaction', provided)
      const declared = this.#topics.declare(topic)
      if (declared !== null) await declared
      return sender.send(value, work, withQueueSelector(withCompactionKey(topic, provided)))
    }
  }

  /**
   * Yields the dead letters of a group: messages that failed permanently or exhausted their
   * retries. Reading has no side effects; `resend` redelivers a dead letter to the group.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if the group is invalid or does not exist; `CLOSED`;
   *   `NO_NAME_SERVER` or `NO_LEADER` if no broker can be found; `REFUSED` if the broker rejects
   *   the request; `CONNECTION` or `TIMEOUT` if it does not respond.
   *
   * @example
   * ```ts
   * for await (const deadLetter of mq.deadLetters('billing')) {
   *   console.log(deadLetter.reason)
   *   await deadLetter.resend()
   * }
   * ```
   */
  deadLetters(
    group: string,
    options?: DeadLetterOptions
  ): AsyncGenerator<DeadLetterMessage, void, undefined>
  /**
   * Yields the dead letters of one topic with their values.
   * @throws {@link ClientError} as for the overload without a topic.
   */
  deadLetters<T extends AnyTopic>(
    topic: T,
    group: string,
    options?: DeadLetterOptions
  ): AsyncGenerator<DeadLetterValue<OutputOf<T>>, void, undefined>
  deadLetters(
    first: AnyTopic,
    second: string | DeadLetterOptions = {},
    third: DeadLetterOptions = {}
  ): AsyncGenerator<DeadLetterMessage, void, undefined> {
    this.#checkOpen()
    const isTyped = typeof second === 'string' || typeof first === 'object'
    const [group, options] = isTyped ? [second as string, third] : [first as string, second]
    checkGroup(group)
    checkNames('deadLetters', options)
    this.#deadLetters ??= new DeadLetters(resolveOptions(this.#options))
    const deadLetters = this.#deadLetters.read(resolveGroup({ ...this.#options, group }), options)
    return isTyped ? valuesOf(first, deadLetters) : deadLetters
  }

  /**
   * Registers a listener for an event of any producer or consumer that this client started. Returns
   * a function that removes it.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` for an unknown event, or if `listener` is not a
   *   function.
   */
  on<Name extends keyof ClientEvents>(name: Name, listener: EventListener<Name>): () => void {
    return this.#events.on(name, listener)
  }

  /**
   * Stops the consumers, letting running handlers finish, then waits for pending sends and closes.
   * Idempotent. If a handler awaits it, it resolves immediately.
   */
  async close(): Promise<void> {
    const isCalledFromHandler = [...this.#consumers.keys()].some(consumer => consumer.awaitsCaller)
    this.#closing ??= detached(() => this.#close())
    if (!isCalledFromHandler) await this.#closing
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    await Promise.all([...this.#consumers.keys()].map(consumer => consumer.close()))
    await this.#sequencer.started()
    await this.#jobs.settled()
    await this.#producer.close()
    await this.#deadLetters?.close()
  }

  async #consume(
    topic: AnyTopic,
    options: ConsumeOptions,
    listener: MessageListener,
    running: Running,
    retryPolicy?: RetryPolicy
  ): Promise<PushConsumer> {
    this.#checkOpen()
    checkNames('consume', options)
    checkGroup(options.group)
    const consumed = { group: options.group, topic: nameOf(topic) }
    if (typeof topic !== 'string' && topic.features !== undefined) {
      await this.#topics.declareIfPossible(topic)
      this.#checkOpen()
    }
    for (const other of this.#consumers.values()) {
      if (other.group !== consumed.group || other.topic === consumed.topic) continue
      throw badArgument(
        `the group ${other.group} consumes ${other.topic} already: the members of a group share one topic, so give ${consumed.topic} a group of its own`
      )
    }
    const onCreated = (consumer: PushConsumer): void => {
      this.#consumers.set(consumer, consumed)
      const closed = (): Promise<void> => detached(() => consumer.close())
      const ended = (): void => {
        this.#consumers.delete(consumer)
        if (running.count > 0) this.#warnOfUnfinishedHandlers(consumed, running.count)
      }
      consumer.on('closing', () => void closed().then(ended))
      this.#forwardEvents(consumer)
    }
    return startConsumer(this.#options, topic, options, listener, onCreated, retryPolicy)
  }

  #completerOf({ group, messageModel }: ConsumeOptions): Completer {
    return new Completer(
      this.#producer.parts,
      this.#topics,
      messageModel === 'broadcasting' ? null : group
    )
  }

  #warnOfUnfinishedHandlers(consumed: { group: string; topic: string }, messages: number): void {
    const text =
      'LMQ5018: Handlers did not finish within closeTimeoutMs: their messages will be redelivered'
    this.#logger.warn(text, { ...consumed, messages })
  }

  #forwardEvents(part: OwnedClient): void {
    for (const name of EVENT_NAMES) {
      if (name !== 'closing') part.on(name, event => this.#events.emit(name, event as never))
    }
  }

  #checkOpen(): void {
    if (this.#producer.closed) throw new ClientError('CLOSED', 'the client was closed')
  }
}

/**
 * Adds the choice of a queue by `shardingKey`, as RocketMQ's `SelectMessageQueueByHash` does it.
 */
function withQueueSelector<Options extends ValueOptions>(options: Options): Options {
  const { shardingKey, queue, selectQueue, liteTopic } = options
  if (shardingKey === undefined || (queue ?? selectQueue ?? liteTopic) !== undefined) return options
  const selector: SendOptions = { selectQueue: queues => queueOfKey(queues, shardingKey) }
  return extended(options, selector) as Options
}

/**
 * Calls `close` on a fresh stack. With a handler in its stack, `close` would not wait for that
 * handler.
 */
async function detached(close: () => Promise<void>): Promise<void> {
  await null
  return close()
}
