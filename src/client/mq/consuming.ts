import { MessageProperty, SCHEDULED_AT_MS } from '../../protocol/index.ts'
import { checkSignal, onAbort } from '../aborting.ts'
import type { PushConsumerOptions } from '../consume/consumerOptions.ts'
import { DeadLetter, HandledFailure, RetryLater } from '../consume/failures.ts'
import type { ConsumeContext, MessageListener } from '../consume/listener.ts'
import { PushConsumer } from '../consume/pushConsumer.ts'
import { badArgument } from '../errors.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { type ClientOptions, checkFunction, integer } from '../options.ts'
import type { Backoff, RetryPolicy } from './backoff.ts'
import type { CompleteOptions, Completer, Completion } from './completing.ts'
import { type AnyTopic, decodeFrom, isDeclaredCompacted, nameOf, type OutputOf } from './topic.ts'

type Tuning = Omit<
  PushConsumerOptions,
  | keyof ClientOptions
  | 'listener'
  | 'messagesPerCall'
  | 'maxReconsumeTimes'
  | 'retryWithinMs'
  | 'byPriority'
  | 'isWorker'
  | 'retryPolicy'
  | 'orderly'
>

/** Options of `consume`. Only `group` is needed. */
export interface ConsumeOptions extends Tuning {
  /**
   * Number of redeliveries before a message is dead-lettered. Default 16. There is no limit if
   * `orderly` is set on a topic that orders by queue, where a failing message blocks its queue.
   */
  retries?: number
  /**
   * The delay before a retry, unless the handler throws `RetryLater` with its own. A queue that is
   * ordered waits 30 s at most. Default: 10 s, 30 s, 1 min and so on; from 1 s for ordered
   * consumption.
   */
  backoff?: Backoff
  /**
   * Whether messages with the same `shardingKey` are handled one after the other. Default: true if
   * the topic is ordered by key or declared as compacted, otherwise false.
   */
  orderly?: boolean
  /** Only messages with one of these tags. Default all. */
  tags?: string | readonly string[]
  /** Only messages whose properties match this SQL92 expression, if the broker allows it. */
  sql?: string
  /** Closes the consumer when it fires. */
  signal?: AbortSignal
}

/** One delivery of a message. */
export class Delivery<Value = unknown> {
  readonly value: Value
  readonly message: ReceivedMessage
  readonly #context: ConsumeContext
  readonly #completer: Completer
  /** The call of `complete` that is in flight or has succeeded. */
  #completion: Promise<Completion> | null = null
  #hasEnded = false

  /** @internal */
  constructor(
    value: Value,
    message: ReceivedMessage,
    context: ConsumeContext,
    completer: Completer
  ) {
    this.#completer = completer
    this.value = value
    this.message = message
    this.#context = context
  }

  /** Number of this delivery, from 1. */
  get attempt(): number {
    return this.message.reconsumeTimes + 1
  }

  /** Scheduled time of this tick of a recurring job, ms since 1970. Null for other messages. */
  get scheduledAtMs(): number | null {
    const text = this.message.properties.get(SCHEDULED_AT_MS)
    return text === undefined ? null : Number(text)
  }

  /** Lite topic that the message was sent to; null if it has none. */
  get liteTopic(): string | null {
    return this.message.properties.get(MessageProperty.LITE_TOPIC) ?? null
  }

  /**
   * Fires when the result will be ignored: the handler has exceeded `consumeTimeoutMs`, its message
   * went to another member, or `close` waited longer than `closeTimeoutMs`. The message is then
   * redelivered. It also fires for `Client.abort`, which dead-letters the message.
   */
  get signal(): AbortSignal {
    return this.#context.signal
  }

  /**
   * Reports the handler's progress to producers and the console: a percentage, or any JSON value of
   * up to 1000 characters. Does not block, and may be called often.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if the value is not JSON or is too long.
   */
  get progress(): (value: unknown) => void {
    return value => this.#context.progress(value)
  }

  /**
   * Completes this message and sends the next ones, atomically and exactly once: whatever crashes,
   * the group stores the sends of only one delivery of the message. Afterwards the message is not
   * retried, even if the handler throws. It waits while a rate quota throttles its account.
   *
   * @throws {@link ClientError} `REFUSED` if a message belongs in another broker group than this
   *   one, or a topic is static; `BAD_ARGUMENT` for a second call, after the handler has ended, or
   *   with broadcasting; otherwise as for `Client.send`. Let the error propagate: a retry is safe.
   *
   * @example
   * ```ts
   * await mq.consume('Orders', { group: 'billing' }, async (order, { complete }) => {
   *   await complete({ send: [{ topic: 'Invoices', value: { order } }] })
   * })
   * ```
   */
  get complete(): <const Topics extends readonly AnyTopic[]>(
    options?: CompleteOptions<Topics>
  ) => Promise<Completion> {
    return (options = {}) => {
      if (this.#hasEnded || this.#completion !== null)
        return Promise.reject(
          badArgument('call complete() once, before the handler returns, with all messages')
        )
      // The message may be a dead letter by now.
      if (this.#context.hasEnded) return Promise.reject(this.signal.reason)
      this.#context.isCompleting = true
      this.#completion = this.#completer
        .complete(this.message, options as CompleteOptions, this.#context)
        .catch((error: unknown) => {
          this.#completion = null
          this.#context.isCompleting = false
          throw error
        })
      return this.#completion
    }
  }

  /**
   * Ends a delivery. Returns its completion, or null if it has none.
   *
   * @internal
   */
  static end(delivery: Delivery): Promise<Completion> | null {
    delivery.#hasEnded = true
    return delivery.#completion
  }
}

/**
 * Handles one message. The message is acknowledged when the handler returns or its promise
 * resolves. If it throws, the message is redelivered after a backoff; `RetryLater` and `DeadLetter`
 * give more control.
 */
export type Handler<Value> = (value: Value, delivery: Delivery<Value>) => unknown

/**
 * Starts a consumer of one topic, which passes messages to `listener` one at a time. `onCreated`
 * receives the consumer before it starts.
 */
export async function startConsumer(
  client: ClientOptions,
  topic: AnyTopic,
  options: ConsumeOptions,
  listener: MessageListener,
  onCreated: (consumer: PushConsumer) => void,
  retryPolicy?: RetryPolicy
): Promise<PushConsumer> {
  const { retries, backoff: _backoff, tags = '*', sql, signal, ...tuning } = options
  checkSignal(signal)
  if (retries !== undefined) integer('retries', retries, 0, 0)
  const name = nameOf(topic)
  const consumer = new PushConsumer({
    ...client,
    ...tuning,
    // An older value must not overtake the one that replaces it.
    ...(isDeclaredCompacted(topic) ? { orderly: tuning.orderly ?? true } : {}),
    byPriority: true,
    isWorker: true,
    retryPolicy,
    ...(retries === undefined ? {} : { maxReconsumeTimes: retries }),
    listener
  })
  onCreated(consumer)
  const unsubscribe = onAbort(signal, () => void consumer.close())
  consumer.on('closing', unsubscribe)
  try {
    if (sql !== undefined) consumer.subscribeSql(name, sql)
    else consumer.subscribe(name, typeof tags === 'string' ? tags : tags.join('||'))
    await consumer.start()
    return consumer
  } catch (error) {
    await consumer.close()
    throw error
  }
}

/** Counts the running handlers. */
export interface Running {
  count: number
}

/** Returns a listener that decodes a message and passes its value on. */
export function listenerOf<T extends AnyTopic>(
  topic: T,
  handler: Handler<OutputOf<T>>,
  running: Running,
  completer: Completer,
  retryPolicy: RetryPolicy = (_attempt, error) => error
): MessageListener {
  checkFunction('the handler', handler)
  nameOf(topic)
  return async ([message], context) => {
    const read = decodeFrom(topic, message!)
    const value = (read instanceof Promise ? await read : read) as OutputOf<T>
    running.count++
    try {
      for (let run = 0; ; run++) {
        const delivery = new Delivery(value, message!, context, completer)
        try {
          await handler(value, delivery)
          // Acknowledging before an unawaited completion has succeeded could lose its sends.
          const completion = Delivery.end(delivery)
          if (completion !== null) await completion
          return
        } catch (error) {
          const isCompleted = await Delivery.end(delivery)?.catch(() => null)
          // A throttled send says nothing about the job, so it uses up no attempt.
          const isFinal = isCompleted || error instanceof RetryLater || error instanceof DeadLetter
          if (!isFinal && (await completer.awaitQuota(error, run, context))) continue
          throw isCompleted ? new HandledFailure(error) : retryPolicy(delivery.attempt, error)
        }
      }
    } finally {
      running.count--
    }
  }
}
