import { MessageProperty, SCHEDULED_AT_MS } from '../../protocol/index.ts'
import { checkSignal, onAbort } from '../aborting.ts'
import type { PushConsumerOptions } from '../consume/consumerOptions.ts'
import type { ConsumeContext, MessageListener } from '../consume/listener.ts'
import { PushConsumer } from '../consume/pushConsumer.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { type ClientOptions, checkFunction, checkOptions, integer } from '../options.ts'
import { type AnyTopic, decodeFrom, nameOf, type OutputOf } from './topic.ts'

type Tuning = Omit<
  PushConsumerOptions,
  | keyof ClientOptions
  | 'listener'
  | 'messagesPerCall'
  | 'maxReconsumeTimes'
  | 'retryWithinMs'
  | 'byPriority'
>

/** Options of `consume`. Only `group` is needed. */
export interface ConsumeOptions extends Tuning {
  /**
   * Number of redeliveries before a message is dead-lettered. Default 16. There is no limit if
   * `orderly` is set on a topic that orders by queue, where a failing message blocks its queue.
   */
  retries?: number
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

  constructor(value: Value, message: ReceivedMessage, context: ConsumeContext) {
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
   * Fires when the result will be ignored: the queue or key moved to another member, or `close`
   * waited longer than `closeTimeoutMs`. The message is then redelivered.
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
  onCreated: (consumer: PushConsumer) => void
): Promise<PushConsumer> {
  checkOptions(options)
  const { retries, tags = '*', sql, signal, ...tuning } = options
  checkSignal(signal)
  if (retries !== undefined) integer('retries', retries, 0, 0)
  const name = nameOf(topic)
  const consumer = new PushConsumer({
    ...client,
    ...tuning,
    byPriority: true,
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
  running: Running
): MessageListener {
  checkFunction('the handler', handler)
  nameOf(topic)
  const schema = typeof topic === 'string' ? null : topic.schema
  return async ([message], context) => {
    const read = decodeFrom(schema, message!)
    const value = (read instanceof Promise ? await read : read) as OutputOf<T>
    running.count++
    try {
      await handler(value, new Delivery(value, message!, context))
    } finally {
      running.count--
    }
  }
}
